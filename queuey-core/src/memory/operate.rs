//! [`Operate`] for the memory backend, so that operator tools can be tested without a broker.

use std::{sync::Arc, time::Duration};

use queuey_syntax::auxiliary::DEAD_SUFFIX;

use super::{
    MemoryBackend, Shared,
    delay::deferral_delay,
    delay_browser::DelayBrowser,
    job_browser::JobBrowser,
    queue::{self, MemoryQueue, check_size},
};
use crate::{
    BoxFuture, Envelope, Error, QueueConfig, Result,
    operate::{
        ConfirmedLevels, Death, Inspected, Level, Message, Operate, Read, Reading, Replayed,
        address_to_shards,
    },
    queue::validate_queues,
};

/// Exclusive cursor over the dead letters of a queue. Reading leaves them in the queue.
struct DeadLetterBrowser {
    queue: Arc<MemoryQueue>,
    ready: u64,
    /// Lowest sequence number that is still unread.
    next: u64,
    /// Exclusive upper bound of the sequence numbers. Excludes dead letters added after the start.
    end: u64,
}

impl DeadLetterBrowser {
    /// Opens a browser. Returns `None` if the queue already has one.
    fn begin(queue: &Arc<MemoryQueue>) -> Option<Self> {
        queue.with_dead_letters(|dead| {
            let is_free = !std::mem::replace(&mut dead.is_browsed, true);
            let ready = dead.len() as u64;
            let end = dead.next_number();
            is_free.then(|| DeadLetterBrowser { queue: queue.clone(), ready, next: 0, end })
        })
    }
}

impl Reading for DeadLetterBrowser {
    fn ready(&self) -> u64 {
        self.ready
    }

    fn next(&mut self) -> BoxFuture<'_, Result<Option<Read>>> {
        let next = self.next;
        let end = self.end;
        let read = self.queue.with_dead_letters(|dead| dead.read(next, end));
        self.next = read.as_ref().map_or(next, |read| read.number + 1);
        Box::pin(async { Ok(read) })
    }

    fn remove<'a>(&'a mut self, numbers: &'a [u64]) -> BoxFuture<'a, Result<()>> {
        self.queue.with_dead_letters(|dead| numbers.iter().for_each(|number| dead.remove(*number)));
        Box::pin(async { Ok(()) })
    }

    fn is_awaited(&mut self) -> BoxFuture<'_, bool> {
        let is_awaited = self.queue.with_dead_letters(|dead| std::mem::take(&mut dead.is_awaited));
        Box::pin(async move { is_awaited })
    }

    fn end(self: Box<Self>) -> BoxFuture<'static, ()> {
        drop(self);
        Box::pin(async {})
    }
}

impl Drop for DeadLetterBrowser {
    fn drop(&mut self) {
        self.queue.with_dead_letters(|dead| (dead.is_browsed, dead.is_awaited) = (false, false));
    }
}

/// The job queue or dead-letter queue that a name refers to.
enum ResolvedQueue {
    Jobs(Arc<MemoryQueue>),
    /// The dead-letter queue of this job queue.
    DeadLetters(Arc<MemoryQueue>),
}

impl Shared {
    fn find(&self, name: &str) -> Result<ResolvedQueue> {
        self.ensure_open()?;
        let queues = self.queues.read();
        let dead_letters = || name.strip_suffix(DEAD_SUFFIX).and_then(|queue| queues.get(queue));
        let found = queues.get(name).cloned().map(ResolvedQueue::Jobs);
        found
            .or_else(|| dead_letters().cloned().map(ResolvedQueue::DeadLetters))
            .map_or_else(|| Ok(ResolvedQueue::Jobs(self.shard(name)?.queue.clone())), Ok)
    }

    /// Opens an exclusive cursor over a dead-letter queue, or a pass over a job queue that has no consumer.
    fn read(&self, name: &str) -> Result<Box<dyn Reading>> {
        match self.find(name)? {
            ResolvedQueue::DeadLetters(queue) => match DeadLetterBrowser::begin(&queue) {
                Some(browser) => Ok(Box::new(browser)),
                None => {
                    queue.with_dead_letters(|dead| dead.is_awaited = true);
                    Err(Error::InUse { queue: name.to_owned() })
                }
            },
            ResolvedQueue::Jobs(queue) if queue.consumers() > 0 => {
                Err(Error::backend(format!("cannot read `{name}` while it has a consumer")))
            }
            ResolvedQueue::Jobs(queue) => Ok(Box::new(JobBrowser::begin(queue))),
        }
    }

    /// Appends a job to its queue itself, even if the job has a key.
    fn publish_to_queue(&self, job: &Envelope) -> Result<()> {
        self.ensure_open()?;
        job.check()?;
        let missing = |_| Error::Unroutable { job_id: job.job_id, queue: job.queue.clone() };
        self.get_queue(&job.queue).map_err(missing)?.publish(job.clone(), Duration::ZERO)
    }

    /// Appends a raw message to the job queue or dead-letter queue `name`.
    fn put(&self, name: &str, message: &Message) -> Result<()> {
        check_size(message.body.len())?;
        let put = queue::Message::from_bytes(message.body.clone());
        match self.find(name)? {
            ResolvedQueue::Jobs(queue) => queue.push(put),
            ResolvedQueue::DeadLetters(queue) => {
                let death = message.death.clone().unwrap_or_else(|| Death::new(&queue.config().name, "", ""));
                queue.with_dead_letters(|dead| dead.push(put.body, death));
            }
        }
        Ok(())
    }
}

/// The levels of a backend whose queues need no leader.
struct Levels<'a>(&'a MemoryBackend);

impl ConfirmedLevels for Levels<'_> {
    fn level<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<Level>> {
        self.0.level(queue)
    }
}

impl Operate for MemoryBackend {
    fn confirmed_levels(&self) -> Box<dyn ConfirmedLevels + '_> {
        Box::new(Levels(self))
    }

    fn connect_again<'a>(&'a self, _: &'a str) -> BoxFuture<'a, Result<Arc<dyn Operate>>> {
        Box::pin(async { self.0.ensure_open().map(|()| Arc::new(self.clone()) as _) })
    }

    fn dead_letter_queue(&self, queue: &str) -> String {
        format!("{queue}{DEAD_SUFFIX}")
    }

    fn level<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<Level>> {
        Box::pin(async move {
            if self.0.has_stream(queue) {
                return self.0.ensure_open().map(|()| Level::default());
            }
            Ok(match self.0.find(queue)? {
                ResolvedQueue::Jobs(found) => {
                    let of_shard = self.0.shard(queue).map_or(0, |shard| shard.consumers());
                    Level::new(found.ready().len() as u64, (found.consumers() + of_shard) as u64)
                }
                ResolvedQueue::DeadLetters(queue) => {
                    Level::new(queue.with_dead_letters(|dead| dead.len()) as u64, 0)
                }
            })
        })
    }

    fn read<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<Box<dyn Reading>>> {
        Box::pin(async move { self.0.read(queue) })
    }

    fn delay_queues(&self, queue: &str) -> Vec<String> {
        vec![queue.to_owned()]
    }

    fn read_delayed<'a>(&'a self, queue: &'a str, _: Option<i64>) -> BoxFuture<'a, Result<Box<dyn Reading>>> {
        Box::pin(async move {
            let mut queues = self.0.shard_routes.of_queue(queue);
            queues.push(self.0.get_queue(queue)?);
            Ok(Box::new(DelayBrowser::begin(&queues)) as Box<dyn Reading>)
        })
    }

    fn replay<'a>(&'a self, jobs: &'a [Replayed]) -> BoxFuture<'a, Vec<Result<()>>> {
        Box::pin(async move {
            let replay = |(job, for_shard): (&Replayed, Option<Replayed>)| match for_shard {
                Some(job) => self.0.publish(&job.envelope, None),
                None => self.0.publish_to_queue(&job.envelope),
            };
            jobs.iter().zip(address_to_shards(self, jobs).await).map(replay).collect()
        })
    }

    fn put<'a>(&'a self, queue: &'a str, messages: &'a [Message]) -> BoxFuture<'a, Vec<Result<()>>> {
        Box::pin(async move { messages.iter().map(|message| self.0.put(queue, message)).collect() })
    }

    fn purge<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<u64>> {
        Box::pin(async move {
            Ok(match self.0.find(queue)? {
                ResolvedQueue::Jobs(queue) => queue.purge(),
                ResolvedQueue::DeadLetters(queue) => queue.with_dead_letters(|dead| dead.clear()),
            } as u64)
        })
    }

    fn inspect<'a>(&'a self, queue: &'a QueueConfig) -> BoxFuture<'a, Result<Vec<Inspected>>> {
        Box::pin(async move {
            validate_queues(std::slice::from_ref(queue), crate::backend::QueueSuffixes::DEFAULT)?;
            let mut inspected = Vec::new();
            for name in [queue.name.clone(), self.dead_letter_queue(&queue.name)] {
                let (level, differences) = match self.0.find(&name) {
                    Ok(ResolvedQueue::Jobs(found)) => {
                        (Some(self.level(&name).await?), found.differences(queue))
                    }
                    Ok(ResolvedQueue::DeadLetters(_)) => (Some(self.level(&name).await?), Vec::new()),
                    Err(Error::NoQueue(_)) => (None, Vec::new()),
                    Err(error) => return Err(error),
                };
                inspected.push(Inspected::new(name, level, differences));
            }
            Ok(inspected)
        })
    }

    fn companions(&self, _queue: &str) -> Vec<String> {
        Vec::new()
    }

    fn delete<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            // This backend stores dead letters inside their job queue, so both are deleted together.
            if let Ok(ResolvedQueue::Jobs(found)) = self.0.find(queue) {
                let is_empty =
                    found.activity_if_idle().is_some() && found.with_dead_letters(|dead| dead.len()) == 0;
                let has_delayed = self.0.shard_routes.has_delayed(queue);
                if !is_empty || has_delayed || found.consumers() > 0 {
                    return Err(Error::InUse { queue: queue.to_owned() });
                }
                self.0.queues.write().remove(queue);
            }
            Ok(())
        })
    }

    fn put_after<'a>(
        &'a self,
        queue: &'a QueueConfig,
        message: &'a Message,
        delay: Duration,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let mut job = Envelope::from_bytes(&message.body)
                .map_err(|why| Error::backend(format!("the memory backend can only delay jobs: {why}")))?;
            job.queue.clone_from(&queue.name);
            self.0.publish(&job, Some(deferral_delay(delay)))
        })
    }
}
