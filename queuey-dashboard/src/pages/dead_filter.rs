//! The filter of dead letters: its form, its active conditions, and suggested values.

use std::cmp::Reverse;

use super::widgets::dead_url;
use crate::{
    dead::{
        scans::Listing,
        summary::{Counts, TYPES},
    },
    format::bounded_count,
    html::{Html, each},
    params::Params,
};

/// Name, label and example of each input. The first two are always visible.
const INPUTS: [(&str, &str, &str); 8] = [
    ("payload", "Payload has", "field=value"),
    ("reason", "Error contains", ""),
    ("type", "Job type", ""),
    ("cause", "Cause", "e.g. fatal"),
    ("after", "Died after", "e.g. 2h or 2026-12-18T03:00Z"),
    ("before", "Died before", "e.g. 30d"),
    ("attempts", "Attempts", ""),
    ("id", "Job id", ""),
];

/// Number of values of a field that are visible at first.
const VISIBLE_VALUES: usize = 10;

pub(super) fn form(params: &Params) -> Html {
    let input = |(name, label, example): &(&str, &str, &str)| {
        html!(
            "<label>{}<input name='{}' value='{}' placeholder='{}'></label>",
            label,
            name,
            params.get(name),
            example
        )
    };
    let others =
        INPUTS.iter().fold(params.clone(), |others, (name, ..)| others.without(name, params.get(name)));
    html!(
        "<form action='dead'><h2>Filter</h2>{}{}<details class='more'><summary>More filters</summary>{}</details>\
         <button>Apply filter</button></form>",
        each(&others.0, |(name, value)| html!("<input type='hidden' name='{}' value='{}'>", name, value)),
        each(&INPUTS[..2], input),
        each(&INPUTS[2..], input)
    )
}

/// Returns each condition in words, with the parameters that remain without it.
pub(super) fn conditions(params: &Params) -> Vec<(String, Params)> {
    let describe = |(name, value): &(String, String)| {
        let label = INPUTS.iter().find(|(own, ..)| own == name).map_or("Error like", |(_, label, _)| label);
        let shown = if name == "payload" { value.trim_start_matches('/') } else { value };
        (format!("{label}: {shown}"), params.without(name, value))
    };
    params.0.iter().filter(|(name, _)| name != "queue").map(describe).collect()
}

/// Renders the payload values and job types of the matches as links that narrow the filter.
pub(super) fn suggestions(params: &Params, listing: &Listing) -> Html {
    let is_lower_bound = |name: &str| listing.lower_bounds.iter().any(|own| own == name);
    let fields = each(&listing.fields, |(pointer, counts)| {
        values(pointer.trim_start_matches('/'), counts, is_lower_bound(pointer), |value| {
            // Without the slash, the filter would trim spaces and quotes.
            let is_plain = |text: &&str| {
                text.chars().all(|character| character.is_alphanumeric() || "_-.@".contains(character))
            };
            let field = pointer
                .strip_prefix('/')
                .filter(|field| is_plain(field) && is_plain(&value))
                .unwrap_or(pointer);
            params.with("payload", &format!("{field}={value}"))
        })
    });
    let types = (!listing.types.is_empty()).then(|| {
        values("job type", &listing.types, is_lower_bound(TYPES), |value| params.replacing("type", value))
    });
    html!("<div>{}{}</div>", fields, types)
}

fn values(title: &str, counts: &Counts, is_lower_bound: bool, narrow: impl Fn(&str) -> Params) -> Html {
    let mut counts: Vec<_> = counts.iter().collect();
    counts.sort_by_key(|(_, number)| Reverse(**number));
    let link = |(value, number): &(&String, &u64)| {
        html!(
            "<a href='{}'><span>{}</span><small>{}</small></a>",
            dead_url(&narrow(value)),
            value,
            bounded_count(**number, is_lower_bound)
        )
    };
    let (first, rest) = counts.split_at(counts.len().min(VISIBLE_VALUES));
    let rest = (!rest.is_empty())
        .then(|| html!("<details class='more'><summary>More values</summary>{}</details>", each(rest, link)));
    html!("<section class='values'><h3>By {}</h3>{}{}</section>", title, each(first, link), rest)
}
