// Only the reference is reported. The wrong position is reported once that is fixed.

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
async fn send_email(ctx: &JobContext, job: SendEmail) {
    let _ = (ctx, job);
}

fn main() {}
