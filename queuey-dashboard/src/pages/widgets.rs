//! The elements that several pages use.

use maud::{Html, Output, ToHtml, html};
use queuey_core::{
    AttemptError,
    backend::now_ms,
    status::{Fraction, JobState},
};
use queuey_ops::describe_time;
use uuid::Uuid;

use crate::{
    format::{capitalize, count, timestamp},
    params::Params,
};

/// A button that posts to a JSON route after a confirmation.
pub(super) struct Action<'a> {
    pub(super) route: &'static str,
    /// A parameter with the name of one of the dialog's `fields` is that field's first value.
    pub(super) params: &'a Params,
    pub(super) label: &'a str,
    pub(super) question: &'a str,
    pub(super) effect: &'a str,
    /// Name of the dialog's extra fields. Empty for none.
    pub(super) fields: &'static str,
}

impl ToHtml for Action<'_> {
    fn append_html_to(&self, output: &mut Output) {
        output.push(html! {
            button data-route=(self.route) data-params=(self.params) data-question=(self.question)
                data-effect=(self.effect) data-fields=(self.fields) { (self.label) }
        });
    }
}

/// Renders a table. A heading that starts with `>` aligns its column to the right. Each row has a key, by
/// which the script recognizes the row after a reload.
pub(super) fn table<const N: usize>(
    headings: [&str; N],
    rows: impl IntoIterator<Item = (String, [Html; N])>,
) -> Html {
    let columns = headings
        .map(|heading| heading.strip_prefix('>').map_or(("", heading), |heading| ("number", heading)));
    html! {
        div .card {
            table {
                thead { tr { @for (class, heading) in columns { th scope="col" class=(class) { (heading) } } } }
                tbody {
                    @for (key, cells) in rows {
                        tr data-key=(key) {
                            @for ((class, heading), cell) in columns.into_iter().zip(cells) {
                                td class=(class) data-label=(heading) { (cell) }
                            }
                        }
                    }
                }
            }
        }
    }
}

/// Renders a title, the age of each source that was read, and the sentences about missing figures.
pub(super) fn heading(title: impl ToHtml, sources: &[(&str, Option<u64>)], missing: &[String]) -> Html {
    html! {
        h1 { (title) }
        small .ages {
            @for (source, read_ms) in sources.iter().filter_map(|(source, read_ms)| Some((source, (*read_ms)?))) {
                // A page that can't reload shows the absolute time.
                span { (source) " read " (time(read_ms)) span .absolute { "at " (timestamp(read_ms)) } }
            }
        }
        div { @for text in missing { (notice("warn", text)) } }
    }
}

pub(super) fn notice(tone: &str, text: &str) -> Html {
    html! { p .notice.(tone) { (sentence(text)) } }
}

pub(super) fn empty(title: &str, hint: &str) -> Html {
    html! { div .card.empty { strong { (title) } p { (sentence(hint)) } } }
}

/// Renders an empty list of `things`, which says "none" only if nothing is `missing`.
pub(super) fn none_or_unknown(things: &str, hint: &str, missing: &[String]) -> Html {
    match missing {
        [] => empty(&format!("No {things}"), hint),
        _ => empty(
            &format!("No {things} known"),
            &format!("Some may be missing, as the notice above says. {hint}"),
        ),
    }
}

/// Returns the line of a dialog or a page which says that a queue is paused. It is empty without a pause.
pub(super) fn pause_warning(pause: Option<&str>) -> String {
    pause.map(|pause| format!("No job starts yet, because the queue is {pause}.")).unwrap_or_default()
}

/// Capitalizes a message, and renders its parts in backticks as code.
pub(super) fn sentence(text: &str) -> Html {
    html! {
        @for (index, part) in capitalize(text).split('`').enumerate() {
            @if index % 2 == 0 { (part) } @else { code { (part) } }
        }
    }
}

pub(super) fn badge(tone: &str, text: &str) -> Html {
    html! { span .badge.(tone) { (text) } }
}

pub(super) fn job_state(state: JobState) -> Html {
    let tone = match state {
        JobState::Running | JobState::Succeeded => "good",
        JobState::Dead => "bad",
        JobState::Retrying | JobState::Interrupted | JobState::Overdue | JobState::Blocked => "warn",
        _ => "",
    };
    badge(tone, &capitalize(state.as_str()))
}

pub(super) fn muted(text: &str) -> Html {
    html! { span .muted { (text) } }
}

pub(super) fn unknown() -> Html {
    html! { span .muted title="Unknown" { "?" } }
}

pub(super) fn number(number: Option<u64>) -> Html {
    match number {
        None => unknown(),
        Some(0) => muted("0"),
        Some(number) => count(number).to_html(),
    }
}

/// Renders a time relative to now, with the exact time as its tooltip.
pub(super) fn time(at_ms: u64) -> Html {
    let text = describe_time(at_ms, now_ms());
    html! { time datetime=(timestamp(at_ms)) title=(timestamp(at_ms)) { (text) } }
}

/// Renders the errors of a job's retried attempts, if it has any.
pub(super) fn attempt_errors(errors: &[AttemptError]) -> Html {
    error_list("Earlier errors", errors)
}

/// Renders errors below a title, or nothing if there are none. An error from before any start has the attempt 0.
pub(super) fn error_list(title: &str, errors: &[AttemptError]) -> Html {
    html! {
        @if !errors.is_empty() {
            h3 { (title) }
            dl {
                @for error in errors {
                    dt { @if error.attempt > 0 { "Attempt " (error.attempt) ", " } (time(error.at_ms)) }
                    dd { (error.message) }
                }
            }
        }
    }
}

/// Renders a progress bar with its figures. An empty `tone` selects the accent colour.
pub(super) fn progress_bar(tone: &str, progress: Fraction) -> Html {
    let percent = progress.percent();
    html! {
        div .bar.(tone) {
            progress aria-label="Progress" value=(percent) max="100" {}
            small { (count(progress.done)) " of " (count(progress.total)) " (" (percent) "%)" }
        }
    }
}

pub(super) fn job_link(id: Uuid) -> Html {
    html! { a href=(job_url(id)) { (id) } }
}

/// Returns the address of the page of one job.
pub(super) fn job_url(id: Uuid) -> String {
    format!("jobs?id={id}")
}

/// Returns the address of a page of dead letters.
pub(super) fn dead_url(params: &Params) -> String {
    format!("dead?{params}")
}

/// Returns the address of a page of delayed jobs.
pub(super) fn delayed_url(params: &Params) -> String {
    format!("delayed?{params}")
}

/// Returns the address of a list of tracked jobs.
pub(super) fn jobs_url(params: &Params) -> String {
    format!("jobs?{params}")
}
