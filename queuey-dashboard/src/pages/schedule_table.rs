//! The page of all schedules.

use maud::{Html, ToHtml, html};
use queuey_ops::survey::MAX_MISSED;

use super::{
    job_details::state,
    widgets::{Action, badge, heading, job_url, muted, none_or_unknown, pause_warning, table, time},
};
use crate::{
    access::Access,
    cache::Dated,
    format::{capitalize, count, timestamp},
    params::Params,
    schedules::{Schedule, Schedules},
};

const COLUMNS: [&str; 8] =
    ["Schedule", "Runs", "Last scheduled run", "Outcome", "Next run", ">Missed", "Enqueued by", ">"];

pub(super) fn render(view: &Dated<Schedules>, access: Access) -> Html {
    let content = if view.schedules.is_empty() {
        let hint = "A job with `cron` or `every` appears here once its worker has started.";
        none_or_unknown("schedules", hint, &view.missing)
    } else {
        let keyed =
            |schedule: &Schedule| (format!("{} {}", schedule.queue, schedule.name), row(schedule, access));
        table(COLUMNS, view.schedules.iter().map(keyed))
    };
    html! { (heading("Schedules", &[("Broker", Some(view.read_ms))], &view.missing)) (content) }
}

fn row(schedule: &Schedule, access: Access) -> [Html; 8] {
    let run = |at: Option<u64>| {
        at.map_or_else(|| muted("None"), |at| html! { (time(at)) small { (timestamp(at)) } })
    };
    // A deploy causes a short gap, and a policy may skip missed runs on purpose.
    let tone = if schedule.is_stopped { "bad" } else { "warn" };
    let missed = match schedule.missed {
        0 => muted("0"),
        MAX_MISSED => badge(tone, &format!("≥ {}", count(MAX_MISSED))),
        missed => badge(tone, &count(missed)),
    };
    let outcome = schedule.last_state.map_or_else(|| html! { "Unknown" }, state);
    [
        html! { strong { (schedule.name) } small { (schedule.queue) } },
        html! { (capitalize(&schedule.words)) small { code { (schedule.rule) } } },
        html! {
            (run(schedule.last_ms))
            @if let Some(manual) = &schedule.manual_run {
                small { a href=(job_url(manual.id)) { "Run by " (manual.by) " " (time(manual.at_ms)) } }
            }
        },
        schedule.last_id.map_or_else(
            || muted("–"),
            |id| html! { a href=(job_url(id)) title="Show the job" { (outcome) } },
        ),
        match schedule.is_stopped {
            true => html! { (badge("bad", "Stopped")) small { a href="health" { "See why" } } },
            false => run(schedule.next_ms),
        },
        missed,
        schedule.leader.as_deref().map_or_else(|| badge(tone, "No worker"), muted),
        html! { @if access == Access::Write && schedule.has_log && schedule.leader.is_some() { (run_now(schedule)) } },
    ]
}

fn run_now(schedule: &Schedule) -> Html {
    let last = schedule.manual_run.as_ref().map(|run| run.id);
    Action {
        route: "schedules/run",
        params: &Params::of_queue(&schedule.queue).with("name", &schedule.name).showing(&last),
        label: "Run now",
        question: &format!("Run {} of {} now?", schedule.name, schedule.queue),
        effect: &format!("The next scheduled run stays.\n{}", pause_warning(schedule.pause.as_deref())),
        fields: "",
    }
    .to_html()
}
