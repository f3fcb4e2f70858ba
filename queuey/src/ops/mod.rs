//! Operating a service: what probes ask for, dead letters in hand, and the command line within your program.
//!
//! # Probes
//!
//! Feature `http`: whether a worker is alive and ready, and why not.
//!
//! | path | answers |
//! |---|---|
//! | `/live` | 200, or 503 where the process should be started anew |
//! | `/ready` | 200, or 503 while it does not do its work |
//! | `/health` | the checks behind both, as JSON, with the code of `/ready` |
//! | `/metrics` | what `Probed::metrics` gives; 404 without it |
//!
//! `serve` answers on a port of its own, `router` is to be nested into an application that has one. Neither logs anything.
//!
#![cfg_attr(feature = "http", doc = "```")]
#![cfg_attr(not(feature = "http"), doc = "```ignore")]
//! # use queuey::prelude::*;
//! # #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
//! # enum Shop { Mails }
//! # #[derive(Serialize, Deserialize, Job)]
//! # #[job(queue = Shop::Mails)]
//! # struct SendMail { to: String }
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> queuey::Result<()> {
//! let backend = queuey::connect("memory://ops").await?;
//! let send = FnHandler::<SendMail, _>::new(async |_, _| Ok(()));
//! let worker = Worker::<Shop>::builder(backend).handler(send).build().await?;
//!
//! // A service has a port that its platform knows, such as 0.0.0.0:9000.
//! let probes = queuey::ops::serve("127.0.0.1:0", &worker.handle()).await?;
//! println!("probes: http://{}/ready", probes.address());
//!
//! let stop = std::future::ready(()); // a program that serves uses `run_until_signal()`
//! worker.run_until(stop).await?;
//! # Ok(())
//! # }
//! ```
//!
//! # Dead letters
//!
//! Feature `ops`: `DeadLetters` looks at them, replays, exports and removes them, on RabbitMQ and on the memory backend.
//!
//! # Queues
//!
//! Feature `ops`: `plan` compares queues with their declaration, `declare` makes those that are missing, `relocate` moves jobs from one to
//! another, and `retire` deletes one that nobody needs.
//!
//! # All workers
//!
//! Feature `ops`: `Fleet` pauses queues for all workers that have `control` on, lists them and ends one.
//!
//! # The command line
//!
//! Feature `cli`: `main` is the whole command line `queuey` within a program of yours, which then knows your queues.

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
#[cfg(feature = "ops")]
pub use queuey_ops::{
    CleanUp, DeadLetterInfo, DeadLetters, Durable, Filter, Finding, Fleet, Import, ImportReport, Letter,
    Management, ManagementError, Move, MoveReport, Plan, Planned, Progress, QueueSeen, Rate, Rates, Reached,
    Replay, ReplayReport, Retired, Scan, Severity, Standing, SweepReport, clean_up, declare, examine, import,
    peek, plan, prune, relocate, retire,
};
#[cfg(feature = "http")]
pub use routes::router;
#[cfg(feature = "http")]
pub use serve::{Probes, serve};
