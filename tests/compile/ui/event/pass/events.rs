#![deny(warnings, unused_qualifications, unused_lifetimes, unused_results)]

use queuey::Event;
use serde::Serialize;

#[derive(Serialize, Event)]
#[event(exchange = "events", key = "order.{region}.{type}.{{{region}}}")]
struct Shipped {
    region: String,
    r#type: u8,
}

#[derive(Serialize, Event)]
#[event(exchange = "", key = "{1}.{0}")]
#[event(name = "legacy.pair", allow_no_subscriber = true)]
struct Pair(u8, char);

const EVERYONE: &str = "everyone";

#[derive(Serialize, Event)]
#[event(exchange = EVERYONE, key = "", crate = "::queuey")]
enum Cache {
    Cleared,
}

#[derive(Serialize, Event)]
#[event(exchange = "events", key = "{table}.{column}.{id}")]
struct Changed<'a, 'b, I, T: ?Sized = str>
where
    I: Copy,
{
    table: &'a str,
    column: &'b str,
    id: I,
    value: &'a T,
}

macro_rules! event {
    ($name:ident, $key:literal) => {
        #[derive(Serialize, Event)]
        #[event(exchange = "events", key = $key)]
        struct $name {
            user: u64,
        }
    };
}

event!(FromAMacro, "user.{user}");

fn described<E: Event>(event: &E) -> (&'static str, &'static str, String, bool) {
    (E::EVENT_NAME, E::EXCHANGE, E::routing_key(event), E::ALLOWS_NO_SUBSCRIBER)
}

fn main() {
    let shipped = Shipped { region: "eu".into(), r#type: 7 };
    assert_eq!(described(&shipped), ("Shipped", "events", "order.eu.7.{eu}".into(), false));
    assert_eq!(described(&Pair(1, 'a')), ("legacy.pair", "", "a.1".into(), true));
    assert_eq!(described(&Cache::Cleared), ("Cache", "everyone", String::new(), false));
    let changed = Changed { table: "users", column: "tags", id: 5, value: &["new"][..] };
    assert_eq!(described(&changed), ("Changed", "events", "users.tags.5".into(), false));
    assert_eq!(described(&FromAMacro { user: 9 }).2, "user.9");
}
