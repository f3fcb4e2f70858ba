//! The page of all workers.

use maud::{Markup, Render, html};
use queuey_core::control::WorkerReport;

use super::widgets::{Action, badge, empty, heading, muted, table, time, unknown};
use crate::{
    access::Access,
    format::{count, duration},
    params::Params,
    workers::{Worker, Workers},
};

const COLUMNS: [&str; 7] = ["Worker", "Queues", "Slots in use", ">Longest run", "Version", "Started", ">"];

pub(super) fn render(view: &Workers, access: Access) -> Markup {
    html! {
        (heading("Workers", &view.missing))
        @if view.workers.is_empty() {
            (empty("No worker answers", "Running workers appear here once one has `WorkerBuilder::control(true)`."))
        } @else {
            (table(COLUMNS, view.workers.iter().map(|worker| (worker.report.id.clone(), row(worker, access)))))
        }
    }
}

fn row(Worker { report: worker, problems, .. }: &Worker, access: Access) -> [Markup; 7] {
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
        worker.oldest_ms.map_or_else(|| muted("–"), |ms| duration(ms).render()),
        worker.version.render(),
        worker.started_ms.map_or_else(unknown, time),
        html! { @if access == Access::Write && !worker.drains { (drain(worker)) } },
    ]
}

fn drain(worker: &WorkerReport) -> Markup {
    Action {
        route: "drain",
        params: &Params::default().with("id", &worker.id),
        label: "Drain",
        question: &format!("Shut down worker {} on {}?", worker.id, worker.host),
        effect: "Running jobs may finish, and the rest are requeued. The dashboard can't start the worker again.",
        fields: "",
    }
    .render()
}
