//! Decides which jobs may start. Pure: the time is an argument.

use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    time::Duration,
};

use tokio::time::Instant;
use uuid::Uuid;

use super::{
    message::{Decision, Grant, KeyLimit, LEASE, Request},
    window::{Quota, Window},
};
use crate::{Rate, clock};

/// Key of the queue's own limit.
const QUEUE_KEY: u64 = 0;

/// Maximum time for which a queue's unused rate accumulates. It makes up for late requests.
const MAX_CATCH_UP: Duration = Duration::from_millis(100);

/// Maximum number of entries in all windows. Beyond it, jobs wait until entries expire.
const MAX_ENTRIES: usize = 1_000_000;

/// The current time on the monotonic clock, and in milliseconds since the Unix epoch.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Now {
    pub(crate) at: Instant,
    pub(crate) ms: u64,
}

/// The permits in use, for all limits of one queue.
pub(super) struct Ledger {
    created_at: Instant,
    windows: HashMap<u64, Window>,
    /// Number of entries in `windows` at the last sweep.
    entries: usize,
    /// Unreported grants, the oldest first.
    leases: VecDeque<Lease>,
    /// Time of the queue's next evenly spaced start.
    next_start: Instant,
}

/// The permits of one request.
struct Lease {
    id: Uuid,
    ends_at: Instant,
    /// Number of permits, by key and period.
    permits: BTreeMap<(u64, Duration), usize>,
}

impl Ledger {
    pub(super) fn new(now: Instant) -> Self {
        Ledger {
            created_at: now,
            windows: HashMap::new(),
            entries: 0,
            leases: VecDeque::new(),
            next_start: now,
        }
    }

    /// Decides on each job of a request. Also returns the grants that the next leader must count.
    pub(super) fn decide(&mut self, request: &Request, now: Now) -> (Vec<Decision>, Vec<Grant>) {
        self.expire_leases(now.at);
        let mut lease = Lease { id: request.id, ends_at: now.at + LEASE, permits: BTreeMap::new() };
        let decisions =
            request.jobs.iter().map(|job| self.decide_job(request.rate, *job, &mut lease, now.at));
        let decisions = decisions.collect();
        let grants = lease.permits.iter().map(|(&(key, period), &count)| Grant {
            key,
            count,
            until_ms: now.ms + clock::millis(LEASE + period),
        });
        let grants: Vec<_> = grants.collect();
        self.leases.extend((!grants.is_empty()).then_some(lease));
        (decisions, grants)
    }

    /// Returns the time until the queue may start its next job. `rate` is `None` if only jobs have limits.
    pub(super) fn queue_wait(&mut self, rate: Option<Rate>, now: Instant) -> Duration {
        if self.entries >= MAX_ENTRIES {
            return LEASE;
        }
        let Some(rate) = rate else { return Duration::ZERO };
        // A former, lower rate may have set a later time.
        self.next_start = self.next_start.min(now + rate.duration_of(1));
        let free_at = self.window(QUEUE_KEY).full_until(Quota::smallest(rate), now);
        free_at.unwrap_or(now).max(self.next_start).saturating_duration_since(now)
    }

    /// Ends a lease. Its permits count for a period from `now` if they were `used`, and are otherwise free.
    pub(super) fn end_lease(&mut self, id: Uuid, used: bool, now: Instant) {
        let at = self.leases.iter().position(|lease| lease.id == id);
        let Some(lease) = at.and_then(|at| self.leases.remove(at)) else { return };
        for ((key, period), count) in lease.permits {
            let window = self.window(key);
            window.leased -= count;
            if used {
                window.add_used(count, now.min(lease.ends_at) + period);
            } else if key == QUEUE_KEY {
                self.next_start = self.next_start.min(now);
            }
        }
    }

    /// Counts the grants of another leader.
    pub(super) fn load(&mut self, grants: &[Grant], now: Now) {
        for grant in grants.iter().filter(|grant| grant.until_ms > now.ms) {
            let left = Duration::from_millis(grant.until_ms - now.ms).min(clock::FAR_FUTURE);
            self.window(grant.key).add_used(grant.count.min(MAX_ENTRIES), now.at + left);
        }
    }

    /// Forgets the keys that are idle.
    pub(super) fn sweep(&mut self, now: Instant) {
        self.expire_leases(now);
        let second = (now - self.created_at).as_secs();
        self.entries = 0;
        self.windows.retain(|_, window| {
            let entries = window.sweep(now, second);
            self.entries += entries;
            entries > 0
        });
    }

    /// Adds the permits of the queue and of the job's key to `lease`, if both are free.
    fn decide_job(
        &mut self,
        rate: Option<Rate>,
        job: Option<KeyLimit>,
        lease: &mut Lease,
        now: Instant,
    ) -> Decision {
        let own = job.map(|job| (job.key, Quota::whole(job.rate)));
        if let Some((key, quota)) = own
            && let Some(window) = self.windows.get_mut(&key)
            && window.full_until(quota, now).is_some()
        {
            return Decision::Defer(window.defer(quota, now, (now - self.created_at).as_secs()));
        }
        if !self.queue_wait(rate, now).is_zero() {
            return Decision::Wait;
        }
        if let Some(rate) = rate {
            let earliest = now.checked_sub(MAX_CATCH_UP).unwrap_or(now);
            self.next_start = self.next_start.max(earliest) + rate.duration_of(1);
        }
        for (key, quota) in own.into_iter().chain(rate.map(|rate| (QUEUE_KEY, Quota::smallest(rate)))) {
            self.window(key).leased += 1;
            *lease.permits.entry((key, quota.period)).or_default() += 1;
        }
        Decision::Start
    }

    /// Counts the permits of expired leases as used, because their workers may have crashed before the report.
    fn expire_leases(&mut self, now: Instant) {
        while let Some(lease) = self.leases.front().filter(|lease| lease.ends_at <= now) {
            self.end_lease(lease.id, true, now);
        }
    }

    fn window(&mut self, key: u64) -> &mut Window {
        self.windows.entry(key).or_default()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_limit_holds_with_late_starts_lost_reports_and_new_leaders(
            count in 1..30_usize,
            is_keyed: bool,
            steps in prop::collection::vec((0..300_u64, 1..20_usize, 0..1_000_u64, 0..10_u8), 1..100),
        ) {
            let (rate, began): (Rate, _) = (format!("{count}/s").parse().unwrap(), Instant::now());
            let (mut ledger, mut ms) = (Ledger::new(began), 0);
            let (mut records, mut starts, mut reports) = (Vec::new(), Vec::new(), Vec::<(u64, Uuid)>::new());
            for (pause, jobs, latency, fault) in steps {
                ms += pause;
                let now = Now { at: began + Duration::from_millis(ms), ms };
                for (_, id) in reports.extract_if(.., |(at, _)| *at <= ms) {
                    ledger.end_lease(id, true, now.at);
                }
                if fault == 0 {
                    ledger = Ledger::new(now.at);
                    ledger.load(&records, now);
                }
                ledger.sweep(now.at);
                let jobs = vec![is_keyed.then(|| KeyLimit::new("job", "key", rate)); jobs];
                let request = Request { id: Uuid::now_v7(), rate: (!is_keyed).then_some(rate), jobs };
                let (decisions, grants) = ledger.decide(&request, now);
                records.extend(grants);
                starts.extend(decisions.iter().filter(|one| **one == Decision::Start).map(|_| ms + latency));
                reports.extend((fault != 1).then_some((ms + latency, request.id)));
            }
            starts.sort_unstable();
            prop_assert!(!starts.is_empty());
            prop_assert!(starts.windows(count + 1).all(|run| run[count] - run[0] >= 1_000), "{starts:?}");
            ledger.sweep(began + Duration::from_secs(10_000));
            prop_assert!(ledger.windows.is_empty());
        }
    }
}
