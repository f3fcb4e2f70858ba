//! The page of running jobs, with the chart of each queue.

use maud::{Html, ToHtml, html};
use queuey_core::backend::now_ms;
use queuey_ops::Sighting;

use super::{
    charts,
    job_details::cancel,
    widgets::{badge, empty, heading, job_link, none_or_unknown, table, unknown},
};
use crate::{access::Access, cache::Dated, format::duration, jobs::Activity};

const COLUMNS: [&str; 6] = ["Job", "Queue", ">Attempt", ">Runs for", "Worker", ">"];

/// Renders the page, with the list of `tracked` jobs at its top.
pub(super) fn render(view: &Dated<Activity>, tracked: &Html, access: Access) -> Html {
    let rows =
        view.running.iter().map(|seen| (format!("{} {}", seen.worker, seen.job.id), row(seen, access)));
    html! {
        (heading("Jobs", &[("Workers", Some(view.read_ms))], &view.missing))
        (tracked)
        @if !view.has_workers {
            (empty("No worker reports", "Workers list their jobs once one has `WorkerBuilder::control(true)`."))
        } @else {
            section #history {
                h2 { "Last hour" }
                div .charts { @for (queue, minutes) in view.history.iter().filter(|(_, minutes)| !minutes.is_empty()) { (charts::of_runs(queue, minutes)) } }
                small { "One chart per queue with runs, one bar per minute. A failure is a retry or a dead letter. The runs of stopped workers are missing." }
            }
            section #running {
                h2 { "Running now" }
                @if view.running.is_empty() {
                    (none_or_unknown("running jobs", "The search box finds a waiting, finished or dead job by its id.", &view.missing))
                } @else {
                    (table(COLUMNS, rows))
                }
            }
        }
    }
}

fn row(Sighting { job, worker, host, log, .. }: &Sighting, access: Access) -> [Html; 6] {
    [
        html! {
            strong { (job.job_type) } " "
            @if job.is_cancelled { (badge("warn", "Asked to stop")) }
            small { (job_link(job.id)) }
            @if let Some(error) = job.errors.last() { small { "Attempt " (error.attempt) " failed: " (error.message) } }
        },
        html! { (job.queue) @if let Some(key) = &job.key { small { "key " (key) } } },
        job.attempt.to_html(),
        job.since_ms.map_or_else(unknown, |at| duration(now_ms().saturating_sub(at)).to_html()),
        html! { (worker) small { (host) } },
        html! { @if access == Access::Write && !job.is_cancelled { (cancel(job.id, Some(&job.job_type), log)) } },
    ]
}
