//! Keeps the schedules of a queue: a place there for as long as the worker runs, and whatever the
//! [leader](crate::recurring) decides.

use std::{sync::Arc, time::Duration};

use futures_util::{StreamExt, stream::FuturesUnordered};
use jiff::Timestamp;
use tokio::{task::JoinSet, time::Instant};
use tracing::{debug, error, info, warn};

use crate::{
    BoxFuture,
    backend::Backend,
    cancellation::Cancellation,
    clock,
    envelope::Envelope,
    error::with_sources,
    observe::{Observation, Operation},
    recurring::{Action, Doubt, Firing, Leader, Next, Notice, Notices, Seat, Told},
    worker::{
        schedules::table::{QueueSchedules, Schedules},
        settings::{ConsumedQueue, DEFAULT_ACK_TIMEOUT},
    },
};

/// The pause before a place is taken again, and the longest one.
const PAUSES: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(5));

/// How long what is under way may take to end when the worker stops firing.
const LAST_ANSWERS: Duration = Duration::from_secs(2);

/// How long what a leader knew is worth telling, in milliseconds. Later its last firings may be older than those of a queue that was
/// made anew.
const REMEMBERED_FOR: u64 = 30_000;

/// The longest sleep: the clock may have been set meanwhile.
const LOOK: Duration = Duration::from_secs(60);

/// How often a worker looks at itself while an answer is awaited.
const PULSE: Duration = Duration::from_millis(500);

/// After so much more a process has stood still: less than it takes to lose a connection for that.
const STOOD_STILL: Duration = Duration::from_secs(2);

/// After this long a tick counts as made up for.
const CAUGHT_UP: Duration = Duration::from_secs(60);

/// How long they may take to end once all jobs have. What is under way then is known to whoever comes next.
const LAST_MOMENT: Duration = Duration::from_millis(250);

/// Those who keep the schedules of a worker, one for each queue. They end when it shuts down, or are dropped.
pub(crate) struct ScheduleTasks(JoinSet<()>);

/// Begins to keep the schedules of all queues.
pub(crate) fn spawn_schedule_tasks(backend: &Arc<dyn Backend>, schedules: &Arc<Schedules>) -> ScheduleTasks {
    let mut schedule_tasks = JoinSet::new();
    for index in 0..schedules.by_queue.len() {
        schedule_tasks.spawn(run_for_queue(backend.clone(), schedules.clone(), index));
    }
    ScheduleTasks(schedule_tasks)
}

impl ScheduleTasks {
    /// Resolves when they have given up their places, or a moment later.
    pub(crate) async fn ended(mut self) {
        let _ =
            tokio::time::timeout(LAST_MOMENT, async { while self.0.join_next().await.is_some() {} }).await;
    }
}

async fn run_for_queue(backend: Arc<dyn Backend>, schedules: Arc<Schedules>, index: usize) {
    let of_queue = &schedules.by_queue[index];
    let queue = &schedules.settings.queues[of_queue.queue];
    let (mut known, mut pause) = (Known::default(), PAUSES.0);
    while !schedules.shutdown.is_cancelled() {
        let taken = tokio::select! {
            taken = backend.take_seat(&queue.config) => taken,
            () = schedules.shutdown.cancelled() => return,
        };
        match taken {
            Ok((seat, notices)) => {
                let since = Instant::now();
                let task = ScheduleTask::new(&schedules.shutdown, of_queue, queue, &*seat, known);
                known = task.run(notices).await;
                pause = if since.elapsed() > PAUSES.1 { PAUSES.0 } else { pause };
            }
            Err(error) => {
                warn!(
                    queue = queue.name,
                    error = with_sources(&error),
                    "no place at the schedules: tried again"
                );
            }
        }
        tokio::select! {
            () = tokio::time::sleep(pause) => pause = (pause * 2).min(PAUSES.1),
            () = schedules.shutdown.cancelled() => {}
        }
    }
}

/// What a worker knows of its last place, to tell it at the next one.
#[derive(Default)]
struct Known {
    firings: Vec<Firing>,
    /// When it lost the place.
    at: u64,
    /// Jobs whose fate is unknown.
    unsure: Vec<(Firing, Box<Envelope>)>,
}

/// Something published whose answer is awaited.
enum Asked {
    Fired(Firing, Instant),
    Told(Notice),
    Repeated(Doubt),
}

/// Tells observers that a worker fires the schedules of a queue, and when it does no more, whatever ends that.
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

/// A worker in its place at the schedules of a queue.
struct ScheduleTask<'a> {
    shutdown: &'a Cancellation,
    schedules: &'a QueueSchedules,
    queue: &'a ConsumedQueue,
    seat: &'a dyn Seat,
    leader: Leader,
    asked: FuturesUnordered<BoxFuture<'a, (Asked, Told)>>,
    /// Jobs that were fired, or whose fate is unknown, until the broker has answered.
    unsure: Vec<(Firing, Box<Envelope>)>,
    leadership: Option<LeadershipGuard<'a>>,
    /// When it was known last that the process runs.
    awake: Instant,
}

impl<'a> ScheduleTask<'a> {
    fn new(
        shutdown: &'a Cancellation,
        schedules: &'a QueueSchedules,
        queue: &'a ConsumedQueue,
        seat: &'a dyn Seat,
        known: Known,
    ) -> Self {
        // Six times within what the broker allows a worker to hold something. Where the queue has a longer limit that is not the one
        // of its schedules.
        let renewal = clock::millis(queue.max_pending_time().min(DEFAULT_ACK_TIMEOUT / 2) / 3);
        let leader = Leader::new(schedules.rules.clone(), seat.name(), renewal, clock::passed_ms());
        let (asked, unsure) = (FuturesUnordered::new(), known.unsure);
        let awake = Instant::now();
        let task =
            ScheduleTask { shutdown, schedules, queue, seat, leader, asked, unsure, leadership: None, awake };
        if known.at + REMEMBERED_FOR > clock::passed_ms() {
            known.firings.into_iter().for_each(|firing| task.tell(Notice::Fired(firing)));
        }
        for (firing, job) in &task.unsure {
            task.tell(Notice::Doubt { firing: firing.clone(), job: job.clone() });
        }
        task
    }

    /// Does what is to be done until the place is lost or the worker stops.
    async fn run(mut self, mut notices: Notices) -> Known {
        let stop = self.shutdown.cancelled();
        tokio::pin!(stop);
        while let Some(until) = self.act().await {
            let longest = if self.asked.is_empty() { clock::stretched(LOOK) } else { PULSE };
            let wait = Duration::from_millis(until.saturating_sub(clock::passed_ms())).min(longest);
            tokio::select! {
                biased;
                () = &mut stop => break,
                Some((asked, told)) = self.asked.next() => self.hear(asked, &told),
                received = notices.next() => match received {
                    Some(received) => self.leader.receive(received, clock::passed_ms()),
                    None => break,
                },
                () = tokio::time::sleep(wait) => {}
            }
            if self.awake.elapsed() > wait + STOOD_STILL {
                // The process was frozen. Another worker may be the leader now, which this one would notice only later. A job without an
                // answer stays in doubt, because the broker may have died meanwhile.
                break;
            }
            self.awake = Instant::now();
        }
        let answers = async {
            while let Some((asked, told)) = self.asked.next().await {
                self.hear(asked, &told);
            }
        };
        let _ = tokio::time::timeout(LAST_ANSWERS, answers).await;
        self.seat.leave().await;
        Known { firings: self.leader.into_last_firings(), at: clock::passed_ms(), unsure: self.unsure }
    }

    /// Does all there is to do now. Gives when there will be more, or nothing where the place is to be given up.
    async fn act(&mut self) -> Option<u64> {
        loop {
            match self.leader.next(clock::passed_ms()) {
                Next::Wait(until) => return Some(until),
                Next::Act(Action::Fire(firing)) => self.fire(firing),
                Next::Act(Action::Tell(notice)) => self.tell(notice),
                Next::Act(Action::Repeat(doubt)) => {
                    let seat = self.seat;
                    self.asked.push(Box::pin(async move {
                        let told = seat.repeat(&doubt.job).await;
                        (Asked::Repeated(doubt), told)
                    }));
                }
                Next::Act(Action::Answer(reply_to, listing)) => {
                    self.seat.answer(&reply_to, &listing).await;
                    self.awake = Instant::now();
                }
                Next::Act(Action::LetGo(number)) => {
                    self.seat.let_go(number).await;
                    self.awake = Instant::now();
                }
                Next::Act(Action::Forget(firing)) => self.is_sure_of(&firing),
                Next::Act(Action::Lead) => {
                    info!(queue = self.queue.name, "worker fires the schedules of the queue from now on");
                    let queue = self.queue;
                    self.leadership.get_or_insert_with(|| LeadershipGuard::begin(queue));
                }
                Next::Act(Action::WarnOfZone { schedule, fired, own }) => {
                    let time = |ms| Timestamp::from_millisecond(i64::try_from(ms).ok()?).ok();
                    warn!(
                        queue = self.queue.name,
                        schedule,
                        fired_at = ?time(fired),
                        own_tick = ?time(own),
                        "another worker fired this schedule at a time when it is not due in this worker: give all workers the same time zone data (tzdata)"
                    );
                }
                Next::Act(Action::Leave) => {
                    warn!(
                        queue = self.queue.name,
                        "the broker refuses the schedules, or lost what was told of one: place taken anew"
                    );
                    return None;
                }
            }
        }
    }

    fn fire(&mut self, firing: Firing) {
        let Some(scheduled) = self.schedules.find(&firing.schedule) else { return self.leader.pass(&firing) };
        let job = match scheduled.envelope(&firing) {
            Ok(job) => Box::new(job),
            Err(error) => {
                let (schedule, error) = (&firing.schedule, with_sources(&error));
                error!(schedule, tick = firing.tick, error, "a tick has no job, and is left out");
                return self.leader.pass(&firing);
            }
        };
        self.unsure.push((firing.clone(), job.clone()));
        let (seat, since) = (self.seat, Instant::now());
        self.asked.push(Box::pin(async move {
            let told = seat.fire(&job, &firing).await;
            (Asked::Fired(firing, since), told)
        }));
    }

    fn tell(&self, notice: Notice) {
        let seat = self.seat;
        self.asked.push(Box::pin(async move {
            let told = seat.tell(&notice).await;
            (Asked::Told(notice), told)
        }));
    }

    /// Takes an answer in.
    fn hear(&mut self, asked: Asked, told: &Told) {
        let now = clock::passed_ms();
        match asked {
            Asked::Fired(firing, since) => {
                self.leader.answer(&firing, told, now);
                if matches!(told, Told::Kept) {
                    self.is_sure_of(&firing);
                }
                if !matches!(told, Told::InDoubt) {
                    self.observe(&firing, told, since);
                }
            }
            Asked::Told(Notice::Fired(firing)) => self.leader.answer(&firing, told, now),
            Asked::Told(Notice::Doubt { firing, .. }) if matches!(told, Told::Kept) => {
                self.is_sure_of(&firing);
            }
            Asked::Told(_) => {}
            Asked::Repeated(doubt) => self.leader.answer_repeat(doubt, told, now),
        }
    }

    fn is_sure_of(&mut self, firing: &Firing) {
        self.unsure.retain(|(unsure, _)| unsure != firing);
    }

    fn observe(&self, firing: &Firing, told: &Told, since: Instant) {
        let (queue, schedule) = (self.queue.name, firing.schedule.as_str());
        let (operation, took) = (Operation::Fire, since.elapsed());
        let error = if let Told::Refused(error) = told { Some(error) } else { None };
        self.queue.notify(&Observation::Published { queue, operation, took, error });
        if let Some(error) = error {
            let error = with_sources(error);
            warn!(queue, schedule, tick = firing.tick, error, "a schedule can't be fired: tried again");
            return;
        }
        let late = Duration::from_millis(clock::passed_ms().saturating_sub(firing.tick));
        debug!(queue, schedule, tick = firing.tick, ?late, "schedule fired");
        self.queue.notify(&Observation::Fired { queue, schedule, late, caught_up: late > CAUGHT_UP });
    }
}
