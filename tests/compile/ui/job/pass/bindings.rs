#![deny(warnings)]

use queuey::{
    events::{Binding, ExchangeKind},
    prelude::*,
};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum Shop {
    #[queue(kind = "quorum", shards = 2)]
    Mails,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "welcome", key = user)]
#[job(on(exchange = "events", key = ["user.*", "#"], declare = "topic"), on(exchange = "amq.fanout", key = ""))]
#[job(on(exchange = "all", declare = "fanout", id = event), on(exchange = "old", key = "#1", declare = "fanout"))]
struct Welcome {
    user: u64,
    event: u64,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = [Shop::Mails], name = "audit", on(exchange = "users", key = "left", declare = "direct"))]
enum Audit {
    Left,
}

fn main() {
    let bindings = [
        Binding::new("events", "user.*").declare(ExchangeKind::Topic),
        Binding::new("events", "#").declare(ExchangeKind::Topic),
        Binding::new("amq.fanout", ""),
        Binding::new("all", "").declare(ExchangeKind::Fanout),
        Binding::new("old", "#1").declare(ExchangeKind::Fanout),
    ];
    assert_eq!(Welcome::BINDINGS, bindings);
    assert_eq!(Job::job_event_id(&Welcome { user: 1, event: 2 }).as_deref(), Some("2"));
    assert_eq!(Audit::BINDINGS, [Binding::new("users", "left").declare(ExchangeKind::Direct)]);
    assert_eq!(Job::job_event_id(&Audit::Left), None);
}
