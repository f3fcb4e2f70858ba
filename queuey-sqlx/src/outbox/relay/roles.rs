//! Shares the work among the relays of one *kind*: those with the same rows, virtual host and pace.
//!
//! The relay with the lease leads. A follower checks for due rows with one cheap read, and begins a batch only if the leader leaves some.
//! An idle leader checks in the same way. A role affects only the pace, because the locks of the rows decide which relay publishes them.

use std::{sync::atomic::Ordering::Relaxed, time::Duration};

use queuey_core::store::sql_millis as millis;
use serde_json::json;
use tokio::time::Instant;
use tracing::{debug, info};
use uuid::Uuid;

use super::{Engine, LAST_STATEMENT_TIMEOUT, Role};
use crate::{
    Error, Result,
    database::{
        LockWait, Mode, Pool,
        failure::{Failure, is_outage, within},
        transact,
    },
    outbox::relay::duties::Next,
    table::{
        leaders,
        leaders::{Abilities, Candidate, Claim, Outlook},
    },
};

/// Time after which a leader that has vanished is replaced.
const LEASE: Duration = Duration::from_secs(6);

/// Time for which a follower leaves a due row to a leader that hears of commits. Under load, some row is always due, and
/// the polls of all followers would take one row each.
const HEAD_START: Duration = Duration::from_millis(50);

impl Engine {
    /// Returns the identity of a new relay. A leader with another pace would change the latency that its followers have set.
    pub(super) fn new_candidate(&self) -> Candidate {
        let mut labels = self.own_labels().unwrap_or_default();
        labels.sort_unstable();
        let kind = json!([
            &*self.scope,
            labels,
            self.backend.virtual_host(),
            self.listens,
            millis(self.poll_interval)
        ]);
        Candidate { kind: Uuid::new_v5(&Uuid::nil(), kind.to_string().as_bytes()), id: Uuid::now_v7() }
    }

    /// Frees the lease, if the relay has it.
    pub(super) async fn resign(&self) {
        if self.role() == Role::Leader {
            let resigning = transact!(&self.pool, Mode::Write(LockWait::Brief), |tx| {
                leaders::resign(tx, self.state.candidate).await
            });
            let _ = within(LAST_STATEMENT_TIMEOUT, resigning).await;
        }
    }

    /// Takes or renews the lease, and assumes the role that follows.
    pub(super) async fn claim(&self) -> Next {
        let has_broker = self.has_broker().await;
        let hears_commits = self.role() != Role::Follower && self.state.leader_hears.load(Relaxed);
        let claiming = transact!(&self.upkeep, Mode::Write(LockWait::Brief), |tx| {
            leaders::claim(tx, self.state.candidate, Abilities { has_broker, hears_commits }, LEASE).await
        });
        let claim = claiming.await.inspect_err(|error| debug!(%error, "the relay cannot claim the lease"));
        let role = role_after(self.role(), &claim);
        self.assume(role);
        if role == Role::Alone { Next::Late } else { Next::AsUsual }
    }

    /// Wakes the main task if it may find rows. That task also reports a lost broker, and the failures of the database.
    pub(super) async fn poll_for_rows(&self) -> Next {
        let needs_batch = match self.role() {
            Role::Follower => self.check_as_follower().await,
            // The leader's lease reveals a read-only server, which a check would not notice.
            Role::Leader if self.stream.is_quiet() && !self.state.position.lock().is_burdened() => {
                self.check_as_leader().await
            }
            Role::Leader | Role::Alone => true,
            Role::Standby => false,
        };
        if needs_batch {
            self.wake_main();
        }
        Next::AsUsual
    }

    /// Returns `false` if the leader can be left to publish the rows.
    async fn check_as_follower(&self) -> bool {
        let has_broker = self.has_broker().await;
        let outlook = self.check(&self.upkeep, has_broker).await;
        if !outlook.as_ref().is_ok_and(|outlook| outlook.has_leader) {
            self.state.cues.lease_may_be_free.notify_one();
        }
        let Ok(outlook) = outlook else { return true };
        self.stream.on_poll(outlook.longest_wait.is_some());
        if self.role() == Role::Follower {
            self.state.leader_hears.store(outlook.leader_hears_commits, Relaxed);
        }
        !has_broker || needs_help(&outlook)
    }

    /// Returns `false` if a batch would find no row.
    async fn check_as_leader(&self) -> bool {
        if !self.has_broker().await {
            return true;
        }
        match self.check(&self.pool, true).await {
            Ok(outlook) => outlook.longest_wait.is_some(),
            Err(error) => {
                // The batch reports any other error at once, but would first wait for its own timeout.
                if Failure::of(&error) == Failure::Timeout {
                    self.note_failure(&error);
                }
                true
            }
        }
    }

    fn assume(&self, role: Role) {
        let former = self.state.role.send_replace(role);
        if former == role {
            return;
        }
        match role {
            Role::Leader => info!("the relay leads the relays of its rows"),
            Role::Follower => info!("the relay follows another relay"),
            Role::Alone => info!(
                "the relay cannot use the table `queuey_leaders`, and so shares no work with other relays"
            ),
            Role::Standby => {}
        }
        if former == Role::Follower || role == Role::Follower {
            self.state.leader_hears.store(false, Relaxed);
        }
        self.state.sweep_failure.lock().take();
        self.state.cues.survey_soon.notify_one();
        self.wake_main();
    }

    async fn check(&self, pool: &Pool, has_broker: bool) -> Result<Outlook> {
        let began = Instant::now();
        let from = self.state.position.lock().start(began);
        let checking = transact!(pool, Mode::Check, |tx| {
            let selection = self.selection();
            leaders::check(tx, self.state.candidate, has_broker, &selection, from).await
        });
        let outlook = checking.await?;
        self.state.position.lock().on_poll(from, outlook.first_due_at, began);
        Ok(outlook)
    }
}

/// Returns `true` if a follower should poll.
fn needs_help(outlook: &Outlook) -> bool {
    outlook.longest_wait.is_some_and(|wait| !outlook.leader_hears_commits || wait >= HEAD_START)
}

/// Returns the role after a claim. An outage changes no role, or all relays would listen and count when it ends.
fn role_after(role: Role, claim: &Result<Claim>) -> Role {
    let may_last = |error: &Error| {
        error.is_refusal()
            && !is_outage(error)
            && !matches!(Failure::of(error), Failure::Locked | Failure::ConnectionLimit)
    };
    match claim {
        Ok(Claim::Won) => Role::Leader,
        Ok(Claim::Lost) => Role::Follower,
        Err(error) if may_last(error) => Role::Alone,
        Err(_) => role,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_leader_that_hears_commits_gets_a_head_start() {
        let helps = |leader_hears_commits, longest_wait| {
            needs_help(&Outlook { has_leader: true, leader_hears_commits, first_due_at: None, longest_wait })
        };
        let waits = [None, Some(Duration::ZERO), Some(HEAD_START)];
        assert_eq!(waits.map(|wait| helps(true, wait)), [false, false, true]);
        assert_eq!(waits.map(|wait| helps(false, wait)), [false, true, true]);
    }

    #[test]
    fn a_refused_claim_leaves_no_upkeep_undone_and_an_outage_changes_no_role() {
        let refusal = |state: &str| Err(Error::of_library("refused", Some(state.to_owned())));
        for role in [Role::Leader, Role::Follower, Role::Alone] {
            assert_eq!(role_after(role, &refusal("42501")), Role::Alone);
            for state in ["55P03", "53300", "08P01", "08S01", "57P01", "57P03"] {
                assert_eq!(role_after(role, &refusal(state)), role, "{state}");
            }
            assert_eq!(role_after(role, &Err(sqlx::Error::PoolTimedOut.into())), role);
        }
    }
}
