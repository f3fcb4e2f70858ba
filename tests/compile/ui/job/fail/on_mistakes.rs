// errors: 13
use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum Shop {
    Mails,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "missing")]
#[job(on = "events")]
#[job(on(key = "user.created"))]
#[job(on(exchange = "events"))]
#[job(on(exchange = "events", routing_key = "user.created"))]
struct Missing;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "exchanges")]
#[job(on(exchange = "", key = "mails"))]
#[job(on(exchange = "amq.topic", key = "user.created", declare = "topic"))]
#[job(on(exchange = "events", key = "user.created", declare = "topic"))]
#[job(on(exchange = "events", declare = "fanout"))]
struct Exchanges;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "keys")]
#[job(on(exchange = "events", key = ["user.created", "user*", "user.created"]))]
#[job(on(exchange = "orders", key = "order.*", declare = "direct"))]
struct Keys;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, answer = u32, on(exchange = "events", key = "user.created", id = event), name = "conflicts")]
struct Conflicts {
    event_id: u64,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "optional", on(exchange = "events", key = "user.created", id = event_id))]
struct IdWithoutDisplay {
    event_id: Option<u64>,
}

fn main() {}
