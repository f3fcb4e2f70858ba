//! The waits of one job for signals.

use maud::{Html, ToHtml, html};
use queuey_core::status::{JobState, Status, WaitOutcome};

use super::widgets::{Action, badge, muted, table, time};
use crate::{access::Access, outbox::Wait, payload::indent};

const COLUMNS: [&str; 5] = ["Name", "Outcome", "Value", ">Deadline", ">"];

pub(super) fn render(job: &Status<String>, waits: &[Wait], access: Access) -> Html {
    let rows = waits.iter().enumerate().map(|(index, wait)| (index.to_string(), row(job, wait, access)));
    html! { @if !waits.is_empty() { section #waits { h2 { "Signals" } (table(COLUMNS, rows)) } } }
}

fn row(job: &Status<String>, wait: &Wait, access: Access) -> [Html; 5] {
    [
        html! { strong { (wait.name) } },
        match wait.outcome {
            WaitOutcome::Open => badge("", "Open"),
            WaitOutcome::Signal => badge("good", "Signalled"),
            WaitOutcome::Unreadable => badge("bad", "Unreadable"),
            WaitOutcome::Deadline => badge("warn", "Timed out"),
            WaitOutcome::Ended => badge("", "Ended with the job"),
        },
        wait.value.as_ref().map_or_else(|| muted("–"), |value| html! { pre { (indent(value)) } }),
        wait.deadline_ms.map_or_else(|| muted("–"), time),
        html! { @if access == Access::Write { (send(job, wait).unwrap_or_default()) } },
    ]
}

/// Returns `None` if no signal can count.
fn send(job: &Status<String>, wait: &Wait) -> Option<Html> {
    let effect = match (job.state, wait.outcome) {
        (JobState::Dead, _) => "The job reads the value after a replay of its dead letter.",
        (state, _) if state.is_final() => return None,
        (_, WaitOutcome::Unreadable) => {
            "The value replaces the unreadable one from the job's next attempt on."
        }
        _ => "The job continues with the value.",
    };
    let button = Action {
        route: "signal",
        params: &wait.params.as_ref()?.with("id", &job.id.to_string()),
        label: "Send signal",
        question: &format!("Send the signal {} to {} {}?", wait.name, job.job_type, job.id),
        effect: &format!("{effect} This can't be undone, unless the value doesn't fit the signal's type."),
        fields: "signal",
    };
    Some(button.to_html())
}
