//! Argument and return types of `#[handler]` functions.

use std::{
    any::{Any, TypeId, type_name},
    collections::HashMap,
    fmt,
    ops::Deref,
};

use crate::{BoxError, BuildError, Job, JobContext, JobError, JobResult, NextJob, Place};

/// An argument of a `#[handler]` function that provides shared state.
///
/// Register the value with [`WorkerBuilder::state`](crate::WorkerBuilder::state). The worker looks it up by
/// type and clones it for each run. Use a type that is cheap to clone, such as a pool, a client or an `Arc`.
///
/// ```
/// use std::sync::Arc;
/// use queuey::State;
///
/// #[derive(Clone)]
/// struct Mailer(Arc<str>);
///
/// async fn greet(State(mailer): State<Mailer>) -> usize {
///     mailer.0.len()
/// }
/// # let _ = greet(State(Mailer("smtp".into())));
/// ```
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct State<T>(pub T);

impl<T> Deref for State<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

/// A type that a `#[handler]` function can take as an argument after the job.
#[diagnostic::on_unimplemented(
    message = "a handler can't take `{Self}`",
    label = "expected `JobContext`, `State<...>` or `NextJob<...>`",
    note = "the job comes first; a value that handlers share is taken as `queuey::State<...>` and given to `WorkerBuilder::state`",
    note = "the `State` of another crate, such as axum, is a different type: write `queuey::State`"
)]
pub trait HandlerArg: Sized {
    /// `true` if the handler's job must be tracked.
    const NEEDS_TRACKING: bool = false;

    /// Resolves the argument once, when the worker is built. `Err` contains the type name of a missing state.
    fn source(states: &States) -> Result<Source<Self>, &'static str>;
}

/// A type that a `#[handler(batch = …)]` function can take as an argument after the jobs.
#[diagnostic::on_unimplemented(
    message = "a batch handler can't take `{Self}`",
    label = "expected `queuey::State<...>`",
    note = "each job has its own context: call `jobs.context(index)`"
)]
pub trait BatchArg: HandlerArg {}

impl<T: Clone + Send + Sync + 'static> BatchArg for State<T> {}

/// A factory that creates a handler argument for each run.
pub struct Source<A>(Box<dyn Fn(&JobContext) -> A + Send + Sync>);

impl<A> Source<A> {
    /// Wraps a function of the job's context.
    pub fn new(make: impl Fn(&JobContext) -> A + Send + Sync + 'static) -> Self {
        Source(Box::new(make))
    }

    /// Creates the argument for one run.
    pub fn get(&self, ctx: &JobContext) -> A {
        (self.0)(ctx)
    }

    /// Returns a placeholder for a missing state. It is never called, because building the worker fails.
    pub(crate) fn missing() -> Self {
        Source(Box::new(|_| unreachable!("a worker is not built while a state is missing")))
    }
}

impl HandlerArg for JobContext {
    fn source(_: &States) -> Result<Source<Self>, &'static str> {
        Ok(Source(Box::new(JobContext::clone)))
    }
}

impl<T: Clone + Send + Sync + 'static> HandlerArg for State<T> {
    fn source(states: &States) -> Result<Source<Self>, &'static str> {
        let value = states.get::<T>().ok_or_else(type_name::<T>)?.clone();
        Ok(Source(Box::new(move |_| State(value.clone()))))
    }
}

impl<J: Job> HandlerArg for NextJob<J> {
    fn source(_: &States) -> Result<Source<Self>, &'static str> {
        Ok(Source(Box::new(JobContext::next_job)))
    }
}

/// The shared states of a worker, by type.
#[derive(Default)]
pub struct States(HashMap<TypeId, StateEntry>);

struct StateEntry {
    value: Box<dyn Any + Send + Sync>,
    type_name: &'static str,
    place: Place,
}

impl States {
    /// Stores `value`, which was registered at `place`. Returns an error if it replaced a value of the same
    /// type.
    pub(crate) fn insert<T: Send + Sync + 'static>(
        &mut self,
        value: T,
        place: Place,
    ) -> Result<(), BuildError> {
        let given = StateEntry { value: Box::new(value), type_name: type_name::<T>(), place };
        match self.0.insert(TypeId::of::<T>(), given) {
            None => Ok(()),
            Some(first) => {
                Err(BuildError::DuplicateState { state: type_name::<T>(), first: first.place, second: place })
            }
        }
    }

    fn get<T: 'static>(&self) -> Option<&T> {
        self.0.get(&TypeId::of::<T>())?.value.downcast_ref()
    }

    /// Returns the states whose type resembles the missing type `wanted`, ordered by source location.
    pub(crate) fn similar(&self, wanted: &str) -> Vec<(&'static str, Place)> {
        let given = self.0.values().filter(|given| is_similar(given.type_name, wanted));
        let mut similar: Vec<_> = given.map(|given| (given.type_name, given.place)).collect();
        similar.sort_by_key(|(_, place)| (place.file, place.line));
        similar
    }
}

/// Returns `true` if one type wraps the other (`Arc<T>` and `T`), or if `wanted` has a trait object in place
/// of a concrete type (`Arc<dyn Trait>` and `Arc<T>`).
fn is_similar(given: &str, wanted: &str) -> bool {
    let wraps = |outer: &str, inner: &str| {
        outer
            .strip_suffix('>')
            .and_then(|outer| outer.strip_suffix(inner))
            .is_some_and(|outer| outer.ends_with('<'))
    };
    let in_the_same_pointer = || {
        let (pointer, _) = wanted.split_once("dyn ")?;
        given.strip_prefix(pointer).map(|inner| !pointer.is_empty() && !inner.starts_with("dyn "))
    };
    wraps(given, wanted) || wraps(wanted, given) || in_the_same_pointer().unwrap_or(false)
}

/// A type that a `#[handler]` function can return.
#[diagnostic::on_unimplemented(
    message = "a handler can't return `{Self}`",
    label = "expected `()`, `Result<(), JobError>` or `Result<(), E>`, where `E` is an error or can be boxed as one",
    note = "if your error type lacks `std::error::Error`, add `impl From<AppError> for queuey::BoxError`",
    note = "an error must be `Send` and `Sync`: in place of `Box<dyn Error>`, write `queuey::BoxError`",
    note = "to return a value to `Producer::ask`, name its type on the job: `#[job(answer = ...)]`"
)]
pub trait IntoJobResult {
    /// Converts the handler's return value.
    fn into_job_result(self) -> JobResult;
}

impl IntoJobResult for () {
    fn into_job_result(self) -> JobResult {
        Ok(())
    }
}

impl IntoJobResult for JobResult {
    fn into_job_result(self) -> JobResult {
        self
    }
}

/// An `Err` is retryable, unless it requests another [kind](JobError::kind).
#[diagnostic::do_not_recommend]
impl<E: Into<BoxError> + 'static> IntoJobResult for Result<(), E> {
    fn into_job_result(self) -> JobResult {
        self.map_err(JobError::from_any)
    }
}

impl<A> fmt::Debug for Source<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Source").finish_non_exhaustive()
    }
}

impl fmt::Debug for States {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("States").field("types", &self.0.len()).finish()
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;
    use crate::handler::job_error::{Fatal, JobErrorKind};

    #[test]
    fn all_return_types_convert_to_job_result() {
        let fatal: Result<(), JobError> = Err(JobError::fatal_msg("x"));
        let of_anyhow: anyhow::Result<()> = Err(anyhow::anyhow!("inner").context("outer"));
        let fatal_in_anyhow: anyhow::Result<()> = Err(anyhow::Error::new(Fatal::new("bad")).context("c"));
        let of_io: io::Result<()> = Err(io::Error::other("disk"));
        let text: Result<(), &'static str> = Err("text");
        let boxed: Result<(), BoxError> = Err("boxed".into());
        for (answer, kind, reason) in [
            (fatal.into_job_result(), JobErrorKind::Fatal, "x"),
            (of_anyhow.into_job_result(), JobErrorKind::Retryable, "outer: inner"),
            (fatal_in_anyhow.into_job_result(), JobErrorKind::Fatal, "c: bad"),
            (of_io.into_job_result(), JobErrorKind::Retryable, "disk"),
            (text.into_job_result(), JobErrorKind::Retryable, "text"),
            (boxed.into_job_result(), JobErrorKind::Retryable, "boxed"),
        ] {
            let error = answer.unwrap_err();
            assert_eq!((error.kind(), error.reason().as_str()), (kind, reason));
        }
        assert!(().into_job_result().is_ok());
    }

    #[test]
    fn a_state_has_the_methods_of_its_value_behind_its_own() {
        let state = State("smtp".to_owned());
        let State(copy) = state.clone();
        assert_eq!(state.as_str(), copy);
    }

    #[test]
    fn similar_state_types_are_recognized() {
        let table = [
            ("alloc::sync::Arc<app::Smtp>", "alloc::sync::Arc<dyn app::Mailer>", true),
            ("alloc::sync::Arc<dyn app::Other>", "alloc::sync::Arc<dyn app::Mailer>", false),
            ("alloc::sync::Arc<app::Db>", "app::Db", true),
            ("app::Db", "alloc::sync::Arc<app::Db>", true),
            ("app::Db", "alloc::sync::Arc<other_app::Db>", false),
            ("app::DbPool", "app::Db", false),
            ("app::Db", "dyn app::Mailer", false),
        ];
        for (given, wanted, similar) in table {
            assert_eq!(is_similar(given, wanted), similar, "{given} for {wanted}");
        }
    }

    #[test]
    fn states_are_stored_by_type_and_duplicates_are_rejected() {
        let (here, there) = (Place { file: "a.rs", line: 1 }, Place { file: "b.rs", line: 2 });
        let mut states = States::default();
        states.insert(1_u8, here).unwrap();
        states.insert("text", here).unwrap();
        let error = states.insert(2_u8, there).unwrap_err().to_string();
        assert!(["`u8`", "a.rs:1", "b.rs:2"].iter().all(|part| error.contains(part)), "{error}");
        assert_eq!(states.get::<&str>(), Some(&"text"));
        assert_eq!(State::<u16>::source(&states).unwrap_err(), "u16");
    }
}
