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

mod json_pointer;
mod search;
mod time;
mod letter;
mod edit;
mod filter;
mod json_numbers;
mod encoding;
mod export_record;
mod rate;
mod progress;
mod audit;
mod dead;
mod queue_workers;
mod job_search;
mod stored_status;
mod fleet;
mod management;
mod queue_role;
mod version;
mod policy_scope;
mod policies;
mod failover;
mod shards;
mod intakes;
mod outbox;
mod doctor;
mod topology;
mod queue;

pub use audit::{AUDIT_TARGET, log_change};
pub use dead::{
    DeadLetters, Durable, Fingerprint, Import, ImportReport, Replay, ReplayReport, Scan, SweepReport, import,
};
pub use doctor::{Finding, Severity, examine, examine_outbox, examine_with};
pub use edit::{Edit, EditWarning, check_edit};
pub use encoding::{other_format, without_mark};
pub use filter::{Filter, reason_group, reason_pattern};
pub use fleet::{Fleet, Reached};
pub use intakes::find_intakes;
pub use job_search::{JobSearch, Sighting, Whereabouts, dead_job, parse_job_id};
pub use letter::{DeadLetterInfo, Letter};
pub use management::{Activity, Management, ManagementError, QueueSeen, Rates};
pub use outbox::{count_outbox_rows, describe_database_error, visit_outbox_rows};
pub use progress::Progress;
pub use queue::{Move, MoveReport, Retired, is_quorum, is_shard, peek, relocate, retire};
pub use queue_workers::{QueueWorkers, describe_silent};
pub use queuey_core::Rate;
pub use search::Search;
pub use shards::{Shard, existing_shards, find_shards, recorded_shards};
pub use stored_status::{StoredStatus, describe_group, describe_status};
pub use time::parse_time;
pub use topology::{
    CleanUp, Plan, Planned, Standing, clean_up, clean_up_only, declare, declare_with_jobs, delayed_in_place,
    held_for, is_stream, plan, plan_with_jobs, prune,
};
