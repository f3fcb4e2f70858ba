//! The regular duties of a running relay, the relays that have them, and their intervals.
//!
//! Each duty follows one rule: wait for a role that has the duty, perform it, and pause. A change of the role ends the pause.
//! The duties run side by side, so a slow or faulty one delays no other, and none waits behind a batch.

use std::{sync::atomic::Ordering::Relaxed, time::Duration};

use queuey_core::store::CheckReporter;
use tokio::{
    sync::Notify,
    time::{sleep, timeout},
};

use super::{Engine, Role};
use crate::outbox::stream::FIRST_CHECK;

/// Interval of the duties for which no job waits, and of those that have failed or are costly.
pub(super) const LONG_INTERVAL: Duration = Duration::from_secs(10);

/// Shortest interval between two surveys. A failed publish ends the rest of the interval.
pub(super) const MIN_SURVEY_INTERVAL: Duration = Duration::from_secs(1);

/// Interval of sharing an unchanged count. Another relay may have led unnoticed, and have shared its own.
pub(super) const SHARE_INTERVAL: Duration = Duration::from_mins(1);

/// Interval of renewing the lease.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(2);

/// Longest interval of a follower's polls. A leader that has vanished delays a job by no more than this.
const MAX_FOLLOWER_INTERVAL: Duration = Duration::from_secs(1);

/// Time from an enqueue to the first poll of a follower if the leader hears of the commit, and has usually published the job.
const FIRST_CHECK_OF_HEARD: Duration = Duration::from_millis(100);

/// Shortest interval of counting the dead rows while they are few.
const COUNT_INTERVAL: Duration = Duration::from_secs(2);

/// Number of poll intervals after which a sweep is due at the latest.
const POLLS_PER_SWEEP: u32 = 10;

/// A kind of periodic work. A relay that is [alone](Role::Alone) has the duties of a leader. One that [stands by](Role::Standby) only surveys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Duty {
    /// Takes or renews the lease: every 2 s as the leader, every 10 s alone, and as a follower if the lease may be free.
    Lease,
    /// Searches for due rows: at the poll interval, at least once a second as a follower, and soon after an enqueue whose
    /// commit may notify nobody.
    Poll,
    /// Listens for commits as the leader, and 10 s after a failure again.
    Listen,
    /// Counts the rows for health and the gauges: every 10 s, and a second after a failure. The leader also registers its
    /// virtual host, and shares its count of the delayed rows: if that has changed, and otherwise once a minute.
    Survey,
    /// Counts the dead rows: 2 s after enough polls, and every 10 s while they are many.
    CountDeadRows,
    /// Applies the deadlines of groups and waits, refills keys and deletes old statuses as the leader: every 10 s, or every ten poll
    /// intervals if that is shorter.
    Sweep,
    /// Frees the keys of ended jobs and deletes expired rows of `queuey_once` as the leader, every 10 s.
    DeleteKeys,
}

/// The time at which a duty is next due.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Next {
    AtOnce,
    AsUsual,
    /// After [`LONG_INTERVAL`].
    Late,
}

/// The events that change the pause of a duty.
#[derive(Default)]
pub(super) struct Cues {
    /// Brings a follower's claim forward.
    pub(super) lease_may_be_free: Notify,
    /// Brings the next survey forward.
    pub(super) survey_soon: Notify,
    /// Restarts the pause of a leader's poll.
    pub(super) has_polled: Notify,
}

impl Duty {
    fn is_of(self, role: Role) -> bool {
        role != Role::Follower || !matches!(self, Duty::Listen | Duty::Sweep | Duty::DeleteKeys)
    }
}

impl Engine {
    /// Performs all duties until the future is dropped.
    pub(super) async fn perform_duties(&self, check: &CheckReporter) {
        let repeat = |duty| self.repeat(duty, check);
        tokio::join!(
            repeat(Duty::Lease),
            repeat(Duty::Poll),
            repeat(Duty::Listen),
            repeat(Duty::Survey),
            repeat(Duty::CountDeadRows),
            repeat(Duty::Sweep),
            repeat(Duty::DeleteKeys),
        );
    }

    /// Returns `false` if the database or the options leave a duty out.
    fn has(&self, duty: Duty) -> bool {
        match duty {
            Duty::Lease => self.pool.locks_rows(),
            Duty::Listen => self.can_listen(),
            Duty::CountDeadRows => self.pool.counts_dead_rows(),
            Duty::Poll | Duty::Survey | Duty::Sweep | Duty::DeleteKeys => true,
        }
    }

    async fn repeat(&self, duty: Duty, check: &CheckReporter) {
        if !self.has(duty) {
            return;
        }
        if duty != Duty::Survey {
            self.until_role(|role| role != Role::Standby).await;
        }
        // The first batch is a poll too. A process that only enqueues a job and exits should begin no sweep.
        match duty {
            Duty::Sweep => self.pause_of(duty).await,
            Duty::Poll => self.pause_within_role(duty, Next::AsUsual).await,
            _ => {}
        }
        loop {
            self.until_role(|role| duty.is_of(role)).await;
            let next = Box::pin(self.perform(duty, check)).await;
            self.pause_within_role(duty, next).await;
        }
    }

    async fn perform(&self, duty: Duty, check: &CheckReporter) -> Next {
        match duty {
            Duty::Lease => self.claim().await,
            Duty::Poll => self.poll_for_rows().await,
            Duty::Listen => self.listen_until_following().await,
            Duty::Survey => self.report_condition(check).await,
            Duty::CountDeadRows => self.count_dead_rows().await,
            Duty::Sweep => self.sweep_statuses().await,
            Duty::DeleteKeys => self.delete_expired_keys().await,
        }
    }

    async fn pause_within_role(&self, duty: Duty, next: Next) {
        let role = self.role();
        let pausing = async {
            match next {
                Next::AtOnce => {}
                Next::AsUsual => self.pause_of(duty).await,
                Next::Late => sleep(LONG_INTERVAL).await,
            }
        };
        tokio::select! {
            biased;
            () = pausing => {}
            () = self.until_role(|new| new != role) => {}
        }
    }

    /// Waits for the usual interval of a duty.
    async fn pause_of(&self, duty: Duty) {
        let follows = self.role() == Role::Follower;
        match duty {
            Duty::Lease if follows => self.state.cues.lease_may_be_free.notified().await,
            Duty::Lease => sleep(RENEWAL_INTERVAL).await,
            Duty::Poll if follows => self.pause_of_follower().await,
            Duty::Poll => self.pause_of_leader().await,
            Duty::Survey => {
                sleep(MIN_SURVEY_INTERVAL).await;
                let rest = LONG_INTERVAL - MIN_SURVEY_INTERVAL;
                let _ = timeout(rest, self.state.cues.survey_soon.notified()).await;
            }
            Duty::CountDeadRows => sleep(COUNT_INTERVAL).await,
            Duty::Sweep => sleep(LONG_INTERVAL.min(self.poll_interval.saturating_mul(POLLS_PER_SWEEP))).await,
            Duty::Listen | Duty::DeleteKeys => sleep(LONG_INTERVAL).await,
        }
    }

    async fn pause_of_follower(&self) {
        let first_check =
            if self.state.leader_hears.load(Relaxed) { FIRST_CHECK_OF_HEARD } else { FIRST_CHECK };
        self.stream.until_next_check(self.poll_interval.min(MAX_FOLLOWER_INTERVAL), first_check).await;
    }

    /// Waits until the main task has rested for the interval. Each of its batches is a poll.
    async fn pause_of_leader(&self) {
        loop {
            let hears = self.state.leader_hears.load(Relaxed);
            tokio::select! {
                biased;
                () = self.state.cues.has_polled.notified() => {}
                () = sleep(self.poll_interval), if hears => return,
                () = self.stream.until_next_check(self.poll_interval, FIRST_CHECK), if !hears => return,
            }
        }
    }
}
