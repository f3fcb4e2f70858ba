// errors: 10
use queuey::Event;
use serde::Serialize;

#[derive(Serialize, Event)]
struct WithoutKeys;

#[derive(Serialize, Event)]
#[event(exchange = "events", routing_key = "order.shipped")]
struct OtherWord;

#[derive(Serialize, Event)]
#[event(exchange = "events", key = "order.*")]
struct Wildcard;

#[derive(Serialize, Event)]
#[event(exchange = "events", key = "order.{regoin}")]
struct UnknownField<T> {
    region: T,
}

#[derive(Serialize, Event)]
#[event(exchange = "events", key = "order.{region")]
struct OpenBrace {
    region: String,
}

#[derive(Serialize, Event)]
#[event(exchange = "events", key = "order.{region}")]
enum FieldOfAnEnum {
    Shipped { region: String },
}

#[derive(Serialize, Event)]
enum OnAVariant {
    #[event(exchange = "events", key = "order.shipped")]
    Shipped,
}

#[derive(Serialize, Event)]
#[event(exchange = "events", key = "order.{region}")]
struct FieldWithoutDisplay {
    region: Option<String>,
}

struct NoDerive;

fn publish(_: &impl Event) {}

fn main() {
    // An invalid event causes no further error where it is used.
    publish(&WithoutKeys);
    publish(&UnknownField { region: 1 });
    publish(&NoDerive);
}
