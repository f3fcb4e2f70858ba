//! A handler's access to the next job of its chain.

use std::{fmt, marker::PhantomData};

use crate::{
    Envelope, Fatal, Job, JobContext,
    envelope::Link,
    handler::context::RunOutput,
    job::{
        is_name_of,
        payload::{describe_dropped, read_with_dropped},
    },
};

/// The job that follows the running job in its [`Chain`](crate::Chain).
///
/// A `#[handler]` function takes it as a parameter. Other handlers call [`JobContext::next_job`].
pub struct NextJob<J> {
    ctx: JobContext,
    job: PhantomData<fn() -> J>,
}

impl<J: Job> NextJob<J> {
    /// Returns `true` if a job follows and has the type `J`.
    pub fn exists(&self) -> bool {
        matches!(self.envelope(), Ok(Some(_)))
    }

    /// Returns the next job with the changes of this attempt, or `None` if no job follows.
    ///
    /// # Errors
    ///
    /// Fails if the next job has another type or can't be decoded, or if the attempt has ended.
    pub fn get(&self) -> Result<Option<J>, Fatal> {
        self.envelope()?.map(|next| Ok(decode(&next)?.0)).transpose()
    }

    /// Changes the next job, and returns `false` if no job follows. The change takes effect only if this
    /// attempt succeeds.
    ///
    /// # Errors
    ///
    /// As [`get`](Self::get), or if the changed job fails the [JSON round-trip check](Job#json-round-trip-check).
    pub fn change(&self, change: impl FnOnce(&mut J)) -> Result<bool, Fatal> {
        let Some(mut next) = self.envelope()? else { return Ok(false) };
        let (mut job, dropped) = decode(&next)?;
        if let Some(field) = dropped.filter(|_| next.has_exact_fields) {
            return Err(Fatal::new(format!(
                "cannot change the next job: {}",
                describe_dropped(J::NAME, &field)
            )));
        }
        change(&mut job);
        next.replace_job(Envelope::new(&job).map_err(Fatal::new)?);
        self.ctx.set_output(RunOutput::NextJob(next));
        Ok(true)
    }

    fn envelope(&self) -> Result<Option<Envelope>, Fatal> {
        let next = self.ctx.access_output(|running, output| match output.as_deref() {
            Some(RunOutput::NextJob(changed)) => Ok(Some(changed.clone())),
            _ => running.rest_of_chain().map(|rest| rest.into_iter().next()),
        });
        match next.ok_or_else(|| Fatal::new("the attempt has ended"))?.map_err(Fatal::new)? {
            Some(next) if !is_name_of::<J>(&next.job_type) => Err(Fatal::new(format!(
                "the next job of the chain is `{}`, but the handler expects `{}`",
                next.job_type,
                J::NAME
            ))),
            next => Ok(next),
        }
    }
}

impl JobContext {
    /// Returns a handle to the next job of the chain, which is expected to have the type `J`.
    pub fn next_job<J: Job>(&self) -> NextJob<J> {
        NextJob { ctx: self.clone(), job: PhantomData }
    }

    /// Returns `true` if a job follows the running job in a chain. A layer that skips a duplicate must then
    /// return `Ok`, because a discard ends the chain.
    pub fn has_next_job(&self) -> bool {
        self.access_output(|running, _| running.link) == Some(Some(Link::Chain))
            || self.has_changed_next_job()
    }

    /// Returns `true` if the running attempt has changed the next job, or if a unit test has set that job.
    #[doc(hidden)]
    pub fn has_changed_next_job(&self) -> bool {
        self.access_output(|_, output| matches!(output.as_deref(), Some(RunOutput::NextJob(_)))) == Some(true)
    }

    /// Sets the next job of the chain, for a unit test. Clones of the context share that job.
    ///
    /// # Panics
    ///
    /// Panics if the job fails the [JSON round-trip check](Job#json-round-trip-check).
    #[must_use]
    pub fn with_next_job<J: Job>(self, job: &J) -> Self {
        self.set_output(RunOutput::NextJob(Envelope::new(job).unwrap_or_else(|error| panic!("{error:?}"))));
        self
    }
}

/// Decodes the payload. The error omits serde's text, which may quote the payload.
/// Returns the job, and a field that it has lost.
fn decode<J: Job>(next: &Envelope) -> Result<(J, Option<String>), Fatal> {
    read_with_dropped(next.payload.get()).map_err(|error| {
        Fatal::new(format!(
            "the payload of the next job `{}` does not fit at column {}",
            J::NAME,
            error.column()
        ))
    })
}

impl<J: Job> fmt::Debug for NextJob<J> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("NextJob").field(&J::NAME).finish()
    }
}
