//! Exchanges, and the queues of other programs' messages.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use tokio::sync::watch;

use super::{MemoryBackend, body::Body, queue::check_size};
use crate::{
    BoxFuture, Envelope, Error, Result,
    backend::{
        BindFailure, EventRoute, INTAKE_PREFETCH, Intake, IntakeConsumer, IntakeOwner, IntakeTransport,
    },
    error::EXCHANGE_PREFIX,
    events::{Binding, ExchangeKind, Message},
    job::binding::matches,
    signal::Signal,
};

/// Number of published events that a backend remembers.
const MAX_EVENTS: usize = 10_000;

/// The state, whose changes wake the consumers.
pub(super) type Exchanges = watch::Sender<State>;

pub(super) struct State {
    exchanges: BTreeMap<String, Exchange>,
    queues: BTreeMap<String, Queue>,
    events: VecDeque<Message>,
    /// Counter of routed messages. Reveals activity between two idle checks.
    activity: u64,
}

struct Exchange {
    kind: ExchangeKind,
    /// Keys with their queues. A subscriber outside this program has no queue.
    bindings: BTreeSet<(String, Option<String>)>,
}

/// A queue with a single active consumer.
#[derive(Default)]
struct Queue {
    /// The messages, of which those in delivery come first.
    messages: VecDeque<Message>,
    is_consumed: bool,
    /// The queue of jobs that a worker has named for it.
    belongs_to: String,
}

impl Default for State {
    fn default() -> Self {
        let mut state = State {
            exchanges: BTreeMap::new(),
            queues: BTreeMap::new(),
            events: VecDeque::new(),
            activity: 0,
        };
        state.add_exchange("amq.direct", ExchangeKind::Direct);
        state.add_exchange("amq.topic", ExchangeKind::Topic);
        state.add_exchange("amq.fanout", ExchangeKind::Fanout);
        state
    }
}

impl State {
    fn add_exchange(&mut self, name: &str, kind: ExchangeKind) -> &mut Exchange {
        self.exchanges.entry(name.to_owned()).or_insert(Exchange { kind, bindings: BTreeSet::new() })
    }

    /// Adds a message to its queues. Returns `false` if it has no subscriber, and `None` if its exchange is missing.
    fn route(&mut self, message: &Message) -> Option<bool> {
        let key = &message.routing_key;
        let targets: BTreeSet<_> = match &*message.exchange {
            "" => self.queues.contains_key(key).then(|| Some(key.clone())).into_iter().collect(),
            name => {
                let Exchange { kind, bindings } = self.exchanges.get(name)?;
                let matching = bindings.iter().filter(|(pattern, _)| matches(*kind, pattern, key));
                matching.map(|(_, queue)| queue.clone()).collect()
            }
        };
        for name in targets.iter().flatten() {
            self.queues.entry(name.clone()).or_default().messages.push_back(message.clone());
        }
        self.activity += 1;
        Some(!targets.is_empty())
    }

    /// Returns the errors of single bindings, if the queue has existed before.
    fn declare(&mut self, intake: &Intake) -> Result<Vec<BindFailure>> {
        let exists = self.queues.contains_key(&intake.name);
        let mut failed = Vec::new();
        if (intake.owner == IntakeOwner::Other || intake.is_former) && !exists {
            return Err(intake.missing_queue());
        }
        for binding in &intake.bindings {
            if let Some(kind) = binding.declare {
                self.add_exchange(&binding.exchange, kind);
            }
        }
        let mut bindable = Vec::new();
        let has_wildcards = |key: &str| key.split('.').filter(|word| *word == "#").count() > 2;
        for binding in &intake.bindings {
            match self.exchanges.get(&*binding.exchange) {
                Some(Exchange { kind: ExchangeKind::Topic, .. }) if has_wildcards(&binding.key) => {
                    let why = format!(
                        "RabbitMQ 4.3 refuses the key `{}`, which has more than two `#`",
                        binding.key
                    );
                    return Err(Error::InvalidQueue { name: intake.name.clone(), why });
                }
                Some(_) => bindable.push(binding),
                None if exists => failed.push(BindFailure::MissingExchange(intake.missing_exchange(binding))),
                None => return Err(intake.missing_exchange(binding)),
            }
        }
        self.queues.entry(intake.name.clone()).or_default().belongs_to.clone_from(&intake.queue.name);
        for binding in bindable {
            let exchange = self.add_exchange(&binding.exchange, ExchangeKind::Topic);
            exchange.bindings.insert((binding.key.to_string(), Some(intake.name.clone())));
        }
        Ok(failed)
    }

    /// Returns the number of a queue's messages, or `None` if the queue is missing.
    pub(super) fn count(&self, queue: &str) -> Option<u64> {
        Some(self.queues.get(queue)?.messages.len() as u64)
    }

    /// Returns the activity counter, or `None` if an intake queue of these queues has a message.
    pub(super) fn activity_if_idle(&self, queues: &[&str]) -> Option<u64> {
        let is_busy = |queue: &Queue| !queue.messages.is_empty() && queues.contains(&&*queue.belongs_to);
        (!self.queues.values().any(is_busy)).then_some(self.activity)
    }
}

/// Changes the state, and wakes the consumers.
fn change<T>(exchanges: &Exchanges, act: impl FnOnce(&mut State) -> T) -> T {
    let mut output = None;
    exchanges.send_modify(|state| output = Some(act(state)));
    output.unwrap_or_else(|| unreachable!("the function has run"))
}

impl MemoryBackend {
    /// Creates an exchange, as another service would. An existing exchange stays.
    pub fn add_exchange(&self, name: &str, kind: ExchangeKind) {
        change(&self.0.exchanges, |state| _ = state.add_exchange(name, kind));
    }

    /// Creates a queue for a [`Source`](crate::events::Source), as another service would. An existing queue stays.
    pub fn add_source_queue(&self, name: &str) {
        change(&self.0.exchanges, |state| _ = state.queues.entry(name.to_owned()).or_default());
    }

    /// Lets another service subscribe to a key, so that such events can be published. A missing exchange is created
    /// as a topic exchange.
    pub fn add_subscriber(&self, exchange: &str, key: &str) {
        change(&self.0.exchanges, |state| {
            state.add_exchange(exchange, ExchangeKind::Topic).bindings.insert((key.to_owned(), None));
        });
    }

    /// Publishes a message, as another service would. With the exchange `""`, its routing key names a source's queue.
    ///
    /// # Errors
    ///
    /// [`Error::Unroutable`] if no queue gets the message, [`Error::TooLarge`], [`Error::ShutDown`].
    pub fn publish_message(&self, message: &Message) -> Result<()> {
        self.0.ensure_open()?;
        check_size(message.body().len())?;
        let queue = format!("{EXCHANGE_PREFIX}{}", message.exchange);
        let is_routed = change(&self.0.exchanges, |state| state.route(message)) == Some(true);
        is_routed.then_some(()).ok_or(Error::Unroutable { job_id: uuid::Uuid::nil(), queue })
    }

    /// Returns the last 10,000 events that producers have published, the oldest first.
    pub fn published_events(&self) -> Vec<Message> {
        self.0.exchanges.borrow().events.iter().cloned().collect()
    }
}

pub(super) fn publish_event(exchanges: &Exchanges, event: &Envelope, route: EventRoute) -> Result<()> {
    check_size(event.payload.get().len())?;
    let message = Message {
        message_id: Some(event.job_id.to_string()),
        correlation_id: event.correlation_id.clone(),
        content_type: Some("application/json".to_owned()),
        kind: Some(event.job_type.clone()),
        timestamp: Some(event.due_at_ms.unwrap_or(event.enqueued_at_ms) / 1_000),
        priority: Some(event.priority),
        headers: event
            .event_headers()
            .into_iter()
            .map(|(name, value)| (name.to_owned(), value.into()))
            .collect(),
        ..Message::new(route.exchange, route.key, event.payload.get())
    };
    change(exchanges, |state| {
        if !state.route(&message).is_some_and(|is_routed| is_routed || !route.mandatory) {
            return Err(Error::Unroutable {
                job_id: event.job_id,
                queue: format!("{EXCHANGE_PREFIX}{}", message.exchange),
            });
        }
        state.events.drain(..state.events.len().saturating_sub(MAX_EVENTS - 1));
        state.events.push_back(message);
        Ok(())
    })
}

impl IntakeTransport for MemoryBackend {
    fn declare_exchange<'a>(&'a self, name: &'a str, kind: ExchangeKind) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move { self.0.ensure_open().map(|()| self.add_exchange(name, kind)) })
    }

    fn try_bindings<'a>(&'a self, intake: &'a Intake) -> BoxFuture<'a, Result<Vec<BindFailure>>> {
        Box::pin(async {
            self.0.ensure_open().and_then(|()| change(&self.0.exchanges, |state| state.declare(intake)))
        })
    }

    fn is_fanout<'a>(&'a self, exchange: &'a str, _: ExchangeKind) -> BoxFuture<'a, Result<Option<bool>>> {
        let kind = self.0.exchanges.borrow().exchanges.get(exchange).map(|found| found.kind);
        Box::pin(async move { Ok(kind.map(|kind| kind == ExchangeKind::Fanout)) })
    }

    fn unbind<'a>(&'a self, queue: &'a str, binding: &'a Binding) -> BoxFuture<'a, Result<()>> {
        let remove = |state: &mut State| {
            let exchange = state.exchanges.get_mut(&*binding.exchange)?;
            Some(exchange.bindings.remove(&(binding.key.to_string(), Some(queue.to_owned()))))
        };
        Box::pin(async move { self.0.ensure_open().map(|()| _ = change(&self.0.exchanges, remove)) })
    }

    fn consume_intake<'a>(&'a self, intake: &'a Intake) -> BoxFuture<'a, Result<Box<dyn IntakeConsumer>>> {
        Box::pin(async {
            self.0.ensure_open()?;
            self.0.exchanges.borrow().queues.get(&intake.name).ok_or_else(|| intake.missing_queue())?;
            let exchanges = self.0.exchanges.clone();
            let closed = self.0.closed.clone();
            let consumer = Consumer { exchanges, closed, queue: intake.name.clone(), delivered: None };
            Ok(Box::new(consumer) as Box<dyn IntakeConsumer>)
        })
    }

    fn dead_letter_message<'a>(
        &'a self,
        intake: &'a Intake,
        message: &'a Message,
        reason: &'a str,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async {
            let body = Body::Malformed(Box::new((message.body().to_vec(), reason.to_owned())));
            self.0.get_queue(&intake.queue.name).map(|queue| queue.dead_letter(body, "malformed", ""))
        })
    }
}

struct Consumer {
    exchanges: Exchanges,
    closed: Arc<Signal>,
    queue: String,
    /// Number of unacknowledged messages. `None` until this consumer is the active one.
    delivered: Option<usize>,
}

impl Consumer {
    /// Takes the next messages. Returns none while another consumer is active.
    fn take(&mut self) -> Vec<Message> {
        let mut taken = Vec::new();
        self.exchanges.send_if_modified(|state| {
            let queue = state.queues.entry(self.queue.clone()).or_default();
            if self.delivered.is_some() || !queue.is_consumed {
                let delivered = self.delivered.get_or_insert(0);
                let room = usize::from(INTAKE_PREFETCH);
                taken.extend(queue.messages.iter().take(room).skip(*delivered).cloned());
                *delivered += taken.len();
                queue.is_consumed = true;
            }
            false
        });
        taken
    }
}

impl IntakeConsumer for Consumer {
    fn receive(&mut self) -> BoxFuture<'_, Result<Vec<Message>>> {
        Box::pin(async {
            let mut changes = self.exchanges.subscribe();
            while !self.is_lost() {
                let messages = self.take();
                if !messages.is_empty() {
                    return Ok(messages);
                }
                tokio::select! {
                    biased;
                    () = self.closed.cancelled() => {}
                    _ = changes.changed() => {}
                }
            }
            Err(Error::ShutDown)
        })
    }

    fn ack(&mut self) -> BoxFuture<'_, ()> {
        let count = self.delivered.as_mut().map_or(0, std::mem::take);
        change(&self.exchanges, |state| {
            drop(state.queues.entry(self.queue.clone()).or_default().messages.drain(..count));
        });
        Box::pin(async {})
    }

    fn is_lost(&self) -> bool {
        self.closed.is_cancelled()
    }

    fn close(self: Box<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async {})
    }
}

impl Drop for Consumer {
    fn drop(&mut self) {
        if self.delivered.is_some() {
            change(&self.exchanges, |state| {
                state.queues.entry(self.queue.clone()).or_default().is_consumed = false;
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_pattern_matches_whole_words() {
        for (pattern, key) in
            [("#", ""), ("#", "a.b"), ("a.#", "a"), ("*.b", "a.b"), ("a.#.c", "a.b.b.c"), ("", "")]
        {
            assert!(matches(ExchangeKind::Topic, pattern, key), "{pattern} {key}");
        }
        for (pattern, key) in
            [("*", ""), ("*", "a.b"), ("a.*", "a"), ("a*", "ab"), ("a.#.c", "a.c.b"), ("", "a")]
        {
            assert!(!matches(ExchangeKind::Topic, pattern, key), "{pattern} {key}");
        }
    }
}
