// The key is misspelt.

use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum AppQueues {
    #[queue(max_prioritty = 3)]
    Emails,
}

fn main() {}
