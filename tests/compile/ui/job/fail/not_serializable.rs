// errors: 2
// One error per missing trait.

use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum AppQueues {
    Emails,
}

#[derive(Job)]
#[job(queue = AppQueues::Emails, name = "send_email")]
struct SendEmail;

fn main() {}
