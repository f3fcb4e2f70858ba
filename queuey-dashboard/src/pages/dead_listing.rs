//! The page of a queue's dead letters.

use maud::{Html, ToHtml, html};
use queuey_core::backend::now_ms;
use queuey_ops::short_reason;

use super::{
    dead_entry,
    dead_filter::{conditions, form, suggestions},
    widgets::{Action, badge, dead_url, empty, notice, sentence, table, time, unknown},
};
use crate::{
    access::Access,
    dead::{
        operations::{Kind, Operation},
        scans::{Listing, NEWEST, PAGE_SIZE, PageRequest},
        summary::Group,
    },
    format::{abridge, bounded_count, count, counted},
    params::Params,
};

/// Time for which the result of the latest operation is shown.
const RESULT_TTL_MS: u64 = 300_000;

/// Maximum length of the error of a group.
const MAX_GROUP_CHARS: usize = 400;

/// Number of groups that are visible at first.
const VISIBLE_GROUPS: usize = 10;

pub(super) fn render(
    request: &PageRequest,
    listing: &Listing,
    operations: &[Operation],
    access: Access,
) -> Html {
    let params = &request.params;
    let own = operations.iter().filter(|operation| operation.queue == params.get("queue")).enumerate();
    let shown = own.filter(|(index, operation)| {
        operation.is_unfinished()
            || operation.finished_ms.is_none_or(|at| *index == 0 && now_ms() < at + RESULT_TTL_MS)
    });
    let shown: Vec<_> = shown.map(|(_, operation)| operation).collect();
    let filter = Vec::from_iter(conditions(&listing.fixed).into_iter().map(|(text, _)| text)).join("; ");
    let has_taken_matches = |operation: &&Operation| {
        operation.kind != Kind::Export && operation.done > 0 && operation.filter == filter
    };
    let is_complete = listing.finished_ms.is_some() && listing.error.is_none();
    let can_act =
        is_complete && listing.matched > 0 && shown.iter().all(|operation| operation.finished_ms.is_some());
    let matches = match (listing.matched, listing.total) {
        (0, _) if !is_complete => Html::default(),
        (0, _) if !params.get("id").is_empty() && shown.is_empty() => empty(
            "No dead letter matches the filter",
            "It may be replayed or deleted. The status of a replayed job stays `dead` until the job starts.",
        ),
        (0, 0) => empty("No dead letters", "Jobs of this queue appear here if they fail permanently."),
        (0, _) if shown.iter().any(has_taken_matches) => {
            empty("No matching dead letters are left", "Remove a condition above to see the others.")
        }
        (0, _) => empty(
            "No dead letter matches the filter",
            "Remove a condition above to see the others. Filters are case-sensitive, and skip hidden fields. \
             To search one field of the payload, write `field=value`.",
        ),
        _ => html! { (groups(params, listing)) (entries(request, listing, access)) },
    };
    let content = html! {
        div #operations role="status" { @for shown in shown { (operation(shown, access)) } }
        div .card.toolbar {
            div { (status(params, listing)) }
            div .actions { @if can_act { (actions(params, listing, access)) } }
            div .chips {
                @for (text, rest) in conditions(params) {
                    a .chip href=(dead_url(&rest)) title="Remove this condition" { (text) " ×" }
                }
            }
        }
        div { @if let Some(warning) = warning(listing) { (warning) } }
        (matches)
    };
    frame(params, &suggestions(params, listing), &content)
}

/// Renders the operations of all queues that run, or that have ended before their last dead letter.
pub(super) fn render_open(operations: &[Operation], access: Access) -> Html {
    let open =
        operations.iter().filter(|operation| operation.finished_ms.is_none() || operation.is_unfinished());
    html! { div #operations role="status" { @for open in open { (operation(open, access)) } } }
}

/// Renders the form with the reason why its values are invalid.
pub(super) fn render_mistake(params: &Params, message: &str) -> Html {
    frame(params, &Html::default(), &notice("bad", message))
}

fn frame(params: &Params, suggestions: &Html, content: &Html) -> Html {
    html! {
        h1 { a href="dead" { "Dead letters" } " / " (params.get("queue")) }
        div .split { aside .card { (form(params)) (suggestions) } div { (content) } }
    }
}

fn status(params: &Params, listing: &Listing) -> Html {
    let Some(finished_ms) = listing.finished_ms else {
        return html! {
            strong data-busy { "Reading… " (count(listing.matched)) " so far" }
            progress aria-label="Read" value=(listing.scanned) max=(listing.total.max(1)) {}
        };
    };
    let total = counted(listing.total, "dead letter");
    let text = match listing.error {
        Some(_) => "Reading failed".to_owned(),
        None if conditions(params).is_empty() => total,
        None => format!("{} of {total}", count(listing.matched)),
    };
    let again = dead_url(&params.with("newer_than", &finished_ms.to_string()));
    html! { strong { (text) } small { "Read " (time(finished_ms)) " · " a href=(again) { "Refresh" } } }
}

fn warning(listing: &Listing) -> Option<Html> {
    if let Some(error) = &listing.error {
        return Some(notice("bad", error));
    }
    let text = format!(
        "The counts cover only the first {}, because the scan reached its limit.",
        count(listing.scanned)
    );
    (listing.finished_ms.is_some() && listing.scanned < listing.total).then(|| notice("warn", &text))
}

fn actions(page: &Params, listing: &Listing, access: Access) -> Html {
    let params = &listing.fixed.with("limit", &listing.matched.to_string());
    let confirmed = &params.with("snapshot", listing.snapshot.as_deref().unwrap_or_default());
    let scope: String = conditions(page).into_iter().map(|(text, _)| text + "\n").collect();
    let (number, queue) = (count(listing.matched), page.get("queue"));
    let number = if scope.is_empty() { format!("all {number}") } else { number };
    let button = |route, verb: &str, effect: &str, fields| {
        let question = &format!("{verb} {} of {queue}?", counted(listing.matched, "dead letter"));
        Action {
            route,
            params: confirmed,
            label: &format!("{verb} {number}"),
            question,
            effect: &format!("{scope}{effect}"),
            fields,
        }
        .to_html()
    };
    html! {
        @if access == Access::Write { (button("replay", "Replay", &replay_effect(listing), "speed")) }
        a .button download href={ "api/export?" (confirmed) } { "Export " (number) }
        @if access == Access::Write { (button("delete", "Delete", "This can't be undone.", "")) }
    }
}

/// Describes a replay, with a warning if it includes jobs whose error was fatal.
fn replay_effect(listing: &Listing) -> String {
    let effect =
        "The jobs start again at attempt 1. Choose a lower speed if they call a service that was overloaded.";
    match listing.groups.iter().filter(|group| group.cause == "fatal").map(|group| group.count).sum() {
        0 => effect.to_owned(),
        fatal => format!(
            "{effect}\n{} had an error that is not retryable. To leave such jobs out, go back and click another error first.",
            if listing.groups.iter().map(|group| group.count).sum::<u64>() < listing.matched {
                format!("At least {}", counted(fatal, "job"))
            } else {
                counted(fatal, "job")
            }
        ),
    }
}

fn operation(operation: &Operation, access: Access) -> Html {
    let Operation { id, done, limit, .. } = *operation;
    let (running, finished) = match operation.kind {
        Kind::Replay => ("Replaying", "Replayed"),
        Kind::Delete => ("Deleting", "Deleted"),
        Kind::Export => ("Exporting", "Exported"),
    };
    let amount = format!("{} of {}", count(done), counted(limit, "dead letter"));
    let origin = html! {
        small {
            "Started by " (operation.by) " on " (operation.queue)
            @if let Some(at_ms) = operation.finished_ms { ", and ended " (time(at_ms)) }
            @if !operation.filter.is_empty() { " · " (operation.filter) }
        }
    };
    if operation.finished_ms.is_some() {
        let tone = if done == limit && operation.problems.is_empty() { "good" } else { "warn" };
        return html! {
            p .notice.(tone) {
                strong { (finished) " " (amount) "." }
                @if operation.kind == Kind::Replay && done > 0 {
                    " The jobs are enqueued, and may still be waiting: see Queues."
                    " Jobs that fail again appear here after a refresh."
                }
                @for problem in &operation.problems { " " (sentence(problem)) "." }
                (origin)
            }
        };
    }
    let (params, effect) =
        (&Params::default().with("id", &id.to_string()), "The remaining dead letters stay.");
    let stop = Action {
        route: "stop",
        params,
        label: "Stop",
        question: "Stop after the current batch?",
        effect,
        fields: "",
    };
    html! {
        div .card.toolbar data-busy {
            div {
                strong { (running) " " (amount) }
                (origin)
                progress aria-label=(running) value=(done) max=(limit) {}
            }
            @if access == Access::Write { (stop) }
        }
    }
}

fn groups(params: &Params, listing: &Listing) -> Html {
    let row = |group: &Group| {
        let url = dead_url(&params.replacing("cause", &group.cause).replacing("like", &group.like));
        let reason =
            Some(short_reason(&group.cause, &group.reason)).filter(|reason| !reason.trim().is_empty());
        let cells = [
            html! { a href=(url) { (abridge(reason.unwrap_or("No error recorded"), MAX_GROUP_CHARS)) } },
            html! { (badge("", &group.cause)) small { (explain(&group.cause)) } },
            html! {
                (bounded_count(group.count, group.is_lower_bound))
                progress aria-hidden="true" value=(group.count) max=(listing.matched) {}
            },
            group.last_ms.map_or_else(unknown, time),
        ];
        (url, cells)
    };
    let list = |groups: &[Group]| table(["Error", "Cause", ">Jobs", ">Latest"], groups.iter().map(row));
    let (first, rest) = listing.groups.split_at(listing.groups.len().min(VISIBLE_GROUPS));
    let others = listing.matched - first.iter().map(|group| group.count).sum::<u64>();
    html! {
        section #groups {
            h2 { "Why they failed" }
            (list(first))
            @if others > 0 {
                details .more {
                    summary {
                        @if first.iter().any(|group| group.is_lower_bound) { "≤ " }
                        (count(others)) " with other errors"
                    }
                    (list(rest))
                }
            }
        }
    }
}

fn explain(cause: &str) -> &'static str {
    match cause {
        "exhausted" => "every attempt failed",
        "fatal" => "not retryable",
        "decode" => "unreadable payload",
        "no-handler" => "unknown job type",
        "expired" => "the job was too old",
        "redelivered" => "may crash its worker",
        "deferred" => "deferred too often",
        "undeliverable" => "a publish failed",
        "malformed" => "not a job",
        "maxlen" => "the queue was full",
        _ => "",
    }
}

fn entries(request: &PageRequest, listing: &Listing, access: Access) -> Html {
    let (page, pages) = (request.page, listing.matched.div_ceil(PAGE_SIZE));
    let position = match listing.finished_ms {
        _ if page <= pages => format!("Page {} of {}", count(page), count(pages)),
        Some(_) => format!("There is no page {}; the last is page {}", count(page), count(pages)),
        None => format!("Page {}", count(page)),
    };
    let link = |page: u64, relation: &str, label: &str| {
        let url = dead_url(&request.params.with("page", &page.to_string()));
        html! { a .button rel=(relation) href={ (url) "#jobs" } { (label) } }
    };
    let (order, other, reversed) = match request.params.get("order") {
        NEWEST => ("newest", "oldest", request.params.without("order", NEWEST)),
        _ => ("oldest", "newest", request.params.with("order", NEWEST)),
    };
    html! {
        section #jobs {
            h2 { "Jobs, " (order) " first " a href={ (dead_url(&reversed)) "#jobs" } { "Show " (other) " first" } }
            @if access == Access::Write { (ticked_actions(request.params.get("queue"))) }
            div .card { @for entry in &listing.dead_letters { (dead_entry::render(entry, &request.params, access)) } }
            div .actions {
                @if page > 1 { (link(pages.min(page - 1), "prev", "Previous")) }
                span .muted { (position) }
                @if page < pages { (link(page + 1, "next", "Next")) }
            }
        }
    }
}

/// Renders the buttons for the ticked rows. The script adds their fingerprints, and their number to the texts.
fn ticked_actions(queue: &str) -> Html {
    let params = &Params::of_queue(queue);
    let button = |route, verb: &str, effect, fields| {
        let (label, question) = (&format!("{verb} ticked"), &format!("{verb} # of {queue}?"));
        Action { route, params, label, question, effect, fields }.to_html()
    };
    html! {
        div #ticked .actions role="group" aria-label="Ticked jobs" {
            label { input #tick-all type="checkbox" autocomplete="off"; "Tick all on this page" }
            (button("replay", "Replay", "The jobs start again at attempt 1.", "speed"))
            (button("delete", "Delete", "This can't be undone.", ""))
        }
    }
}
