// errors: 2
// One error per missing trait.

use queuey::prelude::*;

#[derive(Debug, Clone, Copy, Queues)]
enum AppQueues {
    Emails,
}

fn main() {}
