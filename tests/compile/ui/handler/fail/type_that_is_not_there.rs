// errors: 3
// Each unknown type is reported once, although the registration uses it too.

use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum AppQueues {
    Emails,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = AppQueues::Emails, name = "send_email")]
struct SendEmail {
    to: String,
}

#[derive(Clone)]
struct Mailer;

#[handler]
async fn send_email(job: SendMail, State(mailer): State<Mailr>) -> Result<(), JobErr> {
    Ok(())
}

fn main() {}
