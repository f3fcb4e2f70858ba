// errors: 12
use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(defaults = "prod")]
enum UnknownWord {
    #[queue(shards = 4)]
    Mails,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = UnknownWord::Mails, name = "mail")]
struct SendMail;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(defaults = production)]
enum WithoutQuotes {
    Mails,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(default = "production")]
enum Misspelled {
    #[queue(ack_timeout = "1h")]
    Mails,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum OnAVariant {
    #[queue(defaults = "production")]
    Mails,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "shop")]
enum Shop {
    #[queue(durable = false)]
    Previews,
    #[queue(max_priority = 11)]
    Mails,
    #[queue(max_priority = 0)]
    Letters,
    #[queue(max_priority = 5, shards = 2)]
    Accounts,
    #[queue(redelivery_limit = 0)]
    Reports,
    #[queue(retry(max = "1m"))]
    Invoices,
    Control,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "plant")]
enum Plant {
    #[queue(name = "control")]
    Valves,
}

fn main() {}
