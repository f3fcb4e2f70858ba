//! The rules by which jobs take and free the places of a key. Pure: the time is a field.
//!
//! A key lists its *places*, and keeps no counter, so freeing a place twice changes nothing. A run has a place for as
//! long as its lease. A job on the broker has a *reservation*, which only keeps the held jobs back. The limit depends
//! on the runs alone.
//!
//! A reserved job may be unable to start, because its queue is paused or its rate is used up. It then keeps back only
//! the jobs of its own [`Line`]. If it arrives after another job has taken its place, its next reservation is *firm*:
//! it keeps all lines back, because the job could otherwise lose each place.
//!
//! An expired reservation remains as a *late* one, which keeps nothing back. It measures the trip of its job. A line
//! that is late for a firm reservation gets no further one until one of its jobs arrives, so a paused queue stops the
//! other lines only once.

use std::{collections::BTreeMap, fmt::Write};

use uuid::Uuid;

use crate::{
    outbox::held::{LINES, Line},
    status::job_row::{NEVER, RunKey},
};

/// Shortest and longest time for which a reservation waits for its job, which a purge may have removed.
const PATIENCE_MS: (i64, i64) = (30_000, 3_600_000);

/// Time for which a reservation also keeps the other lines back.
const FRESH_MS: i64 = 2_000;

/// Shortest and longest time between two checks of a key that has jobs.
const CHECK_INTERVAL_MS: (i64, i64) = (1_000, 60_000);

/// Time between two checks whether a postponed job has ended. An application's transaction locks no key.
const POSTPONED_CHECK_MS: i64 = 5_000;

/// Maximum number of a line's ended jobs that are on the broker. A cancelled backlog would otherwise fill the queue.
pub(super) const MAX_LEAVING: usize = 64;

/// Maximum number of a key's late reservations, besides firm ones.
const MAX_LATE: usize = 64;

/// The numbers in place of a run: of a reservation, of an ended job on its way to a worker, and of a late reservation.
const RESERVED: i64 = 0;
const LEAVING: i64 = -1;
const LATE: i64 = -2;

/// The way in which a delivery has reached its worker.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Arrival {
    /// The job has not had its turn, so it leaves the places to the reserved and the held jobs.
    First(Line),
    /// Such a job has used a permit of a rate, so it leaves only the fresh and the firm reservations alone. Newcomers that
    /// were held beside an empty place would use up the rate, and none would run.
    Permitted(Line),
    /// The job has had its turn, so it leaves only the firm reservations of other lines alone.
    Return(Line),
    Redelivery,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Place {
    since: i64,
    until: i64,
    /// Zero for a run.
    line: Line,
    is_firm: bool,
}

/// A locked row of `queuey_limits`, without its names.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct KeyRow {
    /// The limit of the job type, as the latest start knew it.
    pub(crate) job_limit: u32,
    /// The limit that replaces it, if any.
    pub(crate) own_limit: Option<u32>,
    /// The line at each position, or zero if the position has no held row.
    pub(crate) lines: [Line; LINES],
    /// Lifetime of new reservations. It follows the wait on the broker, or a slow queue would draw in the held jobs.
    pub(crate) patience: i64,
    /// The places, by the job's id and the number of its run.
    pub(crate) places: BTreeMap<RunKey, Place>,
    /// Time at which a sweep visits the key.
    pub(crate) check_at: i64,
    pub(crate) now: i64,
}

impl KeyRow {
    /// Reads the columns `held_lines` and `places`.
    pub(crate) fn with_texts(mut self, [lines, places]: [&str; 2]) -> Self {
        let parse = |place: &str| {
            let (id, numbers) = place.split_once(':')?;
            let mut numbers = numbers.split(':').map_while(|number| number.parse::<i64>().ok());
            let [run, since, until, line, firm] = [(); 5].map(|()| numbers.next());
            Some((
                (id.parse().ok()?, run?),
                Place {
                    since: since?,
                    until: until?,
                    line: line?.try_into().ok()?,
                    is_firm: firm == Some(1),
                },
            ))
        };
        self.places = places.split(' ').filter_map(parse).collect();
        let mut lines = lines.split(' ').map(|line| line.parse().unwrap_or(0));
        KeyRow { lines: [(); LINES].map(|()| lines.next().unwrap_or(0)), ..self }
    }

    /// Returns those columns. The first is empty if no job is held.
    pub(crate) fn texts(&self) -> [String; 2] {
        let mut places = String::new();
        for ((id, run), Place { since, until, line, is_firm }) in &self.places {
            let _ = write!(places, "{id}:{run}:{since}:{until}:{line}:{} ", u8::from(*is_firm));
        }
        let lines = self.lines.iter().filter(|_| self.has_held()).map(Line::to_string);
        [Vec::from_iter(lines).join(" "), places]
    }

    /// Frees the places whose time is over. Call this before the other rules.
    pub(crate) fn expire(&mut self) {
        let now = self.now;
        let expired =
            Vec::from_iter(self.places.iter().filter(|(_, it)| it.until <= now).map(|(run, it)| (*run, *it)));
        self.places.retain(|_, place| place.until > now);
        let mut room = MAX_LATE.saturating_sub(self.count(|(_, run), _| run == LATE));
        for ((id, run), place) in
            expired.into_iter().filter(|((_, run), _)| [RESERVED, LEAVING].contains(run))
        {
            self.patience = self.patience.max(place.until.saturating_sub(place.since).saturating_mul(2));
            if run == RESERVED && (place.is_firm || room > 0) {
                self.places.insert((id, LATE), Place { until: now + PATIENCE_MS.1, ..place });
                room = room.saturating_sub(1);
            }
        }
        self.patience = self.patience.clamp(PATIENCE_MS.0, PATIENCE_MS.1);
    }

    pub(crate) fn limit(&self) -> u32 {
        self.own_limit.unwrap_or(self.job_limit)
    }

    pub(crate) fn has_held(&self) -> bool {
        self.lines != [0; LINES]
    }

    /// Returns the number of further jobs of a line that may go to the broker.
    pub(crate) fn room(&self, line: Line) -> usize {
        let taken = self.count(|(_, run), place| {
            run > RESERVED
                || (run == RESERVED && (place.line == line || place.is_firm || self.is_fresh(place)))
        });
        (self.limit() as usize).saturating_sub(taken)
    }

    pub(crate) fn running(&self) -> usize {
        self.count(|(_, run), _| run > RESERVED)
    }

    pub(crate) fn leaving(&self, line: Line) -> usize {
        self.count(|(_, run), place| run == LEAVING && place.line == line)
    }

    /// Returns the time since the job went to the broker, or `None` if it has no reservation.
    pub(crate) fn trip_ms(&self, job_id: Uuid) -> Option<i64> {
        [RESERVED, LATE].iter().find_map(|kind| Some(self.now - self.places.get(&(job_id, *kind))?.since))
    }

    /// Gives a run its place if fewer other jobs run than the limit allows, and returns `true` then.
    pub(crate) fn start(&mut self, job_id: Uuid, run: RunKey, lease: i64, arrival: Arrival) -> bool {
        let reservation = self.places.remove(&(job_id, RESERVED));
        if let Some(Place { since, .. }) = reservation {
            self.patience = (self.now - since).saturating_mul(2).clamp(PATIENCE_MS.0, PATIENCE_MS.1);
        }
        if let Arrival::Return(line) = arrival {
            // The line's queue moves, so its late jobs may have been purged.
            let late = self.places.iter_mut().filter(|((_, run), place)| *run == LATE && place.line == line);
            late.for_each(|(_, place)| place.is_firm = false);
        }
        let (has_turn, line) = match arrival {
            Arrival::First(line) if reservation.is_none() => (self.is_open_to(line), None),
            // A held job that has room gets its reservation at the end of this transaction.
            Arrival::Permitted(line) if reservation.is_none() => {
                (self.held_lines().all(|held| self.room(held) == 0), Some(line))
            }
            Arrival::Return(line) if reservation.is_none() => (true, Some(line)),
            _ => (true, None),
        };
        let is_new = matches!(arrival, Arrival::Permitted(_));
        let is_kept = |place: &Place| {
            line.is_some_and(|line| place.is_firm && line != place.line || is_new && self.is_fresh(place))
        };
        let taken = self.count(|(id, other), place| {
            id != run.0 && (other > RESERVED || other == RESERVED && is_kept(place))
        });
        let may_start = has_turn && taken < self.limit() as usize;
        if may_start {
            self.take(run, lease, 0);
        }
        may_start
    }

    /// Extends the place of a run, or frees it with a `lease` of zero. The newest run of a job regains an expired place.
    pub(crate) fn renew(&mut self, run: RunKey, lease: i64, is_newest: bool) {
        if (self.places.remove(&run).is_some() || is_newest) && lease > 0 {
            self.take(run, lease, 0);
        }
    }

    /// Reserves a place for a job that has come due, and returns `true`, unless the job must be held.
    pub(crate) fn admit(&mut self, job_id: Uuid, line: Line) -> bool {
        let is_admitted = self.places.contains_key(&(job_id, RESERVED)) || self.is_open_to(line);
        if is_admitted {
            self.take((job_id, RESERVED), self.patience, line);
        }
        is_admitted
    }

    /// Records that a job of a line is held, and returns the position of that line.
    pub(crate) fn hold(&mut self, line: Line) -> usize {
        let find = |wanted| self.lines.iter().position(|own| *own == wanted);
        let Some(position) = find(line).or_else(|| find(0)) else { return line as usize % LINES };
        self.lines[position] = line;
        position
    }

    /// Lets a held job go to the broker if it has room there, and returns `true` then. An ended job takes no place.
    pub(crate) fn release(
        &mut self,
        job_id: Uuid,
        line: Line,
        has_ended: bool,
        claim_ms: Option<i64>,
    ) -> bool {
        if has_ended && self.leaving(line) < MAX_LEAVING {
            self.take((job_id, LEAVING), self.patience, line);
        } else if !has_ended && self.room(line) > 0 {
            let is_late =
                self.count(|(_, run), place| run == LATE && place.is_firm && place.line == line) > 0;
            let claim_ms = claim_ms.filter(|_| !is_late);
            let until = self.now + self.patience.max(claim_ms.unwrap_or(0));
            self.places.insert(
                (job_id, RESERVED),
                Place { since: self.now, until, line, is_firm: claim_ms.is_some() },
            );
        } else {
            return false;
        }
        true
    }

    /// Keeps the reservation of a job, if it has one, until the job returns after `delay`. It is no longer firm. The
    /// patience bounds that time, because the jobs that have caused a long delay may never use their permits.
    pub(crate) fn postpone(&mut self, job_id: Uuid, delay: i64) {
        let delay = delay.min(self.patience);
        for (_, place) in
            self.places.range_mut((job_id, LATE)..=(job_id, RESERVED)).filter(|(run, _)| run.1 != LEAVING)
        {
            *place = Place {
                since: self.now + delay,
                until: self.now + delay + self.patience,
                is_firm: false,
                ..*place
            };
        }
    }

    /// Returns the jobs whose reservations are [postponed](Self::postpone).
    pub(crate) fn postponed(&self) -> impl Iterator<Item = Uuid> {
        self.places.iter().filter(|(_, place)| place.since > self.now).map(|((id, _), _)| *id)
    }

    /// Records that a job no longer waits on the broker.
    pub(crate) fn unreserve(&mut self, job_id: Uuid) {
        for kind in [RESERVED, LEAVING, LATE] {
            self.places.remove(&(job_id, kind));
        }
    }

    /// Returns `true` if the row says nothing that a new row wouldn't.
    pub(crate) fn is_idle(&self) -> bool {
        self.places.is_empty() && !self.has_held() && self.own_limit.is_none()
    }

    /// Chooses the time of the next check. The column has an index, so most changes should leave it alone.
    pub(crate) fn schedule(&mut self) {
        let blocks_others =
            |place: &Place| place.line != 0 && self.held_lines().any(|line| line != place.line);
        let end = |place: &Place| match place.since + FRESH_MS {
            _ if place.since > self.now + POSTPONED_CHECK_MS => self.now + POSTPONED_CHECK_MS,
            stale if stale > self.now && blocks_others(place) => stale.min(place.until),
            _ => place.until,
        };
        let ends = self.places.values().map(end).filter(|_| self.has_held());
        let needed = if self.held_lines().any(|line| self.room(line) > 0) {
            self.now + CHECK_INTERVAL_MS.0
        } else if !self.has_held() && self.places.is_empty() && self.own_limit.is_some() {
            NEVER
        } else {
            ends.fold(self.now + CHECK_INTERVAL_MS.1, i64::min)
        };
        if self.check_at <= self.now || needed < self.check_at {
            self.check_at = needed;
        }
    }

    fn is_fresh(&self, place: &Place) -> bool {
        (0..FRESH_MS).contains(&(self.now - place.since))
    }

    fn held_lines(&self) -> impl Iterator<Item = Line> {
        self.lines.into_iter().filter(|line| *line != 0)
    }

    /// Returns `true` if a line has room, and no held job could use it.
    fn is_open_to(&self, line: Line) -> bool {
        self.held_lines().all(|held| held != line && self.room(held) == 0) && self.room(line) > 0
    }

    fn take(&mut self, run: RunKey, lifetime: i64, line: Line) {
        self.places.insert(run, Place { since: self.now, until: self.now + lifetime, line, is_firm: false });
    }

    /// Counts the jobs that have a place which `matches`.
    fn count(&self, matches: impl Fn(RunKey, &Place) -> bool) -> usize {
        let mut last = None;
        self.places
            .iter()
            .filter(|(run, place)| matches(**run, place) && last.replace(run.0) != Some(run.0))
            .count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEASE: i64 = 1_000;
    const JOBS: [Uuid; 3] = [Uuid::from_u128(1), Uuid::from_u128(2), Uuid::from_u128(3)];

    fn key(job_limit: u32) -> KeyRow {
        at(&KeyRow { job_limit, ..KeyRow::default() }, 0)
    }

    /// Returns the row as a later transaction reads it.
    fn at(key: &KeyRow, now: i64) -> KeyRow {
        let mut key = KeyRow { now, ..key.clone() }.with_texts(key.texts().each_ref().map(String::as_str));
        key.expire();
        key
    }

    fn start(key: &mut KeyRow, job: usize, run: i64) -> bool {
        key.start(JOBS[job], (JOBS[job], run), LEASE, Arrival::Redelivery)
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
        key = at(&key, LEASE - 1);
        key.renew((JOBS[0], 1), LEASE, false);
        assert!(!start(&mut at(&key, LEASE), 1, 1));
        assert!(start(&mut at(&key, 2 * LEASE), 1, 1));
    }

    #[test]
    fn a_new_job_takes_no_place_from_a_reserved_or_a_held_job() {
        let may_start =
            |key: &KeyRow, line| key.clone().start(JOBS[2], (JOBS[2], 1), LEASE, Arrival::First(line));
        let mut key = key(1);
        assert!(may_start(&key, 1) && key.admit(JOBS[0], 1) && !may_start(&key, 2) && !key.admit(JOBS[1], 1));
        key.hold(1);
        assert!(!may_start(&at(&key, FRESH_MS), 1) && may_start(&at(&key, FRESH_MS), 2));
        key.unreserve(JOBS[0]);
        assert!(!may_start(&key, 1) && !may_start(&key, 2) && start(&mut key, 2, 1));
    }

    #[test]
    fn a_new_job_with_a_permit_takes_only_the_place_of_an_old_or_postponed_reservation() {
        let may_start = |key: &KeyRow| key.clone().start(JOBS[1], (JOBS[1], 1), LEASE, Arrival::Permitted(1));
        let mut key = key(1);
        assert!(key.admit(JOBS[0], 1) && !may_start(&key) && may_start(&at(&key, FRESH_MS)));
        key.postpone(JOBS[0], 8_000);
        assert!(may_start(&key));
        key.hold(1);
        key.unreserve(JOBS[0]);
        assert!(!may_start(&key));
    }

    #[test]
    fn long_delays_of_a_rate_let_the_next_job_try_after_a_time_that_doubles() {
        let (mut key, mut minutes) = (key(1), Vec::new());
        for minute in 0..60 {
            key = at(&key, minute * 60_000);
            let id = Uuid::from_u64_pair(1, minute.unsigned_abs());
            if key.release(id, 1, false, None) {
                key.postpone(id, 3_600_000);
                minutes.push(minute);
            }
        }
        assert_eq!(minutes, [0, 1, 3, 7, 15, 31]);
    }

    #[test]
    fn a_postponed_reservation_keeps_only_its_own_line_back() {
        let mut key = key(1);
        assert!(key.release(JOBS[0], 1, false, Some(30_000)) && at(&key, FRESH_MS).room(2) == 0);
        key.postpone(JOBS[0], 8_000);
        assert_eq!([1, 2].map(|line| at(&key, FRESH_MS).room(line)), [0, 1]);
    }

    #[test]
    fn a_line_whose_job_was_purged_gets_firm_reservations_once_another_has_arrived() {
        let is_firm = |key: &KeyRow| {
            let mut key = key.clone();
            key.release(JOBS[2], 1, false, Some(30_000)) && at(&key, key.now + FRESH_MS).room(2) == 0
        };
        let mut key = key(1);
        key.release(JOBS[0], 1, false, Some(30_000));
        key = at(&key, 30_000);
        assert!(!is_firm(&key) && key.start(JOBS[1], (JOBS[1], 1), LEASE, Arrival::Return(1)));
        assert!(is_firm(&at(&key, 30_000 + LEASE)));
    }

    #[test]
    fn further_job_types_share_the_lines() {
        let mut key = key(1);
        assert_eq!(
            Vec::from_iter((1..=10).chain([3]).map(|line| key.hold(line))),
            [0, 1, 2, 3, 4, 5, 6, 7, 1, 2, 2]
        );
    }

    #[test]
    fn a_day_without_a_worker_draws_few_jobs_onto_the_broker() {
        let (mut key, mut released) = (key(1), 0);
        for now in (0..86_400_000).step_by(10_000) {
            key = at(&key, now);
            released += u128::from(key.release(Uuid::from_u128(100 + released), 1, false, None));
        }
        assert_eq!(released, 30);
        assert!(key.admit(JOBS[0], 2) && start(&mut key, 0, 1) && key.patience == PATIENCE_MS.0);
    }
}
