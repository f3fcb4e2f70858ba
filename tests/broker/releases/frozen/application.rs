//! The queues and jobs of the frozen data. `Post` has no database, `Office` has a store, and `Depot` is renamed.
//!
//! This file is also compiled against the last release. Each queue states its kind, because releases have different defaults.

use queuey::{Event, prelude::*};

/// A job's name in the fixtures, and its fate.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Case {
    pub(crate) name: String,
    pub(crate) plan: Plan,
}

/// The state in which a release leaves a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Plan {
    /// The job is ready or delayed.
    Waiting,
    /// The job waits for another job of its key, chain or group.
    Behind,
    /// The job waits for an operator.
    Held,
    /// The job was cancelled or replaced before its start.
    Cancelled,
    /// The job was running when its worker crashed.
    Running,
    Deferred,
    Retried,
    /// The job has committed `begin_once`, and waits for its retry.
    Applied,
    /// The job has saved a cursor, and waits for its retry.
    Saved,
    /// Equal jobs with `until_started` have failed, and share their retries.
    Shared,
    /// The job waits for a retry that a newer job has replaced.
    Outdated,
    Dead,
    Done,
    /// The job has added a member to its group, and succeeded.
    Parent,
    /// The job has succeeded while an open transaction had locked its unique key.
    Locked,
    /// The job has committed `begin_once`, and has then become a dead letter.
    AppliedAndDead,
    /// The job has paused its key, and waits for an operator.
    Refused,
    /// The job sleeps until an operator's signal.
    Asleep,
    /// The job sleeps until its deadline.
    TimingOut,
    /// The job has yet to start, and already has its signal.
    Signalled,
    /// The job has slept until its signal, and waits for its retry.
    Woken,
    /// The job has slept until its deadline, and waits for its retry.
    TimedOut,
    /// The job has failed to read its signal, and waits for its retry.
    Unreadable,
}

/// The name of each wait.
pub(crate) const APPROVAL: &str = "approval";

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "post")]
pub(crate) enum Post {
    #[queue(kind = "classic", retry(max_attempts = 5))]
    #[queue(rate = "1000/s", rate_over = "all workers")]
    Mails,
    #[queue(kind = "quorum", retry(max_attempts = 5))]
    Orders,
    #[queue(kind = "quorum", shards = 1, retry(max_attempts = 5))]
    Ledger,
    #[queue(kind = "classic")]
    Reports,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Post::Mails, name = "post.mail")]
pub(crate) struct Mail {
    pub(crate) case: Case,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Post::Orders, name = "post.order")]
pub(crate) struct Order {
    pub(crate) case: Case,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Post::Ledger, name = "post.entry", key = account)]
pub(crate) struct Entry {
    pub(crate) case: Case,
    pub(crate) account: u32,
}

#[derive(Serialize, Deserialize, Job, Event)]
#[job(queue = Post::Orders, name = "post.signup", on(exchange = "users", key = "created", declare = "topic"))]
#[event(exchange = "users", key = "created")]
pub(crate) struct Signup {
    pub(crate) case: Case,
}

/// A scheduled run.
#[derive(Serialize, Deserialize, Job)]
#[job(queue = Post::Reports, name = "post.report")]
pub(crate) struct Report {
    pub(crate) due_ms: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "office")]
pub(crate) enum Office {
    #[queue(kind = "quorum", retry(max_attempts = 5))]
    Work,
    /// A queue that the frozen release doesn't consume.
    #[queue(kind = "classic")]
    Backlog,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Office::Work, name = "office.task")]
pub(crate) struct Task {
    pub(crate) case: Case,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Office::Work, name = "office.import", answer = String, tracked)]
pub(crate) struct Import {
    pub(crate) case: Case,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Office::Backlog, name = "office.letter", tracked)]
pub(crate) struct Letter {
    pub(crate) case: Case,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Office::Work, name = "office.export", concurrency = 1, concurrency_by = customer)]
pub(crate) struct Export {
    pub(crate) case: Case,
    pub(crate) customer: String,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Office::Work, name = "office.refund", signal = String)]
pub(crate) struct Refund {
    pub(crate) case: Case,
}

#[derive(Serialize, Deserialize, Job, Event)]
#[job(queue = Office::Work, name = "office.visit", on(exchange = "doors", key = "opened", declare = "topic"))]
#[event(exchange = "doors", key = "opened")]
pub(crate) struct Visit {
    pub(crate) case: Case,
}

/// A scheduled run.
#[derive(Serialize, Deserialize, Default, Job)]
#[job(queue = Office::Work, name = "office.sweep", concurrency = 1)]
#[job(every = "1s", overlap = false)]
pub(crate) struct Sweep;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "office")]
pub(crate) enum ChangedOffice {
    Work,
}

/// A refund that can't read the signals of [`Refund`].
#[derive(Serialize, Deserialize, Job)]
#[job(queue = ChangedOffice::Work, name = "office.refund", signal = u32)]
pub(crate) struct ChangedRefund {
    case: Case,
}

/// Declares a module with the depot at one step of its rename.
macro_rules! depot {
    ($module:ident, $($keys:tt)*) => {
        pub(crate) mod $module {
            use queuey::prelude::*;

            use super::{Case, each_second, observer, unix_ms};

            #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
            #[queues($($keys)*)]
            pub(crate) enum Depot {
                #[queue(kind = "quorum")]
                Parcels,
                #[queue(kind = "quorum")]
                Reports,
                #[queue(kind = "classic", message_ttl = "1h")]
                Returns,
            }

            /// A job whose name is a Rust path, as that of a job without a `name` in 0.1.
            #[derive(Serialize, Deserialize, Job)]
            #[job(queue = Depot::Parcels, name = "depot::jobs::Parcel")]
            pub(crate) struct Parcel {
                pub(crate) case: Case,
            }

            #[derive(Serialize, Deserialize, Job)]
            #[job(queue = Depot::Returns, name = "depot.return")]
            pub(crate) struct Return {
                pub(crate) case: Case,
            }

            #[derive(Serialize, Deserialize, Job)]
            #[job(queue = Depot::Parcels, name = "depot.signup")]
            #[job(on(exchange = "users", key = "created", declare = "topic"))]
            struct Signup {
                case: Case,
            }

            #[derive(Serialize, Deserialize, Job)]
            #[job(queue = Depot::Reports, name = "depot.report")]
            struct Report {
                due_ms: u64,
            }

            /// Returns a worker that passes the due time of each report to `on_report`, and each other run to `on_run`.
            pub(crate) fn worker(
                backend: Arc<dyn Backend>,
                on_run: impl Fn(Case, JobContext) + Clone + Send + Sync + 'static,
                on_report: impl Fn(u64) + Send + Sync + 'static,
            ) -> WorkerBuilder<Depot> {
                let [on_parcel, on_return] = [on_run.clone(), on_run.clone()];
                Worker::<Depot>::builder(backend)
                    .handler(observer(move |job: Parcel, ctx| on_parcel(job.case, ctx)))
                    .handler(observer(move |job: Return, ctx| on_return(job.case, ctx)))
                    .handler(observer(move |job: Signup, ctx| on_run(job.case, ctx)))
                    .handler(observer(move |job: Report, _| on_report(job.due_ms)))
                    .schedule(each_second().job(|due| Report { due_ms: unix_ms(due.at()) }))
                    .control(true)
            }
        }
    };
}

depot!(original, prefix = "depot");
depot!(renaming, prefix = "yard", drains_prefix = "depot");
depot!(renamed, prefix = "yard");

pub(crate) fn unix_ms(time: std::time::SystemTime) -> u64 {
    time.duration_since(std::time::UNIX_EPOCH).expect("the clock is set").as_millis() as u64
}

/// Adds the schedule of the reports.
pub(crate) fn schedule_reports(worker: WorkerBuilder<Post>) -> WorkerBuilder<Post> {
    worker.schedule(each_second().job(|due| Report { due_ms: unix_ms(due.at()) }))
}

/// Returns a schedule that makes up for each missed run.
fn each_second() -> Schedule {
    Schedule::every(std::time::Duration::from_secs(1)).missed(Missed::All)
}

/// Returns a handler that passes each run to `on_run`, and succeeds.
fn observer<J: Job>(on_run: impl Fn(J, JobContext) + Send + Sync + 'static) -> impl JobHandler<Job = J> {
    FnHandler::<J, _>::new(move |job, ctx| {
        on_run(job, ctx);
        async { Ok(()) }
    })
}
