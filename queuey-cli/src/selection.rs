//! The filters that `dead`, `delayed` and `queue move` share.

use std::time::SystemTime;

use clap::{ArgAction, Args, builder::NonEmptyStringValueParser};
use queuey_ops::{Filter, Search, parse_job_id, parse_time};
use uuid::Uuid;

use crate::output::sanitize_line;

pub(crate) const FILTERS: &str = "Filters (a job must match all)";

#[derive(Debug, Clone, Args)]
#[command(next_help_heading = FILTERS)]
pub(crate) struct SelectionArgs {
    /// Match this job type, such as emails.send
    #[arg(long = "type", value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    job_type: Option<String>,
    /// Match this tag
    #[arg(long, value_name = "TAG", value_parser = NonEmptyStringValueParser::new())]
    tag: Vec<String>,
    /// Match any of these job ids
    #[arg(long, value_name = "ID", num_args = 1.., action = ArgAction::Append, value_parser = parse_job_id)]
    pub(crate) id: Vec<Uuid>,
    /// Match a whole payload value anywhere (acme), or in a field (order.id=17), also inside arrays
    #[arg(long, value_name = "[FIELD=]VALUE")]
    search: Vec<Search>,
    /// Match a payload value by JSON pointer: /order/id=17
    #[arg(long, value_name = "POINTER=VALUE", value_parser = parse_payload_filter)]
    payload_has: Vec<(String, String)>,
    /// Match this text in the last error, or in the reason of a deferral
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    reason: Option<String>,
    /// Match jobs enqueued at or after this time: 2026-12-18T03:00:00 (UTC), or an age: 90m, 2h, 30d
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    enqueued_after: Option<SystemTime>,
    /// Match jobs enqueued before this time
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    enqueued_before: Option<SystemTime>,
}

impl SelectionArgs {
    pub(crate) fn filter(&self) -> Filter {
        let mut filter = self.id.iter().copied().fold(Filter::new(), Filter::id);
        filter = self.job_type.iter().fold(filter, Filter::job_type);
        filter = self.tag.iter().fold(filter, Filter::tag);
        filter = self.reason.iter().fold(filter, Filter::reason_contains);
        filter = self.enqueued_after.into_iter().fold(filter, Filter::enqueued_after);
        filter = self.enqueued_before.into_iter().fold(filter, Filter::enqueued_before);
        filter = self.search.iter().cloned().fold(filter, Filter::search);
        self.payload_has.iter().fold(filter, |filter, (pointer, value)| filter.payload(pointer, value))
    }
}

/// Prints the probable reason why a filter has matched nothing.
pub(crate) fn explain_no_match(filter: &Filter) {
    if let Some(advice) = filter.advice() {
        message!("{}", sanitize_line(&advice));
    }
}

fn parse_payload_filter(text: &str) -> Result<(String, String), String> {
    let (pointer, value) = text.split_once('=').ok_or("write /field=value")?;
    if !pointer.starts_with('/') {
        return Err(format!(
            "a JSON pointer begins with `/`: /{pointer}={value}; `--search` accepts fields with dots"
        ));
    }
    Ok((pointer.to_owned(), value.to_owned()))
}
