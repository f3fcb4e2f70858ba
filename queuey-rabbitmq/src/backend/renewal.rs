//! Keeps an `expires` policy from deleting a worker's queues that have no consumer.
//!
//! A worker can't see policies, so it always renews. Each round has a connection of its own, which carries no jobs.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use queuey_core::{QueueConfig, backend::RetryPause};
use tokio::time::sleep;
use tracing::{info, warn};

use super::{RabbitMqBackend, Shared};
use crate::{
    amqp::connection::Dialler,
    amqp1::{Renewer, RequestError},
    consumer::Consumers,
    delivery::SettleServices,
    topology::{Queues, Renewed, level_bindings, renewed_companions, renewed_while_paused},
};

/// Pause between two rounds. `doctor` accepts a policy from twice this time on.
const PERIOD: Duration = Duration::from_secs(60 * 60);

/// Pause before the first round. The worker's own connections come first, because a broker may limit their number.
const START_PAUSE: Duration = Duration::from_secs(1);

/// Pause after the first round, and the first of the growing pauses after failed rounds.
const SHORT_PAUSE: Duration = Duration::from_secs(60);

/// Number of consecutive failures that health omits, because an election or a restart of the broker causes them.
const MAX_QUIET_FAILURES: u32 = 2;

/// The renewed work queues of a backend, and the results so far.
#[derive(Clone, Default)]
pub(super) struct Renewals(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    is_skipped: bool,
    queues: BTreeMap<String, QueueConfig>,
    /// The latest failure of each work queue, until a round succeeds.
    failures: BTreeMap<String, Failure>,
    /// Foreign queues that were missing. They are skipped, because the broker logs each try.
    missing: BTreeSet<String>,
    /// The logged refusals of optional renewals.
    logged: BTreeSet<String>,
}

struct Failure {
    error: RequestError,
    rounds: u32,
}

/// The first round leaves the work queues alone, because the worker is about to consume them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Round {
    First,
    Later,
}

/// The parts of a backend that a round needs. They don't keep the backend open.
struct Rounds {
    renewals: Renewals,
    services: Arc<SettleServices>,
    consumers: Arc<Consumers>,
    dialler: Dialler,
}

impl RabbitMqBackend {
    /// Runs the hourly renewal now, for tests.
    #[doc(hidden)]
    pub async fn renew_queues(&self) {
        let queues = Vec::from_iter(self.0.renewals.0.lock().queues.values().cloned());
        self.0.rounds().run(&queues, Round::Later).await;
    }

    /// Keeps later workers from renewing, for tests that number the connections.
    #[doc(hidden)]
    pub fn skip_renewals(&self) {
        self.0.renewals.0.lock().is_skipped = true;
    }
}

impl Shared {
    /// Starts the task that renews these work queues until the backend is closed. Skips those that have such a task.
    pub(super) fn keep_renewed(&self, configs: &[QueueConfig]) {
        let queues = self.renewals.add(configs);
        if !queues.is_empty() && !self.renewals.0.lock().is_skipped {
            let rounds = self.rounds();
            let renewing = async move { repeat(|round| rounds.run(&queues, round)).await };
            tokio::spawn(self.context.closed.clone().run_until_cancelled_owned(renewing));
        }
    }

    fn rounds(&self) -> Rounds {
        Rounds {
            renewals: self.renewals.clone(),
            services: self.services.clone(),
            consumers: self.consumers.clone(),
            dialler: self.dialler.clone(),
        }
    }
}

/// Runs rounds forever. `run` returns `false` if a renewal has failed.
async fn repeat<F: Future<Output = bool>>(run: impl Fn(Round) -> F) {
    let short_pauses = RetryPause::new(SHORT_PAUSE, PERIOD);
    sleep(START_PAUSE).await;
    run(Round::First).await;
    // The second round follows soon, so that frequent restarts don't let a paused queue expire.
    sleep(SHORT_PAUSE).await;
    let mut retries = short_pauses;
    loop {
        if run(Round::Later).await {
            retries = short_pauses;
            sleep(PERIOD).await;
        } else {
            sleep(retries.next_pause()).await;
        }
    }
}

impl Rounds {
    /// Renews all that belongs to these work queues. Returns `false` if that has failed for one of them.
    async fn run(&self, queues: &[QueueConfig], round: Round) -> bool {
        let Ok(live) = self.services.connection.unbroken().await else { return true };
        let Some(mut renewer) = Renewer::new(&self.dialler, live) else { return true };
        let mut has_succeeded = true;
        for config in queues {
            let mut all = renewed_companions(config, &self.services.context.options);
            if round == Round::Later && !self.consumers.consuming().contains(&config.name) {
                all.extend(renewed_while_paused(config));
            }
            let mut result = Ok(());
            for renewed in &all {
                result = result.and(self.renew(&mut renewer, renewed).await);
            }
            has_succeeded &= result.is_ok();
            self.renewals.record(&config.name, result);
        }
        has_succeeded
    }

    /// Renews some queues. A missing queue and the refusal of an optional renewal count as success.
    async fn renew(&self, renewer: &mut Renewer, renewed: &Renewed) -> Result<(), RequestError> {
        let result = match &renewed.queues {
            Queues::LevelsOf(queue) => renew_levels(renewer, queue).await,
            Queues::Foreign(queue) if self.renewals.0.lock().missing.contains(queue) => Ok(()),
            Queues::Declared(queue) | Queues::Foreign(queue) => renewer.renew(queue).await,
        };
        match (result, &renewed.queues) {
            (Err(RequestError::Missing), Queues::Foreign(queue)) => {
                self.renewals.0.lock().missing.insert(queue.clone());
            }
            (Err(RequestError::Missing), _) => {}
            (Err(RequestError::Forbidden(why)), _) if !renewed.is_required => self.renewals.log_once(&why),
            (result, _) => return result,
        }
        Ok(())
    }
}

/// Renews each existing level of a work queue, also after a level that fails.
async fn renew_levels(renewer: &mut Renewer, queue: &str) -> Result<(), RequestError> {
    let mut result = Ok(());
    for level in level_bindings(queue) {
        if renewer.has_level(&level).await? {
            match renewer.renew(&level.queue).await {
                Err(RequestError::Missing) => {}
                renewed => result = result.and(renewed),
            }
        }
    }
    result
}

impl Renewals {
    /// Describes the first lasting failure with its remedy. `None` if there is none.
    pub(super) fn report(&self) -> Option<String> {
        self.0.lock().failures.iter().find_map(|(queue, failure)| failure.describe(queue))
    }

    /// Adds work queues, and returns those that are new.
    fn add(&self, configs: &[QueueConfig]) -> Vec<QueueConfig> {
        let queues = &mut self.0.lock().queues;
        let new = Vec::from_iter(configs.iter().filter(|config| !queues.contains_key(&config.name)).cloned());
        queues.extend(new.iter().map(|config| (config.name.clone(), config.clone())));
        new
    }

    /// Stores the result of a work queue's round, and warns when its failure first counts.
    fn record(&self, queue: &str, result: Result<(), RequestError>) {
        let mut state = self.0.lock();
        let earlier = state.failures.remove(queue);
        let Err(error) = result else { return };
        let failure = Failure { error, rounds: earlier.as_ref().map_or(0, |it| it.rounds).saturating_add(1) };
        let was_reported = earlier.is_some_and(|earlier| earlier.describe(queue).is_some());
        let report = failure.describe(queue);
        state.failures.insert(queue.to_owned(), failure);
        drop(state);
        if !was_reported && let Some(report) = report {
            warn!(queue, "{report}");
        }
    }

    fn log_once(&self, refusal: &str) {
        let is_new = self.0.lock().logged.insert(refusal.to_owned());
        if is_new {
            info!(refusal, "cannot renew a queue; grant the permission if an `expires` policy applies to it");
        }
    }
}

impl Failure {
    /// Returns the text for health, or `None` while the failure may be transient.
    fn describe(&self, queue: &str) -> Option<String> {
        let remedy = match self.error {
            RequestError::Forbidden(_) => "grant that permission",
            _ if self.rounds <= MAX_QUIET_FAILURES => return None,
            _ => {
                "check that these queues run, that the broker has no alarm, and that the worker can open one more connection, with AMQP 1.0"
            }
        };
        Some(format!(
            "cannot renew queue `{queue}` or its companions, so an `expires` policy would delete them with their jobs ({}): {remedy}",
            self.error
        ))
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{Instant, timeout};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn rounds_run_at_the_start_and_hourly_and_sooner_after_a_failure() {
        let start = Instant::now();
        let rounds = Mutex::new(Vec::new());
        let run = |round| {
            let mut rounds = rounds.lock();
            rounds.push((start.elapsed().as_secs() / 60, round));
            std::future::ready(![3, 4, 6].contains(&rounds.len()))
        };
        timeout(PERIOD * 3, repeat(run)).await.unwrap_err();
        let (minutes, rounds): (Vec<_>, Vec<_>) = rounds.into_inner().into_iter().unzip();
        assert_eq!(minutes, [0, 1, 61, 62, 64, 124, 125]);
        assert_eq!(rounds.iter().rposition(|round| *round == Round::First), Some(0));
    }

    #[test]
    fn a_refusal_is_reported_at_once_and_another_failure_only_if_it_lasts() {
        let renewals = Renewals::default();
        let is_reported_after = |result| {
            renewals.record("q", result);
            renewals.report().is_some()
        };
        let failed = || Err(RequestError::Failed("no leader".to_owned()));
        let forbidden = Err(RequestError::Forbidden("no read access".to_owned()));
        assert_eq!(
            [failed(), failed(), failed(), Ok(()), failed(), forbidden, Ok(())].map(is_reported_after),
            [false, false, true, false, false, true, false]
        );
    }
}
