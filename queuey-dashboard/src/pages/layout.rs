//! The frame of every page: header, error banner and confirmation dialog.

use std::sync::Arc;

use axum::{
    http::StatusCode,
    response::{self, IntoResponse, Response},
};
use maud::{DOCTYPE, Html, html};
use queuey_core::Concurrency;

use super::{
    navigation::{self, PAGES},
    widgets::notice,
};
use crate::{access::Access, failure::Result, format::is_invisible, state::Shared};

/// Renders the page at `path` with its content, or with the failure in the banner.
pub(super) fn respond(shared: &Arc<Shared>, path: &str, access: Access, content: Result<Html>) -> Response {
    let title = PAGES.iter().find(|(own, _)| *own == path).map_or("", |(_, title)| title);
    let broker = shared.broker.backend.broker_name().unwrap_or_default();
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) " · queuey" }
                link rel="icon" href="icon.svg";
                link rel="stylesheet" href="style.css";
                script type="module" src="script.js" {}
            }
            body {
                a .skip href="#main" { "Skip to content" }
                (header(shared, path, access))
                div #banner role="alert" { @if let Err(failure) = &content { (notice("bad", &failure.message)) } }
                main #main tabindex="-1" { @if let Ok(content) = &content { (content) } }
                footer .muted { (broker) }
                (dialog(&broker))
            }
        }
    };
    let status = content.map_or_else(|failure| failure.status, |_| StatusCode::OK);
    (status, response::Html(escape_invisible(&page.into_string()))).into_response()
}

/// Replaces control characters, and the characters that would reverse the text around them, with their JSON
/// escapes. The markup of the pages has none, so this function changes only text and attribute values.
fn escape_invisible(page: &str) -> String {
    let mut escaped = String::with_capacity(page.len());
    for character in page.chars() {
        if is_invisible(character) {
            escaped += &format!("\\u{:04x}", u32::from(character));
        } else {
            escaped.push(character);
        }
    }
    escaped
}

fn header(shared: &Arc<Shared>, path: &str, access: Access) -> Html {
    html! {
        header {
            span .brand { img src="icon.svg" alt=""; "queuey" }
            (navigation::render(path, shared.outbox().is_ok(), &shared.glance()))
            form .find action="jobs" role="search" {
                input type="search" name="id" aria-label="Find a job by its id" placeholder="Find a job by id" required;
            }
            @if access != Access::Write {
                span .badge title="Changes need --write or Access::Write" { "Read-only" }
            }
        }
    }
}

fn dialog(broker: &str) -> Html {
    let select = |name: &str, options: [(&str, &str); 4]| {
        html! { select name=(name) { @for (value, label) in options { option value=(value) { (label) } } } }
    };
    let durations = [("", "Until resumed"), ("10", "10 minutes"), ("60", "1 hour"), ("1440", "1 day")];
    let speeds = [
        ("", "As fast as possible"),
        ("100/s", "100 per second"),
        ("10/s", "10 per second"),
        ("1/s", "1 per second"),
    ];
    html! {
        dialog aria-labelledby="question" {
            form {
                h2 #question {}
                small { (broker) }
                p #effect {}
                fieldset name="pause" {
                    label { "Reason (optional)" input name="why" maxlength="200"; }
                    label { "Duration" (select("minutes", durations)) }
                }
                fieldset name="speed" { label { "Speed" (select("rate", speeds)) } }
                fieldset name="places" {
                    label { "Jobs at once (0 pauses the key; empty restores the limit of the job type)" input name="limit" type="number" min="0" max=(Concurrency::MAX); }
                }
                fieldset name="edit" {
                    label { "Payload (JSON)" textarea name="new_payload" rows="12" spellcheck="false" required {} }
                    label { "Order key" input name="new_order_key" spellcheck="false"; }
                }
                fieldset name="signal" {
                    label { "Value (JSON)" textarea name="value" rows="6" spellcheck="false" required {} }
                }
                p #refusal .notice.bad role="alert" {}
                div .actions { button #cancel type="button" { "Go back" } button #confirm {} }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_escaped_exactly_once() {
        let text = "<&\">\u{202e}\u{1b}\n";
        let page = html! { p title=(text) { (html! { b { (text) } }) } };
        let escaped = "&lt;&amp;&quot;&gt;\\u202e\\u001b\n";
        assert_eq!(
            escape_invisible(&page.into_string()),
            format!(r#"<p title="{escaped}"><b>{escaped}</b></p>"#)
        );
    }
}
