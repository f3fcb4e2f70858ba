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

fn send(_job: SendEmail) -> Result<(), queuey::BoxError> {
    Ok(())
}

#[handler]
async fn send_email(job: SendEmail) -> JobResult {
    send(job)?;
    Ok(())
}

fn main() {}
