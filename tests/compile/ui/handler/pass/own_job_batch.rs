use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum Shop {
    Mails,
}

#[derive(Serialize, Deserialize)]
struct JobBatch<T>(Vec<T>);

impl Job for JobBatch<String> {
    type Queue = Shop;
    const NAME: &'static str = "mails";
    const QUEUE: Shop = Shop::Mails;
}

#[handler]
async fn send(_: JobBatch<String>) {}

fn main() {}
