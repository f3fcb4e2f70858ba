//! State and messages of a control log, and the interface that backends implement for it. Public in
//! [`crate::control`].

mod names;
mod state;
mod jobs;
mod activity;
mod problem;
mod runs;
mod message;
mod transport;

pub(crate) use activity::has_recovered;
pub use activity::{ActivityReport, LatestJobs, RunTotals, TypeReport};
pub use jobs::{JobQuery, JobReport, JobStage, JobsReport, Minute};
pub use message::{BlockedKey, Message, PausedKey, ProblemReport, QueueReport, Request, WorkerReport};
pub use names::{SetNames, control_name, control_names};
pub use problem::{Problem, ProblemKind, shell_word};
pub use runs::RunNote;
pub(crate) use runs::UnendedRuns;
pub use state::{Change, ControlState};
pub use transport::{Answers, Entry, Heard, Joined, Joining, Line};
