use std::collections::BTreeMap;

use queuey_core::{Error, TraceContext};
use serde_json::value::to_raw_value;

use super::{
    foreign::{MAX_NESTING, wire_size},
    *,
};
use proptest::prelude::*;

fn envelope() -> Envelope {
    let body = br#"{"job_id":"0190b2c0-0000-7000-8000-000000000000","job_type":"emails.send","queue":"q",
        "attempt":2,"enqueued_at_ms":1700000000999,"deferrals":3,"priority":4,"payload":{}}"#;
    Envelope::from_bytes(body).expect("an envelope")
}

fn headers(message: &Message) -> Vec<(String, AMQPValue)> {
    let table = message.properties().headers().clone().unwrap_or_default();
    table.inner().iter().map(|(name, value)| (name.to_string(), value.clone())).collect()
}

fn death<'a>(reason: &'a str, detail: Option<&'a str>) -> Death<'a> {
    static ROUTE: std::sync::LazyLock<DeadRoute> = std::sync::LazyLock::new(|| {
        DeadRoute::of(&queuey_core::QueueConfig::new("q"), &crate::RabbitMqOptions::default())
    });
    Death { queue: "q", route: &ROUTE, cause: "fatal", reason, detail }
}

#[test]
fn a_job_has_these_properties_and_headers() {
    let message =
        Message::job(&envelope().with_correlation_id("c"), "q", true).expect("a message").with_nonce(7);
    let expected = BasicProperties::default()
        .with_content_type("application/json".into())
        .with_delivery_mode(2)
        .with_message_id("0190b2c0-0000-7000-8000-000000000000".into())
        .with_type("emails.send".into())
        .with_priority(4)
        .with_timestamp(1_700_000_000)
        .with_correlation_id("c".into())
        .with_headers(message.properties().headers().clone().expect("headers"));
    assert_eq!(message.properties(), expected);
    assert_eq!(
        headers(&message),
        [
            ("x-attempt".into(), AMQPValue::LongUInt(2)),
            ("x-deferrals".into(), AMQPValue::LongUInt(3)),
            ("x-nonce".into(), AMQPValue::LongLongInt(7))
        ]
    );
    let nonces = [(); 2].map(|()| {
        ReceivedHeaders::of(&Message::job(&envelope(), "q", true).expect("a message").properties()).nonce
    });
    assert!(nonces[0].is_some() && nonces[0] != nonces[1], "two enqueues of one envelope: {nonces:?}");
    let held = message.for_hold_queue(&"q.deferred.1000".into(), 17);
    assert_eq!(held.queue().as_str(), "q.deferred.1000");
    assert!(headers(&held).contains(&("x-available-at-ms".into(), AMQPValue::LongLongInt(17))));
    assert_eq!(held.body, message.body);
    let transient = Message::job(&envelope(), "q", false).expect("a message").with_priority(10);
    assert_eq!(
        (*transient.properties().delivery_mode(), *transient.properties().priority()),
        (Some(1), Some(10))
    );
}

#[test]
fn the_trace_of_a_job_is_in_headers_too() {
    let mut traced = envelope();
    let parent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
    for state in [None, Some("a=1")] {
        traced.trace = TraceContext::new(parent, state);
        let message = Message::dead_letter(&traced, &death("why", None)).expect("a message");
        let of = |name: &str| headers(&message).into_iter().find(|(header, _)| header == name);
        assert_eq!(of("traceparent"), Some(("traceparent".into(), text(parent))));
        assert_eq!(of("tracestate"), state.map(|state| ("tracestate".into(), text(state))));
    }
}

#[test]
fn long_properties_are_truncated_and_long_queue_names_are_refused() {
    let mut long = envelope();
    long.job_type = "日".repeat(100);
    let message = Message::job(&long, "q", true).expect("a message");
    assert_eq!(message.properties().kind().as_ref().map(|kind| kind.as_str().len()), Some(255));
    let message = Message::job(&long.with_correlation_id("c".repeat(256)), "q", true).expect("a message");
    assert_eq!(message.properties().correlation_id().as_ref().map(|id| id.as_str().len()), Some(255));
    assert!(matches!(Message::job(&envelope(), &"q".repeat(256), true), Err(Error::InvalidQueue { .. })));
}

#[test]
fn a_dead_letter_says_why_in_a_bounded_header() {
    let reason = "é".repeat(100_000);
    let message = Message::dead_letter(&envelope(), &death(&reason, None)).expect("a message");
    assert_eq!(message.queue().as_str(), "q.dead");
    let found: Vec<String> = headers(&message).into_iter().map(|(name, _)| name).collect();
    let expected = [
        "x-attempt",
        "x-attempts",
        "x-dead-at",
        "x-death-cause",
        "x-death-reason",
        "x-deferrals",
        "x-original-queue",
    ];
    assert_eq!(found, expected);
    for (name, value) in headers(&message) {
        if let AMQPValue::LongString(text) = value {
            assert!(text.len() <= MAX_HEADER_BYTES && std::str::from_utf8(text.as_bytes()).is_ok(), "{name}");
        }
    }
    assert_eq!(*message.body, envelope().to_bytes());
}

#[test]
fn a_malformed_copy_keeps_the_body_and_little_else() {
    let mut foreign_headers = FieldTable::default();
    for reserved in ["CC", "BCC", "x-death", "x-first-death-queue", "x-last-death-queue", "x-delivery-count"]
    {
        foreign_headers.insert(reserved.into(), AMQPValue::LongString("lie".into()));
    }
    foreign_headers.insert("keep".into(), AMQPValue::Boolean(true));
    foreign_headers.insert("large".into(), AMQPValue::LongString("x".repeat(40_000).into()));
    let mut deep = AMQPValue::Void;
    for _ in 0..50 {
        deep = AMQPValue::FieldArray(vec![deep].into());
    }
    foreign_headers.insert("deep".into(), deep);
    let properties = BasicProperties::default()
        .with_content_type("text/plain".into())
        .with_user_id("mallory".into())
        .with_expiration("1".into())
        .with_priority(200)
        .with_delivery_mode(1)
        .with_message_id("theirs".into())
        .with_headers(foreign_headers);
    let foreign = ForeignMessage { properties, body: b"\xff".to_vec() };
    let message = Message::malformed(foreign, &death("malformed envelope", Some("why"))).expect("a message");
    assert_eq!(*message.body, *b"\xff");
    let properties = &message.properties();
    assert_eq!(properties.content_type().as_ref().map(ShortString::as_str), Some("text/plain"));
    assert_eq!(
        (properties.user_id(), properties.expiration(), *properties.priority()),
        (&None, &None, Some(0))
    );
    assert_eq!(*properties.delivery_mode(), Some(2));
    assert_ne!(properties.message_id().as_ref().map(ShortString::as_str), Some("theirs"));
    let found: Vec<String> = headers(&message).into_iter().map(|(name, _)| name).collect();
    let expected = [
        "keep",
        "x-dead-at",
        "x-death-cause",
        "x-death-detail",
        "x-death-reason",
        "x-original-message-id",
        "x-original-queue",
    ];
    assert_eq!(found, expected);
}

#[test]
fn the_brokers_count_is_read_in_every_width() {
    let counted = |value| {
        let mut headers = FieldTable::default();
        headers.insert(crate::topology::HEADER_DELIVERY_COUNT.into(), value);
        ReceivedHeaders::of(&BasicProperties::default().with_headers(headers)).delivery_count
    };
    assert_eq!(counted(AMQPValue::LongLongInt(3)), Some(3));
    assert_eq!(counted(AMQPValue::ShortShortUInt(3)), Some(3));
    assert_eq!(counted(AMQPValue::LongLongInt(-3)), Some(0));
    assert_eq!(counted(AMQPValue::LongLongInt(i64::MAX)), Some(u32::MAX));
    assert_eq!(counted(AMQPValue::Void), None);
    assert_eq!(ReceivedHeaders::of(&BasicProperties::default()).delivery_count, None);
}

/// Generates header values that other clients may send, including large and deeply nested ones.
fn foreign() -> impl Strategy<Value = AMQPValue> {
    let leaf = prop_oneof![
        any::<bool>().prop_map(AMQPValue::Boolean),
        any::<i64>().prop_map(AMQPValue::LongLongInt),
        any::<f64>().prop_map(AMQPValue::Double),
        (0..20_000_usize).prop_map(|size| AMQPValue::LongString(vec![b'x'; size].into())),
        ".{0,20}".prop_map(|text| AMQPValue::ShortString(text.into())),
        Just(AMQPValue::Void),
    ];
    leaf.prop_recursive(12, 40, 4, |inner| {
        let table = |entries: Vec<(String, AMQPValue)>| {
            AMQPValue::FieldTable(
                entries
                    .into_iter()
                    .map(|(name, value)| (name.into(), value))
                    .collect::<BTreeMap<_, _>>()
                    .into(),
            )
        };
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..4)
                .prop_map(|values| AMQPValue::FieldArray(values.into())),
            prop::collection::vec((".{0,20}", inner), 0..4).prop_map(table),
        ]
    })
}

proptest! {
    #[test]
    fn whatever_headers_a_foreign_message_has_its_copy_fits_into_a_frame(
        values in prop::collection::vec(("[a-z]{1,40}|x-delivery-count|x-death|CC", foreign()), 0..12),
        body in prop::collection::vec(any::<u8>(), 0..100),
    ) {
        let headers: BTreeMap<_, _> = values.into_iter().map(|(name, value)| (name.into(), value)).collect();
        let headers = FieldTable::from(headers);
        let properties = BasicProperties::default().with_headers(headers);
        let _ = ReceivedHeaders::of(&properties).delivery_count;
        let death = death("malformed envelope", Some("why"));
        let copy = Message::malformed(ForeignMessage { properties, body: body.clone() }, &death).expect("a message");
        let headers = copy.properties().headers().clone().unwrap_or_default();
        let size = wire_size(&AMQPValue::FieldTable(headers), MAX_NESTING + 1).expect("it can be written");
        prop_assert!(size < 64 * 1024 && *copy.body == *body);
    }

    #[test]
    fn truncate_returns_a_prefix_that_fits(text in ".{0,100}", max in 0..300_usize) {
        let beginning = truncate(&text, max);
        prop_assert!(beginning.len() <= max && text.starts_with(beginning));
        prop_assert!(text.len() <= max || beginning.len() + 4 > max);
    }

    #[test]
    fn every_envelope_becomes_a_message(job_type in ".{0,300}", label in ".{0,40}") {
        let envelope = Envelope::raw(job_type, "q", to_raw_value(&label).expect("JSON"));
        let message = Message::job(&envelope, "q", true).expect("a message");
        prop_assert_eq!(Envelope::from_bytes(&message.body).expect("an envelope").job_id, envelope.job_id);
    }
}
