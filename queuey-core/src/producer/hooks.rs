//! Functions of the application that see each job before its enqueue.

use std::{fmt, iter, ops::Deref, sync::Arc};

use crate::{BoxError, Envelope, Error, Result, envelope::tags::TAG_PREFIX};

type Hook = Arc<dyn Fn(&mut NewJob<'_>) -> Result<(), BoxError> + Send + Sync>;

/// A job that is about to be enqueued, as a [hook](crate::Producer::with_hook) sees it. Dereferences to its
/// [`Envelope`].
#[derive(Debug)]
pub struct NewJob<'a>(&'a mut Envelope);

impl NewJob<'_> {
    /// Adds an entry to the metadata, or replaces the entry with this key.
    pub fn set_metadata(&mut self, key: impl Into<String>, value: impl Into<String>) {
        self.0.metadata.insert(key.into(), value.into());
    }

    /// Adds a tag for [`cancel_tag`](crate::Producer::cancel_tag).
    pub fn add_tag(&mut self, tag: impl AsRef<str>) {
        self.set_metadata(format!("{TAG_PREFIX}{}", tag.as_ref()), "");
    }

    /// Sets the id that relates the job to other work. At most 255 bytes.
    pub fn set_correlation_id(&mut self, id: impl Into<String>) {
        self.0.correlation_id = Some(id.into());
    }
}

impl Deref for NewJob<'_> {
    type Target = Envelope;

    fn deref(&self) -> &Envelope {
        self.0
    }
}

/// The hooks of a producer or an outbox, in the order of their calls.
#[derive(Clone, Default)]
pub struct Hooks(Vec<Hook>);

impl Hooks {
    /// Creates an empty list.
    pub const fn new() -> Self {
        Hooks(Vec::new())
    }

    /// Appends a hook.
    pub fn add(&mut self, hook: impl Fn(&mut NewJob<'_>) -> Result<(), BoxError> + Send + Sync + 'static) {
        self.0.push(Arc::new(hook));
    }

    /// Calls the hooks for a job, and for each later job of its chain.
    ///
    /// # Errors
    ///
    /// [`Error::Vetoed`], or [`Error::InvalidOption`] if a hook has made a job invalid.
    #[inline]
    pub fn apply(&self, job: Result<Envelope>) -> Result<Envelope> {
        if self.0.is_empty() { job } else { self.call_for_chain(job?) }
    }

    fn call_for_chain(&self, mut first: Envelope) -> Result<Envelope> {
        let mut rest = first.chain_steps().map_err(Error::backend)?;
        for job in iter::once(&mut first).chain(rest.iter_mut().map(|step| &mut step.job)) {
            let called = self.0.iter().try_for_each(|hook| hook(&mut NewJob(job)));
            called.map_err(|source| Error::Vetoed { job_type: job.job_type.clone(), source })?;
            job.check()?;
        }
        first.set_chain(&rest);
        Ok(first)
    }
}

impl fmt::Debug for Hooks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Hooks").field(&self.0.len()).finish()
    }
}
