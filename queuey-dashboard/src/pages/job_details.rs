//! The page of one job.

use maud::{Html, ToHtml, html};
use queuey_core::{
    backend::now_ms,
    status::{JobState, Status},
};
use queuey_ops::{Place, Whereabouts};
use uuid::Uuid;

use super::{
    group_table, key_tables, wait_table,
    widgets::{
        Action, attempt_errors, badge, dead_url, delayed_url, error_list, heading, job_state, job_url,
        jobs_url, notice, pause_warning, progress_bar, sentence, time,
    },
};
use crate::{
    access::Access,
    format::capitalize,
    jobs::JobView,
    params::Params,
    payload::{PLACEHOLDER, indent},
};

pub(super) fn render(view: &JobView, access: Access) -> Html {
    if let (None, Some(group)) = (&view.status, &view.group) {
        return group_table::render_one(group, &view.follow_ups);
    }
    let (job, status) = (&view.job, view.status.as_ref());
    let stored_errors = status.map_or(&[][..], |status| &status.errors);
    let shows_stored_errors = stored_errors.iter().any(|error| error.message != PLACEHOLDER);
    let content = html! {
        div #job .card.details {
            div .toolbar { (headline(view, access)) }
            @if let Some(progress) = status.and_then(|status| status.progress) {
                (progress_bar("", progress))
            }
            dl { (facts(view)) }
            @if let Some(payload) = &job.payload { h3 { "Payload" } pre #payload { (indent(payload)) } }
            @if let Some(answer) = status.and_then(|status| status.answer.as_ref()) { h3 { "Answer" } pre { (indent(answer)) } }
            @if let Some(error) = &job.error { h3 { "Last error" } pre { (error) } }
            @if shows_stored_errors || job.earlier_errors.is_empty() {
                (error_list("Errors", stored_errors))
            } @else {
                (attempt_errors(&job.earlier_errors))
            }
        }
        @if let Some(status) = status { (wait_table::render(status, &view.waits, access)) }
        @if let Some(key) = &view.held_by { (key_tables::held_by(key, access)) }
        @if let Some(group) = &view.group {
            section #member-of { h2 { "Group" } div .card.details { (group_table::render_link(group)) } }
        }
    };
    let sources = [("Workers", view.workers_read_ms), ("Dead letters", view.dead_read_ms)];
    html! { (heading(title(&job.id.to_string()), &sources, &view.missing)) (content) }
}

/// Renders the reason why the searched text is no id.
pub(super) fn render_mistake(text: &str, message: &str, has_database: bool) -> Html {
    let hint = "To find failed jobs by their payload or error, filter the dead letters of their queue.";
    let content = html! {
        (notice("bad", message))
        @if has_database { p { "Tracked jobs with this tag: " (tag_links(&[text.to_owned()])) } }
        p .muted { (hint) }
    };
    html! { h1 { (title(text)) } (content) }
}

/// Renders the button that cancels a job on the control log `log`.
pub(super) fn cancel(id: Uuid, job_type: Option<&str>, log: &str) -> Html {
    let effect = match job_type {
        Some(_) => {
            "The job will not start again. A running handler is asked to stop, and stops only if it watches for that."
        }
        None => "No job with this id was found. If one waits on the broker, it will not start.",
    };
    Action {
        route: "cancel",
        params: &Params::default().with("id", &id.to_string()).with("log", log),
        label: "Cancel job",
        question: &format!("Cancel {} {id}?", job_type.unwrap_or("job")),
        effect: &format!("{effect} This can't be undone."),
        fields: "",
    }
    .to_html()
}

/// Renders the button that waives a member, if the member keeps its group from succeeding.
pub(super) fn waive(job: &Status<String>, access: Access) -> Html {
    let is_stuck = matches!(job.state, JobState::Dead | JobState::Overdue | JobState::Cancelled);
    let button = Action {
        route: "waive",
        params: &Params::default().with("id", &job.id.to_string()),
        label: "Waive",
        question: &format!("Waive {} {}?", job.job_type, job.id),
        effect: "The member counts as discarded, so its group can succeed without it. A dead letter stays until you \
                 delete it. This can't be undone.",
        fields: "",
    };
    html! { @if access == Access::Write && job.group.is_some() && is_stuck { (button) } }
}

/// Renders tags as links to their jobs.
pub(super) fn tag_links(tags: &[String]) -> Html {
    html! {
        @for (index, tag) in tags.iter().enumerate() {
            @if index > 0 { ", " }
            @if tag == PLACEHOLDER { (tag) } @else { a href=(jobs_url(&Params::default().with("tag", tag))) { (tag) } }
        }
    }
}

/// Renders a [state](Whereabouts::state).
pub(super) fn state(state: &str) -> Html {
    let (tone, text) = match state {
        "running" | "succeeded" => ("good", state),
        "dead" => ("bad", state),
        "waiting" => ("warn", "waiting in a worker"),
        "on_broker" => ("warn", "on the broker"),
        "in_outbox" => ("warn", "in the outbox"),
        _ => ("", state),
    };
    badge(tone, &capitalize(text))
}

fn title(id: &str) -> Html {
    html! { a href="jobs" { "Jobs" } " / " (id) }
}

fn headline(view: &JobView, access: Access) -> Html {
    let job = &view.job;
    let stored = view.status.as_ref().filter(|_| view.is_superseded);
    html! {
        @if view.is_searching && stored.is_none() {
            strong data-busy { "No worker has the job. Reading the dead letters…" }
        } @else {
            div {
                @if let Some(status) = stored {
                    (stored_state(status))
                } @else if job.place() == Place::Cancelled && job.queue.is_none() && view.status.is_none() {
                    (badge("", "Unknown, with a cancelled id"))
                } @else {
                    (state(job.state))
                }
                p { (sentence(&format!("the job {}.", job.summary))) }
                @if waits(view) && view.queue_pause.is_some() { p { (pause_warning(view.queue_pause.as_deref())) } }
                @if view.is_searching {
                    small data-busy { "Reading the dead letters…" }
                } @else if let Some(read_ms) = view.dead_read_ms {
                    small { a href={ (job_url(job.id)) "&newer_than=" (read_ms) } { "Read the dead letters again" } }
                }
            }
            div .actions { (actions(view, access)) }
        }
    }
}

/// Returns `true` if the job's next step is a start.
fn waits(view: &JobView) -> bool {
    match view.status.as_ref().filter(|_| view.is_superseded) {
        Some(status) => !status.state.is_final() && status.state != JobState::Running,
        None => matches!(view.job.place(), Place::Waiting | Place::OnBroker | Place::InOutbox),
    }
}

pub(super) fn stored_state(status: &Status<String>) -> Html {
    job_state(status.state)
}

fn actions(view: &JobView, access: Access) -> Html {
    let job = &view.job;
    // A replayed job is stored as dead until it starts.
    let has_ended =
        view.status.as_ref().is_some_and(|status| status.state.is_final() && status.state != JobState::Dead);
    let can_cancel =
        access == Access::Write && job.is_cancellable() && job.cancelled_ms.is_none() && !has_ended;
    let due_ms = view
        .status
        .as_ref()
        .map_or(job.due_ms, |status| status.due_at_ms.filter(|_| status.awaited_signal.is_none()));
    let queue = job.queue.as_ref().or(view.status.as_ref().map(|status| &status.queue));
    let job_type = job.job_type.as_ref().or(view.status.as_ref().map(|status| &status.job_type));
    html! {
        @if let (Some(queue), true) = (queue, due_ms > Some(now_ms()) && job.place() != Place::Waiting) {
            a .button href=(delayed_url(&Params::of_queue(queue).with("id", &job.id.to_string()))) { "Find the delayed job" }
        }
        @if let (Some(queue), Place::Dead) = (&job.queue, job.place()) {
            a .button href=(dead_url(&Params::of_queue(queue).with("id", &job.id.to_string()))) { "Show the dead letter" }
        }
        @if let Some(status) = &view.status { (waive(status, access)) }
        @if let Some(log) = job.log.as_ref().filter(|_| can_cancel) { (cancel(job.id, job_type.map(String::as_str), log)) }
    }
}

fn facts(view: &JobView) -> Html {
    let status = view.status.as_ref();
    // The facts of a superseded search are outdated.
    let none = Whereabouts::default();
    let job = if view.is_superseded { &none } else { &view.job };
    let attempt = job.attempt.or(status.map(|status| status.attempt).filter(|attempt| *attempt > 0));
    let awaited = status.and_then(|status| status.awaited_signal.as_ref());
    let reason = status.and_then(|status| status.wait_reason.as_ref()).filter(|_| awaited.is_none());
    let facts = [
        ("Stored state", status.filter(|_| !view.is_superseded).map(stored_state)),
        ("Job type", job.job_type.as_ref().or(status.map(|status| &status.job_type)).map(ToHtml::to_html)),
        ("Queue", job.queue.as_ref().or(status.map(|status| &status.queue)).map(ToHtml::to_html)),
        ("Tags", status.filter(|status| !status.tags.is_empty()).map(|status| tag_links(&status.tags))),
        ("Order key", job.key.as_ref().map(ToHtml::to_html)),
        ("Attempt", attempt.as_ref().map(ToHtml::to_html)),
        ("Starts", status.map(|status| status.runs.to_html())),
        ("Worker", job.worker.as_ref().map(|worker| html! { a href="workers" { (worker) } })),
        ("Enqueued", status.and_then(|status| status.enqueued_at_ms).map(time)),
        ("Latest start", status.and_then(|status| status.started_at_ms).map(time)),
        ("Since", job.since_ms.map(time)),
        ("Last change", status.map(|status| time(status.updated_at_ms))),
        ("Waits for the signal", awaited.map(ToHtml::to_html)),
        (
            if awaited.is_some() { "Deadline" } else { "Due" },
            job.due_ms.or(status.and_then(|status| status.due_at_ms)).map(time),
        ),
        ("Deferred because", reason.map(ToHtml::to_html)),
        ("Cancelled", job.cancelled_ms.map(time)),
    ];
    html! { @for (name, value) in facts { @if let Some(value) = value { dt { (name) } dd { (value) } } } }
}
