//! The links to all pages. Each has the count of its trouble, so that trouble shows on every page.

use maud::{Html, html};

use crate::{
    format::{count, counted},
    health::Health,
    queues::{Overview, Queue},
    schedules::Schedules,
    state::Glance,
};

/// Paths and titles of the pages.
pub(super) const PAGES: [(&str, &str); 9] = [
    ("queues", "Queues"),
    ("jobs", "Jobs"),
    ("groups", "Groups"),
    ("delayed", "Delayed"),
    ("dead", "Dead letters"),
    ("workers", "Workers"),
    ("schedules", "Schedules"),
    ("outbox", "Outbox"),
    ("health", "Health"),
];

/// The count beside a link.
struct Mark {
    tone: &'static str,
    number: u64,
    /// The count in words, for a tooltip and for screen readers.
    meaning: String,
}

pub(super) fn render(current: &str, has_database: bool, views: &Glance) -> Html {
    let pages = PAGES.into_iter().filter(|(path, _)| has_database || !matches!(*path, "groups" | "outbox"));
    html! {
        nav {
            @for (path, title) in pages {
                a href=(path) aria-current=(if path == current { "page" } else { "false" }) {
                    (title)
                    @if let Some(Mark { tone, number, meaning }) = mark(path, views) {
                        span .badge.(tone) role="img" title=(meaning) aria-label=(meaning) { (abbreviate(number)) }
                    }
                }
            }
        }
    }
}

fn mark(path: &str, views: &Glance) -> Option<Mark> {
    let overview = views.overview.as_deref().map(|view| &**view);
    let sum = |figure: fn(&Queue) -> Option<u64>| {
        overview?.queues.iter().filter_map(figure).reduce(u64::saturating_add)
    };
    match path {
        "queues" => mark_queues(overview?),
        "delayed" => Mark::unless_zero("", sum(Queue::all_delayed)?, "delayed job", ""),
        "dead" => Mark::unless_zero("bad", sum(|queue| queue.dead)?, "dead letter", ""),
        "workers" => mark_workers(overview?),
        "schedules" => mark_schedules(views.schedules.as_deref()?),
        "outbox" => Mark::unless_zero("bad", overview?.stuck_rows, "row", " late or set aside"),
        "health" => mark_health(views.health.as_deref()?),
        _ => None,
    }
}

fn mark_queues(view: &Overview) -> Option<Mark> {
    let number = |test: fn(&Queue) -> bool| view.queues.iter().filter(|queue| test(queue)).count() as u64;
    Mark::unless_zero("bad", number(Queue::has_trouble), "queue", " in trouble")
        .or_else(|| Mark::unless_zero("warn", number(Queue::is_held_up), "queue", " paused or behind"))
}

fn mark_workers(view: &Overview) -> Option<Mark> {
    let all = &view.workers.workers;
    let troubled = all.iter().filter(|worker| worker.problems.iter().any(|it| it.needs_attention)).count();
    Mark::unless_zero("bad", troubled as u64, "worker", " with a problem")
        .or_else(|| Mark::unless_zero("warn", view.workers.vanished.len() as u64, "vanished worker", ""))
        .or_else(|| Mark::unless_zero("", all.len() as u64, "worker", ""))
}

fn mark_schedules(view: &Schedules) -> Option<Mark> {
    let stopped = view.schedules.iter().filter(|schedule| schedule.is_stopped).count();
    Mark::unless_zero("bad", stopped as u64, "stopped schedule", "")
}

fn mark_health(view: &Health) -> Option<Mark> {
    Mark::unless_zero("bad", view.count("problem"), "problem", "")
        .or_else(|| Mark::unless_zero("warn", view.count("warning"), "warning", ""))
}

impl Mark {
    fn unless_zero(tone: &'static str, number: u64, noun: &str, rest: &str) -> Option<Self> {
        (number > 0).then(|| Mark { tone, number, meaning: counted(number, noun) + rest })
    }
}

/// Rounds a large number down, so that all links fit in one line.
fn abbreviate(number: u64) -> String {
    match number {
        0..1_000 => count(number),
        1_000..1_000_000 => format!("{}k", number / 1_000),
        _ => format!("{}M", number / 1_000_000),
    }
}
