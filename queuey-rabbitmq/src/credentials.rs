//! User and password that change while a program runs.

use std::{error::Error as StdError, fmt, panic::AssertUnwindSafe, sync::Arc, time::Duration};

use futures_util::FutureExt;
use queuey_core::{BoxFuture, Result};

use crate::error::failure;

/// User and password for one connect, from
/// [`RabbitMqOptions::credentials`](crate::RabbitMqOptions::credentials).
#[derive(Clone)]
pub struct Credentials {
    pub(crate) user: String,
    pub(crate) password: String,
    pub(crate) valid_for: Option<Duration>,
}

impl Credentials {
    /// Creates credentials that stay valid for as long as the connection lasts. For OAuth 2 the password is
    /// the token.
    pub fn new(user: impl Into<String>, password: impl Into<String>) -> Self {
        Credentials { user: user.into(), password: password.into(), valid_for: None }
    }

    /// Sets how long the password is valid. After three quarters of that time, the backend asks for new
    /// credentials and sends the new password over the open connection. That connection keeps its user, so the
    /// backend logs a warning if the user's name has changed.
    #[must_use]
    pub fn valid_for(self, time: Duration) -> Self {
        Credentials { valid_for: Some(time), ..self }
    }

    /// Returns `None` if the password doesn't expire.
    pub(crate) fn into_expiring_login(self) -> Option<ExpiringLogin> {
        Some(ExpiringLogin { user: self.user, valid_for: self.valid_for? })
    }
}

/// The user of an open connection, and the time for which its password was valid at the login.
#[derive(Clone)]
pub(crate) struct ExpiringLogin {
    pub(crate) user: String,
    pub(crate) valid_for: Duration,
}

impl fmt::Debug for Credentials {
    /// Leaves out user and password.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").field("valid_for", &self.valid_for).finish_non_exhaustive()
    }
}

/// Error of the function that returns credentials.
type AnyError = Box<dyn StdError + Send + Sync>;

type CredentialsFn = dyn Fn() -> BoxFuture<'static, Result<Credentials, AnyError>> + Send + Sync;

/// Function of the application that returns its current credentials.
#[derive(Clone)]
pub(crate) struct CredentialsSource(Arc<CredentialsFn>);

impl CredentialsSource {
    pub(crate) fn new<F>(fetch: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<Credentials, AnyError>> + Send + 'static,
    {
        CredentialsSource(Arc::new(move || Box::pin(fetch())))
    }

    /// Gets the current credentials from the application.
    ///
    /// # Errors
    ///
    /// The error of the application, also if its function panics or takes longer than `timeout`.
    pub(crate) async fn get(&self, timeout: Duration) -> Result<Credentials> {
        let asking = AssertUnwindSafe(async { (self.0)().await }).catch_unwind();
        let why = match tokio::time::timeout(timeout, asking).await {
            Ok(Ok(Ok(credentials))) => return Ok(credentials),
            Ok(Ok(Err(error))) => error.to_string(),
            Ok(Err(_)) => "the function `credentials` panicked".to_owned(),
            Err(_) => format!("the function `credentials` did not return within {timeout:?}"),
        };
        Err(failure(format!("the application has no user and password for the broker: {why}")))
    }
}

impl fmt::Debug for CredentialsSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a function")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_function_that_panics_or_hangs_is_an_error() {
        let panics = CredentialsSource::new(|| async { panic!("a test") });
        let panics_at_once = CredentialsSource::new(|| -> std::future::Ready<_> { panic!("a test") });
        let hangs = CredentialsSource::new(std::future::pending);
        for (source, wanted) in
            [(panics, "panicked"), (panics_at_once, "panicked"), (hangs, "did not return within 10s")]
        {
            let error = source.get(Duration::from_secs(10)).await.expect_err("there are none");
            assert!(error.to_string().contains(wanted), "{error}");
        }
    }
}
