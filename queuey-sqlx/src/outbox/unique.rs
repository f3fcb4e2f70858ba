//! Enqueues under unique keys.

use queuey_core::{
    EnqueueOptions, Envelope, Job, QueueSet,
    outbox::OutboxRow,
    store::{SetIdentity, expires_after, has_own_id},
};

use crate::{
    Error, Result,
    database::Transaction,
    feature::{
        job_key::DEBOUNCED_METADATA,
        status::{adding::record_enqueued, identity::Identity},
        unique::{
            many_keys::acquire_all,
            options::{Unique, UniqueJob},
            request::{Acquired, UniqueEnqueue},
            sharing,
        },
    },
    once::LAYER_NAME,
    outbox::{Outbox, any_jobs::Prepared},
    table::{owner::Owner, tags::NewTags},
};

impl<Q: QueueSet> Outbox<Q> {
    pub(crate) async fn release_key<J: Job>(&self, tx: &mut Transaction<'_>, unique: Unique) -> Result<bool> {
        sharing::free(tx, unique.lock_request(&self.scope, J::NAME, Owner::of::<J>()), J::ALIASES).await
    }

    /// Checks a job, because an invalid one must fail before it has a key.
    pub(super) fn prepare_unique<J: Job>(
        &self,
        job: &J,
        key_of: impl FnOnce(&Envelope) -> Unique,
        options: EnqueueOptions,
    ) -> Result<Prepared<'_>> {
        let may_repeat = has_own_id(&options);
        let (mut envelope, own_delay) = options.into_unique_envelope(job, &self.hooks)?;
        let unique = key_of(&envelope);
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
        let enqueue = UniqueEnqueue {
            unique,
            scope: &self.scope,
            job_type: J::NAME,
            aliases: J::ALIASES,
            owner: Owner::of::<J>(),
            job_id: envelope.job_id,
            priority: envelope.priority,
            may_repeat,
            own_delay,
            expires_after: expires_after::<J>(&envelope),
            tracked: envelope.is_tracked().then(|| Identity::typed::<J>(&envelope, &self.scope)),
            cancellations: &self.cancellations,
            seen: None,
        };
        OutboxRow::from_envelope(&envelope, enqueue.delay(), self.max_job_size)?;
        Ok(Prepared { job: envelope, delay: enqueue.delay(), unique: Some(enqueue) })
    }

    /// Adds jobs that have the same options.
    pub(super) async fn insert_unique(
        &self,
        tx: &mut Transaction<'_>,
        mut jobs: Vec<(Envelope, UniqueEnqueue<'_>)>,
    ) -> Result<Vec<UniqueJob>> {
        if let [(job, enqueue)] = &mut jobs[..]
            && Box::pin(self.insert_if_free(tx, job, enqueue)).await?
        {
            return Ok(vec![UniqueJob::Enqueued(job.job_id)]);
        }

        // 1. Take the keys.
        let mut enqueues = Vec::from_iter(jobs.iter_mut().map(|(_, enqueue)| enqueue));
        let keys = Box::pin(acquire_all(tx, &mut enqueues)).await?;

        // 2. Insert the new jobs in the order of the call.
        let mut results = Vec::new();
        let mut new = Vec::new();
        let mut holders = Vec::new();
        for ((mut job, enqueue), key) in jobs.into_iter().zip(keys) {
            match key {
                Acquired::Repeat => results.push(UniqueJob::Exists(job.job_id)),
                Acquired::Shared(holder) => results.push(UniqueJob::Exists(holder)),
                Acquired::Held(name, holder) => {
                    enqueue.yield_to(tx, name, holder).await?;
                    enqueue.show_due_time(tx, name).await?;
                    results.push(UniqueJob::Exists(holder));
                }
                Acquired::New(name) => {
                    let is_blind = enqueue.is_plain() && tx.is_blind().await?;
                    enqueue.store_key_in(&mut job, name, is_blind);
                    results.push(UniqueJob::Enqueued(job.job_id));
                    new.push(job);
                    holders.push((name, enqueue));
                }
            }
        }
        let Some(delay) = holders.iter().map(|(_, enqueue)| enqueue.delay()).max() else {
            return Ok(results);
        };
        self.insert_rows(tx, &mut new, delay, usize::MAX).await?;
        record_enqueued(tx, &new, SetIdentity::of::<Q>(), None).await?;

        // 3. Make them findable.
        if new.iter().zip(&holders).any(|(job, (_, enqueue))| enqueue.needs_index(job)) {
            let now = tx.now().await?;
            let mut tags = NewTags::default();
            for (job, (name, enqueue)) in new.iter().zip(&holders) {
                tags.append(enqueue.index_of(job, *name, now));
            }
            tags.insert(tx).await?;
        }
        for (name, enqueue) in holders {
            enqueue.show_due_time(tx, name).await?;
        }
        Ok(results)
    }
}
