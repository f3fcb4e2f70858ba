use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum Shop {
    Mails,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "send_email")]
struct SendEmail;

#[handler]
async fn send_email(_: SendEmail) -> Result<(), Box<dyn std::error::Error>> {
    Ok(())
}

fn main() {}
