//! Compares the state that a dialog has shown with the state just before its write.

use std::{
    fmt::Debug,
    hash::{DefaultHasher, Hash, Hasher},
};

use axum::http::StatusCode;

use crate::{
    failure::{Failure, Result},
    params::Params,
};

/// Name of the parameter with the digest of the shown state.
pub(crate) const SHOWN: &str = "shown";

/// The digest that a request has passed. A script passes none, and so acts on any state.
pub(crate) struct ShownState(Option<String>);

impl ShownState {
    pub(crate) fn take(params: &mut Params) -> Result<Self> {
        params.take(SHOWN).map(ShownState)
    }

    /// Fails with 409 and the new digest if `state` differs from the shown one. `describe` returns the new state in words.
    pub(crate) fn ensure(&self, state: &impl Debug, describe: impl FnOnce() -> String) -> Result<()> {
        let digest = digest(state);
        if self.0.as_ref().is_none_or(|shown| *shown == digest) {
            return Ok(());
        }
        let message = format!(
            "Nothing was changed, because meanwhile {}. Confirm again to continue anyway.",
            describe()
        );
        Err(Failure { shown: Some(digest), ..Failure::new(StatusCode::CONFLICT, message) })
    }
}

impl Params {
    /// Returns a copy with the digest of the state that a page shows.
    pub(crate) fn showing(&self, state: &impl Debug) -> Self {
        self.with(SHOWN, &digest(state))
    }
}

/// Returns a digest that means the same in each process of one build.
fn digest(state: &impl Debug) -> String {
    let mut hasher = DefaultHasher::new();
    format!("{state:?}").hash(&mut hasher);
    format!("{:016x}", hasher.finish())
}
