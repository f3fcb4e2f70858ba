// The variant doesn't exist.

use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum AppQueues {
    Emails,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = AppQueues::Mails, name = "send_email")]
struct SendEmail {
    to: String,
}

fn main() {}
