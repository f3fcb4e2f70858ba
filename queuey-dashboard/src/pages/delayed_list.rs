//! The pages of delayed jobs.

use maud::{Html, ToHtml, html};
use queuey_core::backend::now_ms;
use queuey_ops::{DelayKind, DelayedGroup};

use super::queue_table::{all_delayed, no_queues, sources};
use super::widgets::{
    Action, attempt_errors, badge, delayed_url, empty, heading, job_link, muted, notice, number,
    pause_warning, sentence, table, time, unknown,
};
use crate::{
    access::Access,
    cache::Dated,
    dead::selection::{DUE_INPUTS, SHARED_INPUTS, describe_condition},
    delayed::{DelayedView, Effect, Entry, Run, ScanView},
    failure::Result,
    format::{bounded_count, capitalize, count, counted},
    params::Params,
    queues::Overview,
};

const COLUMNS: [&str; 6] = ["Job", "Kind", "Reason and payload", ">Enqueued", ">Due", ">"];
const SUMMARY_COLUMNS: [&str; 6] = ["Job type", "Kind", "Reason", ">Jobs", ">First failure", ">Next due"];

/// Maximum number of rows in the summary.
const MAX_GROUPS: usize = 20;

pub(super) fn render_queues(view: &Dated<Overview>) -> Html {
    let rows = view.queues.iter().map(|queue| {
        let link = html! { a href=(delayed_url(&Params::of_queue(&queue.name))) { (queue.name) } };
        (
            queue.name.clone(),
            [
                link,
                all_delayed(queue),
                number(queue.figures.delayed),
                number(queue.outbox.map(|rows| rows.delayed)),
            ],
        )
    });
    html! {
        (heading("Delayed jobs", &sources(view), &view.missing))
        p .muted { "Choose a queue to see its retries, deferrals and scheduled jobs, and to run or remove them." }
        @if view.queues.is_empty() {
            (no_queues(view))
        } @else {
            (table(["Queue", ">Delayed", ">On the broker", ">In the outbox"], rows))
        }
    }
}

/// Renders the page of one queue. `pause` is the pause of that queue in words.
pub(super) fn render(
    params: &Params,
    view: &Result<DelayedView>,
    pause: Option<&str>,
    has_database: bool,
    access: Access,
) -> Html {
    let queue = &Params::of_queue(params.get("queue"));
    html! {
        h1 { a href="delayed" { "Delayed jobs" } " / " (params.get("queue")) }
        (form(params))
        @match view {
            Ok(view) => {
                @let run = view.run.as_ref().filter(|run| run.finished_ms.is_none() || run.params == view.params);
                div #operations role="status" { @if let Some(run) = run { (operation(queue, run, access)) } }
                @match &view.scan {
                    Some(scan) => (matches(&view.params, scan, &pause_warning(pause), access)),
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

fn form(params: &Params) -> Html {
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
            @for (name, label, example) in SHARED_INPUTS.iter().chain(&DUE_INPUTS) {
                label { (label) input name=(name) value=(params.get(name)) placeholder=(example); }
            }
            button { "Read the jobs" }
        }
    }
}

fn matches(filter: &Params, scan: &ScanView, warning: &str, access: Access) -> Html {
    let Some(matched) = scan.matched else {
        return html! {
            div .card.toolbar data-busy {
                div { strong { "Reading…" } progress aria-label="Read" value=(scan.progress.seen()) max=(scan.progress.all().max(1)) {} }
            }
        };
    };
    let params = &Params::of_queue(filter.get("queue")).with("scan", &scan.id.to_string());
    let rows = scan.jobs.iter().map(|job| (job.id.to_string(), row(params, job, warning, access)));
    html! {
        div { @for text in &scan.missing { (notice("warn", text)) } }
        div .card.toolbar {
            div {
                strong { (bounded_count(matched, scan.is_lower_bound)) " delayed job" @if matched != 1 { "s" } }
                @if !filter.get("like").is_empty() { small { (describe_condition("like", filter.get("like"))) } }
                small { "Read " (time(scan.id)) " · " a href=(page_url(filter, scan, "")) { "Read again" } }
                @if scan.became_due > 0 { small { "The list leaves out " (counted(scan.became_due, "job")) " that became due since." } }
                @if scan.cancelled > 0 { small { "The list leaves out " (counted(scan.cancelled, "cancelled job")) "." } }
                @if let Some(advice) = &scan.advice { small { (sentence(advice)) "." } }
            }
            div .actions {
                @for (kind, jobs) in &scan.counts { (change_all(&params.with("kind", kind.as_str()), filter, (*kind, *jobs), warning, access)) }
                @if scan.cancelled > 0 && access == Access::Write {
                    @let jobs = counted(scan.cancelled, "cancelled job");
                    (remove(&params.with("cancelled", "true"), &format!("Remove {jobs}"), &jobs, &conditions(filter)))
                }
            }
        }
        section #delayed-summary { @if matched > 1 { (summary(filter, scan)) } }
        section #delayed-jobs {
            @if !scan.jobs.is_empty() { h2 { "Next jobs" } (table(COLUMNS, rows)) }
            @if matched > scan.jobs.len() as u64 { (pages(filter, scan, matched)) }
        }
    }
}

fn pages(filter: &Params, scan: &ScanView, matched: u64) -> Html {
    html! {
        div .actions {
            @if scan.skipped > 0 { a .button href=(page_url(filter, scan, "")) { "First page" } }
            @if !scan.jobs.is_empty() {
                span .muted { "Jobs " (count(scan.skipped + 1)) " to " (count(scan.skipped + scan.jobs.len() as u64)) " of " (count(matched)) }
            }
            @if let Some(next) = scan.next {
                a .button rel="next" href=(page_url(filter, scan, &next.to_string())) { "Read the next page" }
            }
        }
    }
}

/// Returns the address that reads the jobs again, and lists those after `from`.
fn page_url(filter: &Params, scan: &ScanView, from: &str) -> String {
    delayed_url(&filter.with("from", from).with("read_after", &scan.id.to_string()))
}

/// Renders the groups, each with a link that reads only its jobs.
fn summary(filter: &Params, scan: &ScanView) -> Html {
    let row = |group: &DelayedGroup| {
        let like = group.like.as_deref().unwrap_or_default();
        let narrowed =
            filter.replacing("type", &group.job_type).replacing("kind", group.kind).replacing("like", like);
        let url = delayed_url(&narrowed.with("read_after", &scan.id.to_string()));
        let cells = [
            html! { a href=(url) { (group.job_type) } },
            badge("", &capitalize(group.kind)),
            if like.is_empty() { muted("–") } else { like.replace('⋯', "…").to_html() },
            number(Some(group.jobs)),
            group.first_failed_ms.map_or_else(|| muted("–"), time),
            group.next_due_ms.map_or_else(unknown, time),
        ];
        (narrowed.to_string(), cells)
    };
    html! {
        h2 { "By type and reason" }
        (table(SUMMARY_COLUMNS, scan.groups.iter().take(MAX_GROUPS).map(row)))
        @if scan.groups.len() > MAX_GROUPS { p .muted { "Read again with a filter to see the other groups." } }
    }
}

fn change_all(
    params: &Params,
    filter: &Params,
    (kind, jobs): (DelayKind, u64),
    warning: &str,
    access: Access,
) -> Html {
    let jobs = format!("{} {}", count(jobs), kind.noun(jobs));
    if access != Access::Write {
        return badge("", &jobs);
    }
    let run = Action {
        route: "delayed/run",
        params,
        label: &format!("Run {jobs} now"),
        question: &format!("Run {jobs} of {} now?", params.get("queue")),
        effect: &format!("{}{}\n{warning}", conditions(filter), effect(kind.as_str())),
        fields: "speed",
    };
    html! { (run) (remove(run.params, &format!("Remove {jobs}"), &jobs, &conditions(filter))) }
}

/// Returns one line for each condition of a filter.
fn conditions(filter: &Params) -> String {
    let conditions = filter.0.iter().filter(|(name, _)| !matches!(&**name, "queue" | "kind"));
    conditions.map(|(name, value)| describe_condition(name, value) + "\n").collect()
}

/// Renders a button. `lines` describe the jobs in its dialog.
fn remove(params: &Params, label: &str, jobs: &str, lines: &str) -> Html {
    Action {
        route: "delayed/rm",
        params,
        label,
        question: &format!("Remove {jobs} from {}?", params.get("queue")),
        effect: &format!("{lines}A removed job counts as cancelled, so its group fails, if it has one. This can't be undone."),
        fields: "",
    }
    .to_html()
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

fn row(params: &Params, job: &Entry, warning: &str, access: Access) -> [Html; 6] {
    let payload = format!("Payload: {}\n", job.preview);
    let run = Action {
        route: "delayed/run",
        params: &params.with("id", &job.id.to_string()),
        label: "Run now",
        question: &format!("Run {} {} now?", job.job_type, job.id),
        effect: &format!("{payload}{}\n{warning}", effect(job.kind)),
        fields: "",
    };
    [
        html! { strong { (job.job_type) } small .id { (job_link(job.id)) } },
        html! { (badge("", &capitalize(job.kind))) @if job.attempt > 1 { small .id { "attempt " (job.attempt) } } },
        html! {
            @if job.reason.is_empty() { (muted("–")) } @else { (job.reason) }
            details .more { summary { "Payload " code { (job.preview) } } pre { (job.payload) } (attempt_errors(&job.errors)) }
        },
        job.enqueued_ms.map_or_else(unknown, time),
        job.due_ms.map_or_else(unknown, time),
        html! {
            @if access == Access::Write {
                div .actions { (run) (remove(run.params, "Remove", &format!("{} {}", job.job_type, job.id), &payload)) }
            }
        },
    ]
}

fn operation(queue: &Params, run: &Run, access: Access) -> Html {
    let done = run.released + run.removed;
    let amount = format!("{} of {}", count(done), counted(run.selected, "job"));
    let (activity, result, effect) = match run.effect {
        Effect::Release => (
            "Releasing",
            format!("Released {amount} to run now."),
            "The remaining jobs keep their due times.",
        ),
        Effect::Remove => {
            ("Removing", format!("Removed {amount}."), "The remaining jobs may already be cancelled.")
        }
    };
    let stop = Action {
        route: "delayed/stop",
        params: &queue.showing(&run.started_ms),
        label: "Stop",
        question: "Stop after the current batch?",
        effect,
        fields: "",
    };
    html! {
        @if let Some(finished_ms) = run.finished_ms {
            p .notice.(if done == run.selected { "good" } else { "warn" }) {
                strong { (result) }
                @if done < run.selected { " Read the jobs again to see which are still delayed." }
                @for problem in &run.problems { " " (sentence(problem)) "." }
                small { "Started by " (run.by) ", and ended " (time(finished_ms)) }
            }
        } @else {
            div .card.toolbar data-busy {
                div {
                    strong { (activity) " " (amount) } small { "Started by " (run.by) }
                    progress aria-label=(activity) value=(done) max=(run.selected) {}
                }
                @if access == Access::Write { (stop) }
            }
        }
    }
}
