//! Byte-exact tests of the wire format. The format may be extended but never changed.

mod fleet;
mod fuzz;

use std::time::Duration;

use queuey::{Envelope, prelude::*};
use serde_json::value::RawValue;

/// A golden file without the newline at its end.
fn golden(text: &'static str) -> &'static str {
    text.trim_end_matches('\n')
}

const FULL: &str = include_str!("golden/envelope_full.json");
const MINIMAL: &str = include_str!("golden/envelope_minimal.json");
const TRACED: &str = include_str!("golden/envelope_traced.json");
const UNHANDLED: &str = include_str!("golden/envelope_unhandled.json");

#[test]
fn golden_envelopes_come_back_byte_for_byte() {
    for text in [FULL, MINIMAL, TRACED, UNHANDLED] {
        let envelope = Envelope::from_bytes(golden(text).as_bytes()).unwrap();
        assert_eq!(String::from_utf8(envelope.to_bytes()).unwrap(), golden(text));
    }
}

#[test]
fn the_time_without_a_handler_is_read() {
    let envelope = Envelope::from_bytes(golden(UNHANDLED).as_bytes()).unwrap();
    assert_eq!(envelope.unhandled_since_ms, Some(1_700_000_005_000));
}

#[test]
fn the_errors_of_earlier_attempts_are_read() {
    let envelope =
        Envelope::from_bytes(golden(include_str!("golden/envelope_failed.json")).as_bytes()).unwrap();
    let [error] = &envelope.attempt_errors()[..] else { panic!("not one error") };
    assert_eq!((error.attempt, error.at_ms, &*error.message), (1, 1_700_000_001_000, "busy"));
}

#[test]
fn every_successor_carries_payload_and_unknown_fields_untouched() {
    let envelope = Envelope::from_bytes(golden(FULL).as_bytes()).unwrap();
    let tail = golden(FULL).split_once(r#""payload""#).unwrap().1;
    for successor in [envelope.next_attempt(), envelope.deferred(10), envelope.redelivered()] {
        let text = String::from_utf8(successor.to_bytes()).unwrap();
        assert!(text.ends_with(tail), "{text}");
        assert!(text.contains(r#""due_at_ms":1700000060000"#), "{text}");
    }
}

#[test]
fn a_linked_job_has_a_name_that_older_workers_do_not_know() {
    let (chain, question) =
        (include_str!("golden/envelope_chain.json"), include_str!("golden/envelope_question.json"));
    let (no_prefix, no_field) = (chain.replace("chain:", ""), chain.replace(r#""chain""#, r#""other""#));
    for (text, name, later_jobs) in [
        (chain, "app::Resize", 1),
        (question, "price", 0),
        (&no_prefix, "app::Resize", 0),
        (&no_field, "chain:app::Resize", 0),
    ] {
        let envelope = Envelope::from_bytes(text.as_bytes()).unwrap();
        assert_eq!((envelope.job_type.as_str(), envelope.rest_of_chain().unwrap().len()), (name, later_jobs));
        assert_eq!(envelope.to_bytes(), text.trim_end().as_bytes());
    }
}

#[test]
fn a_tracked_job_has_a_name_that_older_workers_do_not_know() {
    let tracked = golden(include_str!("golden/envelope_tracked.json"));
    let (unlinked, no_field) = (tracked.replace("chain:", ""), tracked.replace(r#""tracked":true,"#, ""));
    for (text, name, is_tracked) in [
        (tracked, "app::Resize", true),
        (&unlinked, "app::Resize", true),
        (&no_field, "tracked:app::Resize", false),
    ] {
        let envelope = Envelope::from_bytes(text.as_bytes()).unwrap();
        assert_eq!((envelope.job_type.as_str(), envelope.next_attempt().is_tracked()), (name, is_tracked));
        assert_eq!(envelope.to_bytes(), text.as_bytes());
    }
}

#[test]
fn the_reason_of_a_deferral_counts_only_for_its_attempt() {
    let text = golden(include_str!("golden/envelope_deferred.json"));
    let mut envelope = Envelope::from_bytes(text.as_bytes()).unwrap();
    assert_eq!(envelope.to_bytes(), text.as_bytes());
    assert_eq!(envelope.deferral_reason().as_deref(), Some("not ready"));
    envelope.attempt += 1;
    assert_eq!(envelope.deferral_reason(), None);
}

#[test]
fn the_wait_behind_a_breaker_is_kept() {
    let text = golden(include_str!("golden/envelope_behind_breaker.json"));
    assert_eq!(Envelope::from_bytes(text.as_bytes()).unwrap().to_bytes(), text.as_bytes());
}

#[test]
fn the_mark_of_exact_fields_is_kept() {
    let text = golden(include_str!("golden/envelope_exact_fields.json"));
    assert_eq!(Envelope::from_bytes(text.as_bytes()).unwrap().to_bytes(), text.as_bytes());
}

#[test]
fn the_mark_of_an_import_outlasts_a_replay() {
    let text = golden(include_str!("golden/envelope_imported.json"));
    let envelope = Envelope::from_bytes(text.as_bytes()).unwrap();
    assert_eq!(envelope.to_bytes(), text.as_bytes());
    assert_eq!(queuey_core::store::imported_at_ms(&envelope), Some(1_700_000_060_000));
    assert_eq!(queuey_core::store::imported_at_ms(&envelope.replayed()), Some(1_700_000_060_000));
}

#[test]
fn a_job_with_a_concurrency_has_a_name_that_older_workers_do_not_know() {
    let limited = golden(include_str!("golden/envelope_limited.json"));
    let malformed = limited.replace(r#""limit":2"#, r#""limit":-1"#);
    let admitted = golden(include_str!("golden/envelope_admitted.json"));
    for (text, name, limit) in
        [(limited, "export", Some(2)), (admitted, "export", Some(2)), (&malformed, "limited:export", None)]
    {
        let mut envelope = Envelope::from_bytes(text.as_bytes()).unwrap();
        let read = envelope.next_attempt().key_limit();
        assert_eq!((envelope.job_type.as_str(), read.as_ref().map(|it| it.limit)), (name, limit));
        read.inspect(|it| it.apply_to(&mut envelope));
        assert_eq!(envelope.to_bytes(), text.as_bytes());
    }
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = WireQueues::Emails, name = "refund", signal = bool)]
struct Refund(u8);

#[test]
fn a_job_with_a_signal_has_a_name_that_older_workers_do_not_know() {
    let fresh = golden(include_str!("golden/envelope_signals.json"));
    let asleep = golden(include_str!("golden/envelope_asleep.json"));
    let no_field = asleep.replace(r#""signals":true,"#, "");
    for (text, name, takes_signals, wait) in [
        (fresh, "refund", true, None),
        (asleep, "refund", true, Some(("approval", 1_700_000_060_000))),
        (&no_field, "signals:refund", false, None),
    ] {
        let envelope = Envelope::from_bytes(text.as_bytes()).unwrap();
        let retry = envelope.next_attempt();
        assert_eq!((retry.job_type.as_str(), retry.takes_signals()), (name, takes_signals));
        assert_eq!(retry.signal_wait().as_ref().map(|it| (it.name.as_str(), it.until_ms)), wait);
        assert_eq!(envelope.to_bytes(), text.as_bytes());
    }

    let options = EnqueueOptions::now().job_id(Envelope::from_bytes(fresh.as_bytes()).unwrap().job_id);
    let mut written = options.into_envelope(&Refund(7)).unwrap().0;
    written.enqueued_at_ms = 1_700_000_000_000;
    assert_eq!(String::from_utf8(written.to_bytes()).unwrap(), fresh);
}

#[test]
fn a_control_message_has_the_beginning_of_each_pause() {
    let text = golden(include_str!("golden/control_pause.json"));
    let message = queuey_core::control::Message::from_bytes(text.as_bytes()).unwrap();
    assert_eq!(message.to_bytes(), text.as_bytes());
    assert_eq!(message.state.unwrap().paused_since_ms("shop.mails"), Some(1_700_000_000_000));
}

const TRACE: &str = r#""traceparent":"00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01""#;

#[test]
fn every_successor_carries_the_trace() {
    let envelope = Envelope::from_bytes(golden(TRACED).as_bytes()).unwrap();
    let state = envelope.trace.as_ref().and_then(|trace| trace.tracestate());
    assert_eq!(state, Some(r#"vendor=a "b" \c,other=1"#));
    for successor in [envelope.next_attempt(), envelope.deferred(10), envelope.redelivered()] {
        assert_eq!(successor.trace, envelope.trace);
        assert!(String::from_utf8(successor.to_bytes()).unwrap().contains(TRACE));
    }
}

#[test]
fn a_trace_after_the_payload_is_parsed() {
    let behind = golden(MINIMAL).trim_end_matches('}').to_owned() + "}," + TRACE + "}";
    let envelope = Envelope::from_bytes(behind.as_bytes()).unwrap();
    assert_eq!(envelope.trace.unwrap().parent_id(), "00f067aa0ba902b7");
}

#[test]
fn an_invalid_trace_is_ignored() {
    let fields = [
        r#""traceparent":null"#,
        r#""traceparent":{"a":[1]}"#,
        r#""traceparent":"x""#,
        r#""traceparent":"\ud800""#,
        r#""traceparent":"00-00000000000000000000000000000000-00f067aa0ba902b7-01""#,
        r#""tracestate":"a=1""#,
    ];
    for field in fields {
        let text = golden(MINIMAL).replacen('{', &format!("{{{field},"), 1);
        let envelope = Envelope::from_bytes(text.as_bytes()).unwrap();
        assert_eq!(envelope.trace, None, "{field}");
        assert_eq!(String::from_utf8(envelope.to_bytes()).unwrap(), golden(MINIMAL), "{field}");
    }
    let strange = golden(MINIMAL).replacen('{', &format!(r#"{{{TRACE},"tracestate":7,"#), 1);
    let trace = Envelope::from_bytes(strange.as_bytes()).unwrap().trace.unwrap();
    assert_eq!((trace.tracestate(), trace.flags()), (None, 1));
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "wire")]
enum WireQueues {
    Emails,
}

#[derive(Debug, PartialEq, Serialize, Deserialize, Job)]
#[job(queue = WireQueues::Emails, name = "emails.send")]
struct Numbers {
    big: u128,
    small: i128,
}

#[tokio::test]
async fn a_producer_writes_the_documented_format() {
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<WireQueues>::new(backend.clone()).await.unwrap();
    let job = Numbers { big: u128::MAX, small: i128::MIN };
    let options =
        EnqueueOptions::after(Duration::from_secs(60)).priority(3).correlation_id("c").metadata("k", "v");
    let id = producer.enqueue_with(&job, options).await.unwrap();
    let held = backend.deferred("wire.emails").remove(0);
    let (enqueued, due) = (held.enqueued_at_ms, held.due_at_ms.unwrap());
    assert!((60_000..70_000).contains(&(due - enqueued)));
    assert_eq!(
        String::from_utf8(held.to_bytes()).unwrap(),
        format!(
            r#"{{"job_id":"{id}","job_type":"emails.send","queue":"wire.emails","attempt":1,"enqueued_at_ms":{enqueued},"deferrals":0,"priority":3,"correlation_id":"c","due_at_ms":{due},"metadata":{{"k":"v"}},"payload":{{"big":340282366920938463463374607431768211455,"small":-170141183460469231731687303715884105728}},"exact_fields":true}}"#
        )
    );
    assert_eq!(held.decode::<Numbers>().unwrap(), job);
    assert_eq!(id.get_version_num(), 7);
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = WireQueues::Emails, name = "score")]
struct Score {
    value: f64,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = WireQueues::Emails, name = "tagged")]
#[serde(tag = "kind")]
enum Tagged {
    Amount { cents: u128 },
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = WireQueues::Emails, name = "optional")]
struct Optional {
    value: Option<u32>,
}

#[tokio::test]
async fn a_job_that_its_own_type_cannot_read_back_is_refused() {
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<WireQueues>::new(backend.clone()).await.unwrap();
    let nan = producer.enqueue(&Score { value: f64::NAN }).await.unwrap_err();
    let tagged = producer.enqueue(&Tagged::Amount { cents: 5 }).await.unwrap_err();
    for error in [nan, tagged] {
        assert!(matches!(error, queuey::Error::Serde { .. }), "{error}");
        assert!(error.to_string().contains("`score`") || error.to_string().contains("`tagged`"), "{error}");
    }
    producer.enqueue(&Optional { value: None }).await.unwrap();
    assert_eq!(backend.pending("wire.emails").len(), 1);
}

#[test]
fn a_payload_keeps_every_digit_and_the_order_of_its_keys() {
    let text = r#"{"z":1.10,"a":12345678901234567890123,"z":2}"#;
    let payload = RawValue::from_string(text.to_owned()).unwrap();
    let envelope = Envelope::raw("job", "q", payload);
    let back = Envelope::from_bytes(&envelope.to_bytes()).unwrap();
    assert_eq!(back.payload.get(), text);
}
