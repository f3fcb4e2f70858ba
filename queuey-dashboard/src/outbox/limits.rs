//! The keys of the jobs with a concurrency, and the changes of their limits and pauses.

use queuey_core::{
    Concurrency,
    outbox::{Blocker, KeyPause, LimitedKey},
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
    /// The pause that a handler has requested.
    pub(crate) pause: Option<KeyPause>,
    /// The parameters that end this pause.
    #[serde(skip)]
    pub(crate) resume_params: Params,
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
        let key = &self.find_key(&name, text).await?.ok_or_else(unknown)?;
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

    /// Ends the pause of a key, which the parameters name as for a limit. Returns the result for the log.
    pub(crate) async fn resume_key(&self, form: &str) -> Result<String> {
        let (name, text, shown): (String, Option<String>, _) = Params::read(form, |params| {
            Ok((params.require("name")?, params.take("key")?, ShownState::take(params)?))
        })?;
        let ended = || Failure::not_found("this key is no longer paused, or no listed key has this `name`");
        // The page reloads after a refusal too.
        self.survey.clear().await;
        let key = self.find_key(&name, text).await?.ok_or_else(ended)?;
        let pause = key.pause.as_ref().ok_or_else(ended)?;
        shown.ensure(&pause_end(&key), || {
            format!("the key was paused again: {}", self.hidden.text(&pause.reason))
        })?;
        let was_paused = in_time(self.tables.resume_key(&key)).await?;
        self.survey.clear().await;
        was_paused
            .then(|| format!("resumed the key '{}' of {}", self.hidden.text(&key.key), key.group))
            .ok_or_else(ended)
    }

    /// Reads the present state of the key with this name in requests. Without its `text`, finds only a key of the survey.
    async fn find_key(&self, name: &str, text: Option<String>) -> Result<Option<LimitedKey>> {
        let is_named = |key: &LimitedKey| self.hidden.mask(&key.id) == name;
        let mut text = text.filter(|_| self.hidden.is_empty());
        if text.is_none() {
            self.survey.clear().await;
            text = self.survey().await?.keys.iter().find(|key| is_named(key)).map(|key| key.key.clone());
        }
        let Some(text) = text else { return Ok(None) };
        Ok(in_time(self.tables.limited_keys(None, &text)).await?.into_iter().find(is_named))
    }
}

impl Limit {
    pub(crate) fn of(key: &LimitedKey, hidden: &Hidden) -> Self {
        let name = hidden.mask(key.id.clone());
        let named =
            Params::default().with("name", &name).with("key", if hidden.is_empty() { &key.key } else { "" });
        let params = named
            .with("limit", &own_limit(key).map(|limit| limit.to_string()).unwrap_or_default())
            .showing(&own_limit(key));
        Limit {
            name,
            params,
            pause: key
                .pause
                .as_ref()
                .map(|pause| KeyPause { until_ms: pause.until_ms, reason: hidden.text(&pause.reason) }),
            resume_params: named.showing(&pause_end(key)),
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

fn pause_end(key: &LimitedKey) -> Option<u64> {
    key.pause.as_ref().map(|pause| pause.until_ms)
}

fn own_limit(key: &LimitedKey) -> Option<u32> {
    key.has_own_limit.then_some(key.limit)
}
