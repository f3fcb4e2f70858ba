//! The page of all workers.

use maud::{Html, ToHtml, html};
use queuey_core::control::WorkerReport;

use super::widgets::{Action, badge, heading, muted, none_or_unknown, number, table, time, unknown};
use crate::{
    access::Access,
    cache::Dated,
    format::{count, duration},
    params::Params,
    queues::Overview,
    workers::{SeenWorker, Worker},
};

const COLUMNS: [&str; 7] = ["Worker", "Queues", "Slots in use", ">Longest run", "Version", "Started", ">"];
const VANISHED_COLUMNS: [&str; 4] = ["Worker", "Queues", ">Running then", ">Last answer"];

pub(super) fn render(overview: &Dated<Overview>, access: Access) -> Html {
    let (view, missing) = (&overview.workers, overview.missing_workers());
    html! {
        (heading("Workers", &[("Workers", Some(overview.read_ms))], &missing))
        div #answering {
            @if view.workers.is_empty() {
                (none_or_unknown("workers", "Running workers appear here once one has `WorkerBuilder::control(true)`.", &missing))
            } @else {
                (table(COLUMNS, view.workers.iter().map(|worker| (worker.report.id.clone(), row(worker, access)))))
            }
        }
        section #vanished {
            @if !view.vanished.is_empty() {
                h2 { "Vanished workers" }
                p .muted { "These workers no longer answer, and have noted no stop. They were killed, or are frozen or cut off." }
                (table(VANISHED_COLUMNS, view.vanished.iter().map(|worker| (worker.id.clone(), vanished(worker)))))
            }
        }
    }
}

fn vanished(worker: &SeenWorker) -> [Html; 4] {
    [
        html! { strong { (worker.id) } " " (badge("bad", "Vanished")) small { (worker.host) ", process " (worker.pid) } },
        html! { @for queue in &worker.queues { div { (queue) } } },
        number(Some(worker.running)),
        time(worker.answered_ms),
    ]
}

fn row(Worker { report: worker, problems, .. }: &Worker, access: Access) -> [Html; 7] {
    [
        html! {
            strong { (worker.id) } " "
            @if worker.drains { (badge("warn", "Draining")) }
            small { (worker.host) ", process " (worker.pid) }
            @for it in problems { small .failed[it.needs_attention] { (it.check) ": " (it.problem) } }
        },
        html! {
            @for (name, queue) in &worker.queues {
                div {
                    (name) " "
                    @if queue.paused.is_some() { (badge("warn", "Paused")) }
                    small { (count(queue.succeeded)) " succeeded, " (count(queue.failed)) " failed" }
                }
            }
        },
        html! {
            (worker.running) " of " (worker.slots)
            progress aria-hidden="true" value=(worker.running) max=(worker.slots) {}
        },
        worker.oldest_ms.map_or_else(|| muted("–"), |ms| duration(ms).to_html()),
        worker.version.to_html(),
        worker.started_ms.map_or_else(unknown, time),
        html! { @if access == Access::Write && !worker.drains { (drain(worker)) } },
    ]
}

fn drain(worker: &WorkerReport) -> Html {
    Action {
        route: "drain",
        params: &Params::default().with("id", &worker.id),
        label: "Drain",
        question: &format!("Shut down worker {} on {}?", worker.id, worker.host),
        effect: "Running jobs may finish, and the rest are requeued. The dashboard can't start the worker again.",
        fields: "",
    }
    .to_html()
}
