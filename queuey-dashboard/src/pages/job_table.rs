//! The page of running jobs, with the chart of each queue.

use maud::{Markup, Render, html};
use queuey_core::{backend::now_ms, control::Minute};
use queuey_ops::Sighting;

use super::{
    job_details::cancel,
    widgets::{badge, empty, heading, job_link, table, unknown},
};
use crate::{
    access::Access,
    format::{count, duration, timestamp},
    jobs::Activity,
};

const COLUMNS: [&str; 6] = ["Job", "Queue", ">Attempt", ">Runs for", "Worker", ">"];

const MINUTE_MS: u64 = 60_000;
const CHART_MINUTES: u64 = 60;

/// Size of a chart's bar and of its gap, and the chart's height, in SVG units.
const BAR_WIDTH: u64 = 4;
const BAR_STEP: u64 = 5;
const CHART_HEIGHT: u64 = 60;

/// Renders the page, with the list of `tracked` jobs at its top.
pub(super) fn render(view: &Activity, tracked: &Markup, access: Access) -> Markup {
    let rows =
        view.running.iter().map(|seen| (format!("{} {}", seen.worker, seen.job.id), row(seen, access)));
    html! {
        (heading("Jobs", &view.missing))
        (tracked)
        @if !view.has_workers {
            (empty("No worker reports", "Only workers with `WorkerBuilder::control(true)` list their jobs."))
        } @else {
            section #history {
                h2 { "Last hour" }
                div .charts { @for (queue, minutes) in view.history.iter().filter(|(_, minutes)| !minutes.is_empty()) { (chart(queue, minutes, now_ms())) } }
                small { "One chart per queue with runs, one bar per minute. A failure is a retry or a dead letter. The runs of stopped workers are missing." }
            }
            section #running {
                h2 { "Running now" }
                @if view.running.is_empty() {
                    (empty("No job runs", "The search box finds a waiting, finished or dead job by its id."))
                } @else {
                    (table(COLUMNS, rows))
                }
            }
        }
    }
}

fn row(Sighting { job, worker, host, log, .. }: &Sighting, access: Access) -> [Markup; 6] {
    [
        html! {
            strong { (job.job_type) } " "
            @if job.is_cancelled { (badge("warn", "Asked to stop")) }
            small { (job_link(job.id)) }
            @if let Some(error) = job.errors.last() { small { "Attempt " (error.attempt) " failed: " (error.message) } }
        },
        html! { (job.queue) @if let Some(key) = &job.key { small { "key " (key) } } },
        job.attempt.render(),
        job.since_ms.map_or_else(unknown, |at| duration(now_ms().saturating_sub(at)).render()),
        html! { (worker) small { (host) } },
        html! { @if access == Access::Write && !job.is_cancelled { (cancel(job.id, Some(&job.job_type), log)) } },
    ]
}

/// Renders one bar for each minute, with the failures below the successes.
fn chart(queue: &str, minutes: &[Minute], now_ms: u64) -> Markup {
    let position = |minute: &Minute| {
        (CHART_MINUTES - 1).checked_sub((now_ms / MINUTE_MS).saturating_sub(minute.at_ms / MINUTE_MS))
    };
    let shown = Vec::from_iter(minutes.iter().filter_map(|minute| Some((position(minute)?, minute))));
    let sum = |figure: fn(&Minute) -> u64| shown.iter().map(|(_, minute)| figure(minute)).sum::<u64>();
    let peak = shown.iter().map(|(_, minute)| minute.succeeded + minute.failed).max().unwrap_or(0);
    let (succeeded, failed) = (count(sum(|minute| minute.succeeded)), count(sum(|minute| minute.failed)));
    html! {
        figure .card.chart data-key=(queue) {
            figcaption {
                strong { (queue) }
                span .succeeded { (succeeded) " succeeded" }
                span .failed { (failed) " failed" }
            }
            svg viewBox=(format!("0 0 {} {CHART_HEIGHT}", CHART_MINUTES * BAR_STEP)) preserveAspectRatio="none" role="img"
                aria-label=(format!("{succeeded} succeeded and {failed} failed in the last hour")) {
                @for (position, minute) in &shown { (bar(position * BAR_STEP, minute, peak)) }
            }
            div .axis { small { "1 h ago" } small { "peak " (count(peak)) " per minute" } small { "now" } }
        }
    }
}

fn bar(x: u64, minute: &Minute, peak: u64) -> Markup {
    // Rounding up keeps a single failure visible beside thousands of successes.
    let height = |jobs: u64| (jobs * (CHART_HEIGHT - 2)).div_ceil(peak.max(1));
    let (failed, succeeded) = (height(minute.failed), height(minute.succeeded));
    html! {
        g {
            title { (timestamp(minute.at_ms)) ": " (count(minute.succeeded)) " succeeded, " (count(minute.failed)) " failed" }
            rect .failed x=(x) y=(CHART_HEIGHT - failed) width=(BAR_WIDTH) height=(failed) {}
            rect .succeeded x=(x) y=(CHART_HEIGHT - failed - succeeded) width=(BAR_WIDTH) height=(succeeded) {}
        }
    }
}
