//! Reports the runs of jobs that keep being redelivered. A job that kills its worker has starts without ends.

use crate::{
    observe::{Observation, Observers, Subject},
    worker::{control::run_notes::MIN_NOTED_REDELIVERIES, log::log},
};

/// Redelivery count from which the observers learn of a run, and raise an alert. Lost connections can interrupt a long job twice.
const MIN_OBSERVED: u32 = 3;

#[inline]
pub(super) fn report_start(job: Subject<'_>, redeliveries: u32, observers: &Observers) {
    if redeliveries >= MIN_NOTED_REDELIVERIES {
        log!(
            warn,
            job,
            redeliveries,
            "redelivered run starts; if it never ends, this job may be killing its workers"
        );
    }
    if redeliveries >= MIN_OBSERVED {
        observers.tell(&Observation::RedeliveredRun { job, is_running: true });
    }
}

#[inline]
pub(super) fn report_end(job: Subject<'_>, redeliveries: u32, observers: &Observers) {
    if redeliveries >= MIN_NOTED_REDELIVERIES {
        log!(warn, job, redeliveries, "redelivered run has ended");
    }
    if redeliveries >= MIN_OBSERVED {
        observers.tell(&Observation::RedeliveredRun { job, is_running: false });
    }
}
