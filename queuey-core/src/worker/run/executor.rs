//! The jobs that are under way: started as the scheduler says, joined when they end, taken back when time is up.

use std::{sync::Arc, time::Duration};

use slab::Slab;
use tokio::{task::JoinSet, time::Instant};
use tracing::{Instrument, Span, info_span, warn};
use uuid::Uuid;

use crate::{
    backend::{Delivery, DeliveryStream},
    clock,
    dead_letter::Malformed,
    observe::{JobOutcome, Subject},
    propagator::Starting,
    rate::Pace,
    worker::{
        backlog::{
            queues::Arrival,
            redelivery::{Admission, OwnHandBacks, Standing, Suspicion, redeliveries},
            scheduler::{QueueShape, Scheduler, Start},
        },
        delivery::InHand,
        log::log,
        receive::Ticket,
        report::RunReport,
        run::{pipeline::Work, requeue::GoingBack, runner::Runner, timer::Timer, waiting::Waiting},
        settle::{
            context::Desk,
            operations::{hand_back, report_malformed},
        },
        shared::Plan,
        slot_guard::{Back, Freed, Place},
    },
};

/// Everything a worker has under way, waiting deliveries included.
pub(crate) struct Crew {
    plan: Arc<Plan>,
    scheduler: Scheduler<Waiting>,
    /// How fast jobs of each queue may start, where that is bounded.
    paces: Vec<Option<Pace>>,
    own_hand_backs: OwnHandBacks,
    freed: Arc<Freed>,
    /// What came back and the scheduler is being told of; kept for its allocation.
    back: Vec<Back>,
    timer: Timer,
    runners: Slab<Runner>,
    /// Those that have no job, the last one first: what it used is still warm.
    idle: Vec<usize>,
    /// What is under way without a slot: reports of messages that are no jobs, and what was cut off and goes back.
    others: JoinSet<()>,
    going_back: GoingBack,
    /// What has become of the deliveries that were in hand when the stop came.
    report: RunReport,
}

impl Crew {
    pub(crate) fn new(plan: Arc<Plan>) -> Self {
        let shapes = plan.queues.iter().map(|queue| QueueShape {
            prefetch: queue.config.prefetch.into(),
            copies_come_first: queue.config.max_priority.is_some(),
        });
        let pace = |rate| Pace::in_batches(rate, Instant::now());
        Crew {
            paces: plan.queues.iter().map(|queue| queue.config.rate.map(pace)).collect(),
            scheduler: Scheduler::new(plan.concurrency, plan.registry.limits(), shapes.collect()),
            own_hand_backs: OwnHandBacks::default(),
            freed: Arc::default(),
            back: Vec::new(),
            timer: Timer::default(),
            runners: Slab::new(),
            idle: Vec::new(),
            others: JoinSet::new(),
            going_back: GoingBack::default(),
            report: RunReport::default(),
            plan,
        }
    }

    /// Takes a delivery in; it waits for its turn.
    pub(crate) fn enter(&mut self, queue: usize, ticket: Ticket, delivery: Box<dyn Delivery>) {
        let plan = &self.plan.queues[queue];
        let of_ours = self.own_hand_backs.take(&*delivery);
        let Standing { admission, suspicion } =
            Standing::of(&*delivery, plan.config.redelivery_limit, of_ours);
        let envelope = delivery.envelope();
        plan.tell_of_delivery(&*delivery);
        // What has no handler here does not run at all.
        let registry = &self.plan.registry;
        let handler = registry.place_of(&envelope.job_type);
        let registered = handler.map(|handler| registry.at(handler));
        let arrival = Arrival {
            job_id: envelope.job_id,
            queue,
            limit: registered.and_then(|registered| registered.limit),
            priority: plan.rank(envelope.priority),
            suspicion: registered.map_or(Suspicion::None, |_| suspicion),
            is_copied: registered.is_some() && admission == Admission::Copy,
            overdue: clock::after(plan.longest_wait()),
        };
        self.scheduler.arrived(arrival, Waiting { queue, handler, delivery, ticket, admission });
    }

    /// Reports a message that is no job, in a task of its own: the hook may take its time.
    pub(crate) fn report(&mut self, queue: usize, mut ticket: Ticket, malformed: Malformed) {
        let plan = self.plan.clone();
        ticket.settles();
        self.others.spawn(async move {
            let _ticket = ticket;
            report_malformed(&plan, &plan.queues[queue], malformed).await;
        });
    }

    /// Starts all that may start.
    pub(crate) fn start(&mut self) {
        let now = Instant::now();
        self.plan.vitals.came_round(now);
        self.take_back(now);
        while let Some(start) = self.scheduler.next(now, |waiting| waiting.is_lost(&self.plan)) {
            if start.item.admission == Admission::Run {
                self.keep_pace(start.item.queue, now);
            }
            self.begin(start);
        }
    }

    /// Has a queue rest whose jobs start as fast as they may.
    fn keep_pace(&mut self, queue: usize, now: Instant) {
        let Some(pace) = &mut self.paces[queue] else { return };
        pace.went(1, now);
        if pace.next() > now {
            self.scheduler.rest(queue, pace.next());
        }
    }

    /// For how long the oldest run has been under way, as far as that is noted.
    pub(crate) fn oldest_run(&self) -> Option<Duration> {
        self.runners.iter().filter_map(|(_, runner)| runner.in_hand.as_ref()?.runs_for()).max()
    }

    /// Starts nothing more of a queue. What waits for it waits on.
    pub(crate) fn pause(&mut self, queue: usize) {
        self.scheduler.close(queue, true);
    }

    pub(crate) fn go_on(&mut self, queue: usize) {
        self.scheduler.close(queue, false);
    }

    /// Returns all that waits for a queue that is paused.
    pub(crate) fn return_waiting(&mut self, queue: usize) {
        let waiting = self.scheduler.take(queue);
        if !waiting.is_empty() {
            self.return_group(queue, waiting);
        }
    }

    /// Returns what still comes for a queue that is paused.
    pub(crate) fn return_rest(&mut self, queue: usize, rest: DeliveryStream) {
        self.going_back.give_back_rest(&self.plan, queue, rest);
    }

    fn return_group(&mut self, queue: usize, group: Vec<Waiting>) {
        let apart = |waiting: Waiting| ((waiting.delivery, waiting.admission), waiting.ticket);
        let (deliveries, tickets) = group.into_iter().map(apart).unzip();
        self.going_back.give_back(&self.plan, queue, deliveries, tickets);
    }

    /// Takes back what jobs have given back.
    fn take_back(&mut self, now: Instant) {
        let mut back = std::mem::take(&mut self.back);
        self.freed.take(&mut back);
        for back in back.drain(..) {
            match back {
                Back::Ended(runner, Some(ended)) => {
                    self.runners[runner].rests();
                    self.idle.push(runner);
                    ended.count_in(&mut self.report);
                }
                Back::Ended(runner, None) => {
                    drop(self.runners.remove(runner));
                    // One that was cut off was so in a shutdown.
                    if !self.plan.shutdown.is_cancelled() {
                        self.plan.vitals.task_panicked();
                    }
                }
                Back::NotCopied(job_id, queue) => {
                    self.scheduler.not_copied(job_id);
                    self.keep_pace(queue, now);
                }
                Back::Released(slot) => self.scheduler.released(slot, now),
                Back::Copied(slot) => self.scheduler.copied(slot, now),
            }
        }
        self.back = back;
    }

    fn begin(&mut self, Start { item, slot, in_vain }: Start<Waiting>) {
        let Waiting { queue, handler, delivery, ticket, admission } = item;
        let (envelope, queue_name) = (delivery.envelope(), self.plan.queues[queue].name);
        let (job_id, job_type, attempt) = (envelope.job_id, envelope.job_type.as_str(), envelope.attempt);
        if in_vain {
            warn!(
                %job_id, job_type, queue = queue_name, attempt,
                "others still run after a minute: jobs that were redelivered often are run beside them"
            );
        }
        let traced = self.plan.propagation.process(|| self.starting(queue, handler, &*delivery));
        let told_in = traced.clone().unwrap_or_else(Span::none);
        let span =
            traced.unwrap_or_else(|| info_span!("job", %job_id, job_type, queue = queue_name, attempt));
        let in_hand = Arc::new(InHand::new(job_id, queue, self.plan.shutdown.clone()));
        let place = Place::new(slot, &self.freed);
        let work = Work { delivery, handler, in_hand, place, ticket, admission };
        let runner = self.idle.pop().unwrap_or_else(|| self.runners.insert(Runner::new(self.plan.clone())));
        self.runners[runner].told_in = told_in;
        self.runners[runner].run(runner, work, span, &self.freed);
    }

    /// What a propagator is told of a delivery.
    fn starting<'a>(&self, queue: usize, handler: Option<usize>, delivery: &'a dyn Delivery) -> Starting<'a> {
        let (queue, envelope) = (&self.plan.queues[queue], delivery.envelope());
        let policy = handler.map_or(&queue.config.retry, |handler| &self.plan.registry.at(handler).policy);
        Starting {
            job: Subject::new(envelope, &envelope.job_type, queue.name),
            envelope,
            max_attempts: policy.max_attempts.max(1),
            redeliveries: redeliveries(delivery),
        }
    }

    /// Resolves when something ended or time is up, so that more may start.
    pub(crate) async fn progress(&mut self) {
        tokio::select! {
            biased;
            () = self.freed.some() => {}
            Some(_) = self.others.join_next() => {}
            () = self.going_back.join_next() => {}
            () = self.timer.at(self.scheduler.deadline()) => self.tick(),
        }
    }

    fn tick(&mut self) {
        let now = Instant::now();
        if let Some(job_id) = self.scheduler.end_long_isolation(now) {
            self.warn_of_long_run(job_id);
        }
        for group in self.scheduler.tick(now, |waiting| waiting.is_lost(&self.plan)) {
            if self.scheduler.is_closed(group[0].queue) {
                self.return_group(group[0].queue, group);
                continue;
            }
            let queue = self.plan.queues[group[0].queue].name;
            warn!(
                queue,
                deliveries = group.len(),
                "deliveries waited too long for their turn: handed back; lower the prefetch or raise the concurrency"
            );
            for waiting in group.iter().filter(|waiting| waiting.admission == Admission::Run) {
                self.own_hand_backs.remember(waiting.delivery.envelope().job_id);
            }
            self.hand_back(group);
        }
    }

    fn warn_of_long_run(&self, job_id: Uuid) {
        let mut all = self.runners.iter().filter_map(|(_, runner)| runner.in_hand.as_ref());
        let Some(in_hand) = all.find(|in_hand| in_hand.job_id == job_id) else { return };
        in_hand.look(|delivery| {
            let envelope = delivery.envelope();
            let job = Subject::new(envelope, &envelope.job_type, self.plan.queues[in_hand.queue].name);
            log!(
                warn,
                job,
                "a job that was redelivered often has had its worker to itself for five minutes: others start beside it; give it a timeout if it hangs"
            );
        });
    }

    /// Hands back all that waits.
    pub(crate) fn hand_back_waiting(&mut self) {
        for group in self.scheduler.clear() {
            self.hand_back(group);
        }
    }

    fn hand_back(&mut self, group: Vec<Waiting>) {
        let queue = group[0].queue;
        let (deliveries, tickets) =
            group.into_iter().map(|waiting| (waiting.delivery, waiting.ticket)).unzip();
        self.going_back.hand_back(&self.plan, queue, deliveries, tickets);
    }

    /// Resolves when nothing is under way any more.
    pub(crate) async fn all_ended(&mut self) {
        self.take_back(Instant::now());
        while self.idle.len() < self.runners.len() || !self.others.is_empty() {
            tokio::select! {
                () = self.freed.some() => self.take_back(Instant::now()),
                Some(_) = self.others.join_next() => {}
            }
        }
        while let Some(idle) = self.idle.pop() {
            self.runners.remove(idle).dismiss().await;
        }
        self.going_back.all_ended().await;
    }

    /// Cuts off what runs, and waits at most `patience` for it to be gone: a handler that blocks its thread stays. What has run
    /// to its end is being settled, and has as long for that.
    pub(crate) async fn abort(&mut self, patience: Duration) {
        // What has ended by itself is not cut off.
        self.take_back(Instant::now());
        let cut_off = self.take_what_runs();
        self.report.aborted = cut_off.iter().map(|(job_id, _)| *job_id).collect();
        let _ = tokio::time::timeout(patience, self.all_ended()).await;
        self.take_back(Instant::now());
        // What can't be settled even now goes back when its task is dropped.
        self.others.abort_all();
        for (_, runner) in &self.runners {
            runner.abort();
            let Some(in_hand) = &runner.in_hand else { continue };
            if !self.report.aborted.contains(&in_hand.job_id) {
                self.report.aborted.push(in_hand.job_id);
            }
        }
        for (_, returned) in cut_off {
            self.others.spawn(returned);
        }
        let _ = tokio::time::timeout(patience, self.all_ended()).await;
    }

    /// Takes the deliveries of all jobs that run, and aborts those. Whoever has the delivery decides: a run that comes to its
    /// end at this very moment comes to nothing, and one that came to it before goes on to be settled.
    fn take_what_runs(&self) -> Vec<(Uuid, impl Future<Output = ()> + use<>)> {
        let taken = self.runners.iter().filter_map(|(_, runner)| {
            let in_hand = runner.in_hand.as_ref()?;
            let delivery = in_hand.take()?;
            runner.abort();
            let back = hand_back_cut_off(self.plan.clone(), in_hand.clone(), delivery);
            let back = back.instrument(runner.told_in.clone());
            Some((in_hand.job_id, back))
        });
        taken.collect()
    }

    /// What has become of all that was in hand when the stop came.
    pub(crate) fn into_report(mut self) -> RunReport {
        self.report.returned += self.going_back.returned();
        std::mem::take(&mut self.report)
    }
}

async fn hand_back_cut_off(plan: Arc<Plan>, in_hand: Arc<InHand>, delivery: Box<dyn Delivery>) {
    let job_type = delivery.envelope().job_type.clone();
    let desk = Desk::of_any(&plan, &plan.queues[in_hand.queue], &job_type, &*delivery);
    hand_back(desk.after_run(in_hand.ran(), None), delivery, JobOutcome::Aborted).await;
}

impl Drop for Crew {
    /// A run that is dropped gives its deliveries up, those of handlers that can't be aborted too, and tells what
    /// handlers have spawned.
    fn drop(&mut self) {
        self.plan.shutdown.cancel();
        for (_, runner) in &self.runners {
            runner.abort();
            let Some(in_hand) = &runner.in_hand else { continue };
            if let Some(delivery) = in_hand.take() {
                let _span = runner.told_in.enter();
                let queue = &self.plan.queues[in_hand.queue];
                Desk::of_any(&self.plan, queue, &delivery.envelope().job_type, &*delivery)
                    .after_run(in_hand.ran(), None)
                    .gone(&*delivery, JobOutcome::Aborted);
            }
        }
        for Waiting { queue, delivery, .. } in self.scheduler.clear().into_iter().flatten() {
            let job_type = &delivery.envelope().job_type;
            Desk::of_any(&self.plan, &self.plan.queues[queue], job_type, &*delivery)
                .gone(&*delivery, JobOutcome::Requeued);
        }
    }
}
