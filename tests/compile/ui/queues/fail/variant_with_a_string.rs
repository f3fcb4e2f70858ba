// errors: 2
// The second error comes from rustc's `Copy` derive.
use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum AppQueues {
    Emails { tenant: String },
}

fn main() {}
