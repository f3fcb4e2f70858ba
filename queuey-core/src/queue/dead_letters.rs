//! The dead-letter queue and exchange of an existing deployment, in place of `{queue}.dead`.

use super::{QueueConfig, validate::MAX_NAME_BYTES};

impl QueueConfig {
    /// Names an existing queue that stores the dead letters. queuey checks that it exists, and never creates or
    /// changes it. Default: queuey's own `{name}.dead`.
    #[must_use]
    pub fn dead_letter_queue(self, queue: impl Into<String>) -> Self {
        Self { dead_letter_queue: Some(queue.into()), ..self }
    }

    /// Names an existing exchange that leads to the [dead-letter queue](Self::dead_letter_queue()). Default: dead
    /// letters go straight to that queue.
    #[must_use]
    pub fn dead_letter_exchange(self, exchange: impl Into<String>) -> Self {
        Self { dead_letter_exchange: Some(exchange.into()), ..self }
    }

    /// Sets the routing key for the [dead-letter exchange](Self::dead_letter_exchange()). Default: the name of the
    /// dead-letter queue.
    #[must_use]
    pub fn dead_letter_key(self, key: impl Into<String>) -> Self {
        Self { dead_letter_key: Some(key.into()), ..self }
    }

    /// Returns the exchange and the routing key of dead letters, or `None` if the queue has its own dead-letter
    /// queue. The empty name stands for the default exchange.
    #[doc(hidden)]
    pub fn dead_letter_route(&self) -> Option<(&str, &str)> {
        let queue = self.dead_letter_queue.as_deref()?;
        let exchange = self.dead_letter_exchange.as_deref().unwrap_or_default();
        Some((exchange, self.dead_letter_key.as_deref().unwrap_or(queue)))
    }

    pub(super) fn validate_dead_letters(&self) -> Result<(), String> {
        let queue = &self.dead_letter_queue;
        let exchange = &self.dead_letter_exchange;
        let mut names = [queue, exchange, &self.dead_letter_key].into_iter().flatten();
        let why = if exchange.is_some() && queue.is_none() {
            "`dead_letter_exchange` needs the `dead_letter_queue` that it leads to, so that tools can read it"
        } else if self.dead_letter_key.is_some() && exchange.is_none() {
            "`dead_letter_key` needs a `dead_letter_exchange`"
        } else if [queue, exchange].into_iter().flatten().any(|name| name.trim().is_empty()) {
            "`dead_letter_queue` and `dead_letter_exchange` can't be empty; leave the key out"
        } else if names.any(|name| name.len() > MAX_NAME_BYTES || name.chars().any(char::is_control)) {
            "the names for dead letters have at most 255 bytes, and no control characters"
        } else {
            return Ok(());
        };
        Err(why.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::queue::{QueueSuffixes, validate_queues};

    #[test]
    fn a_route_that_cannot_work_is_refused() {
        let (plain, named) = (|| QueueConfig::new("q"), || QueueConfig::new("q").dead_letter_queue("dlq"));
        for (queues, wanted) in [
            (vec![plain().dead_letter_exchange("dlx")], "needs the `dead_letter_queue`"),
            (vec![named().dead_letter_key("k")], "needs a `dead_letter_exchange`"),
            (vec![named().dead_letter_exchange("")], "can't be empty"),
            (vec![plain().dead_letter_queue("x".repeat(256))], "at most 255 bytes"),
            (vec![plain().dead_letter_queue("q")], "would run its dead letters"),
            (vec![named(), QueueConfig::new("dlq")], "would run its dead letters"),
            (vec![named().drains("dlq")], "would run its dead letters"),
        ] {
            let error = validate_queues(&queues, QueueSuffixes::DEFAULT).unwrap_err().to_string();
            assert!(error.contains(wanted), "{error}");
        }
        let sharing = [named(), QueueConfig::new("other").dead_letter_queue("dlq")];
        validate_queues(&sharing, QueueSuffixes::DEFAULT).unwrap();
    }

    #[test]
    fn the_route_survives_a_configuration_file() {
        let queue = QueueConfig::new("q").dead_letter_queue("dlq").dead_letter_exchange("dlx");
        assert_eq!(queue.dead_letter_route(), Some(("dlx", "dlq")));
        let queue = queue.dead_letter_key("");
        let read: QueueConfig = serde_json::from_value(serde_json::to_value(&queue).unwrap()).unwrap();
        assert_eq!(read.dead_letter_route(), Some(("dlx", "")));
        assert_eq!(read, queue);
    }
}
