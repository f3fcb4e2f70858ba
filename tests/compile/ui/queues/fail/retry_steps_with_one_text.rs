use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum AppQueues {
    #[queue(retry(max_attempts = 3, backoff = "steps", delays = "1s"))]
    Emails,
}

fn main() {}
