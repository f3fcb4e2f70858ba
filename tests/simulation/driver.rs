//! Runs a scenario with real producers and workers, in a [`World`].

use std::{cell::RefCell, rc::Rc, sync::Arc, time::Duration};

use queuey::{
    Envelope, Pause,
    ops::{DeadLetters, Filter, Fleet, Replay},
    prelude::*,
    worker_monitoring::CheckState,
};
use queuey_core::{backend::now_ms, control::JobQuery};
use tokio::{
    task::{JoinHandle, JoinSet, LocalSet, spawn_local},
    time::{Instant, sleep},
};

use crate::{
    history::{Counts, Event, History, JobId, JobPlan, Recorder},
    program::{Program, Queue, SETTINGS, TAG, Task, Work, control_log, job_id},
    scenario::{Burst, Fault, Release, Scenario, Shape, Step},
    world::{Network, World},
};

const POLL_INTERVAL_MS: u64 = 250;
const MAX_WORKERS: usize = 5;

/// Multiple of the periods of all schedules. Schedules follow the wall clock, so the times of a history count
/// from a multiple of this.
pub(crate) const EPOCH_STEP_MS: u64 = 5_000;

/// Runs a scenario until all its workers have left. The runtime must have only one thread.
pub(crate) async fn run<W: World>(scenario: &Scenario, world: Rc<W>) -> History {
    LocalSet::new().run_until(async { Rc::new(Driver::new(scenario, world).await).run().await }).await
}

struct Driver<W: World> {
    scenario: Scenario,
    recorder: Recorder,
    epoch_ms: u64,
    world: Rc<W>,
    producer: Producer<Queue>,
    /// Release of the producer and of new workers.
    release: RefCell<Release>,
    /// All workers, by number.
    members: RefCell<Vec<Member<W::Link>>>,
    /// Lock that makes a deploy wait for the previous deploy.
    deploying: tokio::sync::Mutex<()>,
    /// Lock that keeps the numbers of workers in the order of their builds.
    joining: tokio::sync::Mutex<()>,
    /// Lock for the dead letters, which have one reader at a time.
    replaying: tokio::sync::Mutex<()>,
}

struct Member<L> {
    link: L,
    round_trip: u64,
    handle: WorkerHandle,
    task: JoinHandle<()>,
    is_leaving: bool,
    has_fault: bool,
    /// Details of the last health check.
    details: Vec<String>,
}

pub(crate) async fn wait(ms: u64) {
    if ms > 0 {
        sleep(Duration::from_millis(ms)).await;
    }
}

impl<W: World> Driver<W> {
    async fn new(scenario: &Scenario, world: Rc<W>) -> Self {
        SETTINGS.set((scenario.queue, scenario.release));
        let (now, unix_ms) = (Instant::now(), now_ms());
        let elapsed_ms = unix_ms % EPOCH_STEP_MS;
        Driver {
            scenario: scenario.clone(),
            recorder: Recorder::new(scenario.seed, now - Duration::from_millis(elapsed_ms)),
            epoch_ms: unix_ms - elapsed_ms,
            producer: Producer::<Queue>::new(world.backend()).await.unwrap(),
            world,
            release: scenario.release.into(),
            members: RefCell::default(),
            deploying: Default::default(),
            joining: Default::default(),
            replaying: Default::default(),
        }
    }

    async fn run(self: Rc<Self>) -> History {
        for &round_trip in &self.scenario.workers {
            self.join(round_trip).await;
        }
        spawn_local(self.clone().record_health());
        let searches =
            self.scenario.queue.has_control.then(|| spawn_local(self.clone().search_running_jobs()));
        let (features, mut steps) =
            (spawn_local(self.world.clone().play(self.recorder.clone())), JoinSet::new());
        for &(ms, step) in &self.scenario.steps {
            wait(ms).await;
            steps.spawn_local(self.clone().apply(step));
        }
        steps.join_all().await;
        searches.inspect(JoinHandle::abort);
        if self.running().is_empty() {
            self.join(2).await;
        }
        self.recorder.record(Event::Calm);
        features.await.unwrap();
        let (base_ms, per_job_ms) = W::MAX_RECOVERY_MS;
        let deadline = self.recorder.now() + base_ms + per_job_ms * self.jobs_left().await as u64;
        self.wait_for_jobs(deadline).await;
        self.wait_for_health().await;
        // A scheduled job may be running by now.
        self.wait_for_jobs(deadline).await;
        self.record_dead_letters().await;
        self.recorder.record(Event::Finished { left: self.jobs_left().await });
        self.running().into_iter().for_each(|worker| self.stop(worker));
        while !self.members.borrow().iter().all(|member| member.task.is_finished()) {
            wait(POLL_INTERVAL_MS).await;
        }
        self.recorder.history().clone()
    }

    async fn wait_for_jobs(&self, deadline: u64) {
        while self.jobs_left().await > 0 && self.recorder.now() < deadline {
            wait(POLL_INTERVAL_MS).await;
        }
    }

    async fn wait_for_health(&self) {
        let deadline = self.recorder.now() + W::AFTERMATH_MS.1;
        wait(W::AFTERMATH_MS.0).await;
        let has_details = |worker: usize| !self.members.borrow()[worker].details.is_empty();
        while self.running().into_iter().any(has_details) && self.recorder.now() < deadline {
            wait(POLL_INTERVAL_MS).await;
        }
    }

    async fn apply(self: Rc<Self>, step: Step) {
        match step {
            Step::Enqueue(burst) => self.enqueue(burst).await,
            Step::Join { round_trip } if self.running().len() < MAX_WORKERS => self.join(round_trip).await,
            Step::Stop { worker } => self.pick(worker).into_iter().for_each(|worker| self.stop(worker)),
            Step::Deploy { release, ms } => self.deploy(release, ms).await,
            Step::Fault { worker, fault } => self.inject(worker, fault).await,
            Step::Alarm { ms } => {
                self.recorder.record(Event::Alarm { ms });
                self.world.alarm(ms).await;
            }
            Step::PauseOne { worker, ms } => {
                if let Some(worker) = self.pick(worker) {
                    self.members.borrow()[worker].handle.pause_for(Work, Duration::from_millis(ms)).unwrap();
                    wait(ms).await;
                }
            }
            Step::Replay => self.replay().await,
            Step::PauseAll { ms } if self.scenario.queue.has_control => self.pause_all(ms).await,
            Step::Cancel { every } if self.scenario.queue.has_control => {
                let jobs = self.jobs_where(|job, plan| {
                    job % every == 0 && !matches!(plan.shape, Shape::Question { .. })
                });
                let ids: Vec<_> = jobs.iter().copied().map(job_id).collect();
                self.cancel(jobs, self.producer.cancel_many(&ids)).await;
            }
            Step::CancelTag if self.scenario.queue.has_control => {
                self.cancel(
                    self.jobs_where(|_, plan| plan.shape == Shape::Tagged),
                    self.producer.cancel_tag(TAG),
                )
                .await;
            }
            Step::Join { .. } | Step::PauseAll { .. } | Step::Cancel { .. } | Step::CancelTag => {}
        }
    }

    async fn enqueue(&self, burst: Burst) {
        let set_release = || SETTINGS.set((self.scenario.queue, *self.release.borrow()));
        if self.scenario.outbox.is_some() {
            return self.world.commit(burst, &self.recorder, &set_release).await;
        }
        let mut asks = JoinSet::new();
        for number in 0..burst.jobs {
            let task = Task::add(&self.recorder, JobPlan::of(burst, number), burst.run_ms);
            let (options, called_at) = (task.options(burst.shape), self.recorder.now());
            set_release();
            match burst.shape {
                Shape::NewType => {
                    self.producer.enqueue_with(&task.cast::<true, false>(), options).await.map(drop)
                }
                Shape::Chain => task.chain::<false>(&self.recorder).enqueue(&self.producer).await.map(drop),
                Shape::Question { limit_ms } => {
                    let asking = self.producer.ask(&task, Duration::from_millis(limit_ms));
                    asks.spawn_local(async move {
                        assert!(asking.await.ok().is_none_or(|answer| answer == task.job));
                    });
                    Ok(())
                }
                _ => self.producer.enqueue_with(&task, options).await.map(drop),
            }
            .unwrap();
            self.recorder.record(Event::Enqueued { job: task.job, called_at });
            wait(burst.gap_ms).await;
        }
        asks.join_all().await;
    }

    fn jobs_where(&self, selects: impl Fn(JobId, &JobPlan) -> bool) -> Vec<JobId> {
        let history = self.recorder.history();
        (0..history.jobs.len()).filter(|job| selects(*job, &history.jobs[*job])).collect()
    }

    async fn cancel(&self, jobs: Vec<JobId>, call: impl Future<Output = queuey::Result<()>>) {
        self.recorder.record(Event::Cancelling { jobs: jobs.clone() });
        call.await.unwrap();
        self.recorder.record(Event::Cancelled { jobs });
    }

    async fn pause_all(&self, ms: u64) {
        let (mut fleet, queues) = (
            Fleet::join(&self.world.backend(), &control_log(), "operator").await.unwrap(),
            vec![Work.name().to_owned()],
        );
        // A worker's rate limit may overtake a change. An operator would try again.
        while fleet.pause(queues.clone(), Pause::new("operator", "")).await.is_err() {}
        wait(ms).await;
        while fleet.resume(queues.clone()).await.is_err() {}
    }

    /// Asks for the running jobs again and again, and records each search that all workers have answered.
    async fn search_running_jobs(self: Rc<Self>) {
        let alive = || self.members.borrow().iter().filter(|member| !member.task.is_finished()).count();
        let Ok(mut fleet) = Fleet::join(&self.world.backend(), &control_log(), "operator").await else {
            return;
        };
        while fleet.catch_up().await {
            let (called_at, workers) = (self.recorder.now(), (alive(), self.members.borrow().len()));
            let Ok(search) = fleet.jobs(&JobQuery::activity()).await else { return };
            let is_unchanged = workers == (alive(), self.members.borrow().len());
            if is_unchanged && search.gaps.is_empty() && search.workers.len() == workers.0 {
                let jobs = search.sightings.iter().filter_map(|seen| seen.job.id.as_u128().try_into().ok());
                self.recorder.record(Event::Searched { called_at, jobs: jobs.collect() });
            }
            wait(POLL_INTERVAL_MS * 4).await;
        }
    }

    async fn replay(&self) {
        let _guard = self.replaying.lock().await;
        let jobs = self.record_dead_letters().await;
        jobs.iter().flatten().for_each(|&job| self.recorder.record(Event::Replayed { job }));
        let letters = DeadLetters::open(&self.world.backend(), Work.name()).await.unwrap();
        // More jobs may have died meanwhile.
        letters.replay(Replay::of(Filter::new()).limit(jobs.len() as u64)).await.unwrap();
    }

    /// Returns the number of each dead letter, or `None` for a job of the schedule or a follow-up.
    async fn record_dead_letters(&self) -> Vec<Option<JobId>> {
        let record = |(envelope, reason)| {
            let job = number_of(&envelope)?;
            self.recorder.record(Event::Dead { job, reason });
            Some(job)
        };
        self.world.dead_letters().await.into_iter().map(record).collect()
    }

    async fn jobs_left(&self) -> usize {
        self.world.jobs_left(&self.recorder).await
    }

    async fn join(&self, round_trip: u64) {
        let _guard = self.joining.lock().await;
        let (worker, release) = (self.members.borrow().len(), *self.release.borrow());
        let (link, backend) = self.world.connect(worker, release, Duration::from_millis(round_trip)).await;
        let (recorder, epoch_ms) = (self.recorder.clone(), self.epoch_ms);
        let is_frozen = link.is_frozen();
        let program = Program { worker, is_frozen, recorder, counts: Arc::default(), epoch_ms };
        SETTINGS.set((self.scenario.queue, release));
        let mut builder = self.world.equip(program.builder(backend), &program, release);
        if let Some(process) = link.process() {
            builder = process.equip(builder, &program);
        }
        let built = builder.build().await.unwrap();
        link.start();
        link.process().inspect(|process| process.start());
        let handle = built.handle();
        let task = tokio::spawn(run_worker(built, link.clone(), program));
        self.recorder.record(Event::Joined { worker, release, round_trip });
        let member = Member {
            link,
            round_trip,
            handle,
            task,
            is_leaving: false,
            has_fault: false,
            details: Vec::new(),
        };
        self.members.borrow_mut().push(member);
    }

    fn stop(&self, worker: usize) {
        let member = &mut self.members.borrow_mut()[worker];
        if !std::mem::replace(&mut member.is_leaving, true) {
            self.recorder.record(Event::Stopping { worker });
            member.handle.shutdown();
            member.link.process().inspect(|process| process.stop());
        }
    }

    /// Deploys the producer, and then replaces one worker after the other.
    async fn deploy(&self, release: Release, ms: u64) {
        let _guard = self.deploying.lock().await;
        self.recorder.record(Event::Deploying { release });
        SETTINGS.set((self.scenario.queue, release));
        self.world.backend().declare(&[Work.config()]).await.unwrap();
        self.release.replace(release);
        for old in self.running() {
            let round_trip = self.members.borrow()[old].round_trip;
            self.join(round_trip).await;
            wait(ms).await;
            self.stop(old);
        }
    }

    /// Applies a fault to a worker, unless the worker has one already.
    async fn inject(&self, position: usize, fault: Fault) {
        let Some(worker) = self.pick(position).filter(|worker| !self.members.borrow()[*worker].has_fault)
        else {
            return;
        };
        self.recorder.record(Event::Fault { worker, fault });
        let link = {
            let member = &mut self.members.borrow_mut()[worker];
            member.has_fault = true;
            if fault == Fault::Kill {
                member.is_leaving = true;
                member.task.abort();
            }
            member.link.clone()
        };
        link.suffer(fault).await;
        self.members.borrow_mut()[worker].has_fault = false;
    }

    fn running(&self) -> Vec<usize> {
        let members = self.members.borrow();
        (0..members.len()).filter(|worker| !members[*worker].is_leaving).collect()
    }

    fn pick(&self, position: usize) -> Option<usize> {
        let running = self.running();
        Some(running[position.checked_rem(running.len())?])
    }

    /// Records each change of the checks that have a detail. The numbers in a detail are ignored.
    async fn record_health(self: Rc<Self>) {
        loop {
            for (worker, member) in self.members.borrow_mut().iter_mut().enumerate() {
                if member.task.is_finished() {
                    continue;
                }
                // A healthy outbox counts its waiting rows, which is no reason for their wait.
                let is_reason = |check: &queuey::worker_monitoring::Check| {
                    check.name != "outbox" || check.state != CheckState::Ok
                };
                let checks = member.handle.health().checks.into_iter().filter(is_reason);
                let text = |check: queuey::worker_monitoring::Check| {
                    check.detail.split(char::is_numeric).next().map(str::to_owned)
                };
                let details: Vec<_> = checks.filter_map(text).filter(|text| !text.is_empty()).collect();
                if details != member.details {
                    member.details.clone_from(&details);
                    self.recorder.record(Event::Health { worker, details });
                }
            }
            wait(POLL_INTERVAL_MS * 2).await;
        }
    }
}

async fn run_worker(
    built: Worker<Queue>,
    link: impl Network,
    Program { worker, recorder, counts, .. }: Program,
) {
    let handle = built.handle();
    if let Err(error) = built.run().await {
        recorder.record(Event::Failed { worker, error: error.to_string() });
    }
    if let Some(process) = link.process() {
        process.stopped().await;
    }
    // The process exits.
    link.suffer(Fault::Kill).await;
    let (stats, observed) = (handle.stats(), *counts.lock().unwrap());
    let counts = Counts { started: stats.started, succeeded: stats.succeeded, ..observed };
    recorder.record(Event::Left { worker, counts });
}

/// Returns the number of a job, or `None` for a job of the schedule or a follow-up.
pub(crate) fn number_of(envelope: &Envelope) -> Option<JobId> {
    Some(serde_json::from_str::<Task>(envelope.payload.get()).ok()?.job)
}
