use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "shop")]
enum Shop {
    Mails,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails)]
struct SendMail;

#[handler]
async fn send_mail(_: SendMail) {}

async fn send(producer: Producer<Shop>) -> queuey::Result<()> {
    producer.enqueue(&SendMail).await.map(drop)
}

fn main() {}
