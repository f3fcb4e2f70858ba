//! The task that subscribes to a schedule queue and executes the actions of the [leader](crate::recurring)
//! state machine.

use std::{sync::Arc, time::Duration};

use futures_util::{StreamExt, future::OptionFuture};
use jiff::Timestamp;
use queuey_syntax::queue::SCHEDULE_QUEUE_SUFFIX;
use tokio::{task::JoinSet, time::Instant};
use tracing::{debug, error, info, warn};

use crate::{
    Backend, Envelope, clock,
    error::format_error_chain,
    observe::{Observation, Operation},
    recurring::{Firing, Leader, LeaderAction, LeaderPoll, Notice, Notices, Seat, Told},
    worker::{
        schedules::{
            publishes::{Publish, Publishes},
            seat,
            stopped::Stopped,
            table::{QueueSchedules, Schedules},
            unserved,
        },
        settings::{ConsumedQueue, DEFAULT_ACK_TIMEOUT},
        subscription::{Outages, Resubscribe, Topic},
        watchdog::Watchdog,
    },
};

/// Maximum time to wait for outstanding confirms before leaving the schedule queue.
const FINAL_CONFIRM_TIMEOUT: Duration = Duration::from_secs(2);

/// Time after the end of a subscription within which its last-run records are republished. Later, a recreated
/// schedule queue may have newer records.
const MAX_CARRYOVER_AGE_MS: u64 = 30_000;

/// Maximum sleep, so that the task notices changes of the system clock.
const CLOCK_POLL_INTERVAL: Duration = Duration::from_secs(60);

/// Interval of the checks for a frozen process while confirms are outstanding.
const FREEZE_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Lateness of a wake-up above which the process counts as having been suspended. A suspension that loses the
/// connection is longer.
const FREEZE_THRESHOLD: Duration = Duration::from_secs(2);

/// Lateness above which a scheduled run is reported as caught up.
const CATCH_UP_THRESHOLD: Duration = Duration::from_secs(60);

/// Maximum time to wait for the schedule tasks after the drain. The next leader learns of unfinished firings.
const JOIN_TIMEOUT: Duration = Duration::from_millis(250);

/// Schedule tasks of a worker, one for each queue with schedules. They end on shutdown, and are aborted on
/// drop.
pub(crate) struct ScheduleTasks(JoinSet<()>);

/// Spawns one task for each queue that has schedules.
pub(crate) fn spawn_schedule_tasks(
    backend: &Arc<dyn Backend>,
    schedules: &Arc<Schedules>,
    outages: &Arc<Outages>,
) -> ScheduleTasks {
    let mut schedule_tasks = JoinSet::new();
    for index in 0..schedules.by_queue.len() {
        schedule_tasks.spawn(run_for_queue(backend.clone(), schedules.clone(), outages.clone(), index));
    }
    ScheduleTasks(schedule_tasks)
}

impl ScheduleTasks {
    /// Waits up to [`JOIN_TIMEOUT`] for the tasks to end, then aborts the rest.
    pub(crate) async fn join(mut self) {
        let _ =
            tokio::time::timeout(JOIN_TIMEOUT, async { while self.0.join_next().await.is_some() {} }).await;
    }
}

/// Runs the schedules of `by_queue[index]` until the shutdown. Resubscribes with backoff when the
/// subscription ends.
async fn run_for_queue(
    backend: Arc<dyn Backend>,
    schedules: Arc<Schedules>,
    outages: Arc<Outages>,
    index: usize,
) {
    let of_queue = &schedules.by_queue[index];
    let queue = &schedules.settings.queues[of_queue.queue];
    let mut carryover = Carryover::default();
    let mut tries = Resubscribe::new(&outages, Topic::Schedules, queue.name);
    let watched = format!("{}{SCHEDULE_QUEUE_SUFFIX}", queue.schedule_owner());
    let mut watchdog = Watchdog::new(&outages, queue.name, watched, "its schedules stand still");
    loop {
        let (subscription, notices) = tokio::select! {
            biased;
            () = schedules.shutdown.cancelled() => return,
            subscribed = tries.next(|| seat::take(&*backend, queue)) => subscribed,
        };
        let task =
            ScheduleTask::new(of_queue, queue, &*subscription, Publishes::new(&mut watchdog), carryover);
        let stop = async {
            tokio::select! {
                biased;
                () = schedules.shutdown.cancelled() => {}
                () = seat::outdated(&*backend, queue) => {}
            }
        };
        carryover = task.run(&*backend, &outages, stop, notices).await;
    }
}

/// State from an ended subscription, which the worker publishes on its next subscription.
#[derive(Default)]
struct Carryover {
    /// Last-run record of each schedule.
    firings: Vec<Firing>,
    /// Unix time at which the subscription ended.
    ended_at_ms: u64,
    /// Fired jobs that the broker has not confirmed.
    unconfirmed: Vec<(Firing, Box<Envelope>)>,
}

/// Guard that reports to the observers that this worker leads a queue's schedules, until it is dropped.
struct LeadershipGuard<'a>(&'a ConsumedQueue);

impl<'a> LeadershipGuard<'a> {
    fn begin(queue: &'a ConsumedQueue) -> Self {
        queue.notify(&Observation::Leading { queue: queue.name, leads: true });
        LeadershipGuard(queue)
    }
}

impl Drop for LeadershipGuard<'_> {
    fn drop(&mut self) {
        self.0.notify(&Observation::Leading { queue: self.0.name, leads: false });
    }
}

/// State of one subscription to a schedule queue, whether or not this worker is the leader.
struct ScheduleTask<'a> {
    schedules: &'a QueueSchedules,
    queue: &'a ConsumedQueue,
    subscription: &'a dyn Seat,
    leader: Leader,
    publishes: Publishes<'a>,
    /// Fired jobs that the broker has not confirmed, including those of earlier subscriptions.
    unconfirmed: Vec<(Firing, Box<Envelope>)>,
    leadership: Option<LeadershipGuard<'a>>,
    /// Last time at which the task ran, to detect a frozen process.
    last_active: Instant,
}

impl<'a> ScheduleTask<'a> {
    fn new(
        schedules: &'a QueueSchedules,
        queue: &'a ConsumedQueue,
        subscription: &'a dyn Seat,
        publishes: Publishes<'a>,
        carryover: Carryover,
    ) -> Self {
        // Renew unacked notices six times per ack timeout. A queue's timeout above the default does not apply
        // to its schedule queue.
        let renewal = clock::millis(queue.max_pending_time().min(DEFAULT_ACK_TIMEOUT / 2) / 3);
        let leader =
            Leader::new(schedules.rules.clone(), subscription.name(), renewal, clock::now_ms_floor());
        let unconfirmed = carryover.unconfirmed;
        let last_active = Instant::now();
        let mut task = ScheduleTask {
            schedules,
            queue,
            subscription,
            leader,
            publishes,
            unconfirmed,
            leadership: None,
            last_active,
        };
        if carryover.ended_at_ms + MAX_CARRYOVER_AGE_MS > clock::now_ms_floor() {
            for firing in carryover.firings {
                task.publish_notice(Notice::Fired(firing));
            }
        }
        for (firing, job) in task.unconfirmed.clone() {
            task.publish_notice(Notice::Doubt { firing, job });
        }
        task
    }

    /// Drives the leader until the subscription ends or must be replaced, or `stop` resolves. Returns
    /// the state for the next subscription.
    async fn run(
        mut self,
        backend: &dyn Backend,
        outages: &Arc<Outages>,
        stop: impl Future<Output = ()>,
        mut notices: Notices,
    ) -> Carryover {
        tokio::pin!(stop);
        let mut watching =
            Some(Box::pin(unserved::watch(backend, outages, self.queue, &self.schedules.rules)));
        let mut stopped = Stopped::new(self.queue);
        while let Some(until) = self.run_due_actions().await {
            stopped.report(self.leader.stopped_schedules(clock::now_ms_floor()));
            if self.leadership.is_some() {
                watching = None;
            }
            if self.publishes.is_stalled(backend).await {
                break;
            }
            let longest = if self.publishes.needs_checks() {
                FREEZE_POLL_INTERVAL
            } else {
                clock::scale_for_paused_clock(CLOCK_POLL_INTERVAL)
            };
            let wait = Duration::from_millis(until.saturating_sub(clock::now_ms_floor())).min(longest);
            tokio::select! {
                biased;
                () = &mut stop => break,
                Some((publish, result)) = self.publishes.next() => self.on_publish_result(publish, &result),
                received = notices.next() => match received {
                    Some(received) => self.leader.on_notice(received, clock::now_ms_floor()),
                    None => break,
                },
                Some(never) = OptionFuture::from(watching.as_mut()) => match never {},
                () = tokio::time::sleep(wait) => {}
            }
            if self.last_active.elapsed() > wait + FREEZE_THRESHOLD {
                // The process was frozen, so another worker may be the leader by now. Unconfirmed jobs stay
                // in doubt, because the broker may have crashed in the meantime.
                break;
            }
            self.last_active = Instant::now();
        }
        let confirms = async {
            while let Some((publish, result)) = self.publishes.next().await {
                self.on_publish_result(publish, &result);
            }
        };
        let _ = tokio::time::timeout(FINAL_CONFIRM_TIMEOUT, confirms).await;
        self.subscription.leave().await;
        Carryover {
            firings: self.leader.into_last_firings(),
            ended_at_ms: clock::now_ms_floor(),
            unconfirmed: self.unconfirmed,
        }
    }

    /// Executes all due actions of the leader. Returns the Unix time in milliseconds at which to poll again,
    /// or `None` if the task must resubscribe.
    async fn run_due_actions(&mut self) -> Option<u64> {
        loop {
            match self.leader.poll(clock::now_ms_floor()) {
                LeaderPoll::WaitUntil(until) => return Some(until),
                LeaderPoll::Action(LeaderAction::Fire(firing)) => self.fire(firing),
                LeaderPoll::Action(LeaderAction::PublishNotice(notice)) => self.publish_notice(notice),
                LeaderPoll::Action(LeaderAction::Republish(unconfirmed)) => {
                    let subscription = self.subscription;
                    self.publishes.push(async move {
                        let result = subscription.repeat(&unconfirmed.job).await;
                        (Publish::Repeated(unconfirmed), result)
                    });
                }
                LeaderPoll::Action(LeaderAction::ReplyWithListing(reply_to, listing)) => {
                    self.subscription.answer(&reply_to, &listing).await;
                    self.last_active = Instant::now();
                }
                LeaderPoll::Action(LeaderAction::Ack(number)) => {
                    self.subscription.let_go(number).await;
                    self.last_active = Instant::now();
                }
                LeaderPoll::Action(LeaderAction::ForgetRejected(firing)) => self.remove_unconfirmed(&firing),
                LeaderPoll::Action(LeaderAction::NotifyLeadership) => {
                    info!(queue = self.queue.name, "worker fires the schedules of the queue from now on");
                    if self.leadership.is_none() {
                        self.leadership = Some(LeadershipGuard::begin(self.queue));
                    }
                }
                LeaderPoll::Action(LeaderAction::WarnZoneMismatch { schedule, fired, own }) => {
                    let time = |ms| Timestamp::from_millisecond(i64::try_from(ms).ok()?).ok();
                    warn!(
                        queue = self.queue.name,
                        schedule,
                        fired_at = ?time(fired),
                        own_tick = ?time(own),
                        "another worker fired this schedule at a time when it is not due in this worker: give all workers the same time zone data (tzdata)"
                    );
                }
                LeaderPoll::Action(LeaderAction::Resubscribe) => {
                    warn!(
                        queue = self.queue.name,
                        "the broker rejected or lost a message of the schedule queue; resubscribing"
                    );
                    return None;
                }
            }
        }
    }

    /// Starts publishing the job of a scheduled run. Skips the run if the job can't be created.
    fn fire(&mut self, firing: Firing) {
        let Some(scheduled) = self.schedules.find(&firing.schedule) else {
            return self.leader.skip_run(&firing);
        };
        let job = match scheduled.envelope(&firing) {
            Ok(job) => Box::new(job),
            Err(error) => {
                let schedule = &firing.schedule;
                let error = format_error_chain(&error);
                error!(
                    schedule,
                    tick = firing.tick,
                    error,
                    "cannot create the scheduled job; skipping this run"
                );
                return self.leader.skip_run(&firing);
            }
        };
        self.unconfirmed.push((firing.clone(), job.clone()));
        let subscription = self.subscription;
        let since = Instant::now();
        self.publishes.push(async move {
            let result = subscription.fire(&job, &firing).await;
            (Publish::Fired(firing, since), result)
        });
    }

    fn publish_notice(&mut self, notice: Notice) {
        let subscription = self.subscription;
        self.publishes.push(async move {
            let result = subscription.tell(&notice).await;
            (Publish::Notice(notice), result)
        });
    }

    /// Applies the result of a publish to the leader and to `unconfirmed`, and reports confirmed or rejected
    /// firings.
    fn on_publish_result(&mut self, publish: Publish, result: &Told) {
        let now = clock::now_ms_floor();
        match publish {
            Publish::Fired(firing, since) => {
                self.leader.on_publish_result(&firing, result, now);
                if matches!(result, Told::Kept) {
                    self.remove_unconfirmed(&firing);
                }
                if !matches!(result, Told::InDoubt) {
                    self.notify_fired(&firing, result, since);
                }
            }
            Publish::Notice(Notice::Fired(firing)) => self.leader.on_publish_result(&firing, result, now),
            Publish::Notice(Notice::Doubt { firing, .. }) if matches!(result, Told::Kept) => {
                self.remove_unconfirmed(&firing);
            }
            Publish::Notice(_) => {}
            Publish::Repeated(unconfirmed) => self.leader.on_republish_result(unconfirmed, result, now),
        }
    }

    fn remove_unconfirmed(&mut self, firing: &Firing) {
        self.unconfirmed.retain(|(unconfirmed, _)| unconfirmed != firing);
    }

    /// Logs the confirm or the rejection of a scheduled job, and reports it to the observers.
    fn notify_fired(&self, firing: &Firing, result: &Told, since: Instant) {
        let queue = self.queue.name;
        let schedule = firing.schedule.as_str();
        let operation = Operation::Fire;
        let took = since.elapsed();
        let error = if let Told::Refused(error) = result { Some(error) } else { None };
        self.queue.notify(&Observation::Published { queue, operation, took, error });
        if let Some(error) = error {
            let error = format_error_chain(error);
            warn!(queue, schedule, tick = firing.tick, error, "cannot publish the scheduled job; retrying");
            return;
        }
        let late = Duration::from_millis(clock::now_ms_floor().saturating_sub(firing.tick));
        debug!(queue, schedule, tick = firing.tick, ?late, "schedule fired");
        self.queue.notify(&Observation::Fired {
            queue,
            schedule,
            late,
            caught_up: late > CATCH_UP_THRESHOLD,
        });
    }
}
