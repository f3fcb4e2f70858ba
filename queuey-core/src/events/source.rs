//! Queues of other programs, and the way in which their messages become jobs.

use std::{fmt, marker::PhantomData, sync::Arc};

use serde_json::{Map, Value};

use super::{Binding, JobReader, JobReaders, Message, Reader, decoding::Decoded};
use crate::{BoxError, Job, QueueSet, backend::IntakeOwner, job::uniqueness::NotUnique};

/// A queue of another program whose messages become jobs of the set `Q`. Pass it to
/// [`WorkerBuilder::source`](crate::WorkerBuilder::source).
///
/// A job keeps the priority of its message, up to the highest priority of its queue. The payload of an
/// unreadable message has its `source`, `exchange`, `routing_key`, properties and headers, and `body` or
/// `body_base64`.
///
/// A JSON body may have the `content-encoding` `gzip` or `deflate`. Its text is UTF-8, unless a byte order mark, the content type's
/// `charset` or the `content-encoding` names another character set, such as `windows-1252`. A body that is valid UTF-8 stays so under
/// such a `content-encoding`, because clients often put their system's character set there.
///
/// An empty body counts as `null`. Unknown fields are ignored, with one warning for each. A binary property arrives in hexadecimal
/// digits.
///
/// `queuey stats` counts an intake queue with the queue of its job, and also a source while a worker that follows the
/// [control log](crate::WorkerBuilder::control) runs.
#[must_use = "a source does nothing until it is passed to a worker"]
pub struct Source<Q>(pub(crate) ErasedSource, PhantomData<fn() -> Q>);

/// A [`Source`] without its queue set.
pub(crate) struct ErasedSource {
    pub(crate) name: String,
    pub(crate) bindings: Vec<Binding>,
    pub(crate) owner: IntakeOwner,
    pub(crate) arguments: Map<String, Value>,
    pub(crate) reader: Reader,
    /// The queue that gets unreadable messages. `None` for the worker's first queue with a handler.
    pub(crate) queue: Option<&'static str>,
}

/// The result of [`Source::queue`], which has yet to choose a job.
#[derive(Debug)]
#[must_use = "choose the job with `json` or `map`"]
pub struct ExistingQueue(String);

impl Source<()> {
    /// Names a queue that exists on the broker.
    pub fn queue(name: impl Into<String>) -> ExistingQueue {
        ExistingQueue(name.into())
    }
}

impl ExistingQueue {
    /// Reads each body as the JSON of a `J`.
    pub fn json<J: Job>(self) -> Source<J::Queue> {
        let () = NotUnique::<J>::CHECK;
        self.with_reader::<J>(Arc::new(JobReaders::of::<J>().json))
    }

    /// Makes a job of each message with a function, which must not block. It gets an unpacked body. After an error, the
    /// message becomes a dead letter.
    pub fn map<J: Job, E: Into<BoxError>>(
        self,
        map: impl Fn(&Message) -> Result<J, E> + Send + Sync + 'static,
    ) -> Source<J::Queue> {
        let () = NotUnique::<J>::CHECK;
        self.filter_map(move |message| map(message).map(Some))
    }

    /// Like [`map`](Self::map), but drops each message for which the function returns `None`.
    pub fn filter_map<J: Job, E: Into<BoxError>>(
        self,
        map: impl Fn(&Message) -> Result<Option<J>, E> + Send + Sync + 'static,
    ) -> Source<J::Queue> {
        let () = NotUnique::<J>::CHECK;
        self.with_reader::<J>(Arc::new(move |message| {
            Decoded::map(message, &|own| map(own).map_err(Into::into))
        }))
    }

    fn with_reader<J: Job>(self, read: JobReader) -> Source<J::Queue> {
        Source::new(self.0, Reader::Job(J::NAME, read), Some(J::QUEUE.name()))
    }
}

impl<Q: QueueSet> Source<Q> {
    /// Runs the Celery tasks of a queue. A task's name is the name or an alias of its job, and its arguments fill the
    /// job's fields.
    ///
    /// Bodies with gzip or zlib compression are unpacked, up to 8 MiB.
    pub fn celery(queue: impl Into<String>) -> Self {
        Self::new(queue.into(), Reader::Celery, None)
    }

    fn new(name: String, reader: Reader, queue: Option<&'static str>) -> Self {
        let source = ErasedSource {
            name,
            bindings: Vec::new(),
            owner: IntakeOwner::Other,
            arguments: Map::new(),
            reader,
            queue,
        };
        Source(source, PhantomData)
    }

    /// Creates the queue if it is missing: durable, and with the given [arguments](Self::argument). Default: it must exist.
    pub fn declare(mut self) -> Self {
        self.0.owner = IntakeOwner::Either;
        self
    }

    /// Creates a missing queue like [`declare`](Self::declare), with an argument such as `x-dead-letter-exchange`. Give
    /// all arguments with which another program declares the queue, or the broker refuses that program.
    pub fn argument(mut self, name: &str, value: impl Into<Value>) -> Self {
        self.0.arguments.insert(name.to_owned(), value.into());
        self.declare()
    }

    /// Binds the queue to an exchange. Default: its bindings stay as they are.
    pub fn bind(mut self, binding: Binding) -> Self {
        self.0.bindings.push(binding);
        self
    }

    /// Sets the queue whose health includes this source, and whose dead letters include its unreadable messages.
    /// Default: the queue of the job, and for Celery the worker's first queue with a handler.
    pub fn belongs_to(mut self, queue: Q) -> Self {
        self.0.queue = Some(queue.name());
        self
    }
}

impl<Q> fmt::Debug for Source<Q> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Source").field("queue", &self.0.name).finish_non_exhaustive()
    }
}
