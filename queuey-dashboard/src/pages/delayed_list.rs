//! The pages of delayed jobs.

use maud::{Markup, Render, html};
use queuey_core::backend::now_ms;
use queuey_ops::DelayKind;

use super::widgets::{
    Action, attempt_errors, badge, delayed_url, empty, job_link, muted, notice, number, sentence, table,
    time, unknown,
};
use crate::{
    access::Access,
    delayed::{DelayedView, Entry, Run, ScanView},
    failure::Result,
    format::{capitalize, count, counted},
    params::Params,
    queues::Overview,
};

const COLUMNS: [&str; 5] = ["Job", "Kind", "Reason and payload", ">Due", ">"];

/// Name, label and example of each text field of the filter.
const INPUTS: [(&str, &str, &str); 5] = [
    ("reason", "Reason contains", ""),
    ("payload", "Payload has", "value or field=value"),
    ("type", "Job type", ""),
    ("tag", "Tag", ""),
    ("id", "Job id", ""),
];

pub(super) fn render_queues(view: &Overview) -> Markup {
    let rows = view.queues.iter().map(|queue| {
        let link = html! { a href=(delayed_url(&Params::of_queue(&queue.name))) { (queue.name) } };
        (
            queue.name.clone(),
            [link, number(queue.figures.delayed), number(queue.outbox.map(|rows| rows.delayed))],
        )
    });
    html! {
        h1 { "Delayed jobs" }
        p .muted { "Choose a queue to see its retries, deferrals and scheduled jobs, and to run them now." }
        (table(["Queue", ">On the broker", ">In the outbox"], rows))
    }
}

pub(super) fn render(
    params: &Params,
    view: &Result<DelayedView>,
    has_database: bool,
    access: Access,
) -> Markup {
    let queue = &Params::of_queue(params.get("queue"));
    html! {
        h1 { a href="delayed" { "Delayed jobs" } " / " (params.get("queue")) }
        (form(params))
        @match view {
            Ok(view) => {
                div #operations role="status" { @if let Some(run) = &view.run { (operation(queue, run, access)) } }
                @match &view.scan {
                    Some(scan) => (matches(queue, scan, access)),
                    None => (empty(
                        "The jobs are not read yet",
                        "Reading takes all delayed jobs of the queue from the broker for a moment, so it happens only on request.",
                    )),
                }
            }
            Err(failure) => (notice("bad", &failure.message)),
        }
        @if !has_database { small { "Jobs in an outbox are left out, because the dashboard has no database." } }
    }
}

fn form(params: &Params) -> Markup {
    html! {
        form .actions.filters action="delayed" {
            input type="hidden" name="queue" value=(params.get("queue"));
            input type="hidden" name="read_after" value=(now_ms());
            label {
                "Kind"
                select name="kind" {
                    option value="" { "Any" }
                    @for kind in DelayKind::ALL.iter().map(|kind| kind.as_str()) {
                        option value=(kind) selected[params.get("kind") == kind] { (capitalize(kind)) }
                    }
                }
            }
            @for (name, label, example) in INPUTS {
                label { (label) input name=(name) value=(params.get(name)) placeholder=(example); }
            }
            button { "Read the jobs" }
        }
    }
}

fn matches(queue: &Params, scan: &ScanView, access: Access) -> Markup {
    let Some(matched) = scan.matched else {
        return html! {
            div .card.toolbar data-busy {
                div { strong { "Reading…" } progress aria-label="Read" value=(scan.progress.seen()) max=(scan.progress.all().max(1)) {} }
            }
        };
    };
    let params = &queue.with("scan", &scan.id.to_string());
    let rows = scan.jobs.iter().map(|job| (job.id.to_string(), row(params, job, access)));
    html! {
        div { @for text in &scan.missing { (notice("warn", text)) } }
        div .card.toolbar {
            div { strong { (counted(matched, "delayed job")) } small { "Read " (time(scan.id)) } }
            div .actions { @for (kind, jobs) in &scan.counts { (run_all(params, *kind, *jobs, access)) } }
        }
        section #delayed-jobs {
            @if !scan.jobs.is_empty() { (table(COLUMNS, rows)) }
            @if matched > scan.jobs.len() as u64 {
                p .muted { "The list has only the jobs that were due first. Read again with a filter to see others." }
            }
        }
    }
}

fn run_all(params: &Params, kind: DelayKind, jobs: u64, access: Access) -> Markup {
    let jobs = format!("{} {}", count(jobs), kind.noun(jobs));
    if access != Access::Write {
        return badge("", &jobs);
    }
    Action {
        route: "delayed/run",
        params: &params.with("kind", kind.as_str()),
        label: &format!("Run {jobs} now"),
        question: &format!("Run {jobs} of {} now?", params.get("queue")),
        effect: effect(kind.as_str()),
        fields: "speed",
    }
    .render()
}

fn effect(kind: &str) -> &'static str {
    match kind.parse() {
        Ok(DelayKind::Retry) => {
            "A retry uses its next attempt. If that fails, the job waits again, or becomes a dead letter."
        }
        Ok(DelayKind::Deferral) => "Rates and paused keys still apply, so a job may be deferred again.",
        _ => "A scheduled job then runs before the time for which it was enqueued. This can't be undone.",
    }
}

fn row(params: &Params, job: &Entry, access: Access) -> [Markup; 5] {
    let run = Action {
        route: "delayed/run",
        params: &params.with("id", &job.id.to_string()),
        label: "Run now",
        question: &format!("Run {} {} now?", job.job_type, job.id),
        effect: effect(job.kind),
        fields: "",
    };
    [
        html! { strong { (job.job_type) } small .id { (job_link(job.id)) } },
        html! { (badge("", &capitalize(job.kind))) @if job.attempt > 1 { small .id { "attempt " (job.attempt) } } },
        html! {
            @if job.reason.is_empty() { (muted("–")) } @else { (job.reason) }
            details .more { summary { "Payload" } pre { (job.payload) } (attempt_errors(&job.errors)) }
        },
        job.due_ms.map_or_else(unknown, time),
        html! { @if access == Access::Write { (run) } },
    ]
}

fn operation(queue: &Params, run: &Run, access: Access) -> Markup {
    let amount = format!("{} of {}", count(run.released), counted(run.selected, "job"));
    let stop = Action {
        route: "delayed/stop",
        params: queue,
        label: "Stop",
        question: "Stop after the current batch?",
        effect: "The remaining jobs keep their due times.",
        fields: "",
    };
    html! {
        @if run.finished_ms.is_some() {
            p .notice.(if run.released == run.selected { "good" } else { "warn" }) {
                strong { "Released " (amount) " to run now." }
                @if run.released < run.selected { " Read the jobs again to see which are still delayed." }
                @for problem in &run.problems { " " (sentence(problem)) "." }
                small { "Started by " (run.by) }
            }
        } @else {
            div .card.toolbar data-busy {
                div {
                    strong { "Releasing " (amount) } small { "Started by " (run.by) }
                    progress aria-label="Released" value=(run.released) max=(run.selected) {}
                }
                @if access == Access::Write { (stop) }
            }
        }
    }
}
