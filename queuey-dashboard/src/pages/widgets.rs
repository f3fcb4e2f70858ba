//! The elements that several pages use.

use queuey_core::backend::now_ms;

use crate::{
    format::{capitalize, count, duration, timestamp},
    html::{Html, each},
    params::Params,
};

/// A button that posts to a JSON route after a confirmation.
pub(super) struct Action<'a> {
    pub(super) route: &'static str,
    pub(super) params: &'a Params,
    pub(super) label: &'a str,
    pub(super) question: &'a str,
    pub(super) effect: &'a str,
    /// Name of the dialog's extra fields. Empty for none.
    pub(super) fields: &'static str,
}

impl Action<'_> {
    pub(super) fn button(&self) -> Html {
        html!(
            "<button data-route='{}' data-params='{}' data-question='{}' data-effect='{}' data-fields='{}'>{}</button>",
            self.route,
            self.params.to_string(),
            self.question,
            self.effect,
            self.fields,
            self.label
        )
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
    let head = each(columns, |(class, heading)| html!("<th scope='col' class='{}'>{}</th>", class, heading));
    let body = each(rows, |(key, cells)| {
        let cell = |((class, heading), cell): ((&str, &str), Html)| {
            html!("<td class='{}' data-label='{}'>{}</td>", class, heading, cell)
        };
        html!("<tr data-key='{}'>{}</tr>", key, each(columns.into_iter().zip(cells), cell))
    });
    html!("<div class='card'><table><thead><tr>{}</tr></thead><tbody>{}</tbody></table></div>", head, body)
}

/// Renders a title, and the sentences about missing figures.
pub(super) fn heading(title: &str, missing: &[String]) -> Html {
    html!("<h1>{}</h1><div>{}</div>", title, each(missing, |text| notice("warn", text)))
}

pub(super) fn notice(tone: &str, text: &str) -> Html {
    html!("<p class='notice {}'>{}</p>", tone, sentence(text))
}

pub(super) fn empty(title: &str, hint: &str) -> Html {
    html!("<div class='card empty'><strong>{}</strong><p>{}</p></div>", title, sentence(hint))
}

/// Capitalizes a message, and renders its parts in backticks as code.
pub(super) fn sentence(text: &str) -> Html {
    each(capitalize(text).split('`').enumerate(), |(index, part)| match index % 2 {
        0 => html!("{}", part),
        _ => html!("<code>{}</code>", part),
    })
}

pub(super) fn badge(tone: &str, text: &str) -> Html {
    html!("<span class='badge {}'>{}</span>", tone, text)
}

pub(super) fn muted(text: &str) -> Html {
    html!("<span class='muted'>{}</span>", text)
}

pub(super) fn unknown() -> Html {
    html!("<span class='muted' title='Unknown'>?</span>")
}

pub(super) fn number(number: Option<u64>) -> Html {
    match number {
        None => unknown(),
        Some(0) => muted("0"),
        Some(number) => html!("{}", count(number)),
    }
}

/// Renders a time relative to now, with the exact time as its tooltip.
pub(super) fn time(at_ms: u64) -> Html {
    let now = now_ms();
    let distance = duration(now.abs_diff(at_ms));
    let text = if at_ms > now { format!("in {distance}") } else { format!("{distance} ago") };
    html!("<time datetime='{0}' title='{0}'>{1}</time>", timestamp(at_ms), text)
}

/// Returns the address of a page of dead letters.
pub(super) fn dead_url(params: &Params) -> String {
    format!("dead?{params}")
}
