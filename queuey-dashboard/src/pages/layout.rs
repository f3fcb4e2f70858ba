//! The frame of every page: navigation, error banner and confirmation dialog.

use axum::{
    http::StatusCode,
    response::{self, IntoResponse, Response},
};

use super::widgets::notice;
use crate::{
    access::Access,
    failure::Result,
    html::{Html, each},
    state::Shared,
};

/// Paths and titles of the pages.
const PAGES: [(&str, &str); 6] = [
    ("queues", "Queues"),
    ("dead", "Dead letters"),
    ("workers", "Workers"),
    ("schedules", "Schedules"),
    ("outbox", "Outbox"),
    ("health", "Health"),
];

/// Renders the page at `path` with its content, or with the failure in the banner.
pub(super) fn respond(shared: &Shared, path: &str, access: Access, content: Result<Html>) -> Response {
    let (status, banner, content) = match content {
        Ok(content) => (StatusCode::OK, None, Some(content)),
        Err(failure) => (failure.status, Some(notice("bad", &failure.message)), None),
    };
    let title = PAGES.iter().find(|(own, _)| *own == path).map(|(_, title)| title);
    let pages = PAGES.into_iter().filter(|(own, _)| *own != "outbox" || shared.outbox().is_ok());
    let links = each(pages, |(own, title)| {
        html!("<a href='{}' aria-current='{}'>{}</a>", own, if own == path { "page" } else { "false" }, title)
    });
    let mode = (access != Access::Write)
        .then(|| html!("<span class='badge' title='Changes need --write or Access::Write'>Read-only</span>"));
    let page = html!(
        "<!doctype html><html lang='en'><head><meta charset='utf-8'>\
         <meta name='viewport' content='width=device-width, initial-scale=1'><title>{} · queuey</title>\
         <link rel='icon' href='icon.svg'><link rel='stylesheet' href='style.css'>\
         <script type='module' src='script.js'></script></head>\
         <body><a class='skip' href='#main'>Skip to content</a>\
         <header><span class='brand'><img src='icon.svg' alt=''>queuey</span><nav>{}</nav>{}</header>\
         <div id='banner' role='alert'>{}</div><main id='main' tabindex='-1'>{}</main>{}</body></html>",
        title,
        links,
        mode,
        banner,
        content,
        dialog()
    );
    (status, response::Html(page.to_string())).into_response()
}

fn dialog() -> Html {
    html!(
        "<dialog aria-labelledby='question'><form><h2 id='question'></h2><p id='effect'></p>\
         <fieldset name='pause'><label>Reason (optional)<input name='why' maxlength='200'></label>\
         <label>Duration<select name='minutes'><option value=''>Until resumed</option>\
         <option value='10'>10 minutes</option><option value='60'>1 hour</option>\
         <option value='1440'>1 day</option></select></label></fieldset>\
         <fieldset name='speed'><label>Speed<select name='rate'><option value=''>As fast as possible</option>\
         <option value='100/s'>100 per second</option><option value='10/s'>10 per second</option>\
         <option value='1/s'>1 per second</option></select></label></fieldset>\
         <fieldset name='edit'><label>Payload (JSON)\
         <textarea name='new_payload' rows='12' spellcheck='false' required></textarea></label></fieldset>\
         <p id='refusal' class='notice bad' role='alert'></p><div class='actions'>\
         <button type='button' id='cancel'>Cancel</button><button id='confirm'></button></div></form></dialog>"
    )
}
