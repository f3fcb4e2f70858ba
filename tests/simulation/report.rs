//! The choice of seeds, and the description of a failure.

use std::{env, fmt::Write, ops::Range};

use crate::{
    checker::{Rule, Violation},
    history::{Event, History},
    scenario::Scenario,
};

/// Number of events before a violation that a failure prints.
const TIMELINE_EVENTS: usize = 30;

/// Returns the seeds of `QUEUEY_SEEDS`, which is one seed or a range such as `0..20000`. `None` if it is unset.
pub(crate) fn chosen_seeds() -> Option<Range<u64>> {
    let text = env::var("QUEUEY_SEEDS").ok()?;
    let parse = |number: &str| -> u64 {
        number.trim().parse().expect("QUEUEY_SEEDS is a seed, or a range such as `0..20000`")
    };
    Some(match text.split_once("..") {
        Some((start, end)) => parse(start)..parse(end),
        None => parse(&text)..parse(&text) + 1,
    })
}

/// Describes a violation with its scenario and the events that lead to it.
pub(crate) fn describe(scenario: &Scenario, history: &History, violation: &Violation) -> String {
    let Scenario { queue, release, workers, steps, outbox, .. } = scenario;
    let mut text = format!("{}\n{queue:?}\n{release:?}\nround trips {workers:?}\n", violation.text);
    outbox.iter().for_each(|outbox| writeln!(text, "{outbox:?}").unwrap());
    steps.iter().for_each(|(ms, step)| writeln!(text, "  after {ms} ms: {step:?}").unwrap());
    let shows_health = matches!(violation.rule, Rule::SilentStall | Rule::Recovery);
    let is_shown = |(at, event): &&(u64, Event)| {
        *at <= violation.at
            && (shows_health || !matches!(event, Event::Health { .. }))
            && event.concerns(|job| violation.rule == Rule::SilentStall || violation.jobs.contains(&job))
    };
    let events: Vec<_> = history.events.iter().filter(is_shown).collect();
    for (at, event) in &events[events.len().saturating_sub(TIMELINE_EVENTS)..] {
        writeln!(text, "{at:>7} {event:?}").unwrap();
    }
    // The cause of a stall is long before it, and its end shows which time limit has run out.
    if violation.rule == Rule::SilentStall {
        text += "all events of the job and of the fleet:\n";
        for (at, event) in
            history.events.iter().filter(|(_, it)| it.concerns(|job| violation.jobs.contains(&job)))
        {
            writeln!(text, "{at:>7} {event:?}").unwrap();
        }
    }
    text
}
