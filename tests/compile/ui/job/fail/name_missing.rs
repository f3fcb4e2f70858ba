use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "shop")]
enum Shop {
    Mails,
}

mod r#async {
    use super::*;

    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Shop::Mails)]
    pub(super) struct SendMail;
}

#[handler]
async fn send_mail(_: r#async::SendMail) {}

async fn send(producer: Producer<Shop>) -> queuey::Result<()> {
    producer.enqueue(&r#async::SendMail).await.map(drop)
}

fn main() {}
