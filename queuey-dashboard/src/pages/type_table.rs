//! The wait and the job types of one queue.

use maud::{Html, html};
use queuey_ops::TypeFigures;

use super::widgets::{badge, dead_url, delayed_url, empty, muted, notice, number, table, time};
use crate::{
    format::{count, duration},
    params::Params,
    queues::Queue,
};

const COLUMNS: [&str; 7] = ["Job type", ">Running", ">Runs", ">Failed", ">Duration", ">Wait", ">Slot time"];

pub(super) fn render(queue: &Queue) -> Html {
    let Some(types) = &queue.types else { return html! {} };
    html! {
        div {
            @if queue.activity.is_behind() && queue.paused.is_none() {
                (notice("warn", &format!("the queue is behind: {}.", queue.activity.sum.describe_wait())))
            }
        }
        h2 { "Job types in the last five minutes" }
        @if types.is_empty() {
            (empty("No job has run", "A worker's figures begin at its start."))
        } @else {
            (table(COLUMNS, types.iter().map(|figures| (figures.job_type.clone(), row(&queue.name, figures)))))
        }
        p .muted {
            "Duration and wait are averages. The wait leaves out the time behind a job's own key. Behind the breaker or the pause of a whole type, it is that of the oldest job."
            @if let Some(target_ms) = queue.activity.sum.start_within_ms { " Jobs should start within " (precise(target_ms)) "." }
        }
    }
}

fn row(queue: &str, figures: &TypeFigures) -> [Html; 7] {
    let jobs = Params::of_queue(queue).with("type", &figures.job_type);
    [
        html! {
            strong { (figures.job_type) }
            @if let Some(since_ms) = figures.failing_since_ms {
                " " (badge("bad", "Failing")) small { "The failures began " (time(since_ms)) }
            }
            @if let Some(error) = &figures.last_error {
                small { "Last error" @if let Some(at_ms) = figures.last_failed_ms { ", " (time(at_ms)) } ": " bdi { (error) } }
                small { a href=(delayed_url(&jobs)) { "Delayed jobs" } " · " a href=(dead_url(&jobs)) { "Dead letters" } }
            }
        },
        number(Some(figures.running)),
        number(Some(figures.runs)),
        match figures.failed_percent {
            Some(percent) if figures.failed > 0 => {
                html! { (format!("{percent}%")) small { (count(figures.failed)) " of " (count(figures.runs)) } }
            }
            Some(_) => muted("0%"),
            None => muted("–"),
        },
        average_and_longest(figures.run_ms.zip(figures.max_run_ms)),
        average_and_longest(figures.wait_ms.zip(figures.max_wait_ms)),
        figures.slot_percent.map_or_else(|| muted("–"), |percent| html! { (percent) "%" }),
    ]
}

fn average_and_longest(times_ms: Option<(u64, u64)>) -> Html {
    let Some((average, longest)) = times_ms else { return muted("–") };
    html! { (precise(average)) small { "up to " (precise(longest)) } }
}

/// Formats a duration that may be shorter than a second.
fn precise(ms: u64) -> String {
    match ms {
        0..1_000 => format!("{ms}ms"),
        1_000..10_000 => format!("{:.1}s", ms as f64 / 1_000.0),
        _ => duration(ms),
    }
}
