//! What operators ask of the memory backend: the same as of a broker, for tests of their tools.

use std::{
    sync::{Arc, PoisonError},
    time::Duration,
};

use super::{
    MemoryBackend, Shared,
    delay::deferral,
    queue::{self, MemoryQueue, check_size},
};
use crate::{
    BoxFuture,
    envelope::Envelope,
    error::{Error, Result},
    operate::{Death, Inspected, Level, Message, Operate, Read, Reading, Replayed},
    queue::{Names, QueueConfig, check_queues},
};

const DEAD_SUFFIX: &str = Names::DEFAULT.dead;

/// A pass over the dead letters of a queue. They stay there until they are removed.
struct Pass {
    queue: Arc<MemoryQueue>,
    ready: u64,
    /// The number of the next one at least.
    next: u64,
    /// Those that came later have this number at least.
    end: u64,
}

impl Pass {
    /// Begins a pass, unless there is one.
    fn begin(queue: &Arc<MemoryQueue>) -> Option<Self> {
        queue.with_dead(|dead| {
            let is_free = !std::mem::replace(&mut dead.is_read, true);
            let (ready, end) = (dead.len() as u64, dead.next_number());
            is_free.then(|| Pass { queue: queue.clone(), ready, next: 0, end })
        })
    }
}

impl Reading for Pass {
    fn ready(&self) -> u64 {
        self.ready
    }

    fn next(&mut self) -> BoxFuture<'_, Result<Option<Read>>> {
        let (next, end) = (self.next, self.end);
        let read = self.queue.with_dead(|dead| dead.read(next, end));
        self.next = read.as_ref().map_or(next, |read| read.number + 1);
        Box::pin(async { Ok(read) })
    }

    fn remove<'a>(&'a mut self, numbers: &'a [u64]) -> BoxFuture<'a, Result<()>> {
        self.queue.with_dead(|dead| numbers.iter().for_each(|number| dead.remove(*number)));
        Box::pin(async { Ok(()) })
    }

    fn end(self: Box<Self>) -> BoxFuture<'static, ()> {
        drop(self);
        Box::pin(async {})
    }
}

impl Drop for Pass {
    fn drop(&mut self) {
        self.queue.with_dead(|dead| dead.is_read = false);
    }
}

/// A queue by the name that it has on a broker.
enum Found {
    Work(Arc<MemoryQueue>),
    /// The dead letters of this one.
    Dead(Arc<MemoryQueue>),
}

impl Shared {
    fn find(&self, name: &str) -> Result<Found> {
        self.open()?;
        let queues = self.queues();
        let dead = || name.strip_suffix(DEAD_SUFFIX).and_then(|queue| queues.get(queue));
        let found = queues.get(name).cloned().map(Found::Work);
        found.or_else(|| dead().cloned().map(Found::Dead)).ok_or_else(|| Error::NoQueue(name.to_owned()))
    }

    fn read(&self, name: &str) -> Result<Box<dyn Reading>> {
        match self.find(name)? {
            Found::Dead(queue) => match Pass::begin(&queue) {
                Some(pass) => Ok(Box::new(pass)),
                None => Err(Error::InUse { queue: name.to_owned() }),
            },
            Found::Work(_) => Err(Error::backend(format!(
                "the memory backend shows `{name}` by `pending`, and can't be read"
            ))),
        }
    }

    fn put(&self, name: &str, message: &Message) -> Result<()> {
        check_size(message.body.len())?;
        let put = queue::Message::from_bytes(message.body.clone());
        match self.find(name)? {
            Found::Work(queue) => queue.push(put),
            Found::Dead(queue) => {
                let death = message.death.clone().unwrap_or_else(|| Death::new(&queue.config().name, "", ""));
                queue.with_dead(|dead| dead.put(put.body, death));
            }
        }
        Ok(())
    }
}

impl Operate for MemoryBackend {
    fn dead_letter_queue(&self, queue: &str) -> String {
        format!("{queue}{DEAD_SUFFIX}")
    }

    fn level<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<Level>> {
        Box::pin(async move {
            Ok(match self.0.find(queue)? {
                Found::Work(queue) => Level::new(queue.ready().len() as u64, queue.consumers() as u64),
                Found::Dead(queue) => Level::new(queue.with_dead(|dead| dead.len()) as u64, 0),
            })
        })
    }

    fn read<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<Box<dyn Reading>>> {
        Box::pin(async move { self.0.read(queue) })
    }

    fn replay<'a>(&'a self, jobs: &'a [Replayed]) -> BoxFuture<'a, Vec<Result<()>>> {
        Box::pin(async move { jobs.iter().map(|job| self.0.publish(&job.envelope, None)).collect() })
    }

    fn put<'a>(&'a self, queue: &'a str, messages: &'a [Message]) -> BoxFuture<'a, Vec<Result<()>>> {
        Box::pin(async move { messages.iter().map(|message| self.0.put(queue, message)).collect() })
    }

    fn purge<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<u64>> {
        Box::pin(async move {
            Ok(match self.0.find(queue)? {
                Found::Work(queue) => queue.purge(),
                Found::Dead(queue) => queue.with_dead(|dead| dead.clear()),
            } as u64)
        })
    }

    fn inspect<'a>(&'a self, queue: &'a QueueConfig) -> BoxFuture<'a, Result<Vec<Inspected>>> {
        Box::pin(async move {
            check_queues(std::slice::from_ref(queue), Names::DEFAULT)?;
            let mut inspected = Vec::new();
            for name in [queue.name.clone(), self.dead_letter_queue(&queue.name)] {
                let (level, differences) = match self.0.find(&name) {
                    Ok(Found::Work(found)) => (Some(self.level(&name).await?), found.differences(queue)),
                    Ok(Found::Dead(_)) => (Some(self.level(&name).await?), Vec::new()),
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
            // The dead letters of a queue are a part of it here.
            if let Ok(Found::Work(found)) = self.0.find(queue) {
                let is_empty = found.idle_after().is_some() && found.with_dead(|dead| dead.len()) == 0;
                if !is_empty || found.consumers() > 0 {
                    return Err(Error::InUse { queue: queue.to_owned() });
                }
                self.0.queues.write().unwrap_or_else(PoisonError::into_inner).remove(queue);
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
                .map_err(|why| Error::backend(format!("only jobs can wait here: {why}")))?;
            job.queue.clone_from(&queue.name);
            self.0.publish(&job, Some(deferral(delay)))
        })
    }
}
