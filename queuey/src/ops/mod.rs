//! Tools for operating a service: health probes, dead letters, queues and an embedded command line.
//!
//! # Probes
//!
//! The feature `http` reports the liveness and readiness of a worker.
//!
//! | path | response |
//! |---|---|
//! | `/live` | 200, or 503 if the process should be restarted |
//! | `/ready` | 200, or 503 while the process can't do its work |
//! | `/health` | all checks as JSON, with the status code of `/ready` |
//! | `/metrics` | the text from `Probed::metrics`, or 404 if that is unset |
//!
//! `serve` listens on a separate port. `router` can be nested in an existing axum application. Neither logs
//! anything.
//!
#![cfg_attr(feature = "http", doc = "```")]
#![cfg_attr(not(feature = "http"), doc = "```ignore")]
//! # use queuey::prelude::*;
//! # #[derive(Clone, Copy, Queues)]
//! # enum Shop { Mails }
//! # #[derive(Serialize, Deserialize, Job)]
//! # #[job(queue = Shop::Mails, name = "mails.send")]
//! # struct SendMail { to: String }
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> queuey::Result<()> {
//! let backend = queuey::connect("memory://ops").await?;
//! let send = FnHandler::<SendMail, _>::new(async |_, _| Ok(()));
//! let worker = Worker::<Shop>::builder(backend).handler(send).build().await?;
//!
//! // In production, use a fixed address such as 0.0.0.0:9000.
//! let probes = queuey::ops::serve("127.0.0.1:0", &worker.handle()).await?;
//! println!("probes: http://{}/ready", probes.address());
//!
//! let stop = std::future::ready(()); // a real service calls `run_until_signal()`
//! worker.run_until(stop).await?;
//! # Ok(())
//! # }
//! ```
//!
//! # One queue
//!
//! Feature `ops`: `store.queue(Shop::Mails)` and `producer.queue(Shop::Mails)` return a
//! `QueueHandle`. It counts, pauses and clears the queue.
//!
//! # Dead letters and delayed jobs
//!
//! Feature `ops`: `DeadLetters` lists, replays, exports and removes dead letters, on RabbitMQ and on the
//! memory backend. `DelayedJobs` lists, runs and removes delayed jobs.
//!
//! # All workers
//!
//! Feature `ops`: `Fleet` pauses queues, and stops a worker. It reaches all
//! workers that have `control` enabled.
//!
//! # The dashboard
//!
//! Feature `dashboard`: `store.dashboard()` returns a `Dashboard`, which builds the web dashboard. `Access` allows changes in it, and `Operator` names
//! their author.
//!
//! # The command line
//!
//! Feature `cli`: `main` runs the `queuey` command line in your program, with your queue definitions.
//! `cli-postgres`, `cli-mysql` and `cli-sqlite` add access to the outbox.

#[cfg(feature = "http")]
mod probes;
#[cfg(feature = "http")]
mod routes;
#[cfg(feature = "http")]
mod serve;
#[cfg(feature = "cli")]
mod command;

#[cfg(feature = "cli")]
pub use command::{main, run};
#[cfg(feature = "http")]
pub use probes::Probed;
#[cfg(feature = "dashboard")]
pub use queuey_dashboard::{Access, Dashboard, DashboardAccess, Operator, Server as DashboardServer};
#[cfg(feature = "ops")]
pub use queuey_ops::{
    Clear, ClearReport, DeadLetterInfo, DeadLetters, DelayKind, DelayedJob, DelayedJobs, Durable, Filter,
    Fingerprint, Fleet, Gap, Import, ImportReport, Letter, Management, ManagementError, OperationProgress,
    QueueAccess, QueueCounts, QueueError, QueueHandle, ReleaseReport, RemovalReport, Replay, ReplayReport,
    Scan, Search, SweepReport, Ticket, import,
};
#[cfg(feature = "http")]
pub use routes::router;
#[cfg(feature = "http")]
pub use serve::{Probes, serve};
