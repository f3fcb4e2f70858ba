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

use uuid::Uuid;

use crate::table::{
    cursors::RunId,
    key_id::{LINES, Line},
    limits::key_row::{KeyPlace, KeyRow, Stage},
    time::NEVER,
};

/// Shortest and longest time for which a reservation waits for its job, which a purge may have removed.
const MIN_PATIENCE_MS: i64 = 30_000;
const MAX_PATIENCE_MS: i64 = 3_600_000;

/// Time for which a reservation also keeps the other lines back.
const FRESH_MS: i64 = 2_000;

/// Shortest and longest time between two checks of a key that has jobs.
const MIN_CHECK_INTERVAL_MS: i64 = 1_000;
const MAX_CHECK_INTERVAL_MS: i64 = 60_000;

/// Time between two checks whether a postponed job has ended. An application's transaction locks no key.
const POSTPONED_CHECK_MS: i64 = 5_000;

/// Maximum number of a line's ended jobs that are on the broker. A cancelled backlog would otherwise fill the queue.
pub(crate) const MAX_LEAVING: usize = 64;

/// Maximum number of a key's late reservations, besides firm ones.
const MAX_LATE: usize = 64;

/// The way in which a delivery has reached its worker.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Approach {
    /// The job has not had its turn, so it leaves the places to the reserved and the held jobs.
    First(Line),
    /// Such a job has used a permit of a rate, so it leaves only the fresh and the firm reservations alone. Newcomers that
    /// were held beside an empty place would use up the rate, and none would run.
    Permitted(Line),
    /// The job has had its turn, so it leaves only the firm reservations of other lines alone.
    Return(Line),
    Redelivery,
}

impl KeyRow {
    /// Frees the places whose time is over. Call this before the other rules.
    pub(crate) fn expire(&mut self) {
        let now = self.now;
        let expired = Vec::from_iter(self.places.extract_if(.., |_, place| place.until <= now));
        let mut room = MAX_LATE.saturating_sub(self.count(|_, stage, _| stage == Stage::Late));
        for ((id, stage), place) in expired {
            if matches!(stage, Stage::Reserved | Stage::Leaving) {
                self.patience = self.patience.max(place.until.saturating_sub(place.since).saturating_mul(2));
            }
            if stage == Stage::Reserved && (place.is_firm || room > 0) {
                self.places.insert((id, Stage::Late), KeyPlace { until: now + MAX_PATIENCE_MS, ..place });
                room = room.saturating_sub(1);
            }
        }
        self.patience = self.patience.clamp(MIN_PATIENCE_MS, MAX_PATIENCE_MS);
    }

    pub(crate) fn limit(&self) -> u32 {
        self.own_limit.unwrap_or(self.job_limit)
    }

    pub(crate) fn has_held(&self) -> bool {
        self.lines != [None; LINES]
    }

    /// Returns the number of further jobs of a line that may go to the broker.
    pub(crate) fn room(&self, line: Line) -> usize {
        let taken = self.count(|_, stage, place| match stage {
            Stage::Running(_) => true,
            Stage::Reserved => place.line == Some(line) || place.is_firm || self.is_fresh(place),
            Stage::Leaving | Stage::Late => false,
        });
        (self.limit() as usize).saturating_sub(taken)
    }

    pub(crate) fn running(&self) -> usize {
        self.count(|_, stage, _| matches!(stage, Stage::Running(_)))
    }

    pub(crate) fn leaving(&self, line: Line) -> usize {
        self.count(|_, stage, place| stage == Stage::Leaving && place.line == Some(line))
    }

    /// Returns the time since the job went to the broker, or `None` if it has no reservation.
    pub(crate) fn trip_ms(&self, job_id: Uuid) -> Option<i64> {
        [Stage::Reserved, Stage::Late]
            .iter()
            .find_map(|stage| Some(self.now - self.places.get(&(job_id, *stage))?.since))
    }

    /// Gives a run its place if fewer other jobs run than the limit allows, and returns `true` then.
    pub(crate) fn start(&mut self, job_id: Uuid, run: RunId, lease: i64, approach: Approach) -> bool {
        let reservation = self.places.remove(&(job_id, Stage::Reserved));
        if let Some(KeyPlace { since, .. }) = reservation {
            self.patience = (self.now - since).saturating_mul(2).clamp(MIN_PATIENCE_MS, MAX_PATIENCE_MS);
        }
        if let Approach::Return(line) = approach {
            // The line's queue moves, so its late jobs may have been purged.
            let late = self
                .places
                .iter_mut()
                .filter(|((_, stage), place)| *stage == Stage::Late && place.line == Some(line));
            late.for_each(|(_, place)| place.is_firm = false);
        }
        let has_turn = match approach {
            _ if reservation.is_some() => true,
            Approach::First(line) => self.is_open_to(line),
            // A held job that has room gets its reservation at the end of this transaction.
            Approach::Permitted(_) => self.held_lines().all(|held| self.room(held) == 0),
            Approach::Return(_) | Approach::Redelivery => true,
        };
        let taken = self.count(|id, stage, place| match stage {
            _ if id == run.row => false,
            Stage::Running(_) => true,
            Stage::Reserved => reservation.is_none() && self.must_respect(approach, place),
            Stage::Leaving | Stage::Late => false,
        });
        let may_start = has_turn && taken < self.limit() as usize;
        if may_start {
            self.take(run.row, Stage::Running(run.number), lease, None);
        }
        may_start
    }

    /// Extends the place of a run, or frees it with a `lease` of zero. The newest run of a job regains an expired place.
    pub(crate) fn renew(&mut self, run: RunId, lease: i64, is_newest: bool) {
        if (self.places.remove(&(run.row, Stage::Running(run.number))).is_some() || is_newest) && lease > 0 {
            self.take(run.row, Stage::Running(run.number), lease, None);
        }
    }

    /// Reserves a place for a job that has come due, and returns `true`, unless the job must be held.
    pub(crate) fn admit(&mut self, job_id: Uuid, line: Line) -> bool {
        let is_admitted = self.places.contains_key(&(job_id, Stage::Reserved)) || self.is_open_to(line);
        if is_admitted {
            self.take(job_id, Stage::Reserved, self.patience, Some(line));
        }
        is_admitted
    }

    /// Records that a job of a line is held, and returns the position of that line.
    pub(crate) fn hold(&mut self, line: Line) -> usize {
        let find = |wanted| self.lines.iter().position(|own| *own == wanted);
        let Some(position) = find(Some(line)).or_else(|| find(None)) else {
            return line.get() as usize % LINES;
        };
        self.lines[position] = Some(line);
        position
    }

    /// Lets a held job go to the broker if it has room there, and returns `true` then. An ended job takes no place.
    pub(crate) fn release(
        &mut self,
        job_id: Uuid,
        line: Line,
        has_ended: bool,
        firm_ms: Option<i64>,
    ) -> bool {
        if has_ended && self.leaving(line) < MAX_LEAVING {
            self.take(job_id, Stage::Leaving, self.patience, Some(line));
        } else if !has_ended && self.room(line) > 0 {
            let is_late = self
                .count(|_, stage, place| stage == Stage::Late && place.is_firm && place.line == Some(line))
                > 0;
            let firm_ms = if is_late { None } else { firm_ms };
            let until = self.now + self.patience.max(firm_ms.unwrap_or(0));
            self.places.insert(
                (job_id, Stage::Reserved),
                KeyPlace { since: self.now, until, line: Some(line), is_firm: firm_ms.is_some() },
            );
        } else {
            return false;
        }
        true
    }

    /// Keeps the reservation of a job, if it has one, until the job returns after `delay`. It is no longer firm. The
    /// patience bounds that time, because the jobs that have caused a long delay may never use their permits.
    pub(crate) fn postpone(&mut self, job_id: Uuid, delay: i64) {
        let since = self.now + delay.min(self.patience);
        for stage in [Stage::Late, Stage::Reserved] {
            if let Some(place) = self.places.get_mut(&(job_id, stage)) {
                *place = KeyPlace { since, until: since + self.patience, is_firm: false, ..*place };
            }
        }
    }

    /// Returns the jobs whose reservations are [postponed](Self::postpone).
    pub(crate) fn postponed(&self) -> impl Iterator<Item = Uuid> {
        self.places.iter().filter(|(_, place)| place.since > self.now).map(|((id, _), _)| *id)
    }

    /// Records that a job no longer waits on the broker.
    pub(crate) fn unreserve(&mut self, job_id: Uuid) {
        for stage in [Stage::Reserved, Stage::Leaving, Stage::Late] {
            self.places.remove(&(job_id, stage));
        }
    }

    /// Returns `true` if the row says nothing that a new row wouldn't.
    pub(crate) fn is_idle(&self) -> bool {
        self.places.is_empty() && !self.has_held() && self.own_limit.is_none()
    }

    /// Chooses the time of the next check. The column has an index, so most changes should leave it alone.
    pub(crate) fn schedule(&mut self) {
        let blocks_others =
            |place: &KeyPlace| place.line.is_some_and(|own| self.held_lines().any(|line| line != own));
        let end = |place: &KeyPlace| match place.since + FRESH_MS {
            _ if place.since > self.now + POSTPONED_CHECK_MS => self.now + POSTPONED_CHECK_MS,
            stale if stale > self.now && blocks_others(place) => stale.min(place.until),
            _ => place.until,
        };
        let latest = self.now + MAX_CHECK_INTERVAL_MS;
        let needed = if self.held_lines().any(|line| self.room(line) > 0) {
            self.now + MIN_CHECK_INTERVAL_MS
        } else if self.has_held() {
            self.places.values().map(end).fold(latest, i64::min)
        } else if self.places.is_empty() && self.own_limit.is_some() {
            NEVER
        } else {
            latest
        };
        if self.check_at <= self.now || needed < self.check_at {
            self.check_at = needed;
        }
    }

    /// Returns `true` if a job without a reservation must leave that of another job alone.
    fn must_respect(&self, approach: Approach, reservation: &KeyPlace) -> bool {
        let is_firm_against = |line| reservation.is_firm && reservation.line != Some(line);
        match approach {
            Approach::Permitted(line) => is_firm_against(line) || self.is_fresh(reservation),
            Approach::Return(line) => is_firm_against(line),
            Approach::First(_) | Approach::Redelivery => false,
        }
    }

    fn is_fresh(&self, place: &KeyPlace) -> bool {
        (0..FRESH_MS).contains(&(self.now - place.since))
    }

    fn held_lines(&self) -> impl Iterator<Item = Line> {
        self.lines.into_iter().flatten()
    }

    /// Returns `true` if a line has room, and no held job could use it.
    fn is_open_to(&self, line: Line) -> bool {
        self.held_lines().all(|held| held != line && self.room(held) == 0) && self.room(line) > 0
    }

    fn take(&mut self, id: Uuid, stage: Stage, lifetime: i64, line: Option<Line>) {
        self.places.insert(
            (id, stage),
            KeyPlace { since: self.now, until: self.now + lifetime, line, is_firm: false },
        );
    }

    /// Counts the jobs that have a place which `matches`.
    fn count(&self, matches: impl Fn(Uuid, Stage, &KeyPlace) -> bool) -> usize {
        let mut count = 0;
        let mut last_counted = None;
        for (&(id, stage), place) in &self.places {
            if last_counted != Some(id) && matches(id, stage, place) {
                last_counted = Some(id);
                count += 1;
            }
        }
        count
    }
}

#[cfg(test)]
mod tests;
