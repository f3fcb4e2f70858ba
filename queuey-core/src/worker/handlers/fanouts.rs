//! The subscribed exchanges that are fanouts, and therefore deliver keys that no binding names.
//!
//! A worker asks the broker only after such a key has arrived, because the broker may log the question as an error.

use std::collections::BTreeMap;

use tokio::sync::OnceCell;

use crate::{
    backend::IntakeTransport,
    job::binding::{Binding, ExchangeKind},
};

/// The exchange and the routing key with which a message was published.
pub(crate) type Route<'a> = (&'a str, &'a str);

/// The broker's reply for each subscribed exchange, as [`IntakeTransport::is_fanout`] returns it.
#[derive(Default)]
pub(crate) struct Fanouts(BTreeMap<&'static str, OnceCell<Option<bool>>>);

impl Fanouts {
    pub(super) fn add(&mut self, bindings: &'static [Binding]) {
        self.0.extend(bindings.iter().map(|binding| (&*binding.exchange, OnceCell::new())));
    }

    /// Returns `true` if a known fanout among `bindings` may have delivered a message. If the broker hides the kind of an
    /// exchange, the empty key counts as the sign of a fanout.
    pub(crate) fn deliver(&self, bindings: &[Binding], (exchange, key): Route<'_>) -> bool {
        let mut replies = self.candidates(bindings, exchange).filter_map(|(_, reply)| reply.get());
        replies.any(|is_fanout| is_fanout.unwrap_or(key.is_empty()))
    }

    /// Asks the broker about the exchanges that may have delivered a message. After a failure, the next call asks again.
    pub(crate) async fn learn(
        &self,
        transport: &dyn IntakeTransport,
        bindings: &[Binding],
        (exchange, key): Route<'_>,
    ) {
        for (binding, reply) in Vec::from_iter(self.candidates(bindings, exchange)) {
            let has_topics = binding.key.contains('.') && key.contains('.');
            let likely = if has_topics { ExchangeKind::Topic } else { ExchangeKind::Fanout };
            let ask = || transport.is_fanout(&binding.exchange, binding.declare.unwrap_or(likely));
            let _ = reply.get_or_try_init(ask).await;
        }
    }

    /// Returns the bindings to `exchange`. Without one, returns all, because that exchange may be bound to any of theirs.
    fn candidates<'a>(
        &'a self,
        bindings: &'a [Binding],
        exchange: &'a str,
    ) -> impl Iterator<Item = (&'a Binding, &'a OnceCell<Option<bool>>)> {
        let is_named = bindings.iter().any(|binding| binding.exchange == exchange);
        let possible = bindings.iter().filter(move |binding| !is_named || binding.exchange == exchange);
        possible.filter_map(|binding| Some((binding, self.0.get(&*binding.exchange)?)))
    }
}
