//! The keys of the jobs with a concurrency, and the change of their limits.

use queuey_core::{
    Concurrency,
    outbox::{Blocker, LimitedKey},
};
use serde::Serialize;

use super::{Outbox, in_time};
use crate::{
    failure::{Failure, Result},
    format::count,
    hidden::Hidden,
    params::Params,
    shown::ShownState,
};

/// A key of the jobs with a concurrency.
#[derive(Debug, Serialize)]
pub(crate) struct Limit {
    /// Name of the key in requests.
    pub(crate) name: String,
    pub(crate) scope: String,
    pub(crate) set: String,
    pub(crate) group: String,
    pub(crate) key: String,
    pub(crate) limit: u32,
    pub(crate) has_own_limit: bool,
    pub(crate) running: u64,
    pub(crate) interrupted: u64,
    pub(crate) held: u64,
    pub(crate) waited_ms: Option<u64>,
    pub(crate) blockers: Vec<Blocker>,
    pub(crate) more_blockers: u64,
    /// The parameters of a change, with the present limit.
    #[serde(skip)]
    pub(crate) params: Params,
}

impl Outbox {
    /// Sets or removes the own limit of the key with the parameter `name`, and returns the result for the log. A key that the
    /// survey lacks needs its text as `key`.
    pub(crate) async fn set_limit(&self, form: &str) -> Result<String> {
        let (name, text, limit, shown): (String, Option<String>, Option<u32>, _) =
            Params::read(form, |params| {
                Ok((
                    params.require("name")?,
                    params.take("key")?,
                    params.take("limit")?,
                    ShownState::take(params)?,
                ))
            })?;
        if limit > Some(Concurrency::MAX) {
            return Err(Failure::invalid(format!(
                "the limit must be at most {}",
                count(Concurrency::MAX.into())
            )));
        }
        let unknown = || Failure::not_found("this key no longer holds jobs; reload the page");
        let is_named = |key: &&LimitedKey| self.hidden.mask(&key.id) == name;
        let text = match text.filter(|_| self.hidden.is_empty()) {
            Some(text) => text,
            None => {
                self.survey.clear().await;
                self.survey().await?.keys.iter().find(is_named).ok_or_else(unknown)?.key.clone()
            }
        };
        let keys = in_time(self.tables.limited_keys(None, &text)).await?;
        let key = keys.iter().find(is_named).ok_or_else(unknown)?;
        shown.ensure(&own_limit(key), || match own_limit(key) {
            Some(limit) => format!("the limit of this key was set to {limit}"),
            None => "this key has got the limit of its job type back".to_owned(),
        })?;
        let is_set = in_time(self.tables.set_concurrency(key, limit)).await?;
        self.survey.clear().await;
        is_set
            .then(|| format!("changed the key '{}' of {}", self.hidden.text(&key.key), key.group))
            .ok_or_else(unknown)
    }
}

impl Limit {
    pub(crate) fn of(key: &LimitedKey, hidden: &Hidden) -> Self {
        let name = hidden.mask(key.id.clone());
        let params = Params::default()
            .with("name", &name)
            .with("key", if hidden.is_empty() { &key.key } else { "" })
            .with("limit", &own_limit(key).map(|limit| limit.to_string()).unwrap_or_default())
            .showing(&own_limit(key));
        Limit {
            name,
            params,
            scope: key.scope.clone(),
            set: key.set.clone(),
            group: key.group.clone(),
            key: hidden.text(&key.key),
            limit: key.limit,
            has_own_limit: key.has_own_limit,
            running: key.running,
            interrupted: key.interrupted,
            more_blockers: key.more_blockers,
            held: key.held,
            waited_ms: key.waited.map(|waited| waited.as_millis() as u64),
            blockers: key.blockers.clone(),
        }
    }
}

fn own_limit(key: &LimitedKey) -> Option<u32> {
    key.has_own_limit.then_some(key.limit)
}
