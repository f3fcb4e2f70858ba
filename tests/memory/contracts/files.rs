//! The contract file over several releases, and as people save it.

#![allow(unreachable_pub, reason = "the types of all releases are written alike")]

use super::{File, assert_fails};

release!(first { [] pub struct Work { amount: Option<u32> } });
release!(aliased { job(name = "refund", alias = "work") [] pub struct Work { #[serde(alias = "amount")] cents: Option<u32> } });
release!(without_field_alias { job(name = "refund", alias = "work") [] pub struct Work { cents: Option<u32> } });
release!(without_job_alias { job(name = "refund") [] pub struct Work { #[serde(alias = "amount")] cents: Option<u32> } });

#[test]
fn only_a_request_writes_the_file() {
    let file = File::new();
    assert_fails(file.check(&first::jobs(), ""), "the file is missing");
    assert_fails(file.check(&first::jobs(), "yes"), "set it to `update`");
    assert!(!file.0.exists());
    file.check(&first::jobs(), "update").unwrap();
    let expected = r#"{
  "format": 2,
  "control_log": "queuey.control",
  "queues": {
    "main": {
      "arguments": {
        "durable": "true",
        "x-dead-letter-routing-key": "main.dead",
        "x-delivery-limit": "40",
        "x-queue-type": "quorum"
      }
    }
  },
  "jobs": {
    "work": {
      "queues": [
        "main"
      ],
      "payload": {
        "example": {
          "amount": 1
        },
        "variations": {
          "/amount": [
            null,
            0,
            4294967295
          ]
        }
      }
    }
  }
}
"#;
    assert_eq!(file.text(), expected);
    assert_fails(file.check(&aliased::jobs(), ""), "without harm");
    assert_eq!(file.text(), expected);
}

#[test]
fn an_alias_stays_until_its_removal_is_accepted_by_name() {
    let file = File::new();
    file.check(&first::jobs(), "update").unwrap();
    file.check(&aliased::jobs(), "update").unwrap();
    assert_fails(file.check(&without_job_alias::jobs(), "update"), "QUEUEY_CONTRACT=accept:work`");
    assert_fails(file.check(&without_field_alias::jobs(), "update"), "`/amount`");
    assert_fails(file.check(&without_field_alias::jobs(), "accept:other"), "accept:refund`");
    file.check(&without_field_alias::jobs(), "accept:other, refund").unwrap();
    file.check(&without_field_alias::jobs(), "").unwrap();
}

#[test]
fn line_endings_and_a_byte_order_mark_change_nothing() {
    let file = File::new();
    file.check(&first::jobs(), "update").unwrap();
    let text = file.text();
    let windows = text.replace('\n', "\r\n");
    for saved in [format!("\u{feff}{text}"), text.trim().to_owned(), format!("\u{feff}{windows}"), windows] {
        std::fs::write(&file.0, saved).unwrap();
        file.check(&first::jobs(), "").unwrap();
        assert_fails(file.check(&without_field_alias::jobs(), "update"), "`/amount`");
    }
    file.check(&aliased::jobs(), "update").unwrap();
    assert_eq!(file.text().matches("\r\n").count(), file.text().lines().count());
}

#[test]
fn a_damaged_file_is_described_and_never_overwritten() {
    let utf16: Vec<u8> = "\u{feff}{}".encode_utf16().flat_map(u16::to_le_bytes).collect();
    let merged = b"{\r\n<<<<<<< HEAD\r\n1\r\n=======\r\n2\r\n>>>>>>> other\r\n}";
    let damaged: [(&[u8], _); 4] = [
        (merged, "merge conflict marks in the lines 2, 4, 6"),
        (&utf16, "not UTF-8"),
        (b"", "restore it"),
        (br#"{"format":3}"#, "it has format 3"),
    ];
    for (bytes, words) in damaged {
        let file = File::new();
        std::fs::write(&file.0, bytes).unwrap();
        assert_fails(file.check(&first::jobs(), "update"), words);
        assert_eq!(std::fs::read(&file.0).unwrap(), bytes);
    }
}

#[test]
fn a_changed_key_fails() {
    release!(by_user { set { #[queue(kind = "quorum", shards = 2)] Main } job(name = "work", key = user) [] pub struct Work { user: u8, shop: u8 } });
    release!(by_shop { set { #[queue(kind = "quorum", shards = 2)] Main } job(name = "work", key = shop) [] pub struct Work { user: u8, shop: u8 } });
    assert_fails(super::verdict(&by_user::jobs(), &by_shop::jobs(), false), "its `key` changes");
    release!(user_first { set { #[queue(kind = "quorum", shards = 2)] Main } job(name = "work", key = (user, shop)) [] pub struct Work { user: u8, shop: u8 } });
    release!(shop_first { set { #[queue(kind = "quorum", shards = 2)] Main } job(name = "work", key = (shop, user)) [] pub struct Work { user: u8, shop: u8 } });
    assert_fails(
        super::verdict(&user_first::jobs(), &shop_first::jobs(), false),
        "the order of its fields, so",
    );
    release!(name_first { set { #[queue(kind = "quorum", shards = 2)] Main } job(name = "work", key = (name, id)) [] pub struct Work { id: u8, name: String } });
    release!(id_first { set { #[queue(kind = "quorum", shards = 2)] Main } job(name = "work", key = (id, name)) [] pub struct Work { id: u8, name: String } });
    assert_fails(
        super::verdict(&name_first::jobs(), &id_first::jobs(), false),
        r#"from "text:1" to "1:text", so"#,
    );
}

#[test]
fn common_types_need_no_sample() {
    release!(common { [] pub struct Work {
        ids: (uuid::Uuid, std::num::NonZeroU64, u128, char),
        times: (jiff::Timestamp, jiff::ZonedDateTime, jiff::civil::Date, jiff::civil::Time, jiff::SignedDuration),
        clocks: (std::time::Duration, std::time::SystemTime),
        addresses: (url::Url, std::net::IpAddr, std::net::SocketAddr, std::path::PathBuf),
        anything: serde_json::Value,
        by_id: std::collections::HashMap<uuid::Uuid, Result<[u8; 2], String>>,
        formula: Formula,
    } enum Formula { Sum(Box<Formula>, Box<Formula>), Number(f32) } });
    super::verdict(&common::jobs(), &common::jobs(), false).unwrap();
}

#[test]
fn a_part_that_serde_hides_needs_a_sample() {
    release!(tagged { [Work::Cash, Work::Card { owner: None }, Work::Card { owner: Some(Owner { id: 1, age: 2 }) }]
        #[serde(tag = "t")] pub enum Work { Cash, Card { owner: Option<Owner> }, Bill { days: u8 } }
        pub struct Owner { id: u8, age: u8 } });
    release!(flattened { [] pub struct Work { #[serde(flatten)] price: Price } struct Price { tax: u8 } });
    release!(untagged { [] pub struct Work { to: To } #[serde(untagged)] enum To { Name(String), Id(u8) } });
    let (file, mut samples) = (File::new(), tagged::jobs());
    assert_fails(file.check(&flattened::jobs(), "update"), "job `work`");
    assert_fails(file.check(&untagged::jobs(), "update"), "at `/to`");
    assert_fails(file.check(&samples[..0], "update"), "need a sample");
    assert_fails(file.check(&samples, "update"), "no sample has the variant `Bill`");
    samples.insert(0, tagged::Work::Bill { days: 1 });
    assert_fails(file.check(&samples[..3], "update"), "no sample has a value in `/owner`");
    file.check(&samples, "update").unwrap();
}

#[test]
fn a_binding_that_would_stay_on_the_broker_fails() {
    release!(one { job(name = "work", on(exchange = "events", key = "a")) [] pub struct Work; });
    release!(two { job(name = "work", on(exchange = "events", key = ["a", "b"])) [] pub struct Work; });
    release!(renamed { job(name = "task", alias = "work", on(exchange = "events", key = "a")) [] pub struct Work; });
    super::verdict(&one::jobs(), &two::jobs(), false).unwrap();
    assert_fails(super::verdict(&two::jobs(), &one::jobs(), false), "the key `b` of exchange `events`");
    assert_fails(super::verdict(&one::jobs(), &renamed::jobs(), false), "`main.intake.work`");
}

#[test]
fn a_variant_inside_an_untagged_enum_must_stay() {
    release!(both { [Work { to: [(1, Some(To::Team(Team::Sales)))].into() }]
        pub struct Work { to: std::collections::BTreeMap<u8, Option<To>> }
        #[serde(untagged)] enum To { Team(Team), Id(u8) } enum Team { Sales, Support } });
    release!(one { [Work { to: [(1, Some(To::Team(Team::Sales)))].into() }]
        pub struct Work { to: std::collections::BTreeMap<u8, Option<To>> }
        #[serde(untagged)] enum To { Team(Team), Id(u8) } enum Team { Sales } });
    super::verdict(&one::jobs(), &both::jobs(), true).unwrap();
    assert_fails(super::verdict(&both::jobs(), &one::jobs(), true), "`/to/1`");
}

#[test]
fn accepting_a_change_forgets_only_that_change() {
    release!(one { [] pub struct Work { id: String, note: Note } struct Note { text: String, page: u8 } });
    release!(two { [] pub struct Work { id: uuid::Uuid, #[serde(default)] count: u8 } });
    release!(three { [] pub struct Work { id: uuid::Uuid, count: u8 } });
    let file = File::new();
    file.check(&one::jobs(), "update").unwrap();
    file.check(&two::jobs(), "accept:work").unwrap();
    file.check(&two::jobs(), "").unwrap();
    assert_fails(file.check(&three::jobs(), "update"), "missing field `count`");
    file.check(&three::jobs(), "accept:work").unwrap();
    file.check(&three::jobs(), "").unwrap();
}

#[test]
fn the_default_of_an_omitted_field_is_kept_over_releases() {
    release!(one { [] pub struct Work { #[serde(default, skip_serializing_if = "std::ops::Not::not")] is_due: bool } });
    release!(two { [] pub struct Work { #[serde(default)] is_due: bool } });
    release!(three { [] pub struct Work { #[serde(default = "crate::contracts::yes")] is_due: bool } });
    let file = File::new();
    file.check(&one::jobs(), "update").unwrap();
    file.check(&two::jobs(), "update").unwrap();
    assert_fails(file.check(&three::jobs(), "update"), "`/is_due`");
    file.check(&three::jobs(), "accept:work").unwrap();
    file.check(&three::jobs(), "").unwrap();
}

#[test]
fn a_sample_may_have_a_hash_set_and_a_random_uuid() {
    release!(random { [Work { id: uuid::Uuid::now_v7(), sizes: (0..12).collect() }]
        pub struct Work { id: uuid::Uuid, sizes: std::collections::HashSet<u8> } });
    let file = File::new();
    file.check(&random::jobs(), "update").unwrap();
    file.check(&random::jobs(), "").unwrap();
}

#[test]
fn another_random_value_of_a_sample_is_named() {
    release!(random { [Work { id: 1, token: format!("t-{}", uuid::Uuid::now_v7()) }] pub struct Work { id: u8, token: String } });
    let file = File::new();
    file.check(&random::jobs(), "update").unwrap();
    assert_fails(file.check(&random::jobs(), ""), "job `work` at `/token`");
}

#[test]
fn a_job_with_a_key_must_stay_on_its_queues() {
    macro_rules! keyed {
        ($name:ident, $($queues:tt)+) => {
            release!($name {
                set { Main, #[queue(kind = "quorum", shards = 2)] A, #[queue(kind = "quorum", shards = 2)] B }
                [] pub struct Work;
                #[derive(Job)] #[job(queue = $($queues)+, name = "book", key = 0)] struct Book(u8);
            });
        };
    }
    keyed!(on_a, Set::A);
    keyed!(on_b, Set::B);
    keyed!(on_both, [Set::A, Set::B]);
    assert_fails(
        super::verdict(&on_a::jobs(), &on_b::jobs(), false),
        "job `book`: it has a `key` and leaves the queue `a`",
    );
    assert_fails(super::verdict(&on_both::jobs(), &on_a::jobs(), false), "leaves the queue `b`");
    super::verdict(&on_a::jobs(), &on_both::jobs(), false).unwrap();
}

#[test]
fn a_job_with_a_key_may_follow_a_drained_queue() {
    release!(old { job(name = "work", key = 0) [] pub struct Work(u8); });
    release!(new { set { #[queue(name = "new", drains = "main")] Main } job(name = "work", key = 0) [] pub struct Work(u8); });
    super::verdict(&old::jobs(), &new::jobs(), false).unwrap();
}
