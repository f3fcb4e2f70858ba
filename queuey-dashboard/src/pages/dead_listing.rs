//! The page of a queue's dead letters.

use queuey_core::backend::now_ms;

use super::{
    dead_entry::{self, short_reason},
    dead_filter::{conditions, form, suggestions},
    widgets::{Action, badge, dead_url, empty, notice, sentence, table, time, unknown},
};
use crate::{
    access::Access,
    dead::{
        operations::{Kind, Operation},
        scans::{Listing, PAGE_SIZE, PageRequest},
        summary::Group,
    },
    format::{bounded_count, count, counted},
    html::{Html, each},
    params::Params,
};

/// Time for which the result of the latest operation is shown.
const RESULT_TTL_MS: u64 = 300_000;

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
        operation.finished_ms.is_none_or(|at| *index == 0 && now_ms() < at + RESULT_TTL_MS)
    });
    let shown: Vec<_> = shown.map(|(_, operation)| operation).collect();
    let is_complete = listing.finished_ms.is_some() && listing.error.is_none();
    let can_act =
        is_complete && listing.matched > 0 && shown.iter().all(|operation| operation.finished_ms.is_some());
    let matches = match (listing.matched, listing.total) {
        (0, _) if !is_complete => Html::default(),
        (0, 0) => empty("No dead letters", "Jobs of this queue appear here if they fail permanently."),
        (0, _) if shown.iter().any(|operation| operation.done > 0) => {
            empty("No matching dead letters are left", "Remove a condition above to see the others.")
        }
        (0, _) => empty(
            "No dead letter matches the filter",
            "Remove a condition above to see the others. Filters are case-sensitive.",
        ),
        _ => html!("{}{}", groups(params, listing), entries(request, listing, access)),
    };
    let content = html!(
        "<div id='operations' role='status'>{}</div><div class='card toolbar'><div>{}</div>\
         <div class='actions'>{}</div><div class='chips'>{}</div></div><div>{}</div>{}",
        each(shown, |shown| operation(shown, access)),
        status(params, listing),
        can_act.then(|| actions(params, listing, access)),
        each(conditions(params), |(text, rest)| html!(
            "<a class='chip' href='{}' title='Remove this condition'>{} ×</a>",
            dead_url(&rest),
            text
        )),
        warning(listing),
        matches
    );
    frame(params, &suggestions(params, listing), &content)
}

/// Renders the form with the reason why its values are invalid.
pub(super) fn render_mistake(params: &Params, message: &str) -> Html {
    frame(params, &Html::default(), &notice("bad", message))
}

fn frame(params: &Params, suggestions: &Html, content: &Html) -> Html {
    html!(
        "<h1><a href='dead'>Dead letters</a> / {}</h1><div class='split'><aside class='card'>{}{}</aside><div>{}</div></div>",
        params.get("queue"),
        form(params),
        suggestions,
        content
    )
}

fn status(params: &Params, listing: &Listing) -> Html {
    let Some(finished_ms) = listing.finished_ms else {
        return html!(
            "<strong data-busy>Reading… {} so far</strong><progress aria-label='Read' value='{}' max='{}'></progress>",
            count(listing.matched),
            listing.scanned,
            listing.total.max(1)
        );
    };
    let total = counted(listing.total, "dead letter");
    let text = match listing.error {
        Some(_) => "Reading failed".to_owned(),
        None if conditions(params).is_empty() => total,
        None => format!("{} of {total}", count(listing.matched)),
    };
    let again = dead_url(&params.with("newer_than", &finished_ms.to_string()));
    html!(
        "<strong>{}</strong><small>Read {} · <a href='{}'>Refresh</a></small>",
        text,
        time(finished_ms),
        again
    )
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
        .button()
    };
    let export =
        html!("<a class='button' download href='api/export?{}'>Export {}</a>", params.to_string(), number);
    if access != Access::Write {
        return export;
    }
    html!(
        "{}{}{}",
        button("replay", "Replay", &replay_effect(listing), "speed"),
        export,
        button("delete", "Delete", "This can't be undone.", "")
    )
}

/// Describes a replay, with a warning if it includes jobs whose error was fatal.
fn replay_effect(listing: &Listing) -> String {
    let effect =
        "The jobs start again at attempt 1. Choose a lower speed if they call a service that was overloaded.";
    match listing.groups.iter().filter(|group| group.cause == "fatal").map(|group| group.count).sum() {
        0 => effect.to_owned(),
        fatal => format!(
            "{effect}\n{} had an error that is not retryable. To leave such jobs out, cancel and click another error first.",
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
    if operation.finished_ms.is_some() {
        let tone = if done == limit && operation.problems.is_empty() { "good" } else { "warn" };
        let next =
            (operation.kind == Kind::Replay && done > 0).then(|| html!(" The jobs are enqueued, and may still be waiting: see Queues. Jobs that fail again appear here after a refresh."));
        let problems = each(&operation.problems, |problem| html!(" {}.", sentence(problem)));
        return html!(
            "<p class='notice {}'><strong>{} {}.</strong>{}{}</p>",
            tone,
            finished,
            amount,
            next,
            problems
        );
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
    html!(
        "<div class='card toolbar' data-busy><div><strong>{0} {1}</strong>\
         <progress aria-label='{0}' value='{2}' max='{3}'></progress></div>{4}</div>",
        running,
        amount,
        done,
        limit,
        (access == Access::Write).then(|| stop.button())
    )
}

fn groups(params: &Params, listing: &Listing) -> Html {
    let row = |group: &Group| {
        let url = dead_url(&params.replacing("cause", &group.cause).replacing("like", &group.like));
        let reason = Some(short_reason(&group.reason)).filter(|reason| !reason.trim().is_empty());
        let cells = [
            html!("<a href='{}'>{}</a>", url, reason.unwrap_or("No error recorded")),
            html!("{}<small>{}</small>", badge("", &group.cause), explain(&group.cause)),
            html!(
                "{}<progress aria-hidden='true' value='{}' max='{}'></progress>",
                bounded_count(group.count, group.is_lower_bound),
                group.count,
                listing.matched
            ),
            group.last_ms.map_or_else(unknown, time),
        ];
        (url, cells)
    };
    let list = |groups: &[Group]| table(["Error", "Cause", ">Jobs", ">Latest"], groups.iter().map(row));
    let (first, rest) = listing.groups.split_at(listing.groups.len().min(VISIBLE_GROUPS));
    let others = listing.matched - first.iter().map(|group| group.count).sum::<u64>();
    let rest = (others > 0).then(|| {
        html!(
            "<details class='more'><summary>{}{} with other errors</summary>{}</details>",
            first.iter().any(|group| group.is_lower_bound).then_some("≤ "),
            count(others),
            list(rest)
        )
    });
    html!("<section id='groups'><h2>Why they failed</h2>{}{}</section>", list(first), rest)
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
        html!(
            "<a class='button' rel='{}' href='{}#jobs'>{}</a>",
            relation,
            dead_url(&request.params.with("page", &page.to_string())),
            label
        )
    };
    html!(
        "<section id='jobs'><h2>Jobs, oldest first</h2><div class='card'>{}</div>\
         <div class='actions'>{}<span class='muted'>{}</span>{}</div></section>",
        each(&listing.dead_letters, |entry| dead_entry::render(entry, &request.params, access)),
        (page > 1).then(|| link(pages.min(page - 1), "prev", "Previous")),
        position,
        (page < pages).then(|| link(page + 1, "next", "Next"))
    )
}
