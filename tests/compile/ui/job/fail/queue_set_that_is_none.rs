use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum AppQueues {
    Emails,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = AppQueues::Emails, name = "send_email")]
struct SendEmail;

fn main() {}
