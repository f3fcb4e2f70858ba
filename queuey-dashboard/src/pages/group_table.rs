//! The page of the newest groups, and the page of one group.

use maud::{Html, ToHtml, html};
use queuey_core::{
    outbox::FollowUpStatus,
    status::{GroupState, GroupStatus, JobState},
};
use queuey_ops::describe_group;

use super::widgets::{badge, empty, job_link, job_state, jobs_url, muted, progress_bar, table, time};
use crate::{
    format::{capitalize, count},
    outbox::MAX_LISTED,
    params::Params,
};

const COLUMNS: [&str; 7] = ["Group", "State", "Completed", ">Running", ">Retrying", ">Dead", ">Created"];

pub(super) fn render(groups: &[GroupStatus]) -> Html {
    html! {
        h1 { "Groups" }
        div #newest {
            @if groups.is_empty() {
                (empty("No groups", "A group appears here from its enqueue until the end of its retention."))
            } @else {
                (table(COLUMNS, groups.iter().map(|group| (group.id.to_string(), row(group)))))
            }
            @if groups.len() == MAX_LISTED as usize {
                small { "These are the newest " (MAX_LISTED) " groups. The search box finds an older group by its id." }
            }
        }
    }
}

pub(super) fn render_one(group: &GroupStatus, follow_ups: &[FollowUpStatus]) -> Html {
    let counts = [
        (JobState::Waiting, group.waiting),
        (JobState::Running, group.running),
        (JobState::Retrying, group.retrying),
        (JobState::Succeeded, group.succeeded),
        (JobState::Discarded, group.discarded),
        (JobState::Cancelled, group.cancelled),
        (JobState::Dead, group.dead),
    ];
    html! {
        h1 { a href="groups" { "Groups" } " / " (name(group)) }
        div #group .card.details {
            div .toolbar { div { (state(group)) p { "The group " (describe_group(group)) "." } } (actions(group)) }
            (bar(group))
            dl {
                dt { "Id" } dd { (group.id) }
                dt { "Created" } dd { (time(group.created_at_ms)) }
                dt { "Deadline" } dd { (time(group.deadline_ms)) }
            }
            h3 { "Members" }
            dl {
                @for (state, number) in counts { dt { (capitalize(state.as_str())) } dd { (members(group, state, number)) } }
            }
        }
        section #follow-ups {
            @if !follow_ups.is_empty() {
                h2 { "Follow-ups" }
                (table(["Follow-up", "Job", "State"], follow_ups.iter().map(|job| (job.kind.to_owned(), follow_up(job)))))
            }
        }
    }
}

fn follow_up(job: &FollowUpStatus) -> [Html; 3] {
    let state = match job.state {
        Some(state) => job_state(state),
        None if job.is_open => html! {
            (badge("warn", "Not finished")) small { "It has no status. Its page says whether it waits, runs or is dead." }
        },
        None if job.is_enqueued => badge("", "Finished"),
        None => muted("Not enqueued"),
    };
    let name = job.job_type.as_deref().unwrap_or("Malformed");
    [
        html! { code { (job.kind) } },
        html! { strong { (name) } @if job.is_enqueued { small { (job_link(job.id)) } } },
        state,
    ]
}

/// Renders a link to a group, with its state and its bar.
pub(super) fn render_link(group: &GroupStatus) -> Html {
    html! { (link(group)) " " (state(group)) (bar(group)) }
}

fn row(group: &GroupStatus) -> [Html; 7] {
    [
        html! { strong { (link(group)) } small { (group.id) } },
        state(group),
        bar(group),
        members(group, JobState::Running, group.running),
        members(group, JobState::Retrying, group.retrying),
        members(group, JobState::Dead, group.dead),
        time(group.created_at_ms),
    ]
}

fn link(group: &GroupStatus) -> Html {
    html! { a href=(format!("groups?id={}", group.id)) { (name(group)) } }
}

/// Renders the name. A group without members may have none.
fn name(group: &GroupStatus) -> Html {
    if group.name.trim().is_empty() { "Unnamed".to_html() } else { group.name.to_html() }
}

fn state(group: &GroupStatus) -> Html {
    html! {
        (badge(tone(group), &capitalize(group.state.as_str())))
        @if group.has_open_follow_up { " " (badge("warn", "Follow-up not finished")) }
    }
}

fn bar(group: &GroupStatus) -> Html {
    progress_bar(tone(group), group.completed())
}

fn actions(group: &GroupStatus) -> Html {
    html! {
        div .actions {
            @if group.dead > 0 { a .button href=(members_url(group, &[JobState::Dead])) { "Show the dead members" } }
            a .button href=(members_url(group, &[])) { "Show all members" }
        }
    }
}

/// Renders the number of members in a state as a link to them.
fn members(group: &GroupStatus, state: JobState, number: u64) -> Html {
    let states = match state {
        JobState::Waiting | JobState::Retrying => &[state, JobState::Overdue, JobState::Held][..],
        JobState::Running => &[state, JobState::Interrupted],
        _ => &[state],
    };
    let class = (state == JobState::Dead).then_some("badge bad");
    html! { @if number == 0 { (muted("0")) } @else { a class=[class] href=(members_url(group, states)) { (count(number)) } } }
}

fn members_url(group: &GroupStatus, states: &[JobState]) -> String {
    let of_group = Params::default().with("group", &group.id.to_string());
    jobs_url(&states.iter().fold(of_group, |params, state| params.with("state", state.as_str())))
}

fn tone(group: &GroupStatus) -> &'static str {
    match group.state {
        GroupState::Succeeded if !group.has_open_follow_up => "good",
        GroupState::Failed => "bad",
        GroupState::Cancelled => "warn",
        _ => "",
    }
}
