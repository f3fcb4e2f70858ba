//! The health page.

use maud::{Html, html};

use super::widgets::{badge, heading, notice, sentence, table};
use crate::{
    cache::Dated,
    format::{capitalize, counted},
    health::{Check, Health},
};

pub(super) fn render(view: &Dated<Health>) -> Html {
    let is_about = |about| view.checks.iter().all(|check| check.state != "warning" || check.about == about);
    let subject = if is_about("outbox") {
        "outbox has"
    } else if is_about("workers") {
        "workers have"
    } else if is_about("cluster") {
        "cluster has"
    } else {
        "checks have found"
    };
    let verdict = match (view.count("problem"), view.count("warning"), view.count("unseen")) {
        (0, 0, 0) => notice("good", "All checks passed."),
        (0, 0, unseen) => notice("warn", &format!("{} could not run.", counted(unseen, "check"))),
        (0, warnings, _) => notice("warn", &format!("The {subject} {}.", counted(warnings, "warning"))),
        (problems, ..) => notice("bad", &format!("{} can lose or delay jobs.", counted(problems, "problem"))),
    };
    let rows = view.checks.iter().map(|check| (check.about.to_owned(), row(check)));
    html! { (heading("Health", &[("Checks", Some(view.read_ms))], &[])) (verdict) (table(["Check", "Result", "Finding", "Remedy"], rows)) }
}

fn row(check: &Check) -> [Html; 4] {
    let result = match check.state {
        "fine" => badge("good", "Fine"),
        "warning" => badge("warn", "Warning"),
        "problem" => badge("bad", "Problem"),
        _ => badge("warn", "Not checked"),
    };
    let remedy = check.remedy.as_deref().map(sentence).unwrap_or_default();
    [html! { strong { (capitalize(check.about)) } }, result, sentence(&check.detail), remedy]
}
