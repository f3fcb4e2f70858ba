//! The list of tracked jobs, with its filter.

use maud::{Html, ToHtml, html};
use queuey_core::{
    outbox::StateCounts,
    status::{JobState, Status},
};
use queuey_ops::StoredStatus;

use super::{
    job_details::{cancel, stored_state, tag_links, waive},
    widgets::{dead_url, empty, job_link, jobs_url, muted, notice, sentence, table, time},
};
use crate::{
    access::Access,
    cache::{Dated, Loaded},
    failure::Result,
    format::{capitalize, count},
    outbox::JobList,
    params::Params,
    queues::Overview,
};

const COLUMNS: [&str; 6] = ["Job", "State", "Latest error", ">Due", ">Enqueued", ">"];

/// Name, label and example of each text field of the filter.
const INPUTS: [(&str, &str, &str); 4] = [
    ("tag", "Tag", "customer-17"),
    ("type", "Job type", "export"),
    ("queue", "Queue", "myapp.reports"),
    ("group", "Group id", ""),
];

/// Renders the filter with its jobs or its failure. `overview` has the control logs, on which jobs can be cancelled.
pub(super) fn render(
    params: &Params,
    list: &Result<JobList>,
    counts: &Loaded<Option<StateCounts>>,
    overview: Option<&Overview>,
    access: Access,
) -> Html {
    html! {
        section #tracked {
            h2 { "Tracked jobs" }
            p #states .chips {
                @match counts {
                    Ok(counts) => (states(counts)),
                    Err(failure) => small { "The number of jobs in each state is unknown: " (failure.message) "." },
                }
            }
            (form(params))
            @match list {
                Ok(list) => (page(params, list, overview, access)),
                Err(failure) => (notice("bad", &failure.message)),
            }
            small { (sentence(StoredStatus::UNLISTED)) "." }
        }
    }
}

/// Renders the number of all jobs in each state as a link, or the way to get these numbers.
fn states(view: &Dated<Option<StateCounts>>) -> Html {
    let Some(counts) = &**view else {
        return html! { small { code { "queuey outbox migrate --state-index" } " adds the number of jobs in each state." } };
    };
    html! {
        @for (state, jobs) in counts.iter().filter(|(_, jobs)| *jobs > 0) {
            a .chip href=(jobs_url(&Params::default().with("state", state.as_str()))) { (count(*jobs)) " " (state.as_str()) }
        }
        @if counts.iter().any(|(_, jobs)| *jobs > 0) { small { "Counted " (time(view.read_ms)) } }
    }
}

fn form(params: &Params) -> Html {
    let states =
        Vec::from_iter(params.0.iter().filter(|(name, _)| name == "state").map(|(_, state)| &**state));
    html! {
        form .actions.filters action="jobs" {
            @for (name, label, example) in INPUTS {
                label { (label) input name=(name) value=(params.get(name)) placeholder=(example); }
            }
            label {
                "State"
                select name="state" {
                    option value="" { "Any" }
                    @for state in JobState::ALL.iter().map(|state| state.as_str()) {
                        option value=(state) selected[states.first() == Some(&state)] { (capitalize(state)) }
                    }
                }
            }
            button { "Apply filter" }
            @if !params.0.is_empty() { a .button href="jobs" { "Clear" } }
        }
        div {
            @if let [_, others @ ..] = &states[..] { @for state in others { small { "Also listed: " (state) } } }
            @if let Ok(group) = params.get("group").parse::<uuid::Uuid>() {
                p { a href=(format!("groups?id={group}")) { "Show the group" } }
            }
        }
    }
}

fn page(params: &Params, list: &JobList, overview: Option<&Overview>, access: Access) -> Html {
    let rows =
        list.jobs.iter().map(|job| (format!("{} {}", job.id, job.job_type), row(job, overview, access)));
    html! {
        div {
            @if list.has_stopped {
                (notice("warn", "The search has stopped after 50,000 jobs. A tag or a group narrows it."))
            }
            @if !list.jobs.is_empty() {
                (table(COLUMNS, rows))
            } @else if !list.has_stopped {
                (empty("No jobs", "A tracked job is listed from its enqueue until the end of its retention."))
            }
        }
        p .actions {
            @if !params.get("after").is_empty() {
                a .button href=(jobs_url(&params.replacing("after", ""))) { "Newest jobs" }
            }
            @if let Some(next) = list.next {
                a .button href=(jobs_url(&params.replacing("after", &next.to_string()))) {
                    @if list.has_stopped { "Search older jobs" } @else { "Older jobs" }
                }
            }
        }
    }
}

fn row(job: &Status<String>, overview: Option<&Overview>, access: Access) -> [Html; 6] {
    let log = overview.and_then(|view| view.own_log(&job.queue));
    let log = log.filter(|_| access == Access::Write && !job.state.is_final());
    let dead_letter = Params::of_queue(&job.queue).with("id", &job.id.to_string());
    [
        html! {
            strong { (job.job_type) } " " (muted(&job.queue))
            small { (job_link(job.id)) }
            @if !job.tags.is_empty() { small { (tag_links(&job.tags)) } }
        },
        html! {
            (stored_state(job))
            @if job.attempt > 1 { small { "attempt " (job.attempt) } }
            @if let Some(name) = &job.awaited_signal {
                small { "for the signal " (name) }
            } @else if let Some(reason) = &job.wait_reason {
                small { (reason) }
            }
        },
        job.errors.last().map_or_else(|| muted("–"), |error| error.message.to_html()),
        html! { (job.due_at_ms.map_or_else(|| muted("–"), time)) @if job.awaited_signal.is_some() { small { "deadline" } } },
        job.enqueued_at_ms.map_or_else(|| muted("–"), time),
        html! {
            @if job.state == JobState::Dead { a .button href=(dead_url(&dead_letter)) { "Dead letter" } " " }
            (waive(job, access))
            @if let Some(log) = log { " " (cancel(job.id, Some(&job.job_type), &log)) }
        },
    ]
}
