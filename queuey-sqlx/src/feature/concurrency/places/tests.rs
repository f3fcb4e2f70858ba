use super::*;

const LEASE: i64 = 1_000;
const JOBS: [Uuid; 3] = [Uuid::from_u128(1), Uuid::from_u128(2), Uuid::from_u128(3)];

fn nth(line: u32) -> Line {
    Line::new(line).unwrap()
}

fn ticket(job_id: Uuid, line: u32) -> Ticket {
    Ticket { job_id, line: nth(line), priority: 0 }
}

fn key(job_limit: u32) -> KeyRow {
    at(&KeyRow { job_limit, check_at: NEVER, ..KeyRow::default() }, 0)
}

/// Returns the row as a later transaction reads it.
fn at(key: &KeyRow, now: i64) -> KeyRow {
    let mut key = KeyRow { now, ..key.clone() };
    key.expire();
    key
}

fn start(key: &mut KeyRow, job: usize, run: i64) -> bool {
    key.start(ticket(JOBS[job], 1), Approach::Return, RunId { row: JOBS[job], number: run }, LEASE)
}

#[test]
fn a_second_release_frees_no_second_place() {
    let key = &mut key(1);
    assert!(start(key, 0, 1));
    key.renew(RunId { row: JOBS[0], number: 1 }, 0, true);
    assert!(start(key, 1, 1));
    key.renew(RunId { row: JOBS[0], number: 1 }, 0, true);
    assert!(!start(key, 2, 1));
}

#[test]
fn a_superseded_run_keeps_its_place_after_the_newer_run_has_ended() {
    let mut key = key(1);
    assert!(start(&mut key, 0, 1));
    assert!(key.renew(RunId { row: JOBS[0], number: 2 }, LEASE, true));
    key.renew(RunId { row: JOBS[0], number: 2 }, 0, true);
    key = at(&key, LEASE - 1);
    key.renew(RunId { row: JOBS[0], number: 1 }, LEASE, false);
    assert!(!start(&mut at(&key, LEASE), 1, 1));
    assert!(start(&mut at(&key, 2 * LEASE), 1, 1));
}

#[test]
fn a_new_job_takes_no_place_from_a_reserved_or_a_held_job() {
    let may_start = |key: &KeyRow, line| {
        key.clone().start(ticket(JOBS[2], line), Approach::First, RunId { row: JOBS[2], number: 1 }, LEASE)
    };
    let mut key = key(1);
    assert!(
        may_start(&key, 1)
            && key.admit(ticket(JOBS[0], 1))
            && !may_start(&key, 2)
            && !key.admit(ticket(JOBS[1], 1))
    );
    key.hold(nth(1));
    assert!(!may_start(&at(&key, FRESH_MS), 1) && may_start(&at(&key, FRESH_MS), 2));
    key.unreserve(JOBS[0]);
    assert!(!may_start(&key, 1) && !may_start(&key, 2) && start(&mut key, 2, 1));
}

#[test]
fn only_a_job_with_a_place_gets_a_permit() {
    let mut key = key(1);
    assert!(key.admit_to_rate(ticket(JOBS[0], 1)));
    key.postpone(JOBS[0], 8_000);
    assert!(!key.admit_to_rate(ticket(JOBS[1], 1)) && key.admit_to_rate(ticket(JOBS[0], 1)));
    assert!(start(&mut key, 2, 1) && !key.admit_to_rate(ticket(JOBS[0], 1)));
}

#[test]
fn a_lease_stands_still_while_its_check_is_overdue() {
    let mut key = key(1);
    assert!(start(&mut key, 0, 1));
    key.schedule();
    for checked_at in [LEASE / 2, 100 * LEASE] {
        let mut key = at(&key, checked_at);
        key.schedule();
        assert_eq!([LEASE / 2 - 1, LEASE / 2].map(|later| at(&key, checked_at + later).running()), [1, 0]);
    }
}

#[test]
fn ended_jobs_leave_at_100_a_second_after_a_pause() {
    let mut key = key(1);
    let times = Vec::from_iter((0..2_560).map(|_| key.dismiss()));
    assert_eq!((times[50], times[2_559], key.room(nth(1), 0)), (0, 85_600, 1));
}

#[test]
fn long_delays_of_a_rate_let_the_next_job_try_after_a_time_that_doubles() {
    let mut key = key(1);
    let mut minutes = Vec::new();
    for minute in 0..60 {
        key = at(&key, minute * 60_000);
        let id = Uuid::from_u64_pair(1, minute.unsigned_abs());
        if key.release(ticket(id, 1), None) {
            key.postpone(id, 3_600_000);
            minutes.push(minute);
        }
    }
    assert_eq!(minutes, [0, 1, 3, 7, 15, 31]);
}

#[test]
fn a_postponed_reservation_keeps_only_its_own_line_back() {
    let mut key = key(1);
    assert!(key.release(ticket(JOBS[0], 1), Some(30_000)) && at(&key, FRESH_MS).room(nth(2), 0) == 0);
    key.postpone(JOBS[0], 8_000);
    assert_eq!([1, 2].map(|line| at(&key, FRESH_MS).room(nth(line), 0)), [0, 1]);
}

#[test]
fn a_line_whose_job_was_purged_gets_firm_reservations_once_another_has_arrived() {
    let is_firm = |key: &KeyRow| {
        let mut key = key.clone();
        key.release(ticket(JOBS[2], 1), Some(30_000)) && at(&key, key.now + FRESH_MS).room(nth(2), 0) == 0
    };
    let mut key = key(1);
    key.release(ticket(JOBS[0], 1), Some(30_000));
    key = at(&key, 30_000);
    assert!(
        !is_firm(&key)
            && key.start(ticket(JOBS[1], 1), Approach::Return, RunId { row: JOBS[1], number: 1 }, LEASE)
    );
    assert!(is_firm(&at(&key, 30_000 + LEASE)));
}

#[test]
fn further_job_types_share_the_lines() {
    let mut key = key(1);
    assert_eq!(
        Vec::from_iter((1..=10).chain([3]).map(|line| key.hold(nth(line)))),
        [0, 1, 2, 3, 4, 5, 6, 7, 1, 2, 2]
    );
}

#[test]
fn a_day_without_a_worker_draws_few_jobs_onto_the_broker() {
    let mut key = key(1);
    let mut released = 0;
    for now in (0..86_400_000).step_by(10_000) {
        key = at(&key, now);
        released += u128::from(key.release(ticket(Uuid::from_u128(100 + released), 1), None));
    }
    assert_eq!(released, 30);
    assert!(key.admit(ticket(JOBS[0], 2)) && start(&mut key, 0, 1) && key.patience == MIN_PATIENCE_MS);
}
