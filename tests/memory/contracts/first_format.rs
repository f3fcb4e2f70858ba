//! A file of format 1, which `first_format.json` has. Never change that file.

#![allow(unreachable_pub, reason = "the types of all releases are written alike")]

use super::{File, assert_fails};

/// Declares the release that wrote the file, with the attributes of two fields.
macro_rules! shop {
    ($name:ident, total: $total:meta, is_gift: $is_gift:meta) => {
        release!($name {
            set { #[queue(kind = "classic", drains = "former")] Main, #[queue(shards = 2)] Ledger }
            job(name = "work", alias = "task")
            [Work {
                to: To::Team(Team::Sales),
                id: uuid::Uuid::max(),
                sizes: [9, 10].into(),
                extra: [("color".into(), "red".into())].into()
            }]
            pub struct Work {
                to: To,
                id: uuid::Uuid,
                sizes: std::collections::BTreeSet<u8>,
                #[serde(flatten)] extra: std::collections::BTreeMap<String, serde_json::Value>,
            }
            #[serde(untagged)] enum To { Team(Team), Id(u8) }
            enum Team { Sales, Support, Shop(u8) }

            #[derive(Job)] #[job(queue = Set::Ledger, name = "book", key = account)]
            struct Book {
                account: u64,
                #[$total] total: Option<i32>,
                #[$is_gift] is_gift: bool,
                lines: Vec<(String, f64)>,
                by_day: std::collections::BTreeMap<u16, jiff::Timestamp>,
                anything: serde_json::Value,
                pay: Pay,
            }
            enum Pay { Cash, Card { digits: [u8; 2] } }

            #[derive(Job)] #[job(queue = Set::Main, name = "greet", on(exchange = "users", key = "created"))]
            struct Greet;

            #[derive(Job)] #[job(queue = Set::Main, name = "refund")]
            struct Refund { cents: Option<u32>, #[serde(default = "uuid::Uuid::now_v7")] id: uuid::Uuid }
        });
    };
}

shop!(unchanged, total: serde(alias = "sum"), is_gift: serde(default, skip_serializing_if = "std::ops::Not::not"));
shop!(without_alias, total: serde(), is_gift: serde(default, skip_serializing_if = "std::ops::Not::not"));
shop!(other_default, total: serde(alias = "sum"), is_gift: serde(default = "crate::contracts::yes"));

const TEXT: &str = include_str!("first_format.json");

/// A sample that only format 2 asks for.
const SHOP_SAMPLE: &str = r#"{"to":{"Shop":1},"id":"0190b2c0-0000-7000-8000-000000000001","sizes":[1]}"#;

fn first_file() -> File {
    let file = File::new();
    std::fs::write(&file.0, TEXT).unwrap();
    file
}

#[test]
fn an_unchanged_program_passes_without_an_update() {
    let file = first_file();
    file.check(&unchanged::jobs(), "").unwrap();
    assert_eq!(file.text(), TEXT);
}

#[test]
fn a_harmful_change_fails() {
    assert_fails(first_file().check(&without_alias::jobs(), ""), "`/sum`");
    let mut samples = other_default::jobs();
    samples.push(serde_json::from_str(SHOP_SAMPLE).unwrap());
    assert_fails(first_file().check(&samples, ""), "`/is_gift`");
}

#[test]
fn an_update_applies_all_checks_and_keeps_the_earlier_payloads() {
    let file = first_file();
    let (mut samples, mut changed) = (unchanged::jobs(), without_alias::jobs());
    assert_fails(file.check(&samples, "update"), "no sample has the variant `Shop`");
    samples.push(serde_json::from_str(SHOP_SAMPLE).unwrap());
    changed.push(serde_json::from_str(SHOP_SAMPLE).unwrap());
    assert_fails(
        file.check(&samples, "update"),
        "job `refund`: a waiting job would lose the value of `/amount`",
    );
    file.check(&samples, "accept:refund").unwrap();
    file.check(&samples, "").unwrap();
    assert_fails(file.check(&changed, ""), "`/sum`");
}
