//! The queue argument of methods that inspect or pause a queue.

use std::{borrow::Cow, sync::Arc};

use crate::QueueSet;

/// A value that identifies a queue: a variant of a queue set, or the queue's name on the broker.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a queue name",
    label = "expected a variant of a queue set, or a name"
)]
pub trait QueueName: Copy {
    /// Returns the queue's name on the broker.
    fn queue_name(&self) -> &str;
}

impl<Q: QueueSet> QueueName for Q {
    fn queue_name(&self) -> &str {
        self.name()
    }
}

impl QueueName for &str {
    fn queue_name(&self) -> &str {
        self
    }
}

impl QueueName for &String {
    fn queue_name(&self) -> &str {
        self
    }
}

impl QueueName for &&str {
    fn queue_name(&self) -> &str {
        self
    }
}

impl QueueName for &Cow<'_, str> {
    fn queue_name(&self) -> &str {
        self
    }
}

impl QueueName for &Arc<str> {
    fn queue_name(&self) -> &str {
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(queue: impl QueueName) -> String {
        queue.queue_name().to_owned()
    }

    #[test]
    fn every_reference_to_a_text_names_a_queue() {
        let names = ["mails"];
        let of_iterator = names.iter().map(name);
        assert!(of_iterator.eq(["mails"]));
        assert_eq!(name(&Cow::Borrowed("mails")), "mails");
        assert_eq!(name(&Arc::<str>::from("mails")), "mails");
    }
}
