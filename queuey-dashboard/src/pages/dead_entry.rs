//! One dead letter, which expands to its error, payload and actions.

use super::widgets::{Action, badge, dead_url, time};
use crate::{
    access::Access,
    dead::summary::Entry,
    format::{timestamp, truncate},
    html::{Html, each},
    params::Params,
    payload::indent,
};

/// Maximum length of a text in the collapsed row.
const MAX_PREVIEW_CHARS: usize = 200;

/// Renders a dead letter. `params` are the queue and the filter of the page.
pub(super) fn render(entry: &Entry, params: &Params, access: Access) -> Html {
    let is_whole_job = entry.job_type.is_some() && !entry.is_truncated;
    let similar = each(&entry.fields, |(pointer, value)| {
        let url = dead_url(&params.with("payload", &format!("{pointer}={value}")));
        html!(
            "<a class='chip' href='{}' title='Filter by this value'>{}={}</a>",
            url,
            pointer.trim_start_matches('/'),
            value
        )
    });
    html!(
        "<details class='entry' data-key='{}'><summary><strong>{}</strong><span>{}</span><small>{}</small>\
         <code>{}</code></summary><div><h3>Error {}</h3><pre>{}</pre>{}<h3>Payload {}</h3><pre class='payload'>{}</pre>\
         <div class='chips'>{}</div>{}<dl>{}</dl><div class='actions'>{}</div></div></details>",
        entry.id,
        entry.job_type.as_deref().unwrap_or("Not a job"),
        truncate(short_reason(&entry.reason), MAX_PREVIEW_CHARS),
        entry.dead_ms.map(time),
        truncate(&entry.payload, MAX_PREVIEW_CHARS),
        badge("", &entry.cause),
        entry.reason,
        (!entry.earlier_errors.is_empty()).then(|| earlier_errors(entry)),
        entry.is_truncated.then(|| badge("warn", "Shortened; the export has all of it")),
        if is_whole_job { indent(&entry.payload) } else { entry.payload.clone() },
        similar,
        (!entry.chain.is_empty()).then(|| chain(entry)),
        facts(entry),
        entry.id.as_ref().filter(|_| access == Access::Write).map(|id| actions(entry, params, id)),
    )
}

/// Removes the worker's prefix from a reason, because it repeats the cause.
pub(super) fn short_reason(reason: &str) -> &str {
    let has_prefix = ["max attempts ", "max deferrals ", "too old to be tried again "]
        .iter()
        .any(|prefix| reason.starts_with(prefix));
    reason.split_once(": ").filter(|_| has_prefix).map_or(reason, |(_, rest)| rest)
}

fn earlier_errors(entry: &Entry) -> Html {
    let errors = each(&entry.earlier_errors, |error| {
        html!(
            "<dt>Attempt {}, {}</dt><dd>{}</dd>",
            u64::from(error.attempt),
            time(error.at_ms),
            error.message
        )
    });
    html!("<h3>Earlier errors</h3><dl>{}</dl>", errors)
}

fn chain(entry: &Entry) -> Html {
    let steps =
        each(&entry.chain, |(job_type, queue)| html!("<li><strong>{}</strong> on {}</li>", job_type, queue));
    html!("<h3>Rest of the chain, which continues after a replay</h3><ol>{}</ol>", steps)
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
    each(all, |(name, value)| html!("<dt>{}</dt><dd>{}</dd>", name, value))
}

fn actions(entry: &Entry, page: &Params, id: &str) -> Html {
    let params = &Params::of_queue(page.get("queue"))
        .with("id", id)
        .with("fingerprint", &entry.fingerprint)
        .with("limit", "1");
    let effect = "The job is enqueued again with all its attempts, and its dead letter is removed.";
    let replay =
        Action { route: "replay", params, label: "Replay", question: "Replay this job?", effect, fields: "" };
    let edit = Action {
        label: "Edit and replay",
        question: "Replay this job with another payload?",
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
    html!(
        "{}{}{}",
        is_job.then(|| replay.button()),
        (is_job && !entry.is_truncated).then(|| edit.button()),
        delete.button()
    )
}
