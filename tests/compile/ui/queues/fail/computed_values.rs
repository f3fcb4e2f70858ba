// errors: 4
use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = env!("STAGE"))]
enum Shop {
    #[queue(name = MAILS, concurrency = SLOTS, rate = RATE)]
    Mails,
}

fn main() {}
