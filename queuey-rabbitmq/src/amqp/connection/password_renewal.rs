//! Renews the password of an open connection before the password expires.

use std::{sync::Arc, time::Duration};

use queuey_core::Result;
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use super::{Dialler, LiveConnection};
use crate::{
    credentials::ExpiringLogin,
    error::{describe, format_error_chain},
};

/// Pause after a renewal that failed.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// Minimum pause between two renewals. An application may return a cached password that has little time left.
const MIN_RENEWAL_INTERVAL: Duration = Duration::from_secs(1);

/// Returns the time after which a password is renewed: three quarters of its validity.
fn renewal_delay(valid_for: Duration) -> Duration {
    (valid_for / 4 * 3).max(MIN_RENEWAL_INTERVAL)
}

impl Dialler {
    /// Opens a connection, and renews its password with `connection.update-secret` until the connection ends.
    /// Renewal continues on a replaced connection, which may still have jobs in flight. The caller must
    /// supervise, abort or close the connection.
    pub(crate) async fn dial_with_renewal(&self, label: &'static str) -> Result<Arc<LiveConnection>> {
        let live = self.dial().await?;
        // A weak reference: a connection that was replaced is closed when its last user drops it.
        let weak = Arc::downgrade(&live);
        self.spawn_password_renewal(label, live.login.clone(), live.lost.clone(), move |password| {
            let live = weak.upgrade();
            async move {
                let live = live.ok_or("the connection is closed")?;
                let updating = live.channels.connection.update_secret(password.into(), "renewed".into());
                updating.await.map_err(|error| describe(&error))
            }
        });
        Ok(live)
    }

    /// Spawns a task that passes each new password to `update` until `lost` fires. Does nothing if
    /// `login` is `None`.
    fn spawn_password_renewal<F: Future<Output = Result<(), String>> + Send>(
        &self,
        label: &'static str,
        login: Option<ExpiringLogin>,
        lost: CancellationToken,
        update: impl Fn(String) -> F + Send + 'static,
    ) {
        let Some((source, login)) = self.credentials.clone().zip(login) else { return };
        let timeout = self.timeout;
        let mut next = Some(renewal_delay(login.valid_for));
        let mut has_warned = false;
        let renewing = async move {
            while let Some(wait) = next {
                tokio::time::sleep(wait).await;
                let renewed = match source.get(timeout).await {
                    Ok(credentials) => {
                        // The password is still sent, because OAuth 2 ignores the user's name.
                        if credentials.user != login.user && !std::mem::replace(&mut has_warned, true) {
                            warn!(
                                who = label,
                                "the new credentials have another user, but an open connection keeps its user, whose deletion restarts the running jobs: rotate only the password, or keep the former user until this process ends"
                            );
                        }
                        update(credentials.password).await.map(|()| credentials.valid_for)
                    }
                    Err(error) => Err(format_error_chain(&error)),
                };
                next = match renewed {
                    Ok(valid_for) => {
                        debug!(who = label, "the password of the connection is renewed");
                        valid_for.map(renewal_delay)
                    }
                    Err(error) => {
                        warn!(who = label, error, "cannot renew the password of the connection; retrying");
                        Some(RETRY_PAUSE)
                    }
                };
            }
        };
        tokio::spawn(async move { lost.run_until_cancelled(renewing).await });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_that_is_about_to_expire_is_not_renewed_without_a_pause() {
        let seconds = [3_600, 0].map(|valid_for| renewal_delay(Duration::from_secs(valid_for)).as_secs());
        assert_eq!(seconds, [2_700, 1]);
    }
}
