// `#[queues]` belongs on the enum.

use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum AppQueues {
    #[queues(prefix = "myapp")]
    Emails,
}

fn main() {}
