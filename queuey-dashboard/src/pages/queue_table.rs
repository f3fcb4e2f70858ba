//! The pages of all queues and of one queue, and the list of queues with dead letters.

use maud::{Html, ToHtml, html};
use queuey_core::backend::now_ms;
use queuey_ops::survey::Figures;

use super::{
    key_tables, type_table,
    widgets::{
        Action, badge, dead_url, delayed_url, empty, heading, job_link, muted, number, sentence, table, time,
        unknown,
    },
};
use crate::{
    access::Access,
    cache::Dated,
    format::{capitalize, count, counted, duration},
    params::Params,
    queues::{Overview, Queue},
};

const COLUMNS: [&str; 10] = [
    "Queue",
    ">Ready",
    ">In flight",
    ">Delayed",
    ">Dead",
    ">Per second",
    "Last 10 minutes",
    ">Oldest job",
    ">Workers",
    ">",
];

/// The meaning of the broker's rate of acknowledgements.
const TAKEN: &str = "Jobs that workers have taken from the queue. Those that retry or wait return to it.";

pub(super) fn render(view: &Dated<Overview>, access: Access) -> Html {
    html! {
        (heading("Queues", &sources(view), &view.missing))
        @if view.queues.is_empty() {
            (no_queues(view))
        } @else {
            (totals(&view.queues, view.missing_queues.is_empty()))
            (table(COLUMNS, view.queues.iter().map(|queue| (queue.name.clone(), row(queue, access)))))
            (key_tables::pauses(&view.paused_keys, &view.paused_limits, access))
        }
    }
}

pub(super) fn render_one(view: &Dated<Overview>, queue: &Queue, chart: &Html, access: Access) -> Html {
    html! {
        (heading(&queue.name, &sources(view), &[queue.types_missing.as_slice(), &view.missing].concat()))
        (chart)
        (table(COLUMNS, [(queue.name.clone(), row(queue, access))]))
        (type_table::render(queue))
    }
}

/// Renders the queues with their dead letters, below the running and unfinished `operations`.
pub(super) fn render_dead(view: &Dated<Overview>, operations: &Html) -> Html {
    let mut queues: Vec<_> = view.queues.iter().collect();
    queues.sort_by_key(|queue| std::cmp::Reverse(queue.dead));
    let rows = queues.into_iter().map(|queue| {
        let link = html! { a href=(dead_url(&Params::of_queue(&queue.name))) { (queue.name) } };
        (queue.name.clone(), [link, dead_count(queue)])
    });
    html! {
        (heading("Dead letters", &[("Broker", Some(view.read_ms))], &view.missing_queues))
        (operations)
        p .muted { "A dead letter is a job that failed permanently. Choose a queue to see why, and to replay its jobs." }
        @if view.queues.is_empty() { (no_queues(view)) } @else { (table(["Queue", ">Dead letters"], rows)) }
    }
}

/// Returns the sources of the overview with their times.
pub(super) fn sources(view: &Dated<Overview>) -> [(&'static str, Option<u64>); 2] {
    [("Broker", Some(view.read_ms)), ("Database", view.outbox_read_ms)]
}

pub(super) fn no_queues(view: &Overview) -> Html {
    match view.is_complete {
        true => empty("No queues", "A queue appears here once a worker or a producer has started."),
        false => empty(
            "No queues known",
            "Without the management API, name the queues: `queuey dashboard QUEUE…` or `Dashboard::queues`.",
        ),
    }
}

/// Renders the sums, as lower bounds unless the view `has_all` queues and their figures.
fn totals(queues: &[Queue], has_all: bool) -> Html {
    let total = |label: &str, hint: &str, figure: fn(&Queue) -> Option<u64>, in_outbox: u64| {
        let mut parts = Vec::from_iter(queues.iter().filter_map(figure));
        let has_gap = !has_all || parts.len() < queues.len();
        parts.extend((in_outbox > 0).then_some(in_outbox));
        let sum = parts.into_iter().reduce(u64::saturating_add);
        html! { (label) strong { @if has_gap && sum.is_some() { "≥ " } (number(sum)) } small { (hint) } }
    };
    let rows = || queues.iter().filter_map(|queue| queue.outbox);
    let delayed_rows = rows().map(|rows| rows.delayed).sum();
    let affected: Vec<_> = queues.iter().filter(|queue| queue.dead != Some(0)).collect();
    let dead_page = match affected[..] {
        [only] => dead_url(&Params::of_queue(&only.name)),
        _ => "dead".to_owned(),
    };
    html! {
        div .totals {
            div .card {
                (total("Ready", "due, waiting in the queue", |queue| queue.figures.ready, 0))
                (in_outbox(rows().map(|rows| rows.total() - rows.delayed - rows.asleep).sum(), "in the outbox"))
                @if queues.iter().any(|queue| queue.breaker_wait_ms().is_some()) {
                    small .failed { "+ jobs behind a breaker, which count as delayed" }
                }
            }
            div .card { (total("In flight", "delivered to a worker", |queue| queue.figures.in_flight, 0)) }
            div .card {
                (total("Delayed", "due later, or retrying", |queue| queue.figures.delayed, delayed_rows))
                (of_them_in_outbox(delayed_rows))
                (in_outbox(rows().map(|rows| rows.asleep).sum(), "asleep until a signal"))
            }
            a .card href=(dead_page) { (total("Dead", "failed permanently: see why →", |queue| queue.dead, 0)) }
        }
    }
}

fn row(queue: &Queue, access: Access) -> [Html; 10] {
    let figures = &queue.figures;
    let rows = queue.outbox.unwrap_or_default();
    let rates = figures.in_per_s.last().zip(figures.out_per_s.last()).map(|(incoming, outgoing)| {
        html! {
            span class="rate in" { (format!("{incoming:.1} in")) }
            span class="rate out" title=(TAKEN) { (format!("{outgoing:.1} taken")) }
            @if !queue.breakers.is_empty() { small { "some return" } }
        }
    });
    [
        html! {
            a href={ "queues?" (Params::of_queue(&queue.name)) } title="Show the job types" { strong { (queue.name) } }
            " " (state(queue))
            (parts("shards", "shard", &queue.shards))
            (parts("intakes", "intake queue", &queue.intakes))
            (parts("sources", "source", &queue.sources))
        },
        html! {
            (number(figures.ready))
            (in_outbox(rows.held, "held"))
            (in_outbox(rows.waiting, "in the outbox"))
            (in_outbox(rows.set_aside, "set aside"))
        },
        number(figures.in_flight),
        html! {
            a href=(delayed_url(&Params::of_queue(&queue.name))) title="Show the delayed jobs" { (all_delayed(queue)) }
            (of_them_in_outbox(rows.delayed))
            (in_outbox(rows.asleep, "asleep"))
        },
        dead_count(queue),
        rates.unwrap_or_else(unknown),
        graph(figures),
        oldest(queue),
        workers(queue),
        html! { @if access == Access::Write && queue.log.is_some() { (pause_or_resume(queue)) } },
    ]
}

fn in_outbox(jobs: u64, label: &str) -> Html {
    html! { @if jobs > 0 { small { a href="outbox" { "+ " (count(jobs)) " " (label) } } } }
}

fn of_them_in_outbox(jobs: u64) -> Html {
    html! { @if jobs > 0 { small { a href="outbox" { (count(jobs)) " of them in the outbox" } } } }
}

pub(super) fn all_delayed(queue: &Queue) -> Html {
    let all = queue.all_delayed();
    html! { @if all.is_some() && queue.figures.delayed.is_none() { "≥ " } (number(all)) }
}

fn state(queue: &Queue) -> Html {
    let all = queue.workers.unwrap_or(0) + queue.silent_workers;
    html! {
        @if let Some(pause) = &queue.paused {
            @if queue.silent_workers > 0 {
                (badge("bad", &format!("Paused on {} of {}", queue.paused_workers, counted(all, "worker"))))
            } @else {
                (badge("warn", "Paused"))
            }
            small { (capitalize(&pause.told(now_ms()))) }
        } @else if queue.paused_workers > 0 {
            (badge("warn", &format!("Paused on {}", counted(queue.paused_workers, "worker"))))
        } @else if queue.lacks_worker {
            (badge("bad", "No worker"))
        } @else if let Some(stall) = &queue.stall {
            (badge("bad", "Stands still")) small { (sentence(stall)) }
        } @else if queue.activity.is_behind() {
            (badge("warn", "Behind"))
            @if queue.is_at_rate { " " (badge("", "At its rate limit")) }
        } @else if queue.is_at_rate {
            (badge("", "At its rate limit"))
        }
        @for failing in queue.failing_types() {
            small .failed { (failing.job_type) " is failing" }
        }
        @if let Some(blocked) = &queue.blocked {
            small {
                @if blocked.key.is_empty() { "A key" } @else { "Key " (blocked.key) }
                " is blocked by job " (job_link(blocked.job))
                @if let Some(due_ms) = blocked.due_ms { ", due " (time(due_ms)) }
            }
        }
    }
}

fn workers(queue: &Queue) -> Html {
    html! {
        (number(queue.workers))
        @if queue.silent_workers > 0 { small .failed { "+ " (count(queue.silent_workers)) " silent" } }
    }
}

/// Lists one kind of a queue's parts, if it has any.
fn parts(key: &str, noun: &str, all: &[(String, Figures)]) -> Html {
    html! {
        @if !all.is_empty() {
            details .more data-key=(key) {
                summary { (counted(all.len() as u64, noun)) }
                @for (name, part) in all {
                    small { (name) ": " (number(part.ready)) " ready, " (number(part.in_flight)) " in flight" }
                }
            }
        }
    }
}

fn dead_count(queue: &Queue) -> Html {
    let Some(dead @ 1..) = queue.dead else { return number(queue.dead) };
    html! {
        a .badge.bad href=(dead_url(&Params::of_queue(&queue.name))) title="Show the dead letters" { (count(dead)) }
    }
}

fn oldest(queue: &Queue) -> Html {
    if let Some(wait_ms) = queue.breaker_wait_ms().filter(|wait_ms| Some(*wait_ms) > queue.figures.oldest_ms)
    {
        return html! { (duration(wait_ms)) small { "behind a breaker" } };
    }
    match (queue.figures.oldest_ms, queue.last_started_age_ms) {
        _ if queue.figures.ready == Some(0) && queue.blocked.is_none() => muted("–"),
        (Some(age), _) => duration(age).to_html(),
        (None, Some(age)) if queue.paused_workers == 0 && queue.stall.is_none() => {
            html! { span title="The age of the job that started last. A job with a lower priority can be older." { "up to " (duration(age)) } }
        }
        _ => html! {
            span .muted title="RabbitMQ reports this only for classic queues, through its management API" { "unknown" }
        },
    }
}

fn graph(figures: &Figures) -> Html {
    let Some(peak) = figures.in_per_s.iter().chain(&figures.out_per_s).copied().reduce(f64::max) else {
        return unknown();
    };
    let points = |rates: &[f64]| {
        let step = 120.0 / (rates.len().max(2) - 1) as f64;
        let point = |(index, rate): (usize, &f64)| {
            format!("{:.1},{:.1}", index as f64 * step, 29.0 - 28.0 * rate / peak.max(1.0))
        };
        rates.iter().enumerate().map(point).collect::<Vec<_>>().join(" ")
    };
    html! {
        svg viewBox="0 0 120 30" role="img" {
            title { (format!("Peak: {peak:.1} per second")) }
            polyline class="out" points=(points(&figures.out_per_s)) {}
            polyline class="in" points=(points(&figures.in_per_s)) {}
        }
    }
}

fn pause_or_resume(queue: &Queue) -> Html {
    let (route, label, effect) = match &queue.paused {
        Some(pause) => {
            let pause = pause.told(now_ms());
            (
                "resume",
                "Resume",
                format!("The queue is {pause}.\nAll workers start jobs of this queue again."),
            )
        }
        None => ("pause", "Pause", "Running jobs finish. All other jobs wait in the queue.".to_owned()),
    };
    let params = &Params::of_queue(&queue.name).showing(&queue.paused);
    let question = &format!("{label} {}?", queue.name);
    Action { route, params, label, question, effect: &effect, fields: route }.to_html()
}
