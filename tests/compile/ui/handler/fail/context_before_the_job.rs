use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum AppQueues {
    Emails,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = AppQueues::Emails, name = "send_letter")]
struct SendLetter {
    to: String,
}

#[derive(Clone)]
struct Mailer;

#[handler]
async fn send_email(ctx: JobContext, job: SendLetter) {
    let _ = (ctx, job);
}

fn main() {}
