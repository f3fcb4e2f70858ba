// A key may appear only once.

use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum AppQueues {
    #[queue(prefetch = 1)]
    #[queue(prefetch = 2)]
    Emails,
}

fn main() {}
