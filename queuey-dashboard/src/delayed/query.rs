//! The parameters that select delayed jobs, and one page of them.

use std::{fmt, str::FromStr};

use queuey_ops::{DelayKind, DelayedJob, DueOrder, Filter, parse_future_time};
use serde::{Serialize, Serializer};

use crate::{
    dead::selection::Selection,
    failure::{Failure, Result},
    format::epoch_ms,
    hidden::Hidden,
    params::Params,
};

/// A queue, and a filter on its delayed jobs.
#[derive(Clone)]
pub(crate) struct Query {
    /// The queue and the filter.
    pub(crate) params: Params,
    /// `None` for the first page.
    pub(super) from: Option<PageStart>,
    /// The id of the newest scan that is too old. `None` accepts that there is no scan.
    pub(super) read_after: Option<u64>,
    /// A scan that has ended by this time isn't shown.
    pub(super) newer_than: u64,
    pub(super) filter: Filter,
    kind: Option<DelayKind>,
    due_after_ms: Option<u64>,
    due_before_ms: Option<u64>,
}

/// The last job of the previous page.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PageStart(pub(super) DueOrder);

impl Query {
    pub(crate) fn parse(mut params: Params, hidden: &Hidden) -> Result<Self> {
        let newer_than = params.take("newer_than")?.unwrap_or(0);
        let read_after = params.take("read_after")?;
        let from = params.take("from")?;
        let mut rest = params.clone();
        let kind = rest.take("kind")?;
        let due_after_ms = take_time(&mut rest, "due_after")?;
        let due_before_ms = take_time(&mut rest, "due_before")?;
        let filter = Selection::parse(rest, hidden)?.filter;
        params.0.sort();
        Ok(Query { params, from, read_after, newer_than, filter, kind, due_after_ms, due_before_ms })
    }

    pub(super) fn matches(&self, job: &DelayedJob) -> bool {
        self.kind.is_none_or(|kind| kind == job.kind)
            && self.due_after_ms.is_none_or(|after| job.due_ms.is_some_and(|due| due >= after))
            && self.due_before_ms.is_none_or(|before| job.due_ms.is_some_and(|due| due < before))
            && self.filter.matches(&job.letter)
    }
}

fn take_time(params: &mut Params, name: &str) -> Result<Option<u64>> {
    let time = params.take::<String>(name)?.map(|text| parse_future_time(text.trim()));
    Ok(time.transpose().map_err(Failure::invalid)?.map(epoch_ms))
}

impl FromStr for PageStart {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parse = || {
            let (due_ms, id) = text.split_once('_')?;
            let due_ms = if due_ms.is_empty() { None } else { Some(due_ms.parse().ok()?) };
            Some(PageStart((due_ms, id.parse().ok()?)))
        };
        parse().ok_or("pass the `next` of the previous page")
    }
}

impl fmt::Display for PageStart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (due_ms, id) = self.0;
        write!(f, "{}_{id}", due_ms.map(|ms| ms.to_string()).unwrap_or_default())
    }
}

impl Serialize for PageStart {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}
