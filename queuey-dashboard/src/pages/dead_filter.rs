//! The filter of dead letters: its form, its active conditions, and suggested values.

use std::cmp::Reverse;

use maud::{Html, html};

use super::widgets::dead_url;
use crate::{
    dead::{
        scans::Listing,
        selection::{INPUTS, describe_condition},
        summary::{Counts, TYPES},
    },
    format::bounded_count,
    params::Params,
};

/// Number of values of a field that are visible at first.
const VISIBLE_VALUES: usize = 10;

pub(super) fn form(params: &Params) -> Html {
    let inputs = |inputs: &[(&str, &str, &str)]| {
        html! {
            @for (name, label, example) in inputs {
                label { (label) input name=(name) value=(params.get(name)) placeholder=(example); }
            }
        }
    };
    let others =
        INPUTS.iter().fold(params.clone(), |others, (name, ..)| others.without(name, params.get(name)));
    html! {
        form action="dead" {
            h2 { "Filter" }
            @for (name, value) in &others.0 { input type="hidden" name=(name) value=(value); }
            (inputs(&INPUTS[..2]))
            details .more { summary { "More filters" } (inputs(&INPUTS[2..])) }
            button { "Apply filter" }
        }
    }
}

/// Returns each condition in words, with the parameters that remain without it.
pub(super) fn conditions(params: &Params) -> Vec<(String, Params)> {
    let conditions = params.0.iter().filter(|(name, _)| !matches!(&**name, "queue" | "order"));
    conditions.map(|(name, value)| (describe_condition(name, value), params.without(name, value))).collect()
}

/// Renders the payload values and job types of the matches as links that narrow the filter.
pub(super) fn suggestions(params: &Params, listing: &Listing) -> Html {
    let is_lower_bound = |name: &str| listing.lower_bounds.iter().any(|own| own == name);
    let fields = listing.fields.iter().map(|(pointer, counts)| {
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
    let of_type = |value: &str| params.replacing("type", value);
    html! {
        div {
            @for field in fields { (field) }
            @if !listing.types.is_empty() { (values("job type", &listing.types, is_lower_bound(TYPES), of_type)) }
        }
    }
}

fn values(title: &str, counts: &Counts, is_lower_bound: bool, narrow: impl Fn(&str) -> Params) -> Html {
    let mut counts: Vec<_> = counts.iter().collect();
    counts.sort_by_key(|(_, number)| Reverse(**number));
    let links = |counts: &[(&String, &u64)]| {
        html! {
            @for (value, number) in counts {
                a href=(dead_url(&narrow(value))) { span { (value) } small { (bounded_count(**number, is_lower_bound)) } }
            }
        }
    };
    let (first, rest) = counts.split_at(counts.len().min(VISIBLE_VALUES));
    html! {
        section .values {
            h3 { "By " (title) }
            (links(first))
            @if !rest.is_empty() { details .more { summary { "More values" } (links(rest)) } }
        }
    }
}
