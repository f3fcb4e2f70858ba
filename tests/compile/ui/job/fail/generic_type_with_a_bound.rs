// A job can't be generic.

use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum AppQueues {
    Emails,
}

#[derive(Serialize, Job)]
#[job(queue = AppQueues::Emails)]
struct SendEmail<T: Serialize> {
    to: T,
}

fn main() {}
