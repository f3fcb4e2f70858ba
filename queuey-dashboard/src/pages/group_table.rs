//! The page of the newest groups, and the page of one group.

use maud::{Markup, Render, html};
use queuey_core::status::{GroupState, GroupStatus};
use queuey_ops::describe_group;

use super::widgets::{badge, empty, muted, number, progress_bar, table, time};
use crate::{
    format::{capitalize, count},
    outbox::MAX_LISTED,
};

const COLUMNS: [&str; 7] = ["Group", "State", "Ended", ">Running", ">Retrying", ">Dead", ">Created"];

pub(super) fn render(groups: &[GroupStatus]) -> Markup {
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

pub(super) fn render_one(group: &GroupStatus) -> Markup {
    let counts = [
        ("Waiting", group.waiting),
        ("Running", group.running),
        ("Retrying", group.retrying),
        ("Succeeded", group.succeeded),
        ("Discarded", group.discarded),
        ("Cancelled", group.cancelled),
    ];
    html! {
        h1 { a href="groups" { "Groups" } " / " (name(group)) }
        div #group .card.details {
            div .toolbar { div { (state(group)) p { "The group " (describe_group(group)) "." } } }
            (bar(group))
            dl {
                dt { "Id" } dd { (group.id) }
                dt { "Created" } dd { (time(group.created_at_ms)) }
                dt { "Deadline" } dd { (time(group.deadline_ms)) }
            }
            h3 { "Members" }
            dl {
                @for (state, members) in counts { dt { (state) } dd { (number(Some(members))) } }
                dt { "Dead" } dd { (dead(group)) }
            }
        }
    }
}

/// Renders a link to a group, with its state and its bar.
pub(super) fn render_link(group: &GroupStatus) -> Markup {
    html! { (link(group)) " " (state(group)) (bar(group)) }
}

fn row(group: &GroupStatus) -> [Markup; 7] {
    [
        html! { strong { (link(group)) } small { (group.id) } },
        state(group),
        bar(group),
        number(Some(group.running)),
        number(Some(group.retrying)),
        dead(group),
        time(group.created_at_ms),
    ]
}

fn link(group: &GroupStatus) -> Markup {
    html! { a href=(format!("groups?id={}", group.id)) { (name(group)) } }
}

/// Renders the name. A group without members may have none.
fn name(group: &GroupStatus) -> Markup {
    if group.name.trim().is_empty() { "Unnamed".render() } else { group.name.render() }
}

fn state(group: &GroupStatus) -> Markup {
    badge(tone(group), &capitalize(group.state.as_str()))
}

fn bar(group: &GroupStatus) -> Markup {
    progress_bar(tone(group), group.progress())
}

fn dead(group: &GroupStatus) -> Markup {
    if group.dead == 0 { muted("0") } else { badge("bad", &count(group.dead)) }
}

fn tone(group: &GroupStatus) -> &'static str {
    match group.state {
        GroupState::Succeeded => "good",
        GroupState::Failed => "bad",
        GroupState::Cancelled => "warn",
        _ => "",
    }
}
