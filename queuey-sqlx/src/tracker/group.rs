//! Groups: jobs that run side by side, with follow-ups for their end.

use std::{collections::VecDeque, fmt, iter, marker::PhantomData, slice, time::Duration};

use queuey_core::{
    EnqueueOptions, Envelope, Job, JobContext, QueueSet, SameSet,
    outbox::OutboxRow,
    status::{GROUP_KEY, GroupState},
    store::{NotUnique, SetIdentity, has_fixed_time, has_own_id, mark_tracked, sql_millis as millis},
};
use uuid::Uuid;

use crate::{
    Error, Result,
    database::{
        Database, MAX_ROWS, Mode, Transaction, bulk::Load, failure::Failure, text::storable, transact,
    },
    feature::{
        group::{DELAY_METADATA, GENERATION_METADATA, advance_group, create_group, seed_of_members},
        status::adding::record_enqueued,
    },
    outbox::Outbox,
    table::{
        groups,
        groups::{FollowUp, GroupRow},
        jobs,
        time::unsigned,
    },
    tracker::Tracker,
};

const DEFAULT_DEADLINE: Duration = Duration::from_secs(86_400);
const MAX_NAME_CHARACTERS: usize = 255;

const TAKEN_ID: &str = "a member of a group needs a new id, and a job of some type or scope has this one";

/// A job with its delay.
type Prepared = queuey_core::Result<(Envelope, Duration)>;

/// Jobs of a queue set that run side by side, and the jobs that follow them.
///
/// Each member is tracked, whatever its type, so its workers need the [`Tracker`]. A [`Relay`](crate::Relay) publishes
/// members and follow-ups, and applies the deadline. Each follow-up is enqueued at most once, under a fixed id, and
/// finds its group with [`JobContext::group`].
///
/// A group with a dead member is kept for 400 days, and its members lose their errors after the
/// [`retention`](Tracker::retention). It is also kept that long if a follow-up stays dead, or runs in a worker without a tracker.
/// Its errors then stay for 90 days.
///
/// # Examples
///
/// ```
#[doc = include_str!("../../doc/setup.md")]
/// # #[derive(Serialize, Deserialize, Job)]
/// # #[job(queue = Shop::Orders, name = "charge")]
/// # struct Charge { order: i64 }
/// # #[derive(Serialize, Deserialize, Job)]
/// # #[job(queue = Shop::Orders, name = "summary")]
/// # struct SendSummary;
/// # #[derive(Serialize, Deserialize, Job)]
/// # #[job(queue = Shop::Orders, name = "warn")]
/// # struct WarnOwner;
/// let charges = [Charge { order: 17 }, Charge { order: 18 }];
/// let group = Group::of(&charges).then(&SendSummary).on_failure(&WarnOwner);
/// let id = store.enqueue_group(group).await?;
///
/// if let Some(status) = store.tracker.group(id).await? {
///     println!("the group is {:?}", status.state);
/// }
/// # Ok(()) }
/// ```
#[must_use = "a group is enqueued by `store.enqueue_group(group)`"]
pub struct Group<'a, Q> {
    /// The members, which are serialized while they are written.
    members: VecDeque<Box<dyn Iterator<Item = Prepared> + Send + 'a>>,
    follow_ups: [Option<Prepared>; 3],
    id: Option<Uuid>,
    name: Option<String>,
    deadline: Duration,
    set: PhantomData<fn() -> Q>,
}

impl<'a, Q: QueueSet> Group<'a, Q> {
    /// Starts a group without members.
    pub fn new() -> Self {
        Group {
            members: VecDeque::new(),
            follow_ups: [None, None, None],
            id: None,
            name: None,
            deadline: DEFAULT_DEADLINE,
            set: PhantomData,
        }
    }

    /// Starts a group with these members.
    pub fn of<J: Job<Queue = Q>>(jobs: &'a [J]) -> Self {
        let () = NotUnique::<J>::CHECK;
        Self::new().jobs(jobs)
    }

    /// Adds a member.
    pub fn job<J: Job<Queue: SameSet<Q>>>(self, job: &J) -> Self {
        let () = NotUnique::<J>::CHECK;
        self.job_with(job, EnqueueOptions::now())
    }

    /// Adds a member with options. Its id must be new.
    pub fn job_with<J: Job<Queue: SameSet<Q>>>(mut self, job: &J, options: EnqueueOptions) -> Self {
        let () = NotUnique::<J>::CHECK;
        self.members.push_back(Box::new(iter::once(options.into_envelope(job))));
        self
    }

    /// Adds members.
    pub fn jobs<J: Job<Queue: SameSet<Q>>>(self, jobs: &'a [J]) -> Self {
        let () = NotUnique::<J>::CHECK;
        self.jobs_with(jobs, EnqueueOptions::now())
    }

    /// Adds members, each with these options. They can't share an id.
    pub fn jobs_with<J: Job<Queue: SameSet<Q>>>(mut self, jobs: &'a [J], options: EnqueueOptions) -> Self {
        let () = NotUnique::<J>::CHECK;
        let options = options.shared_by(jobs.len());
        self.members.push_back(Box::new(jobs.iter().map(move |job| options.clone().into_envelope(job))));
        self
    }

    /// Adds the members that an iterator yields during the enqueue, so that only a few hundred are in memory.
    pub fn jobs_from<J: Job<Queue: SameSet<Q>>>(
        mut self,
        jobs: impl IntoIterator<Item = J, IntoIter: Send + 'a>,
    ) -> Self {
        let () = NotUnique::<J>::CHECK;
        self.members
            .push_back(Box::new(jobs.into_iter().map(|job| EnqueueOptions::now().into_envelope(&job))));
        self
    }

    /// Sets the job that follows when each member has succeeded or was discarded by its handler. A replay of the
    /// dead members can still lead to it.
    pub fn then<J: Job<Queue: SameSet<Q>>>(self, job: &J) -> Self {
        let () = NotUnique::<J>::CHECK;
        self.then_with(job, EnqueueOptions::now())
    }

    /// Sets [`then`](Self::then) with options. A delay counts from the moment at which the job follows. The options
    /// can't choose its id.
    pub fn then_with<J: Job<Queue: SameSet<Q>>>(self, job: &J, options: EnqueueOptions) -> Self {
        let () = NotUnique::<J>::CHECK;
        self.follow_up(FollowUp::Success, job, options)
    }

    /// Sets the job that follows the first dead, cancelled or expired member, the deadline, or the group's cancellation.
    pub fn on_failure<J: Job<Queue: SameSet<Q>>>(self, job: &J) -> Self {
        let () = NotUnique::<J>::CHECK;
        self.on_failure_with(job, EnqueueOptions::now())
    }

    /// Sets [`on_failure`](Self::on_failure) with options, like [`then_with`](Self::then_with). The job gets no tags, so that it
    /// also follows a cancelled tag.
    pub fn on_failure_with<J: Job<Queue: SameSet<Q>>>(self, job: &J, options: EnqueueOptions) -> Self {
        let () = NotUnique::<J>::CHECK;
        self.follow_up(FollowUp::Failure, job, options)
    }

    /// Sets the job that follows when all members have ended, however they ended. It has no order with the others.
    pub fn finally<J: Job<Queue: SameSet<Q>>>(self, job: &J) -> Self {
        let () = NotUnique::<J>::CHECK;
        self.finally_with(job, EnqueueOptions::now())
    }

    /// Sets [`finally`](Self::finally) with options, like [`then_with`](Self::then_with). The job gets no tags, so that it
    /// also follows a cancelled tag.
    pub fn finally_with<J: Job<Queue: SameSet<Q>>>(self, job: &J, options: EnqueueOptions) -> Self {
        let () = NotUnique::<J>::CHECK;
        self.follow_up(FollowUp::End, job, options)
    }

    /// Sets the time from the enqueue after which a group with open members has failed. Default: 24 hours.
    ///
    /// Allow for the backlog and for the retries of the last member. For example, 100,000 members at `1/s` need 28
    /// hours, so the default would fail their group.
    pub fn deadline(self, deadline: Duration) -> Self {
        Group { deadline, ..self }
    }

    /// Sets the group's id, so that a repeated request can't start the same work twice. Default: a new UUIDv7.
    ///
    /// The enqueue fails with [`Error::GroupExists`] until the earlier group is deleted, in any scope, and even if
    /// that group is cancelled.
    pub fn id(self, id: Uuid) -> Self {
        Group { id: Some(id), ..self }
    }

    /// Sets the name that operators see, of up to 255 characters. Default: the job name of the first member.
    pub fn name(self, name: impl Into<String>) -> Self {
        Group { name: Some(name.into()), ..self }
    }

    /// Writes the group. After an error, the caller must return to its savepoint.
    pub(crate) async fn add_to(self, outbox: &Outbox<Q>, tx: &mut Transaction<'_>) -> Result<Uuid> {
        let id = self.id.unwrap_or_else(Uuid::now_v7);
        self.insert(outbox, tx, id).await.map(|()| id)
    }

    fn follow_up<J: Job>(mut self, kind: FollowUp, job: &J, options: EnqueueOptions) -> Self {
        let is_fixed = has_fixed_time(&options);
        let has_id = has_own_id(&options);
        let prepared = options.into_envelope(job).and_then(|(mut job, delay)| {
            if has_id {
                let why =
                    "the id of a follow-up derives from its group; remove the option `job_id`".to_owned();
                return Err(queuey_core::Error::InvalidOption { job_type: job.job_type, why });
            }
            if !is_fixed && !delay.is_zero() {
                job.metadata.insert(DELAY_METADATA.to_owned(), millis(delay).to_string());
            }
            Ok((job, delay))
        });
        self.follow_ups[kind as usize] = Some(prepared);
        self
    }

    async fn insert(mut self, outbox: &Outbox<Q>, tx: &mut Transaction<'_>, id: Uuid) -> Result<()> {
        let follow_ups = self.serialize_follow_ups(outbox, id)?;
        tx.prepare_to_write().await?;
        if self.id.is_some() && groups::scope_of(tx, id).await?.is_some() {
            return Err(Error::GroupExists(id));
        }
        let members = match self.insert_members(outbox, tx, id, None).await {
            Err(error) if Failure::of(&error) == Failure::DuplicateKey => {
                let job_type = self.name.unwrap_or_default();
                return Err(queuey_core::Error::InvalidOption { job_type, why: TAKEN_ID.to_owned() }.into());
            }
            count => count?,
        };
        if self.id.is_some() {
            // The follow-ups of a deleted group may have outlasted it.
            jobs::delete_existing(tx, &FollowUp::ALL.map(|follow_up| follow_up.job_id(id))).await?;
        }
        let mut group = GroupRow { now: tx.now().await?, ..GroupRow::default() };
        group.add(members);
        group.status.id = id;
        group.status.name = storable(&self.name.unwrap_or_default(), MAX_NAME_CHARACTERS);
        group.status.created_at_ms = unsigned(group.now);
        group.status.deadline_ms = unsigned(group.now + millis(self.deadline));
        create_group(tx, group, &outbox.scope, &follow_ups).await
    }

    fn serialize_follow_ups(&mut self, outbox: &Outbox<Q>, id: Uuid) -> Result<[Option<String>; 3]> {
        let mut envelopes = [None, None, None];
        for kind in FollowUp::ALL {
            let Some((job, delay)) = self.follow_ups[kind as usize].take().transpose()? else { continue };
            let mut job = join(outbox, job, id, Some(kind.job_id(id)))?;
            if self.id.is_some() {
                job.metadata.insert(GENERATION_METADATA.to_owned(), Uuid::now_v7().to_string());
            }
            drop(outbox.trace(slice::from_mut(&mut job)));
            envelopes[kind as usize] =
                Some(OutboxRow::from_envelope(&job, delay, outbox.max_job_size)?.envelope);
        }
        Ok(envelopes)
    }

    /// Writes the rows of the members, and returns their number. With a `seed`, the ids derive from it.
    async fn insert_members(
        &mut self,
        outbox: &Outbox<Q>,
        tx: &mut Transaction<'_>,
        group: Uuid,
        seed: Option<Uuid>,
    ) -> Result<u64> {
        let mut count = 0_u64;
        let mut next = self.next_member().transpose()?;
        while let Some((_, delay)) = next {
            let mut jobs = Vec::new();
            let mut load = Load::default();
            while let Some((mut job, _)) = next.take_if(|(_, own)| *own == delay && !load.is_full(MAX_ROWS)) {
                mark_tracked(&mut job);
                let job =
                    join(outbox, job, group, seed.map(|seed| Uuid::new_v5(&seed, &count.to_be_bytes())))?;
                self.name.get_or_insert_with(|| job.job_type.clone());
                count += 1;
                load.add(job.payload.get().len());
                jobs.push(job);
                next = self.next_member().transpose()?;
            }
            outbox.insert_rows(tx, &mut jobs, delay, outbox.max_job_size).await?;
            record_enqueued(tx, &jobs, SetIdentity::of::<Q>(), Some(group)).await?;
        }
        Ok(count)
    }

    fn next_member(&mut self) -> Option<Prepared> {
        while let Some(members) = self.members.front_mut() {
            match members.next() {
                None => self.members.pop_front(),
                member => return member,
            };
        }
        None
    }
}

impl<DB: Database> Tracker<DB> {
    /// Adds members to the group of the running job, in a transaction of its own. Their ids derive from the job and
    /// from `name`, so this job adds nothing when it repeats a name.
    ///
    /// Returns the number of added members, which is zero for a repeat and in a cancelled group.
    ///
    /// The follow-ups `then` and `finally` wait for the new members too.
    ///
    /// # Errors
    ///
    /// The errors of [`Store::enqueue_group`](crate::Store::enqueue_group), and [`Error::NoOpenGroup`]. [`Error::Queue`] if `members` has a follow-up.
    pub async fn add_members<Q: QueueSet>(
        &self,
        outbox: &Outbox<Q>,
        ctx: &JobContext,
        name: &str,
        mut members: Group<'_, Q>,
    ) -> Result<u64> {
        let group = ctx.group().ok_or(Error::NoOpenGroup)?;
        if members.follow_ups.iter().any(Option::is_some) {
            let why = "added members can't bring follow-ups; set them when the group is enqueued".to_owned();
            return Err(queuey_core::Error::InvalidOption { job_type: ctx.job_type.to_owned(), why }.into());
        }
        let mut is_cancelled = false;
        let adding = transact!(&self.statuses.pool, Mode::WRITE, |tx| {
            let seed = seed_of_members(tx, group, ctx.job_id, name).await?;
            let count = members.insert_members(outbox, tx, group, Some(seed)).await?;
            // The lock comes last, because the ends of all members wait for it.
            let mut row = groups::lock(tx, &[group]).await?.pop().ok_or(Error::NoOpenGroup)?;
            is_cancelled = row.status.state == GroupState::Cancelled;
            if is_cancelled || row.status.has_ended() || row.status.state == GroupState::Succeeded {
                return Err(Error::NoOpenGroup);
            }
            row.add(count);
            advance_group(tx, row, self.statuses.retention).await.map(|()| count)
        });
        match adding.await {
            Err(error) if Failure::of(&error) == Failure::DuplicateKey => Ok(0),
            Err(Error::NoOpenGroup) if is_cancelled => Ok(0),
            added => added,
        }
    }
}

/// Gives a job its group and optionally an id, and then calls the hooks.
fn join<Q>(outbox: &Outbox<Q>, mut job: Envelope, group: Uuid, id: Option<Uuid>) -> Result<Envelope> {
    job.job_id = id.unwrap_or(job.job_id);
    job.metadata.insert(GROUP_KEY.to_owned(), group.to_string());
    Ok(outbox.hooks.apply(Ok(job))?)
}

impl<Q: QueueSet> Default for Group<'_, Q> {
    fn default() -> Self {
        Self::new()
    }
}

impl<Q> fmt::Debug for Group<'_, Q> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Group")
            .field("name", &self.name)
            .field("deadline", &self.deadline)
            .finish_non_exhaustive()
    }
}
