//! Converts the parameters of a request to a filter.

use jiff::Timestamp;
use queuey_ops::{Filter, parse_time};

use crate::{
    failure::{Failure, Result},
    format::{epoch_ms, timestamp},
    hidden::Hidden,
    params::{Params, parse_value},
};

/// Name, label and example of each filter that a form has. Those after [`SHARED_INPUTS`] apply only to dead letters.
pub(crate) const INPUTS: [(&str, &str, &str); 11] = [
    ("payload", "Payload has", "value or field=value"),
    ("reason", "Error contains", ""),
    ("type", "Job type", ""),
    ("tag", "Tag", ""),
    ("enqueued_after", "Enqueued after", "e.g. 2h or 2026-12-18T03:00Z"),
    ("enqueued_before", "Enqueued before", "e.g. 30m"),
    ("id", "Job id", ""),
    ("cause", "Cause", "e.g. fatal"),
    ("after", "Died after", "e.g. 2h or 2026-12-18T03:00Z"),
    ("before", "Died before", "e.g. 30d"),
    ("attempts", "Attempts", ""),
];

pub(crate) const SHARED_INPUTS: &[(&str, &str, &str)] = INPUTS.split_at(7).0;

/// The filters that apply only to delayed jobs.
pub(crate) const DUE_INPUTS: [(&str, &str, &str); 2] =
    [("due_after", "Due after", "e.g. 2h or 2026-12-18T03:00Z"), ("due_before", "Due before", "e.g. 30m")];

/// A queue, and a filter on its dead letters or delayed jobs.
#[derive(Debug, Clone)]
pub(crate) struct Selection {
    pub(crate) queue: String,
    pub(crate) filter: Filter,
    /// The parameters with ages such as `2h` replaced by times, so that they select the same later.
    pub(crate) fixed: Params,
}

impl Selection {
    /// Fails for an unknown or empty parameter, because ignoring it would select more dead letters.
    pub(crate) fn parse(mut params: Params, hidden: &Hidden) -> Result<Self> {
        let queue: String = params.require("queue")?;
        params.refuse_repeats(|name| !matches!(name, "id" | "payload"))?;
        let (mut filter, mut fixed) = (Filter::new(), Params::of_queue(&queue));
        for (name, mut value) in params.0 {
            if matches!(&*name, "after" | "before") {
                value = timestamp(epoch_ms(parse_time(value.trim()).map_err(Failure::invalid)?));
            }
            if matches!(&*name, "enqueued_after" | "enqueued_before") {
                // Unlike a death, an enqueue has milliseconds.
                let time = Timestamp::try_from(parse_time(value.trim()).map_err(Failure::invalid)?);
                value = format!("{:.3}", time.map_err(|error| Failure::invalid(error.to_string()))?);
            }
            if name == "tag" && !hidden.is_empty() {
                return Err(Failure::invalid(
                    "tags often come from payloads, so they are hidden and can't be searched",
                ));
            }
            let field = value.split_once('=').map_or("", |(field, _)| field.trim());
            if name == "payload" && hidden.covers(field) {
                return Err(Failure::invalid("this part of the payloads is hidden, so it can't be searched"));
            }
            filter = add_condition(filter, &name, &value)?;
            fixed.0.push((name, value));
        }
        Ok(Selection { queue, filter, fixed })
    }

    /// Returns the filter in words. The text is empty without conditions.
    pub(super) fn describe(&self) -> String {
        let conditions = self.fixed.0.iter().filter(|(name, _)| name != "queue");
        conditions.map(|(name, value)| describe_condition(name, value)).collect::<Vec<_>>().join("; ")
    }
}

pub(crate) fn describe_condition(name: &str, value: &str) -> String {
    let input = INPUTS.iter().chain(&DUE_INPUTS).find(|(own, ..)| *own == name);
    let label = input.map_or("Error like", |(_, label, _)| label);
    format!("{label}: {}", if name == "payload" { value.trim_start_matches('/') } else { value })
}

fn add_condition(filter: Filter, name: &str, value: &str) -> Result<Filter> {
    let time = || parse_time(value).map_err(Failure::invalid);
    Ok(match name {
        _ if value.is_empty() => return Err(Failure::invalid(format!("the filter `{name}` is empty"))),
        "id" => filter.id(parse_value(name, value.trim())?),
        "type" => filter.job_type(value),
        "tag" => filter.tag(value),
        "enqueued_after" => filter.enqueued_after(time()?),
        "enqueued_before" => filter.enqueued_before(time()?),
        "cause" => filter.cause(value),
        "reason" => filter.reason_contains(value),
        "like" => filter.reason_like(value),
        "after" => filter.dead_after(time()?),
        "before" => filter.dead_before(time()?),
        "attempts" => filter.attempts(parse_value(name, value.trim())?),
        "payload" => match value.split_once('=') {
            Some((pointer, value)) if pointer.starts_with('/') => filter.payload(pointer, value),
            // A search follows neither slashes nor the indexes of arrays, and needs a value.
            Some((field, value))
                if field.contains(['/', '~'])
                    || field.trim().parse::<usize>().is_ok()
                    || value.trim().is_empty() =>
            {
                filter.payload(format!("/{}", field.trim()), value.trim().trim_matches('"'))
            }
            _ => filter.search(value.parse().map_err(Failure::invalid)?),
        },
        _ => return Err(Failure::invalid(format!("the parameter `{name}` is unknown"))),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mistake_never_widens_a_filter() {
        let parse = |text| Selection::parse(Params::parse(&format!("queue=q&{text}")), &Hidden::default());
        for text in ["couse=fatal", "cause=", "id=7", "after=soon", "payload==acme", "queue=other"] {
            assert!(parse(text).is_err(), "{text}");
        }
        assert_eq!(parse("payload=a/0+=+b").unwrap().filter, Filter::new().payload("/a/0", "b"));
        assert!(parse("after=2h").unwrap().fixed.get("after").ends_with('Z'));
    }
}
