//! The page of all workers.

use queuey_core::control::WorkerReport;

use super::widgets::{Action, badge, empty, heading, muted, table, time, unknown};
use crate::{
    access::Access,
    fleets::Workers,
    format::{count, duration},
    html::{Html, each},
    params::Params,
};

const COLUMNS: [&str; 7] = ["Worker", "Queues", "Slots in use", ">Longest run", "Version", "Started", ">"];

pub(super) fn render(view: &Workers, access: Access) -> Html {
    let content = if view.workers.is_empty() {
        empty("No worker reports", "Only workers with `WorkerBuilder::control(true)` appear here.")
    } else {
        table(
            COLUMNS,
            view.workers.iter().map(|worker| (worker.report.id.clone(), row(&worker.report, access))),
        )
    };
    html!("{}{}", heading("Workers", &view.missing), content)
}

fn row(worker: &WorkerReport, access: Access) -> [Html; 7] {
    let queues = each(&worker.queues, |(name, queue)| {
        let paused = queue.paused.as_ref().map(|_| badge("warn", "Paused"));
        html!(
            "<div>{} {}<small>{} succeeded, {} failed</small></div>",
            name,
            paused,
            count(queue.succeeded),
            count(queue.failed)
        )
    });
    let draining = worker.drains.then(|| badge("warn", "Draining"));
    [
        html!(
            "<strong>{}</strong> {}<small>{}, process {}</small>",
            worker.id,
            draining,
            worker.host,
            u64::from(worker.pid)
        ),
        queues,
        html!(
            "{0} of {1}<progress aria-hidden='true' value='{0}' max='{1}'></progress>",
            worker.running,
            worker.slots as u64
        ),
        worker.oldest_ms.map_or_else(|| muted("–"), |ms| html!("{}", duration(ms))),
        html!("{}", worker.version),
        worker.started_ms.map_or_else(unknown, time),
        html!("{}", (access == Access::Write && !worker.drains).then(|| drain(worker))),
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
    .button()
}
