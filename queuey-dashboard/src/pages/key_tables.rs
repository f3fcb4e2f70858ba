//! The keys for which jobs wait: those of a concurrency, and the paused keys.

use maud::{Html, ToHtml, html};
use queuey_core::backend::now_ms;

use super::widgets::{Action, badge, delayed_url, job_link, muted, number, table, time};
use crate::{
    access::Access,
    format::{count, counted, duration},
    outbox::Limit,
    params::Params,
    queues::RatePause,
};

const LIMIT_COLUMNS: [&str; 8] =
    ["Key", "Job or group", ">Held", ">Waited", ">Running", "Blocked by", ">Limit", ">"];
const PAUSE_COLUMNS: [&str; 6] = ["Key", "Job type", "Reason", ">Paused", ">Resumes", ">"];

/// Maximum number of the paused keys of each kind on the page.
const MAX_PAUSES: usize = 50;

pub(super) fn limits(keys: &[Limit], access: Access) -> Html {
    html! {
        (table(LIMIT_COLUMNS, keys.iter().map(|key| (key.name.clone(), limit(key, access)))))
        small { "A cancelled job counts as held until it is among the next jobs of its key." }
    }
}

/// Renders the key of one held job.
pub(super) fn held_by(key: &Limit, access: Access) -> Html {
    let [name, group, _, _, running, blockers, limit, change] = limit(key, access);
    let columns = ["Key", "Job or group", ">Running", "Blocked by", ">Limit", ">"];
    let row = (key.name.clone(), [name, group, running, blockers, limit, change]);
    html! { section #held-by { h2 { "Why it waits" } (table(columns, [row])) } }
}

/// Renders the pauses that workers report, and those of the `limits`.
pub(super) fn pauses(keys: &[RatePause], limits: &[Limit], access: Access) -> Html {
    let reported = keys.iter().take(MAX_PAUSES).map(|key| (key.name.clone(), pause(key, access)));
    let stored =
        limits.iter().take(MAX_PAUSES).filter_map(|key| Some((key.name.clone(), stored_pause(key, access)?)));
    html! {
        section #paused-keys {
            @if !keys.is_empty() || !limits.is_empty() {
                h2 { "Paused keys and breakers" }
                (table(PAUSE_COLUMNS, reported.chain(stored)))
                @if keys.len().max(limits.len()) > MAX_PAUSES { small { code { "queuey rate-keys" } " lists more keys." } }
            }
        }
    }
}

fn limit(key: &Limit, access: Access) -> [Html; 8] {
    let change = Action {
        route: "outbox/limit",
        params: &key.params,
        label: "Change limit",
        question: &format!("Change the limit of {} for {}?", key.group, name_of(&key.key)),
        effect: "The limit stays until you change it again. Running jobs continue.",
        fields: "places",
    };
    [
        scoped_name(key),
        html! { (key.group) small { (key.set) } },
        number(Some(key.held)),
        key.waited_ms.map_or_else(|| muted("–"), |ms| duration(ms).to_html()),
        html! {
            (number(Some(key.running)))
            @if key.interrupted > 0 { small .failed { "+ " (count(key.interrupted)) " interrupted" } }
        },
        html! {
            @for job in &key.blockers {
                small {
                    (job_link(job.id))
                    @match job.started_at_ms {
                        _ if job.is_interrupted => ", interrupted",
                        Some(at_ms) => { ", started " (time(at_ms)) },
                        None => ", on its way",
                    }
                }
            }
            @if key.more_blockers > 0 { small { "and " (count(key.more_blockers)) " more" } }
        },
        html! {
            @match key.limit {
                0 => (badge("warn", "paused")),
                limit => { (count(limit.into())) @if key.has_own_limit { small { "set for this key" } } },
            }
            @if let Some(pause) = &key.pause {
                small { (badge("warn", "paused by a handler")) }
                small { "resumes " (time(pause.until_ms)) ": " (pause.reason) }
            }
        },
        html! { @if access == Access::Write { @if key.pause.is_some() { (resume_limit(key)) " " } (change) } },
    ]
}

/// Returns `None` for a key without a pause.
fn stored_pause(key: &Limit, access: Access) -> Option<[Html; 6]> {
    let pause = key.pause.as_ref()?;
    Some([
        scoped_name(key),
        html! { a href="outbox" { (key.group) } small { (key.set) } },
        pause.reason.to_html(),
        html! {
            (counted(key.held, "held job"))
            @if let Some(waited_ms) = key.waited_ms { small { "jobs have waited " (duration(waited_ms)) } }
        },
        time(pause.until_ms),
        html! { @if access == Access::Write { (resume_limit(key)) } },
    ])
}

fn resume_limit(key: &Limit) -> Html {
    Action {
        route: "outbox/resume",
        params: &key.resume_params,
        label: "Resume",
        question: &format!("Resume {} for {}?", key.group, name_of(&key.key)),
        effect: match key.limit {
            0 => "The pause ends, but no job of the key starts until you raise its limit of 0.",
            _ => "The held jobs of the key start at once, up to its limit.",
        },
        fields: "",
    }
    .to_html()
}

fn scoped_name(key: &Limit) -> Html {
    html! { strong { (name_of(&key.key)) } @if !key.scope.is_empty() { small { "scope " (key.scope) } } }
}

fn pause(key: &RatePause, access: Access) -> [Html; 6] {
    let resume = Action {
        route: "rate-keys/resume",
        params: &Params::of_queue(&key.queue).with("name", &key.name).showing(&key.shown_state()),
        label: "Resume",
        question: &format!("Resume {} for {}?", key.job_type, name_of(&key.key)),
        effect: "New jobs of the key start again. Its deferred jobs keep their due times, unless you run them on the page Delayed.",
        fields: "",
    };
    let deferred = Params::of_queue(&key.queue).with("kind", "deferral").with("type", &key.job_type);
    [
        html! { strong { @if key.job_type.is_empty() { "unknown" } @else { (name_of(&key.key)) } } },
        html! { a href=(delayed_url(&deferred)) { (key.job_type) } small { (key.queue) } },
        key.reason.to_html(),
        html! { (time(key.since_ms)) @if let Some(wait_ms) = key.wait_ms { small { "jobs have waited " (duration(wait_ms)) } } },
        html! {
            @if key.pause.is_breaker {
                "After a success"
                small { @if key.until_ms > now_ms() { "next try " (time(key.until_ms)) } @else { "the next job tries" } }
            } @else {
                (time(key.until_ms))
            }
        },
        html! { @if access == Access::Write { (resume) } },
    ]
}

fn name_of(key: &str) -> &str {
    if key.is_empty() { "all jobs" } else { key }
}
