//! The rules by which jobs take and free the places of a key. Pure: the time is a field.
//!
//! A key lists its *places*, and keeps no counter, so freeing a place twice changes nothing. A run has a place for as
//! long as its lease. A job on the broker has a *reservation*, which only keeps the held jobs back. The limit depends
//! on the runs alone.

use std::{collections::BTreeMap, fmt::Write};

use uuid::Uuid;

use crate::status::job_row::{NEVER, RunKey};

/// Shortest and longest time for which a reservation waits for its job, which a purge may have removed.
const PATIENCE_MS: (i64, i64) = (30_000, 3_600_000);

/// Longest time between two checks of a key that has jobs.
const CHECK_INTERVAL_MS: i64 = 60_000;

/// The number of a run in a reservation.
const RESERVED: i64 = 0;

/// A locked row of `queuey_limits`, without its names.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct KeyRow {
    /// The limit of the job type, as the latest start knew it.
    pub(crate) job_limit: u32,
    /// The limit that replaces it, if any.
    pub(crate) own_limit: Option<u32>,
    /// False only if the key has no held row.
    pub(crate) has_held: bool,
    /// Lifetime of new reservations. It follows the wait on the broker, or a slow queue would draw in the held jobs.
    pub(crate) patience: i64,
    /// The start and the end of each place, by the job's id and the number of its run.
    pub(crate) places: BTreeMap<RunKey, (i64, i64)>,
    /// Time at which a sweep visits the key.
    pub(crate) check_at: i64,
    pub(crate) now: i64,
}

impl KeyRow {
    /// Reads the column `places`.
    pub(crate) fn parse_places(text: &str) -> BTreeMap<RunKey, (i64, i64)> {
        let parse = |place: &str| {
            let (id, numbers) = place.split_once(':')?;
            let mut numbers = numbers.split(':').map_while(|number| number.parse().ok());
            Some(((id.parse().ok()?, numbers.next()?), (numbers.next()?, numbers.next()?)))
        };
        text.split(' ').filter_map(parse).collect()
    }

    pub(crate) fn format_places(&self) -> String {
        let mut text = String::new();
        for ((id, run), (since, until)) in &self.places {
            let _ = write!(text, "{id}:{run}:{since}:{until} ");
        }
        text
    }

    /// Frees the places whose time is over. Call this before the other rules.
    pub(crate) fn expire(&mut self) {
        let (now, mut patience) = (self.now, self.patience);
        self.places.retain(|(_, run), (since, until)| {
            if *until <= now && *run == RESERVED {
                patience = patience.max(until.saturating_sub(*since).saturating_mul(2));
            }
            *until > now
        });
        self.patience = patience.clamp(PATIENCE_MS.0, PATIENCE_MS.1);
    }

    pub(crate) fn limit(&self) -> u32 {
        self.own_limit.unwrap_or(self.job_limit)
    }

    /// Returns the number of further jobs that may go to the broker.
    pub(crate) fn room(&self) -> usize {
        (self.limit() as usize).saturating_sub(self.count(|_| true))
    }

    pub(crate) fn running(&self) -> usize {
        self.count(|(_, run)| run != RESERVED)
    }

    /// Gives a run its place if fewer other jobs run than the limit allows, and returns `true` then. A job that has not
    /// had its turn must also leave the places to the reserved and the held jobs.
    pub(crate) fn start(&mut self, job_id: Uuid, run: RunKey, lease: i64, has_had_turn: bool) -> bool {
        let reservation = self.places.remove(&(job_id, RESERVED));
        if let Some((since, _)) = reservation {
            self.patience = (self.now - since).saturating_mul(2).clamp(PATIENCE_MS.0, PATIENCE_MS.1);
        }
        let has_turn = has_had_turn || reservation.is_some() || (!self.has_held && self.room() > 0);
        let may_start =
            has_turn && self.count(|(id, other)| id != run.0 && other != RESERVED) < self.limit() as usize;
        if may_start {
            self.places.insert(run, (self.now, self.now + lease));
        }
        may_start
    }

    /// Extends the place of a run, or frees it with a `lease` of zero. The newest run of a job regains an expired place.
    pub(crate) fn renew(&mut self, run: RunKey, lease: i64, is_newest: bool) {
        if (self.places.remove(&run).is_some() || is_newest) && lease > 0 {
            self.places.insert(run, (self.now, self.now + lease));
        }
    }

    /// Reserves a place for a job that has come due, unless it must be held. Returns `true` if the job has a place.
    pub(crate) fn admit(&mut self, job_id: Uuid) -> bool {
        let has_place = self.places.range((job_id, 0)..=(job_id, i64::MAX)).next().is_some();
        if !has_place && (self.has_held || self.room() == 0) {
            self.has_held = true;
            return false;
        }
        self.reserve(job_id);
        true
    }

    pub(crate) fn reserve(&mut self, job_id: Uuid) {
        self.places.insert((job_id, RESERVED), (self.now, self.now + self.patience));
    }

    /// Keeps the reservation of a job, if it has one, until the job returns after `delay`.
    pub(crate) fn postpone(&mut self, job_id: Uuid, delay: i64) {
        if let Some(times) = self.places.get_mut(&(job_id, RESERVED)) {
            *times = (self.now + delay, self.now + delay + self.patience);
        }
    }

    pub(crate) fn unreserve(&mut self, job_id: Uuid) {
        self.places.remove(&(job_id, RESERVED));
    }

    /// Returns `true` if the row says nothing that a new row wouldn't.
    pub(crate) fn is_idle(&self) -> bool {
        self.places.is_empty() && !self.has_held && self.own_limit.is_none()
    }

    /// Chooses the time of the next check. The column has an index, so most changes should leave it alone.
    pub(crate) fn schedule(&mut self) {
        let ends = self.places.values().map(|(_, until)| *until).filter(|_| self.has_held);
        let needed = match self.has_held {
            true if self.room() > 0 => self.now,
            false if self.places.is_empty() && self.own_limit.is_some() => NEVER,
            _ => ends.fold(self.now + CHECK_INTERVAL_MS, i64::min),
        };
        if self.check_at <= self.now || needed < self.check_at {
            self.check_at = needed;
        }
    }

    /// Counts the jobs that have a place which `matches`.
    fn count(&self, matches: impl Fn(RunKey) -> bool) -> usize {
        let mut last = None;
        self.places.keys().filter(|place| matches(**place) && last.replace(place.0) != Some(place.0)).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEASE: i64 = 1_000;
    const JOBS: [Uuid; 3] = [Uuid::from_u128(1), Uuid::from_u128(2), Uuid::from_u128(3)];

    fn key(job_limit: u32) -> KeyRow {
        at(KeyRow { job_limit, ..KeyRow::default() }, 0)
    }

    /// Returns the row as a later transaction reads it.
    fn at(key: KeyRow, now: i64) -> KeyRow {
        let mut key = KeyRow { now, places: KeyRow::parse_places(&key.format_places()), ..key };
        key.expire();
        key
    }

    fn start(key: &mut KeyRow, job: usize, run: i64) -> bool {
        key.start(JOBS[job], (JOBS[job], run), LEASE, true)
    }

    #[test]
    fn a_second_release_frees_no_second_place() {
        let key = &mut key(1);
        assert!(start(key, 0, 1));
        key.renew((JOBS[0], 1), 0, true);
        assert!(start(key, 1, 1));
        key.renew((JOBS[0], 1), 0, true);
        assert!(!start(key, 2, 1));
    }

    #[test]
    fn a_superseded_run_keeps_its_place_after_the_newer_run_has_ended() {
        let mut key = key(1);
        assert!(start(&mut key, 0, 1) && start(&mut key, 0, 2));
        key.renew((JOBS[0], 2), 0, true);
        key = at(key, LEASE - 1);
        key.renew((JOBS[0], 1), LEASE, false);
        assert!(!start(&mut at(key.clone(), LEASE), 1, 1));
        assert!(start(&mut at(key, 2 * LEASE), 1, 1));
    }

    #[test]
    fn a_new_job_takes_no_place_from_a_reserved_or_a_held_job() {
        let may_start = |key: &KeyRow| key.clone().start(JOBS[2], (JOBS[2], 1), LEASE, false);
        let mut key = key(1);
        assert!(may_start(&key) && key.admit(JOBS[0]) && !may_start(&key) && !key.admit(JOBS[1]));
        key.unreserve(JOBS[0]);
        assert!(!may_start(&key) && start(&mut key, 2, 1));
    }

    #[test]
    fn a_day_without_a_worker_draws_few_jobs_onto_the_broker() {
        let (mut key, mut released) = (KeyRow { has_held: true, ..key(1) }, 0);
        for now in (0..86_400_000).step_by(10_000) {
            key = at(key, now);
            if key.room() > 0 {
                released += 1;
                key.reserve(Uuid::from_u128(released));
            }
        }
        assert_eq!(released, 30);
        key.reserve(JOBS[0]);
        assert!(start(&mut key, 0, 1) && key.patience == PATIENCE_MS.0);
    }
}
