//! The rules by which jobs take and free the places of a key. Pure: the time is a field.
//!
//! A key lists its *places*, and keeps no counter, so freeing a place twice changes nothing. A run has a place for as
//! long as its lease. A job on the broker has a *reservation*, which only keeps back the held jobs of its own or a lower
//! priority. The limit depends on the runs alone.
//!
//! A sweep checks a key at the middle of each lease. The lease stands still while that check is overdue, because the
//! database may be down. After an outage, a run therefore has half a lease to renew its place.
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

/// Time between two ended jobs of a key on their way to the broker. A cancelled backlog would otherwise fill the queue.
const DISMISSAL_GAP_MS: i64 = 10;

/// Time whose ended jobs go to the broker together.
const DISMISSAL_STEP_MS: i64 = 640;

/// Pause after the first such step. The jobs would wait in the workers while a large cancellation locks their key.
const DISMISSAL_PAUSE_MS: i64 = 60_000;

/// Maximum number of a key's late reservations, besides firm ones.
const MAX_LATE: usize = 64;

/// The way in which a delivery has reached its worker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Approach {
    /// The job has not had its turn, so it leaves the places to the reserved and the held jobs.
    First,
    /// The job has had its turn, so it leaves only the firm reservations of other lines alone.
    Return,
}

/// A job that wants a place.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Ticket {
    pub(crate) job_id: Uuid,
    pub(crate) line: Line,
    pub(crate) priority: u8,
}

impl KeyRow {
    /// Frees the places whose time is over. Call this before the other rules.
    pub(crate) fn expire(&mut self) {
        let now = self.now;
        self.extend_unchecked_leases();
        let expired = Vec::from_iter(self.places.extract_if(.., |_, place| place.until <= now));
        let mut room = MAX_LATE.saturating_sub(self.count(|_, stage, _| stage == Stage::Late));
        for ((id, stage), place) in expired {
            if stage == Stage::Reserved {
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

    pub(crate) fn is_paused(&self) -> bool {
        self.paused_until > self.now
    }

    /// Lets no job start for this time. Returns the time that this adds, which is zero if the key has a longer pause.
    pub(crate) fn pause(&mut self, delay: i64) -> i64 {
        let former_end = self.paused_until.max(self.now);
        self.paused_until = former_end.max(self.now.saturating_add(delay));
        self.paused_until - former_end
    }

    /// Returns the limit that applies to starts.
    fn open_places(&self) -> usize {
        if self.is_paused() { 0 } else { self.limit() as usize }
    }

    pub(crate) fn has_held(&self) -> bool {
        self.lines != [None; LINES]
    }

    /// Returns the number of further jobs of a line and a priority that may go to the broker.
    pub(crate) fn room(&self, line: Line, priority: u8) -> usize {
        let taken = self.count(|_, stage, place| match stage {
            Stage::Running(_) => true,
            Stage::Reserved => {
                place.priority >= priority
                    && (place.line == Some(line) || place.is_firm || self.is_fresh(place))
            }
            Stage::Late => false,
        });
        self.open_places().saturating_sub(taken)
    }

    pub(crate) fn running(&self) -> usize {
        self.count(|_, stage, _| matches!(stage, Stage::Running(_)))
    }

    /// Returns `true` if a run of the job with this status has a place.
    pub(crate) fn runs(&self, row: Uuid) -> bool {
        self.places.range((row, Stage::Running(0))..=(row, Stage::Running(i64::MAX))).next().is_some()
    }

    /// Returns the time since the job went to the broker, or `None` if it has no reservation.
    pub(crate) fn trip_ms(&self, job_id: Uuid) -> Option<i64> {
        [Stage::Reserved, Stage::Late]
            .iter()
            .find_map(|stage| Some(self.now - self.places.get(&(job_id, *stage))?.since))
    }

    /// Gives a run its place if fewer other jobs run than the limit allows, and returns `true` then.
    pub(crate) fn start(&mut self, job: Ticket, approach: Approach, run: RunId, lease: i64) -> bool {
        let reservation = self.places.remove(&(job.job_id, Stage::Reserved));
        if let Some(KeyPlace { since, .. }) = reservation {
            self.patience = (self.now - since).saturating_mul(2).clamp(MIN_PATIENCE_MS, MAX_PATIENCE_MS);
        }
        if approach == Approach::Return {
            // The line's queue moves, so its late jobs may have been purged.
            let late = self
                .places
                .iter_mut()
                .filter(|((_, stage), place)| *stage == Stage::Late && place.line == Some(job.line));
            late.for_each(|(_, place)| place.is_firm = false);
        }
        let has_turn = reservation.is_some() || approach == Approach::Return || self.is_open_to(job);
        let taken = self.count(|_, stage, place| match stage {
            Stage::Running(_) => true,
            Stage::Reserved => {
                reservation.is_none()
                    && place.is_firm
                    && place.line != Some(job.line)
                    && place.priority >= job.priority
            }
            Stage::Late => false,
        });
        let may_start = has_turn && taken < self.open_places();
        if may_start {
            self.occupy(run, lease);
        }
        may_start
    }

    /// Returns `true` if a job may use a permit of its rate. It takes no reserved place, whose job would waste its own permit.
    pub(crate) fn admit_to_rate(&mut self, job: Ticket) -> bool {
        if self.trip_ms(job.job_id).is_some() { self.running() < self.open_places() } else { self.admit(job) }
    }

    /// Extends the place of a run, or frees it with a `lease` of zero. The newest run of a job regains an expired place.
    /// Returns `false` if another run has taken the place meanwhile.
    pub(crate) fn renew(&mut self, run: RunId, lease: i64, is_newest: bool) -> bool {
        let had_place = self.places.remove(&(run.row, Stage::Running(run.number))).is_some();
        if (had_place || is_newest) && lease > 0 {
            self.occupy(run, lease);
        }
        had_place || is_newest && self.running() <= self.limit().max(1) as usize
    }

    /// Reserves a place for a job that has come due, and returns `true`, unless the job must be held.
    pub(crate) fn admit(&mut self, job: Ticket) -> bool {
        let is_admitted = self.places.contains_key(&(job.job_id, Stage::Reserved)) || self.is_open_to(job);
        if is_admitted {
            self.reserve(job, None);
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

    /// Lets a held job go to the broker if it has room there, and returns `true` then.
    pub(crate) fn release(&mut self, job: Ticket, firm_ms: Option<i64>) -> bool {
        let has_room = self.room(job.line, job.priority) > 0;
        if has_room {
            let is_late = self.count(|_, stage, place| {
                stage == Stage::Late && place.is_firm && place.line == Some(job.line)
            }) > 0;
            self.reserve(job, if is_late { None } else { firm_ms });
        }
        has_room
    }

    /// Returns the time at which a job that has ended while it was held goes to the broker. It takes no place.
    pub(crate) fn dismiss(&mut self) -> i64 {
        self.dismissed_until = self.dismissed_until.max(self.now) + DISMISSAL_GAP_MS;
        match (self.dismissed_until - self.now) / DISMISSAL_STEP_MS {
            0 => self.now,
            steps => self.now + DISMISSAL_PAUSE_MS + steps * DISMISSAL_STEP_MS,
        }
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

    /// Returns the jobs that have a reservation, which may be late.
    pub(crate) fn reserved(&self) -> impl Iterator<Item = Uuid> {
        self.places.keys().filter(|(_, stage)| !matches!(stage, Stage::Running(_))).map(|(id, _)| *id)
    }

    /// Records that a job no longer waits on the broker.
    pub(crate) fn unreserve(&mut self, job_id: Uuid) {
        for stage in [Stage::Reserved, Stage::Late] {
            self.places.remove(&(job_id, stage));
        }
    }

    /// Returns `true` if the row says nothing that a new row wouldn't.
    pub(crate) fn is_idle(&self) -> bool {
        self.places.is_empty() && !self.has_held() && self.own_limit.is_none() && !self.is_paused()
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
        let needed = if self.held_lines().any(|line| self.room(line, 0) > 0) {
            self.now + MIN_CHECK_INTERVAL_MS
        } else if self.has_held() {
            self.places.values().map(end).fold(latest, i64::min)
        } else if self.places.is_empty() && self.own_limit.is_some() {
            NEVER
        } else {
            latest
        };
        let middles = self
            .places
            .values()
            .filter(|place| place.line.is_none())
            .map(|run| run.since.midpoint(run.until));
        let needed =
            middles.chain([self.paused_until]).filter(|time| *time > self.now).fold(needed, i64::min);
        if self.check_at <= self.now || needed < self.check_at {
            self.check_at = needed;
        }
    }

    /// Gives each run the time that it had left when the check was due, up to half of its lease.
    fn extend_unchecked_leases(&mut self) {
        for run in self.places.values_mut().filter(|place| place.line.is_none()) {
            let left = run.until.saturating_sub(self.check_at).min(run.until.saturating_sub(run.since) / 2);
            let extension = self.now.saturating_add(left).saturating_sub(run.until).max(0);
            run.since += extension;
            run.until += extension;
        }
    }

    fn is_fresh(&self, place: &KeyPlace) -> bool {
        (0..FRESH_MS).contains(&(self.now - place.since))
    }

    fn held_lines(&self) -> impl Iterator<Item = Line> {
        self.lines.into_iter().flatten()
    }

    /// Returns `true` if a job has room, and no held job could use it.
    fn is_open_to(&self, job: Ticket) -> bool {
        self.held_lines().all(|held| held != job.line && self.room(held, 0) == 0)
            && self.room(job.line, job.priority) > 0
    }

    fn occupy(&mut self, run: RunId, lease: i64) {
        let place = KeyPlace {
            since: self.now,
            until: self.now + lease,
            line: None,
            is_firm: false,
            priority: u8::MAX,
        };
        self.places.insert((run.row, Stage::Running(run.number)), place);
    }

    fn reserve(&mut self, job: Ticket, firm_ms: Option<i64>) {
        let place = KeyPlace {
            since: self.now,
            until: self.now + self.patience.max(firm_ms.unwrap_or(0)),
            line: Some(job.line),
            is_firm: firm_ms.is_some(),
            priority: job.priority,
        };
        self.places.insert((job.job_id, Stage::Reserved), place);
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
