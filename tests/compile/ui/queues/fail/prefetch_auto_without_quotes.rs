// `"auto"` is a string.

use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum AppQueues {
    #[queue(prefetch = auto)]
    Emails,
}

fn main() {}
