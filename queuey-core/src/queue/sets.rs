//! Tuples of queue sets.

use crate::{QueueConfig, QueueSet};

/// The queue sets of a program: one, or a tuple of up to eight.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a queue set or a tuple of queue sets",
    label = "expected an enum of queues, or a tuple of up to eight"
)]
pub trait QueueSets {
    /// Returns the configurations of all queues, in declaration order.
    fn configs() -> Vec<QueueConfig>;
}

impl<Q: QueueSet> QueueSets for Q {
    fn configs() -> Vec<QueueConfig> {
        Q::all().iter().map(|queue| queue.config()).collect()
    }
}

macro_rules! impl_for_tuples {
    ($first:ident $($rest:ident)*) => {
        impl<$first: QueueSet, $($rest: QueueSet),*> QueueSets for ($first, $($rest,)*) {
            fn configs() -> Vec<QueueConfig> {
                [<$first as QueueSets>::configs(), $(<$rest as QueueSets>::configs()),*].concat()
            }
        }
        impl_for_tuples!($($rest)*);
    };
    () => {};
}

impl_for_tuples!(A B C D E F G H);
