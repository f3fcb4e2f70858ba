// errors: 8
use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum Shop {
    Exports,
    #[queue(max_priority = 5)]
    Mails,
    #[queue(kind = "quorum", shards = 2)]
    Ordered,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum TooHigh {
    #[queue(max_priority = 3, priority = 4)]
    Work,
}

#[derive(Default, Serialize, Deserialize, Job)]
#[job(queue = [Shop::Exports, Shop::Mails], priority = 6)]
struct AboveOneQueue(u64);

#[derive(Default, Serialize, Deserialize, Job)]
#[job(queue = Shop::Ordered, priority = 1)]
struct WithoutPriorities(u64);

#[derive(Default, Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, unique = "until_done")]
struct UnknownRule(u64);

#[derive(Default, Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, unique_by = 0)]
struct WithoutRule(u64);

#[derive(Default, Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, unique, unique_by = user)]
struct WithoutField(u64);

#[derive(Default, Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, unique, every = "1h")]
struct Scheduled(u64);

#[derive(Default, Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "a", unique, on(exchange = "events", key = "a"))]
struct Subscribed(u64);

fn main() {}
