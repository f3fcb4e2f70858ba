//! Operations tools for queuey: manage dead letters, queues and workers, and check a broker for problems.
//!
//! An application begins with a [`QueueHandle`]. The other items work with queue names, and need none of your job types. The
//! `queuey` command line is built on them.

mod time;
mod audit;
mod selection;
mod dead;
mod fleet;
mod store;
mod broker;
mod topology;
#[doc(hidden)]
pub mod survey;
mod doctor;
mod queue;
mod delayed;
mod relocate;
mod handle;

pub use audit::AUDIT_TARGET;
pub use broker::management::{Activity, Management, ManagementError, QueueSeen, Rates};
pub use broker::shards::{Shard, existing_shards};
pub use dead::edit::{Edit, EditWarning, check_edit};
pub use dead::progress::OperationProgress;
pub use dead::{
    DeadLetters, Durable, Fingerprint, Import, ImportReport, Replay, ReplayReport, Scan, SweepReport, import,
};
pub use delayed::{DelayedJob, DelayedJobs, Gap, ReleaseReport, RemovalReport, Ticket};
pub use doctor::{Finding, Severity, examine_all};
pub use fleet::activity::{QueueActivity, TypeFigures};
pub use fleet::job_search::{JobSearch, Sighting, Whereabouts};
pub use fleet::queue_workers::QueueWorkers;
pub use fleet::{Fleet, Reached};
pub use handle::{Clear, ClearReport, QueueAccess, QueueCounts, QueueError, QueueHandle};
pub use queue::{Retired, retire};
pub use queuey_core::Rate;
pub use relocate::{Move, MoveReport, relocate};
pub use selection::filter::Filter;
pub use selection::letter::{DeadLetterInfo, Letter};
pub use selection::{delay_kind::DelayKind, search::Search};
pub use store::status::StoredStatus;
pub use topology::{
    CleanUp, Plan, Planned, Standing, clean_up, clean_up_only, declare, declare_with_jobs, plan,
    plan_with_jobs,
};

// Helpers of the command line and the dashboard.
#[doc(hidden)]
pub use {
    audit::log_change,
    broker::intakes::find_intakes,
    broker::scan_memory::max_unacknowledged,
    broker::shards::{find_shards, recorded_shards, total_ready},
    dead::encoding::as_utf8,
    delayed::{DelayedGroup, DelayedMatches, DueOrder, RemovalMeans},
    fleet::count_silent,
    fleet::job_search::{dead_job, parse_job_id},
    fleet::place::Place,
    fleet::problems::{WorkerProblem, problems_of},
    fleet::queue_workers::{describe_silent, paused_keys},
    fleet::renames::{possible_logs, schedule_owner},
    queue::{is_quorum, is_shard, peek, refuse_delay_queue},
    relocate::ensure_selectable,
    selection::letter::short_reason,
    selection::reasons::reason_group,
    store::backlog::OutboxBacklog,
    store::moving::{OutboxMove, OutboxMovePlan},
    store::outbox::{
        count_outbox_rows, describe_database_error, ensure_outbox_exists, find_outbox_row, visit_outbox_rows,
    },
    store::signal::{Signal, SignalError, describe_receipt, takes_signal},
    store::status::{describe_group, describe_status},
    store::tagged::{count_tagged, list_jobs},
    time::{describe_time, format_duration, parse_future_time, parse_time},
    topology::{delayed_in_place, held_for, is_stream},
};
