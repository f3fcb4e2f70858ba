//! Everything that a store for another database library needs. Applications don't need this module.
//!
//! A *store* keeps jobs and their marks in the application's database. `queuey-sqlx` is one, and uses only this module
//! and the other public items. A store consists of up to five parts, of which only the relay needs another.
//!
//! # The outbox
//!
//! 1. Build the envelope and its delay with [`EnqueueOptions::into_hooked_envelope`], or with
//!    [`into_event`](EnqueueOptions::into_event) for an event. [`Hooks`] has the application's hooks. Pass the options
//!    of several jobs through [`shared_by`](EnqueueOptions::shared_by) first.
//! 2. Convert both with [`OutboxRow::from_envelope`], and insert the row in the caller's transaction.
//!    [`OutboxRow`] has the statements for the tables of `queuey-sqlx`.
//!
//! # The relay
//!
//! 1. Lock due rows, and parse each with [`Envelope::from_bytes`].
//! 2. Call [`readdress`] if the job's queue was renamed or has other shards. [`Backend::declared_queues`] lists the
//!    present queues.
//! 3. Publish with [`Backend::publish_many`], and delete a row only after its confirm. Publish one job of an
//!    [order key](Envelope::order_key) at a time.
//! 4. Report failures to a [`CheckReporter`]. Pass its [`HealthCheck`] to [`WorkerBuilder::health_check`].
//!
//! Stop the relay in [`after_drain`], while the backend is still open.
//!
//! # Two rules
//!
//! - **One identity.** Ids are derived or chosen, so they collide. A row belongs to a job only if the scope, the queue
//!   set, the job type and the id agree. [`application`] returns the first two, and [`QueueNames`] compares queues.
//! - **One way to end without a run.** A layer returns [`cancelled`]. Such a job leaves no mark, and frees its unique
//!   key. So does a job whose [`expires_after`] has passed.
//!
//! # Duplicates and unique keys
//!
//! This part is a [`Layer`].
//!
//! | method | task |
//! |---|---|
//! | [`call`](Layer::call) | Claim the job under its name and its [`aliases`], run it, and then mark it as done, for which you may [`free_slot`]. [`read_payload`] decodes [`JobContext::raw_payload`] for a key. Return [`requeue_after`] while another worker has the claim, or while the database is down, and [`postponed`] while an open transaction has locked the job's unique key. |
//! | [`before_dead_letter`](Layer::before_dead_letter), [`before_cancel`](Layer::before_cancel) | Free the job's unique key. These jobs may never reach `call`. |
//! | [`as_store`](Layer::as_store) | Return a [`StoreLayer`]. It frees the keys of cancelled jobs that are still delayed, by their ids and by the [`key_of_tag`]. [`Track::record_cancelled`] does the same for a producer. |
//! | [`layer_name`](Layer::layer_name) | Name the layer, so that the enqueue of a unique job can [require](LayerRequirement) it. |
//! | [`releases_unique_keys`](Layer::releases_unique_keys) | Return `true`, because a type with [`Job::JOB_UNIQUE`] requires such a layer, and a worker without one runs no job with [`UNIQUE_METADATA`]. |
//!
//! # The tracker
//!
//! The tracker is a [`Layer`] whose [`is_tracker`](Layer::is_tracker) returns `true`. A worker without such a layer runs
//! no tracked job.
//!
//! 1. At an enqueue, add a status for each job that [is tracked](Envelope::is_tracked), also in the
//!    [rest of a chain](Envelope::rest_of_chain). Producers call [`Track`] for that. [`mark_tracked`] tracks a job of
//!    any type. A member of a group also has the metadata [`GROUP_KEY`], and a follow-up has the id [`follow_up_id`].
//! 2. In [`call`](Layer::call), [`tracking`] returns the [`Tracking`] of a tracked job. Record the start, and
//!    [attach](Tracking::attach) your record of the run. Store the [`changed_next_job`] and the answer with a success,
//!    and [`repeat_success`] for a duplicate. A job whose [`imported_at_ms`] has grown since its death is no duplicate.
//! 3. In [`before_settle`](Layer::before_settle), record the outcome, with [`push_error`] for its reason. The worker
//!    settles the delivery only after that call has succeeded, so a status never misses an end.
//! 4. Implement [`HandlerArg`] for a type through which handlers report their progress.
//! 5. Check with [`is_name_of`] that a stored status has the job type that its reader expects.
//! 6. Start a job with a [`key_limit`](Tracking::key_limit) only while its key has room. Otherwise store its envelope,
//!    return [`held`], and publish the job when a run of the key has ended. A relay may hold such jobs in advance.
//!    [`StoreLayer::reserve_place`] spares them the permit of a rate. [`held`], [`postponed`] and [`requeue_after`] count as no start.
//!
//! # Health
//!
//! Each part has one [`HealthCheck`], which the worker reads at each probe. A degraded check affects no readiness.
//!
//! | check | the store reports through | the problem ends |
//! |---|---|---|
//! | any name, such as `outbox` | [`CheckReporter::report`] | with a report that is ok |
//! | `tracker` | an error of [`before_settle`](Layer::before_settle), or [`Tracking::report`] | when a job's end is recorded or after 15 s, unless a settlement still waits |
//! | `tracker` | [`ProblemReporter::set`], outside a delivery | with `None` |
//! | `once` | [`StoreLayer::failure`] | when that method returns `None` |
//!
//! # Operators
//!
//! The command line and the dashboard read and repair the tables through [`OutboxTables`].
//!
//! # Time
//!
//! Take all stored times from the database, and convert durations with [`sql_millis`]. Only the times inside an
//! envelope come from [`now_ms`]. A database inside the process should follow [`paused_now_ms`], so that tests on
//! tokio's paused clock work.

#[cfg(doc)]
use queuey_core::{Backend, EnqueueOptions, Envelope, Job, JobContext, Layer, WorkerBuilder};

pub use queuey_core::store::{
    Application, Cancellation, CancelledWith, CheckReporter, GROUP_KEY, HandlerArg, HealthCheck, Hooks,
    KeyLimit, LayerRequirement, OutboxRow, OutboxTables, ProblemReporter, QueueNames, Source, States,
    StoreLayer, Track, Tracking, UNIQUE_METADATA, after_drain, aliases, application, cancelled,
    changed_next_job, expires_after, follow_up_id, free_slot, group_of, held, imported_at_ms, is_name_of,
    is_outermost, key_of_tag, mark_tracked, now_ms, paused_now_ms, postponed, push_error, read_envelope,
    read_payload, readdress, repeat_success, requeue_after, sql_millis, tracking, unique_key,
};

// The items that only `queuey-sqlx` needs.
#[doc(hidden)]
pub use queuey_core::store::{
    ManagementApi, NotUnique, QueueOwner, QueueParts, SCOPE_METADATA, StorePool, add_tag, follow_up_column,
    has_asker, has_effect_mark, has_fixed_time, has_own_id, held_priority, lock_of_unstarted_run,
    mark_started, note_effect_mark, remove_tags, shorten_delay, watch_early_signals, watch_effect_mark,
    with_parts,
};
