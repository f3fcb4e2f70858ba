//! The manual's names and patterns match the kinds of auxiliary queues.

use queuey_syntax::auxiliary::{
    Auxiliary::{self, *},
    SHARD_PATTERN, SINGLE_CONSUMER_PATTERN,
};
use regex::Regex;

use crate::alerts::read;

/// Returns the name of a queue of this kind, for the work queue `app.mails`.
pub(crate) fn sample(kind: Auxiliary<'_>) -> String {
    kind.name(match kind {
        ShardState => "app.mails.s16.12",
        ControlLog => "app",
        CancelLog | CancelPacks | SlowLink => "app.control",
        _ => "app.mails",
    })
}

/// Returns the texts in backticks between two phrases of a page.
fn quoted(page: &str, from: &str, to: &str) -> Vec<String> {
    let text = read(page);
    let part = text.split_once(from).unwrap().1.split_once(to).unwrap().0;
    part.split('`').skip(1).step_by(2).map(str::to_owned).collect()
}

/// Converts a name such as `q.delay.{level}` or `q.delay.*` to a pattern for the samples.
fn as_pattern(name: &str) -> Regex {
    let name = name.replace("{prefix}", "app").replace("prefix.", "app.").replacen("q.", "app.mails.", 1);
    let name = Regex::new(r"\{\w+\}|\*").unwrap().replace_all(&name, "\0");
    Regex::new(&format!("^{}$", regex::escape(&name).replace('\0', "[^.]+"))).unwrap()
}

fn uncovered(patterns: &[Regex]) -> Vec<Auxiliary<'static>> {
    let is_covered = |kind: &Auxiliary<'_>| patterns.iter().any(|pattern| pattern.is_match(&sample(*kind)));
    Auxiliary::KINDS.into_iter().filter(|kind| !is_covered(kind)).collect()
}

#[test]
fn the_table_of_queues_has_each_kind_and_no_other() {
    let names = quoted("docs/reference/message-format.md", "| `q` | jobs |", "\n\n");
    let names = names.iter().filter(|name| name.starts_with("q.") || name.starts_with("{prefix}."));
    let patterns = Vec::from_iter(names.map(|name| as_pattern(name)));
    assert_eq!(uncovered(&patterns), []);
    for pattern in patterns {
        assert!(Auxiliary::KINDS.into_iter().any(|kind| pattern.is_match(&sample(kind))), "{pattern}");
    }
}

#[test]
fn the_permissions_cover_each_kind_that_workers_declare() {
    let names =
        quoted("docs/operating/security.md", "| Permission | Resource |", "| configure | the exchange |");
    let patterns = Vec::from_iter(names.iter().map(|name| as_pattern(name)));
    assert_eq!(uncovered(&patterns), [PauseMarker, NextScan, Scan]);
}

#[test]
fn policies_are_advised_to_exclude_each_kind_that_has_messages() {
    let patterns = quoted("docs/operating/rabbitmq.md", "from such policies:", "\n\n");
    let patterns = Vec::from_iter(patterns.iter().map(|pattern| Regex::new(pattern).unwrap()));
    assert_eq!(uncovered(&patterns), [PauseMarker, NextScan, Scan, RunLock("*")]);
}

#[test]
fn the_failover_policy_covers_exactly_the_queues_with_a_single_consumer() {
    assert!(
        read("docs/operating/rabbitmq.md").contains(&format!("queuey-failover '{SINGLE_CONSUMER_PATTERN}'"))
    );
    let [single, shards] =
        [SINGLE_CONSUMER_PATTERN, &format!("{SHARD_PATTERN}$")].map(|it| Regex::new(it).unwrap());
    for kind in Auxiliary::KINDS {
        assert_eq!(single.is_match(&sample(kind)), kind.has_single_consumer(), "{kind:?}");
        assert_eq!(shards.is_match(&sample(kind)), matches!(kind, Shard(..)), "{kind:?}");
    }
}
