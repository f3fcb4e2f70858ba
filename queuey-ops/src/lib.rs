//! Operations tools for queuey: manage dead letters, queues and workers, and check a broker for problems.
//!
//! The crate works with queue names and needs none of your job types. The `queuey` command line is built on
//! it.
//!
//! ```
//! use std::sync::Arc;
//!
//! use queuey_core::{Backend, MemoryBackend, QueueConfig};
//! use queuey_ops::{DeadLetters, Filter, Replay};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> queuey_core::Result<()> {
//! let backend = Arc::new(MemoryBackend::new()); // or `queuey::connect("amqp://…").await?`
//! backend.declare(&[QueueConfig::new("myapp.emails")]).await?;
//!
//! let letters = DeadLetters::open(&backend, "myapp.emails").await?;
//! println!("{} dead letters", letters.count().await?);
//! let report = letters.replay(Replay::of(Filter::new().job_type("emails.send").cause("exhausted"))).await?;
//! println!("{} replayed, {} left", report.replayed, report.remaining);
//! # Ok(())
//! # }
//! ```

mod time;
mod audit;
mod dead;
mod fleet;
mod store;
mod broker;
mod doctor;
mod topology;
mod queue;

pub use crate::broker::intakes::find_intakes;
pub use crate::broker::management::{Activity, Management, ManagementError, QueueSeen, Rates};
pub use crate::broker::shards::{Shard, existing_shards, find_shards, recorded_shards};
pub use crate::store::outbox::{count_outbox_rows, describe_database_error, visit_outbox_rows};
pub use crate::store::status::{StoredStatus, describe_group, describe_status};
pub use audit::{AUDIT_TARGET, log_change};
pub use dead::edit::{Edit, EditWarning, check_edit};
pub use dead::encoding::{other_format, without_mark};
pub use dead::filter::{Filter, reason_group, reason_pattern};
pub use dead::letter::{DeadLetterInfo, Letter};
pub use dead::progress::Progress;
pub use dead::search::Search;
pub use dead::{
    DeadLetters, Durable, Fingerprint, Import, ImportReport, Replay, ReplayReport, Scan, SweepReport, import,
};
pub use doctor::{Finding, Severity, examine, examine_outbox, examine_with};
pub use fleet::job_search::{JobSearch, Sighting, Whereabouts, dead_job, parse_job_id};
pub use fleet::queue_workers::{QueueWorkers, describe_silent};
pub use fleet::{Fleet, Reached};
pub use queue::{Move, MoveReport, Retired, is_quorum, is_shard, peek, relocate, retire};
pub use queuey_core::Rate;
pub use time::parse_time;
pub use topology::{
    CleanUp, Plan, Planned, Standing, clean_up, clean_up_only, declare, declare_with_jobs, delayed_in_place,
    held_for, is_stream, plan, plan_with_jobs, prune,
};
