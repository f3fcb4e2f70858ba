//! Parsing of `#[job(…)]` attributes.

use proc_macro2::TokenStream;
use syn::{DeriveInput, Member, Path, PathSegment};

use super::schedule::{self, Schedule};
use crate::{
    duration::{self, Millis},
    errors::Errors,
    keys::{Key, Keys, UnknownKeys},
    paths,
    retry::Retry,
    value::Value,
};

/// A type that derives `Job`, with its parsed keys.
pub(super) struct Job<'a> {
    pub(super) item: &'a DeriveInput,
    pub(super) queue: Key<QueuePath>,
    pub(super) name: Key<String>,
    pub(super) answer: Key<TokenStream>,
    pub(super) retry: Key<Retry>,
    pub(super) timeout: Key<Millis>,
    pub(super) max_deferrals: Key<u32>,
    pub(super) rate: Key<String>,
    pub(super) rate_by: Key<Member>,
    pub(super) key: Key<Member>,
    pub(super) schedules: Vec<Schedule>,
    pub(super) runtime: Key<Path>,
    pub(super) unknown: UnknownKeys,
}

/// The value of `queue = Set::Variant`, with the original spans.
pub(super) struct QueuePath {
    pub(super) set: Path,
    pub(super) variant: PathSegment,
}

impl<'a> Job<'a> {
    pub(super) fn parse(item: &'a DeriveInput, errors: &mut Errors) -> Self {
        let mut keys = Keys::from_attributes(&item.attrs, "job", &schedule::KEYS, errors);
        Job {
            item,
            queue: keys.take("queue", read_queue),
            name: keys.take("name", |value| value.string()),
            answer: keys.take("answer", |value| value.type_tokens()),
            retry: keys.take_list("retry", Retry::parse),
            timeout: keys.take("timeout", duration::read),
            max_deferrals: keys.take("max_deferrals", |value| value.integer_in(0..=u32::MAX)),
            rate: keys.take("rate", |value| value.rate()),
            rate_by: keys.take("rate_by", |value| value.member()),
            key: keys.take("key", |value| value.member()),
            schedules: keys.take_repeated(Schedule::parse),
            runtime: keys.take("crate", paths::read_crate_path),
            unknown: keys.finish(),
        }
    }
}

fn read_queue(value: &Value<'_>) -> syn::Result<QueuePath> {
    let mut set = value.path("a queue set and its variant such as `AppQueues::Emails`")?.path.clone();
    let variant = set.segments.pop();
    set.segments.pop_punct();
    // `crate::Emails` is an imported variant, so the path lacks the queue set.
    let keyword = |segment: &PathSegment| ["crate", "self", "super"].iter().any(|word| segment.ident == word);
    match (variant, set.segments.last()) {
        (Some(variant), Some(last)) if !keyword(last) => Ok(QueuePath { set, variant }),
        _ => Err(value.expected_error("the queue set before the variant, as in `AppQueues::Emails`")),
    }
}
