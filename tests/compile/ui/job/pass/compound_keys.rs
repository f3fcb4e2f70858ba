#![deny(warnings)]

use queuey::{events::Event as _, prelude::*};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum Set {
    Work,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "export", unique, unique_by = (shop, r#type))]
#[job(concurrency = 1, concurrency_by = (r#type, shop), rate = "1/s", rate_by = (r#type,))]
struct Export {
    shop: u64,
    r#type: String,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "call", concurrency = 1, concurrency_by = 0, rate = "1/s", rate_by = (0, 1))]
struct Call(u8, u8);

#[derive(Serialize, Deserialize, Job, queuey::Event)]
#[job(queue = Set::Work, name = "moved", key = (0, 1), on(exchange = "events", key = "moved", id = (0, 1, 2)))]
#[event(exchange = "events", key = "moved", order = (2, 0))]
struct Moved(u8, u8, char);

fn main() {
    let export = Export { shop: 7, r#type: "a:b".to_owned() };
    assert_eq!(Export::job_unique_key(&export).unwrap(), r"7:a\:b");
    assert_eq!(Export::job_concurrency_key(&export).unwrap(), r"a\:b:7");
    assert_eq!(Export::job_rate_key(&export).unwrap(), "a:b");
    assert!(!Export::JOB_CONCURRENCY.unwrap().spans_rate_keys);

    assert_eq!(Call::job_rate_key(&Call(1, 2)).unwrap(), "1:2");
    assert!(Call::JOB_CONCURRENCY.unwrap().spans_rate_keys);

    let moved = Moved(1, 2, 'c');
    assert_eq!(Moved::order_key(&moved).unwrap(), "1:2");
    assert_eq!(Moved::job_event_id(&moved).unwrap(), "1:2:c");
    assert_eq!(Moved::event_order(&moved).unwrap(), "c:1");
}
