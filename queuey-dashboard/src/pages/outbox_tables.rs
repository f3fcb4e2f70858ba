//! The page of the outbox and the unique keys.

use maud::{Html, ToHtml, html};

use super::{
    key_tables,
    widgets::{Action, badge, empty, heading, job_link, muted, notice, number, table, time, unknown},
};
use crate::{
    access::Access,
    cache::Dated,
    format::{count, duration},
    outbox::{Counts, Key, MAX_LISTED, OutboxView, Row, SleepingRow},
    params::Params,
};

const QUEUE_COLUMNS: [&str; 9] =
    ["Queue", ">Waiting", ">Late", ">Delayed", ">Held", ">Asleep", ">Set aside", ">Lag", "Error"];
const ROW_COLUMNS: [&str; 5] = ["Row", "Queue", "Job", "Error", ">"];
const ASLEEP_COLUMNS: [&str; 4] = ["Job", "Queue", "Signal", ">Deadline"];
const KEY_COLUMNS: [&str; 5] = ["Key", "Job", "Held", ">Expires in", ">"];

/// Renders the page. `search` is the text of the key that the view has selected, or is empty.
pub(super) fn render(view: &Dated<OutboxView>, search: &str, access: Access) -> Html {
    let queues = match &view.queues[..] {
        [] => empty("No rows", "The relays have published every job."),
        all => table(
            QUEUE_COLUMNS,
            all.iter().map(|rows| (format!("{} {}", rows.scope, rows.queue), counts(rows))),
        ),
    };
    let rows = view.set_aside.iter().map(|row| (row.row.to_string(), set_aside(row, access)));
    let keys = match &view.keys[..] {
        [] if search.is_empty() => empty("No keys", "No job holds a unique key."),
        [] => empty("No keys", "No job holds this key."),
        all => table(KEY_COLUMNS, all.iter().map(|key| (key.name.clone(), held_key(key, access)))),
    };
    html! {
        (heading("Outbox", &[("Counts", Some(view.read_ms))], &[]))
        div #counts { (queues) }
        div #set-aside {
            @if !view.set_aside.is_empty() {
                h2 { "Set aside" }
                (limit_notice(view.set_aside.len(), "`queuey outbox ls` lists more rows."))
                (table(ROW_COLUMNS, rows))
            }
        }
        h2 { "Keys" }
        form .actions.search action="outbox" {
            input name="key" aria-label="Key" placeholder="Unique key, or key of a concurrency" value=(search);
            button { "Find" }
        }
        div #limits {
            @if !view.limits.is_empty() {
                h2 { "Concurrency" }
                (limit_notice(view.limits.len(), "Search for a key to find others."))
                (key_tables::limits(&view.limits, access))
            } @else if !search.is_empty() {
                p .muted { "No key of a concurrency with this text has jobs, its own limit or a pause." }
            }
        }
        h2 { "Unique keys" }
        div #keys { (limit_notice(view.keys.len(), "Search for a key to find others.")) (keys) }
        div #asleep {
            @if !view.asleep.is_empty() {
                h2 { "Waiting for a signal" }
                (limit_notice(view.asleep.len(), "`queuey outbox ls --state asleep` lists more jobs."))
                (table(ASLEEP_COLUMNS, view.asleep.iter().map(|job| (job.row.row.to_string(), sleeping(job)))))
            }
        }
    }
}

fn limit_notice(listed: usize, advice: &str) -> Html {
    html! { @if listed == MAX_LISTED as usize { (notice("warn", &format!("The list ends after {MAX_LISTED}. {advice}"))) } }
}

fn counts(rows: &Counts) -> [Html; 9] {
    let alarming = |rows| if rows == 0 { muted("0") } else { badge("bad", &count(rows)) };
    [
        in_scope(Some(&*rows.queue).filter(|queue| !queue.is_empty()), &rows.scope),
        number(Some(rows.waiting)),
        alarming(rows.late),
        number(Some(rows.delayed)),
        number(Some(rows.held)),
        number(Some(rows.asleep)),
        alarming(rows.set_aside),
        if rows.waiting == 0 { muted("–") } else { duration(rows.lag_ms).to_html() },
        rows.error.as_deref().unwrap_or_default().to_html(),
    ]
}

fn set_aside(row: &Row, access: Access) -> [Html; 5] {
    let id = row.row.to_string();
    let params = &Params::default().with("row", &id);
    let button = |route, label, question: &str, effect| {
        Action { route, params, label, question, effect, fields: "" }.to_html()
    };
    let put_back = button(
        "outbox/put-back",
        "Put back",
        &format!("Put row {id} back?"),
        "A relay tries it ten more times.",
    );
    let effect = "Its job never runs, and can't be restored.";
    let delete = button("outbox/delete", "Delete", &format!("Delete row {id}?"), effect);
    [
        id.to_html(),
        in_scope(row.queue.as_deref(), &row.scope),
        job(row.job_type.as_deref(), row.id.as_deref()),
        row.error.as_deref().unwrap_or_default().to_html(),
        html! { @if access == Access::Write { (put_back) " " (delete) } },
    ]
}

fn sleeping(SleepingRow { row, awaited_signal, deadline_ms }: &SleepingRow) -> [Html; 4] {
    let id = row.id.as_deref().and_then(|id| id.parse().ok());
    [
        html! { (row.job_type.as_ref().map_or_else(unknown, ToHtml::to_html)) @if let Some(id) = id { small { (job_link(id)) } } },
        in_scope(row.queue.as_deref(), &row.scope),
        awaited_signal.as_ref().map_or_else(unknown, ToHtml::to_html),
        deadline_ms.map_or_else(unknown, time),
    ]
}

fn held_key(key: &Key, access: Access) -> [Html; 5] {
    let release = Action {
        route: "outbox/release",
        params: &Params::default().with("name", &key.name).with("id", &key.id),
        label: "Release",
        question: &format!("Release the key of job {}?", key.id),
        effect: "The next enqueue with this key creates another job. This job is not cancelled.",
        fields: "",
    };
    [
        in_scope(key.key.as_deref(), &key.scope),
        job(key.job_type.as_deref(), Some(&key.id)),
        key.mode.map_or_else(unknown, |mode| mode.replace('_', " ").to_html()),
        duration(key.expires_in_ms).to_html(),
        html! { @if access == Access::Write { (release) } },
    ]
}

fn in_scope(name: Option<&str>, scope: &str) -> Html {
    html! {
        @if let Some(name) = name { strong { (name) } } @else { (unknown()) }
        @if !scope.is_empty() { small { "scope " (scope) } }
    }
}

fn job(job_type: Option<&str>, id: Option<&str>) -> Html {
    html! { (job_type.map_or_else(unknown, ToHtml::to_html)) small { (id.unwrap_or_default()) } }
}
