//! Enqueues under unique keys.

use std::time::Duration;

use queuey_core::{
    EnqueueOptions, Envelope, Job, QueueSet, SameSet,
    outbox::OutboxRow,
    status::JobState,
    store::{expires_after, has_own_id, sql_millis as millis},
};
use sqlx::Transaction;
use tracing::warn;
use uuid::Uuid;

use super::{Outbox, rows};
use crate::{
    Database, Error, Result, Unique, UniqueJob,
    db::{
        Value::{Integer, Text},
        migration::probe,
    },
    once::{
        LAYER_NAME,
        keys::{self, Key},
        names::{Purpose, Subject, replaced_name},
        owned::OwnedKey,
        unique::{
            DEBOUNCED_METADATA, KEY_LIFETIME_METADATA, RUNNING_JOB, UNIQUE_METADATA, UNTIL_STARTED_METADATA,
        },
    },
    status::{
        DEFAULT_RETENTION,
        changes::{self, Request, Terms},
        copies::is_spent,
        identity::Identity,
        job_row::Change,
        sql::explain,
        tags::{Mark, NewTags},
    },
};

/// Largest difference between the due times of a key and of its job's row. No relay is publishing a row that is due
/// later than this.
const DUE_MARGIN_MS: i64 = 2_000;

impl<Q: QueueSet> Outbox<Q> {
    /// Adds a job unless another job of its type holds the key. Locks the key until the transaction ends.
    ///
    /// The job that holds the key waits for that lock before it ends, or with [`Unique::until_started`]
    /// before it starts. Only one such job at a time waits on a connection.
    ///
    /// # Errors
    ///
    /// See [`Outbox`], and [`Error::MissingLayer`] if this process has built a worker for `J` that would
    /// never release the key. For the outbox of a [`Store`](crate::Store), only the workers of its backend count.
    pub async fn enqueue_unique<J: Job<Queue: SameSet<Q>>>(
        &self,
        tx: &mut Transaction<'_, impl Database>,
        job: &J,
        unique: Unique,
    ) -> Result<UniqueJob> {
        self.enqueue_unique_with(tx, job, unique, EnqueueOptions::now()).await
    }

    /// Adds a job like [`enqueue_unique`](Self::enqueue_unique), with options.
    pub async fn enqueue_unique_with<J: Job<Queue: SameSet<Q>>, DB: Database>(
        &self,
        tx: &mut Transaction<'_, DB>,
        job: &J,
        mut unique: Unique,
        options: EnqueueOptions,
    ) -> Result<UniqueJob> {
        let may_repeat = has_own_id(&options);
        let (mut envelope, own_delay) = self.prepare(job, options)?;
        if let Some(debounce) = unique.debounce {
            if debounce.quiet > debounce.at_most {
                let why = "the quiet time of its debounce is longer than the upper bound".to_owned();
                return Err(queuey_core::Error::InvalidOption { job_type: envelope.job_type, why }.into());
            }
            envelope.metadata.insert(DEBOUNCED_METADATA.to_owned(), String::new());
        }
        if unique.period.is_none() && !self.workers.require::<J>(LAYER_NAME) {
            return Err(Error::MissingLayer { job: J::NAME });
        }
        let delay_with =
            |unique: &Unique| own_delay.max(unique.debounce.map_or(Duration::ZERO, |it| it.quiet));
        // An invalid job must fail before it has a key.
        OutboxRow::from_envelope(&envelope, delay_with(&unique), self.max_job_size)?;
        let tracked = envelope.is_tracked().then(|| Identity::typed::<J>(&envelope, self.scope_name()));
        let (id, lapse) = (envelope.job_id, expires_after::<J>(&envelope));
        let request = unique.request::<J>(self.scope_name(), id, delay_with(&unique), lapse);
        if may_repeat
            && unique.replaces
            && (is_repeat::<DB>(tx, request).await? || is_spent::<DB>(tx, tracked.as_ref(), id, true).await?)
        {
            return Ok(UniqueJob::Exists(id));
        }
        let (name, holder, lifetime) = loop {
            let request = unique.request::<J>(self.scope_name(), id, delay_with(&unique), lapse);
            let (name, holder) = match request.acquire_after::<DB>(J::ALIASES, tx).await {
                Err(Error::NotMigrated { .. }) if unique.replaces => {
                    Err(Error::NotMigrated { feature: "`replace`" })
                }
                acquired => acquired,
            }?;
            if let Some(holder) = holder
                && unique.period.is_none()
                && !unique.replaces
                && (self.has_cancelled::<DB>(tx, J::QUEUE.name(), (&name, holder)).await?
                    || holder != id
                        && is_spent::<DB>(tx, tracked.as_ref(), holder, unique.ends_at_start).await?)
            {
                keys::release_for_job::<DB>(tx, &name, holder).await?;
                continue;
            }
            let Some(replaced) = holder.filter(|holder| unique.replaces && *holder != id) else {
                break (name, holder, request.lifetime);
            };
            let left = retire::<DB>(tx, (&name, replaced), id, tracked.as_ref()).await?;
            if let Some((debounce, left)) = unique.debounce.as_mut().zip(left) {
                (debounce.quiet, debounce.at_most) = (debounce.quiet.min(left), debounce.at_most.min(left));
            }
        };
        if holder.is_none() && may_repeat && unique.ends_at_start && was_replaced::<DB>(tx, &name, id).await?
        {
            keys::release_for_job::<DB>(tx, &name, id).await?;
            return Ok(UniqueJob::Exists(id));
        }

        if let Some(job_id) = holder {
            if let Some(debounce) = unique.debounce {
                keys::postpone::<DB>(tx, &name, debounce.quiet, lapse.is_some()).await?;
            }
            if RUNNING_JOB.try_with(|running| *running == job_id).unwrap_or(false) {
                warn!(%job_id, "this job holds the unique key, so its successor is not enqueued; use `Unique::until_started`");
            }
        } else {
            let mut set = |key: &str, value| envelope.metadata.insert(key.to_owned(), value);
            if unique.period.is_none() {
                set(UNIQUE_METADATA, name.clone());
            }
            if unique.ends_at_start {
                set(UNTIL_STARTED_METADATA, String::new());
            } else if unique.period.is_none() && lapse.is_some() {
                set(KEY_LIFETIME_METADATA, millis(unique.expiry).to_string());
            }
            self.insert_holder(tx, (envelope, delay_with(&unique)), lifetime, may_repeat).await?;
        }
        if let Some(mut job) = tracked.filter(|_| unique.debounce.is_some())
            && let Some((job_id, due_at)) = keys::postponed::<DB>(tx, &[name]).await?.pop()
        {
            // The workers of an outbox without a scope may have one, and must still find this status.
            job.scope = self.scope.as_deref().map(str::to_owned);
            change_status::<DB>(tx, job.with_id(job_id), Change::Postpone { due_at }).await?;
        }
        Ok(holder.map_or(UniqueJob::Enqueued(id), UniqueJob::Exists))
    }

    /// Frees a key of job type `J`, for example after a purge. Returns `false` if the key was missing.
    pub async fn release_unique<J: Job<Queue: SameSet<Q>>, DB: Database>(
        &self,
        tx: &mut Transaction<'_, DB>,
        unique: Unique,
    ) -> Result<bool> {
        // On MySQL, deleting a missing row would lock its neighbours. So the key is taken first, for no time.
        let request = unique.request::<J>(self.scope_name(), Uuid::nil(), Duration::ZERO, None);
        let request = OwnedKey { lifetime: Duration::ZERO, due: None, ..request };
        let mut was_held = false;
        // Each name of the job type may have a holder.
        while let (name, Some(job_id)) = request.acquire_after::<DB>(J::ALIASES, tx).await? {
            keys::release_for_job::<DB>(tx, &name, job_id).await?;
            was_held = true;
        }
        Ok(was_held)
    }

    async fn has_cancelled<DB: Database>(
        &self,
        connection: &mut DB::Connection,
        queue: &str,
        holder: (&str, Uuid),
    ) -> Result<bool> {
        let Some(known) = &self.cancellations else { return Ok(false) };
        known.cover::<DB>(connection, queue, holder).await
    }

    /// Inserts a job that has just got its key, makes it findable by its tags, and marks it as the newest copy of its id.
    async fn insert_holder<DB: Database>(
        &self,
        tx: &mut Transaction<'_, DB>,
        (job, delay): (Envelope, Duration),
        key_lifetime: Duration,
        may_repeat: bool,
    ) -> Result<()> {
        // The status of a tracked job has its tags.
        let needs_tags = !job.is_tracked() && job.tags().next().is_some();
        let name = job.metadata.get(UNIQUE_METADATA).filter(|_| needs_tags || may_repeat);
        let holder = name.map(|name| (name.clone(), Identity::new(&job, None)));
        // This may delete the status of an earlier copy, with all its tags.
        self.insert(tx, vec![job], delay, usize::MAX).await?;
        let Some((name, job)) = holder else { return Ok(()) };
        let (probe, mut tags) = (probe::<DB>(tx).await?, NewTags::default());
        let until = probe.now + millis(key_lifetime);
        if needs_tags {
            tags.add_job(job.job_id, &job, probe.now, until);
        }
        if may_repeat {
            tags.add_mark(job.job_id, Mark::Key(&name), job.enqueued_at_ms, until);
        }
        if probe.has_tags { tags.insert::<DB>(tx).await } else { Ok(()) }
    }
}

/// Records that a job with a chosen id has asked for a key, and returns `true` if it has done so before. The repeat would
/// replace a newer job, and then be dropped as a duplicate.
async fn is_repeat<DB: Database>(connection: &mut DB::Connection, request: OwnedKey<'_>) -> Result<bool> {
    let key = format!("{}/{}", request.job_id, request.subject.key);
    let (subject, lifetime) =
        (Subject { key: &key, ..request.subject }, request.lifetime.saturating_add(DEFAULT_RETENTION));
    let record = OwnedKey { purpose: Purpose::Asked, subject, lifetime, mode: None, due: None, ..request };
    Ok(record.acquire::<DB>(connection).await?.1.is_some())
}

/// Returns `true` if a worker would drop each job with this id and this key.
async fn was_replaced<DB: Database>(connection: &mut DB::Connection, name: &str, id: Uuid) -> Result<bool> {
    let sql = "select 1 from queuey_once where name = ? and expires_at > NOW_MS";
    Ok(!DB::fetch(connection, sql, &[Text(&replaced_name(name, id))]).await?.is_empty())
}

/// Frees a locked key, and cancels its unstarted holder in favour of the job `new`. Returns the time until the key's
/// upper bound, if it has one. A holder beyond that bound stays, or a backlog would keep all jobs of the key from running.
async fn retire<DB: Database>(
    connection: &mut DB::Connection,
    (name, holder): (&str, Uuid),
    new: Uuid,
    tracked: Option<&Identity>,
) -> Result<Option<Duration>> {
    let sql = format!(
        "select NOW_MS, expires_at, coalesce(due_at, 0), coalesce(latest_at, 0) from queuey_once where name = ? {}",
        if DB::LOCKS_ROWS { "for update" } else { "" }
    );
    let key = DB::fetch(connection, &sql, &[Text(name)]).await?.pop().ok_or(sqlx::Error::RowNotFound)?;
    let time = |column| DB::integer(&key, column);
    let (now, expires_at, due_at, latest_at) = (time(0)?, time(1)?, time(2)?, time(3)?);
    let from_now = |time: i64| Duration::from_millis(time.saturating_sub(now).try_into().unwrap_or(0));
    if (1..=now).contains(&latest_at) {
        return keys::release_for_job::<DB>(connection, name, holder).await.map(|()| None);
    }
    let mut is_deleted = false;
    if due_at > now + DUE_MARGIN_MS {
        let sql =
            "select id, envelope from queuey_outbox where due_at >= ? and due_at <= ? and envelope like ?";
        let values = [Integer(due_at), Integer(due_at + DUE_MARGIN_MS), Text(&format!("%{holder}%"))];
        for row in &DB::fetch(connection, sql, &values).await? {
            let holds_key = |job: Envelope| {
                job.job_id == holder && job.metadata.get(UNIQUE_METADATA).is_some_and(|it| it == name)
            };
            if rows::envelope::<DB>(row, 1).is_some_and(holds_key) {
                // The row is not locked, so `rows::delete` could miss it.
                let id = Integer(DB::integer(row, 0)?);
                DB::execute(connection, "delete from queuey_outbox where id = ?", &[id]).await?;
                is_deleted = true;
            }
        }
    }
    if !is_deleted {
        let lifetime = from_now(expires_at) + DEFAULT_RETENTION;
        Key::new(replaced_name(name, holder).to_string(), new, lifetime).insert::<DB>(connection).await?;
    }
    if let Some(job) = tracked {
        let change = Change::Lapse { state: JobState::Cancelled, reason: "a newer job has replaced it" };
        change_status::<DB>(connection, job.with_id(holder), change).await?;
    }
    keys::release_for_job::<DB>(connection, name, holder).await?;
    Ok((latest_at > 0).then(|| from_now(latest_at)))
}

async fn change_status<DB: Database>(
    connection: &mut DB::Connection,
    job: Identity,
    change: Change,
) -> Result<()> {
    let has_tags = probe::<DB>(connection).await?.has_tags;
    let terms = Terms { has_tags, retention: DEFAULT_RETENTION, locks_keys: false };

    Box::pin(changes::apply_in::<DB>(connection, &[Request::new(job, change)], terms))
        .await
        .map(drop)
        .map_err(explain)
}
