//! Features that run beside the steps of a scenario. Each file has a feature's generator, its program and its rules.

use std::{fmt::Debug, rc::Rc};

use fastrand::Rng;
use futures_util::future::LocalBoxFuture;
use queuey::WorkerBuilder;
use queuey_sqlx::Once;
use sqlx::Sqlite;

use crate::{
    program::Queue,
    scenario::{Release, Scenario},
    side::{Host, OtherQueue, Stage, View},
};

mod blocking;
mod breakers;
mod channel_limit;
mod clears;
mod concurrency;
mod cursors;
mod exceptions;
mod expiry;
mod full_queue;
mod handlerless;
mod hooks;
mod imports;
mod interruptions;
mod key_pauses;
mod leases;
mod missed_leaders;
mod neighbours;
mod ordinary_days;
mod overlap;
mod priorities;
mod queue_lists;
mod releases;
mod replayed_holders;
mod retry_priorities;
mod run_now;
mod signals;
mod subscriptions;
mod timed_chains;
mod turns;
mod unique_keys;

/// Function that chooses the plan of a feature.
pub(crate) type Generator = fn(&mut Rng, &Scenario) -> Rc<dyn Feature>;

pub(crate) const GENERATORS: [Generator; 30] = [
    cursors::generate,
    exceptions::generate,
    expiry::generate,
    full_queue::generate,
    hooks::generate,
    imports::generate,
    interruptions::generate,
    missed_leaders::generate,
    neighbours::generate,
    overlap::generate,
    priorities::generate,
    queue_lists::generate,
    releases::generate,
    replayed_holders::generate,
    subscriptions::generate,
    timed_chains::generate,
    unique_keys::generate,
    concurrency::generate,
    handlerless::generate,
    leases::generate,
    retry_priorities::generate,
    ordinary_days::generate,
    run_now::generate,
    turns::generate,
    blocking::generate,
    channel_limit::generate,
    breakers::generate,
    clears::generate,
    signals::generate,
    key_pauses::generate,
];

/// Name of each plan that needs the worker of the second application.
pub(crate) const TWO_APPLICATIONS: &str = "two applications";

/// The plan of a feature in one scenario.
pub(crate) trait Feature: Debug {
    /// Returns the plan's names in the table of pairs.
    fn names(&self) -> Vec<&'static str>;

    /// Returns `true` if a scenario has all that the plan needs.
    fn fits(&self, _: &Scenario) -> bool {
        true
    }

    /// Adds the handlers and schedules of the host's release to a worker. It precedes [`play`](Self::play).
    fn equip(&self, builder: WorkerBuilder<Queue>, _: &Host) -> WorkerBuilder<Queue> {
        builder
    }

    /// Adds handlers to the worker of the second application.
    fn equip_other(&self, builder: WorkerBuilder<OtherQueue>, _: &Host) -> WorkerBuilder<OtherQueue> {
        builder
    }

    /// Adds the key functions and the exceptions of a release to the layer of a worker.
    fn add_keys(&self, once: Once<Sqlite>, _: Release) -> Once<Sqlite> {
        once
    }

    /// Enqueues the feature's jobs, and returns when they have ended.
    fn play<'a>(&'a self, stage: &'a Stage) -> LocalBoxFuture<'a, ()>;

    /// Reports each broken rule to the view.
    fn check(&self, view: &View<'_>);
}

/// Returns a time at which a feature begins. Most steps of a scenario fall into the same range.
pub(crate) fn start_time(random: &mut Rng) -> u64 {
    random.u64(..6_000)
}

/// The imports of each feature.
mod prelude {
    pub(super) use std::{rc::Rc, time::Duration};

    pub(super) use fastrand::Rng;
    pub(super) use futures_util::future::LocalBoxFuture;
    pub(super) use queuey::prelude::*;

    pub(super) use super::{Feature, start_time};
    pub(super) use crate::{
        driver::wait,
        program::Queue,
        scenario::{Behavior, Scenario, pick},
        side::{Host, Payload, SideJob, Stage, View, forged, side_job},
    };
}
