// `prefetch` takes a positive integer without a suffix.

use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum AppQueues {
    #[queue(prefetch = "10")]
    Emails,
}

fn main() {}
