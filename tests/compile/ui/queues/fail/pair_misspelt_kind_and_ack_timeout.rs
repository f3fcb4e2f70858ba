// The misspelt key is recognized as `kind`, so `ack_timeout` causes no second error.

use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum AppQueues {
    #[queue(knd = "quorum", ack_timeout = "2h")]
    Emails,
}

fn main() {}
