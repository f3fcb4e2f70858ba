//! The formats that workers of different versions share. Some are private, so the suite compiles their sources.

use queuey_core::{
    control::{self, Problem, WorkerReport},
    recurring::Listing,
};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;

use super::golden;

#[allow(dead_code, unreachable_pub, reason = "the tests use only the names and times")]
#[path = "../../queuey-core/src/fleet/cancel_log/transport.rs"]
mod cancel;
#[allow(dead_code, reason = "the tests use only the messages")]
#[path = "../../queuey-core/src/fleet/permits/message.rs"]
mod permits;

use permits::{KeyLimit, Message, Reply, encode};

#[test]
fn golden_permit_messages_come_back_byte_for_byte() {
    let files = [
        include_str!("golden/permit_messages.jsonl"),
        include_str!("golden/permit_pauses.jsonl"),
        include_str!("golden/permit_notes.jsonl"),
    ];
    for text in files.into_iter().flat_map(str::lines) {
        let message: Message = serde_json::from_str(text).unwrap();
        assert_eq!(String::from_utf8(encode(&message)).unwrap(), text);
    }
    let text = golden(include_str!("golden/permit_reply.json"));
    let reply: Reply = serde_json::from_str(text).unwrap();
    assert_eq!(String::from_utf8(encode(&reply)).unwrap(), text);
}

#[test]
fn permit_messages_without_shares_and_priorities_are_read() {
    let message = serde_json::from_str(include_str!("golden/permit_request_minimal.json")).unwrap();
    let Message::Request(request) = message else { panic!("{message:?}") };
    assert!(matches!(request.jobs[..], [Some(KeyLimit { key: 7, priority: 0, .. })]));
    let reply: Reply = serde_json::from_str(include_str!("golden/permit_reply_minimal.json")).unwrap();
    assert_eq!((request.share, reply.share), (None, None));
}

#[test]
fn a_slow_link_has_the_golden_name_and_times() {
    let golden: Value = serde_json::from_str(include_str!("golden/slow_link.json")).unwrap();
    assert_eq!(golden["queue"], cancel::slow_link_name("shop.control"));
    for (millis, time) in [
        (&golden["lease_ms"], cancel::LEASE),
        (&golden["slow_lease_ms"], cancel::SLOW_LEASE),
        (&golden["arguments"]["x-expires"], cancel::ANNOUNCEMENT_TIME),
    ] {
        assert_eq!(millis.as_u64().map(u128::from), Some(time.as_millis()));
    }
}

#[test]
fn reports_listings_and_requests_keep_their_fields() {
    // A report is no stored data, and the last release reads neither of these fields.
    let report = include_str!("golden/worker_report.json")
        .replace(r#""understands_retry_in_place":true,"#, "")
        .replace(r#""is_in_activity":true,"#, "");
    assert_is_kept::<WorkerReport>(&report);
    assert_is_kept::<Listing>(include_str!("golden/schedule_listing.json"));
    assert_is_kept::<control::Message>(include_str!("golden/control_resume_breaker.json"));
    assert_is_kept::<control::Message>(include_str!("golden/control_run_note.json"));
    assert_is_kept::<control::Message>(include_str!("golden/control_stopped.json"));
    assert_is_kept::<WorkerReport>(include_str!("golden/worker_report_paused.json"));
    include_str!("golden/problem_kinds.jsonl").lines().for_each(assert_is_kept::<Problem>);
    assert_is_kept::<Problem>(include_str!("golden/problem_failed_renewal.json"));
}

/// Reads a message, and checks that it is written with all its values. Later versions may add fields.
fn assert_is_kept<T: Serialize + DeserializeOwned>(text: &str) {
    let written = serde_json::to_value(serde_json::from_str::<T>(text).unwrap()).unwrap();
    assert!(is_part_of(&serde_json::from_str(text).unwrap(), &written), "{text} has become {written}");
}

fn is_part_of(part: &Value, whole: &Value) -> bool {
    match (part, whole) {
        (Value::Object(part), Value::Object(whole)) => {
            part.iter().all(|(name, value)| whole.get(name).is_some_and(|other| is_part_of(value, other)))
        }
        (Value::Array(part), Value::Array(whole)) => {
            part.len() == whole.len() && part.iter().zip(whole).all(|(value, other)| is_part_of(value, other))
        }
        _ => part == whole,
    }
}

#[tokio::test]
async fn the_golden_records_of_a_rename_are_read() {
    use queuey::Backend;
    use queuey_syntax::auxiliary::Auxiliary::{Intake, Schedules};

    let streams = queuey::MemoryBackend::new().cancel_streams();
    streams.declare("shop.mails.former-names").await.unwrap();
    for line in include_str!("golden/former_names.jsonl").lines() {
        streams.append("shop.mails.former-names", line.into()).await.unwrap();
    }
    let record = queuey::__private::FormerNames::read(&*streams, "shop.mails").await.unwrap();
    assert_eq!(record.log.as_deref(), Some("old.control"));
    let owners = [Schedules, Intake("welcome"), Intake("visit")].map(|kind| record.owner_in_use(kind));
    assert_eq!(owners, [Some("old.mails"), None, None]);

    let state: control::ControlState =
        serde_json::from_str(include_str!("golden/control_drains.json")).unwrap();
    assert!(state.pause_of("shop.mails.v2").is_some());
}
