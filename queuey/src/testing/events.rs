//! Events that other services send to a test, and events that it has published.

use serde::{Serialize, de::DeserializeOwned};

use crate::{Event, MemoryBackend, events::Message};

/// Publishes `body` as JSON, as another service would. Build the worker first, so that its subscriptions exist.
///
/// # Panics
///
/// Panics if no queue gets the event.
#[track_caller]
pub fn inject(backend: &MemoryBackend, exchange: &str, key: &str, body: &impl Serialize) {
    let body = match serde_json::to_vec(body) {
        Ok(body) => body,
        Err(error) => panic!("cannot serialize the event: {error}"),
    };
    if let Err(error) = backend.publish_message(&Message::new(exchange, key, body)) {
        panic!("cannot inject an event with the key `{key}`: {error}");
    }
}

/// Returns the published events of type `E`, the oldest first. [`MemoryBackend::add_subscriber`] lets a test publish
/// them, and [`MemoryBackend::published_events`] has their keys and properties.
///
/// # Panics
///
/// Panics if a body doesn't fit `E`.
#[track_caller]
pub fn published<E: Event + DeserializeOwned>(backend: &MemoryBackend) -> Vec<E> {
    let is_own = |event: &Message| event.kind.as_deref() == Some(E::EVENT_NAME);
    let mut events = Vec::new();
    for event in backend.published_events().into_iter().filter(is_own) {
        match serde_json::from_slice(event.body()) {
            Ok(event) => events.push(event),
            Err(error) => panic!("cannot decode an event `{}`: {error}", E::EVENT_NAME),
        }
    }
    events
}
