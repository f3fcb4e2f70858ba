//! Events that other services send to a test, and events that it has published.

use serde::{Serialize, de::DeserializeOwned};

use crate::{Event, MemoryBackend, events::Message};

/// Publishes `body` as JSON, as another service would. Build the worker first, so that its subscriptions exist.
///
/// # Panics
///
/// Panics if no queue gets the event.
///
/// # Examples
///
/// ```
/// use queuey::{Event, prelude::*, testing};
///
/// #[derive(Clone, Copy, Queues)]
/// #[queues(prefix = "shop")]
/// enum Shop { Mails }
///
/// #[derive(Serialize, Deserialize, Job)]
/// #[job(queue = Shop::Mails, name = "welcome", on(exchange = "events", key = "user.created"))]
/// struct Welcome { user: u64 }
///
/// #[derive(Debug, PartialEq, Serialize, Deserialize, Event)]
/// #[event(exchange = "events", key = "user.welcomed")]
/// struct Welcomed { user: u64 }
///
/// #[handler]
/// async fn welcome(job: Welcome, ctx: JobContext, State(producer): State<Producer<Shop>>) -> JobResult {
///     producer.publish_with(&Welcomed { user: job.user }, EnqueueOptions::now().caused_by(&ctx)).await?;
///     Ok(())
/// }
///
/// #[tokio::main(flavor = "current_thread", start_paused = true)]
/// async fn main() -> queuey::Result<()> {
///     let backend = Arc::new(MemoryBackend::new());
///     backend.add_subscriber("events", "user.welcomed"); // also creates the exchange
///     let producer = Producer::<Shop>::new(backend.clone()).await?;
///     let worker = Worker::<Shop>::builder(backend.clone()).discover_handlers().state(producer).build().await?;
///
///     testing::inject(&backend, "events", "user.created", &Welcome { user: 7 });
///     testing::drain(&backend, worker).await?;
///     assert_eq!(testing::published::<Welcomed>(&backend), [Welcomed { user: 7 }]);
///     Ok(())
/// }
/// ```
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
