//! One dead letter, which expands to its error, payload and actions.

use maud::{Html, html};
use queuey_ops::short_reason;

use super::widgets::{Action, attempt_errors, badge, dead_url, time};
use crate::{
    access::Access,
    dead::summary::Entry,
    format::{abridge, is_invisible, timestamp, truncate},
    params::Params,
    payload::{PLACEHOLDER, indent},
};

/// Maximum length of a text in the collapsed row.
const MAX_PREVIEW_CHARS: usize = 200;

/// Renders a dead letter. `params` are the queue and the filter of the page.
pub(super) fn render(entry: &Entry, params: &Params, access: Access) -> Html {
    let job_type = entry.job_type.as_deref().unwrap_or("Not a job");
    html! {
        // With the fingerprint as the key, a reload can't move a tick to another dead letter.
        div .entry data-key=(entry.fingerprint) data-order-key=[entry.order_key.as_ref().filter(|key| is_editable(key))] {
            @if access == Access::Write {
                input .tick type="checkbox" autocomplete="off" value=(entry.fingerprint) data-id=[&entry.id]
                    aria-label={ "Tick " (job_type) " " (entry.id.as_deref().unwrap_or("without an id")) };
            }
            details {
                summary {
                    strong { (job_type) @if !entry.edits.is_empty() { " " (badge("warn", "Edited")) } }
                    span { (abridge(short_reason(&entry.cause, &entry.reason), MAX_PREVIEW_CHARS)) }
                    small { @if let Some(at) = entry.dead_ms { (time(at)) } }
                    code { (truncate(&entry.payload, MAX_PREVIEW_CHARS)) }
                }
                (details(entry, params, access))
            }
        }
    }
}

fn details(entry: &Entry, params: &Params, access: Access) -> Html {
    html! {
        div {
            h3 { "Error " (badge("", &entry.cause)) }
            pre { (entry.reason) }
            (attempt_errors(&entry.earlier_errors))
            (payload(entry, params))
            (edits(entry))
            @if !entry.chain.is_empty() { (chain(entry)) }
            dl { (facts(entry)) }
            div .actions {
                @if let (Some(id), Access::Write) = (&entry.id, access) { (actions(entry, params, id)) }
            }
        }
    }
}

fn edits(entry: &Entry) -> Html {
    html! {
        @for edit in &entry.edits {
            h3 { "Before the edit " (time(edit.at_ms)) " " (badge("", &edit.cause)) }
            pre { (edit.reason) }
            pre { (edit.payload) @if edit.truncated { "…" } }
            @if let Some(key) = &edit.order_key { p .muted { "Order key " (key) } }
        }
    }
}

/// Renders the payload, and its fields as links to the dead letters with the same value.
fn payload(entry: &Entry, params: &Params) -> Html {
    let is_whole_job = entry.job_type.is_some() && !entry.is_truncated;
    html! {
        h3 {
            "Payload "
            @if entry.is_truncated { (badge("warn", "Shortened; the export has all of it")) }
            @if entry.is_hidden { (badge("", "Has hidden parts")) }
        }
        pre .payload { @if is_whole_job { (indent(&entry.payload)) } @else { (entry.payload) } }
        div .chips {
            @for (pointer, value) in &entry.fields {
                a .chip href=(dead_url(&params.with("payload", &format!("{pointer}={value}"))))
                    title="Filter by this value" { (pointer.trim_start_matches('/')) "=" (value) }
            }
        }
    }
}

fn chain(entry: &Entry) -> Html {
    html! {
        h3 { "Rest of the chain, which continues after a replay" }
        ol {
            @for ((job_type, queue), payload) in entry.chain.iter().zip(&entry.chain_payloads) {
                li { strong { (job_type) } " on " (queue) pre { (payload) } }
            }
        }
    }
}

fn facts(entry: &Entry) -> Html {
    let own = [
        ("Job id", entry.id.clone()),
        ("Attempts", entry.attempts.map(|attempts| attempts.to_string())),
        ("Earlier replays", Some(entry.replays.to_string())),
        ("Enqueued", entry.enqueued_ms.map(timestamp)),
        ("Died", entry.dead_ms.map(timestamp)),
    ];
    let known = own.iter().filter_map(|(name, value)| Some((*name, value.as_ref()?)));
    let all = known.chain(entry.properties.iter().map(|(name, value)| (&**name, value)));
    html! { @for (name, value) in all { dt { (name) } dd { (value) } } }
}

fn actions(entry: &Entry, page: &Params, id: &str) -> Html {
    let params = &Params::of_queue(page.get("queue"))
        .with("id", id)
        .with("fingerprint", &entry.fingerprint)
        .with("limit", "1");
    let effect = "The job starts again at attempt 1, and its dead letter is removed.";
    let replay =
        Action { route: "replay", params, label: "Replay", question: "Replay this job?", effect, fields: "" };
    let edit = Action {
        label: "Edit and replay",
        question: "Replay this job with another payload?",
        effect: &edit_effect(entry, effect),
        fields: "edit",
        ..replay
    };
    let delete = Action {
        route: "delete",
        label: "Delete",
        question: "Delete this dead letter?",
        effect: "This can't be undone.",
        ..replay
    };
    let is_job = entry.job_type.is_some();
    html! {
        @if is_job { (replay) }
        @if is_job && !entry.is_truncated && !entry.is_hidden { (edit) }
        (delete)
    }
}

/// Returns `false` for a key that the page shows shortened or escaped. The dialog would submit another key.
fn is_editable(key: &str) -> bool {
    key != PLACEHOLDER
        && !key.ends_with('…')
        && !key.contains(|character: char| character.is_control() || is_invisible(character))
}

/// Adds to the effect of a replay the parts of the job that an edit leaves as they are.
fn edit_effect(entry: &Entry, effect: &str) -> String {
    let key = entry.order_key.as_ref().map(|key| {
        format!("\nThe order key “{key}” doesn't follow the payload. With a stale key, the job may run beside the jobs of the new value.")
    });
    let chain = if entry.chain.is_empty() { "" } else { "\nThe rest of its chain keeps its payloads." };
    format!("{effect}{}{chain}", key.unwrap_or_default())
}
