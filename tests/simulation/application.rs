//! A whole application: a scenario on one queue, and the [features](crate::features) that run beside it.

use std::rc::Rc;

use fastrand::Rng;
use futures_util::future::join_all;
use queuey::WorkerBuilder;

use crate::{
    checker::{self, Violation},
    database::add_outbox,
    features::{Feature, GENERATORS, Generator, TWO_APPLICATIONS},
    history::History,
    program::Queue,
    scenario::{Scenario, Sides, Step},
    shorten::shorten,
    side::{Host, SideJob, Stage, View},
};

/// Largest burst beside SQLite, where each job takes some twenty statements.
const MAX_SQL_BURST: usize = 6;

const RELAY_POLL_MS: u64 = 500;

#[derive(Debug, Clone)]
pub(crate) struct Application {
    pub(crate) scenario: Scenario,
    pub(crate) features: Vec<Rc<dyn Feature>>,
}

/// All that a run leaves for the checker.
pub(crate) struct Record {
    pub(crate) history: History,
    pub(crate) side_jobs: Vec<SideJob>,
}

impl Application {
    /// Generates an application. An odd seed has a database, and a fifth of the seeds have no features.
    pub(crate) fn generate(seed: u64) -> Self {
        let (mut scenario, random) = (Scenario::generate(seed), &mut Rng::with_seed(seed.swap_bytes() ^ 1));
        if seed % 2 == 1 {
            scenario = add_database(scenario);
        }
        if random.u8(..5) == 0 {
            return scenario.into();
        }
        scenario.queue.sides = Some(Sides { has_defaults: random.bool(), is_right_ordered: random.bool() });
        let mut generate = |generator: Generator| {
            Some(generator(random, &scenario))
                .filter(|feature| random.u8(..3) == 0 && feature.fits(&scenario))
        };
        let features = GENERATORS.into_iter().filter_map(&mut generate).collect();
        Application { scenario, features }
    }

    pub(crate) fn equip(&self, builder: WorkerBuilder<Queue>, host: &Host) -> WorkerBuilder<Queue> {
        let builder = if self.features.is_empty() { builder } else { builder.layer(host.clone()) };
        self.features.iter().fold(builder, |builder, feature| feature.equip(builder, host))
    }

    /// Plays all features side by side, with the worker of the second application if a feature needs it.
    pub(crate) async fn play(&self, stage: &Stage) {
        let mut other = None;
        if self.features.iter().any(|feature| feature.names().contains(&TWO_APPLICATIONS)) {
            let (builder, host) = stage.other_worker();
            let builder = self.features.iter().fold(builder, |builder, it| it.equip_other(builder, &host));
            other = Some(queuey_tests::Running::start(builder).await);
        }
        join_all(self.features.iter().map(|feature| feature.play(stage))).await;
        if let Some(other) = other {
            other.stop().await;
        }
    }

    /// Returns the earliest violation of each rule.
    pub(crate) fn check(&self, record: &Record) -> Vec<Violation> {
        let view = View::new(&self.scenario, &record.history, &record.side_jobs);
        self.features.iter().for_each(|feature| feature.check(&view));
        let mut all = checker::check(&self.scenario, &record.history);
        all.extend(view.into_violations());
        all
    }
}

impl From<Scenario> for Application {
    fn from(scenario: Scenario) -> Self {
        Application { scenario, features: Vec::new() }
    }
}

fn add_database(scenario: Scenario) -> Scenario {
    let mut scenario = add_outbox(shorten(scenario), "sqlite", RELAY_POLL_MS);
    for (_, step) in &mut scenario.steps {
        if let Step::Enqueue(burst) = step {
            burst.jobs = burst.jobs.min(MAX_SQL_BURST);
        }
    }
    scenario
}
