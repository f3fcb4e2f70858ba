//! The kinds that an application gives to its own errors.

use std::{
    any::{Any, TypeId, type_name},
    error::Error,
};

use super::JobErrorKind;
use crate::{BuildError, Place};

/// Gives each value of an error type its [`JobErrorKind`], in all handlers of the program.
///
/// The kind applies if a handler returns the error itself, converts it with `?`, or has it in anyhow, in eyre or as the
/// source of another error. Write the macro once for each type, outside any `impl` block.
///
/// A wrapper with `#[error(transparent)]` hides the type of its error, so classify the wrapper. An error of anyhow or
/// eyre that you box yourself hides the type of its outermost error, so convert it with
/// [`JobError::from_any`](crate::JobError::from_any). In a `From<AppError> for BoxError`, replace `into()` with
/// anyhow's `reallocate_into_boxed_dyn_error_without_backtrace()`.
///
/// ```
/// use std::time::Duration;
/// use queuey::{JobError, JobErrorKind};
///
/// #[derive(Debug, thiserror::Error)]
/// enum ShopError {
///     #[error("the card is invalid")]
///     InvalidCard,
///     #[error("the bank is closed")]
///     Closed,
/// }
///
/// queuey::classify_error!(ShopError, |error| match error {
///     ShopError::InvalidCard => JobErrorKind::Fatal,
///     ShopError::Closed => JobErrorKind::Deferred(Duration::from_secs(60)),
/// });
///
/// assert!(JobError::from(ShopError::InvalidCard).is_fatal());
/// ```
#[macro_export]
macro_rules! classify_error {
    ($error:ty, $classify:expr $(,)?) => {
        $crate::__private::inventory::submit! {
            $crate::__private::Classifier::of::<$error>(
                $crate::__private::file!(),
                $crate::__private::line!(),
                |found| found.classify::<$error>($classify),
            )
        }
    };
}

/// Record that [`classify_error!`](crate::classify_error) emits.
#[derive(Debug)]
pub struct Classifier {
    type_id: fn() -> TypeId,
    type_name: fn() -> &'static str,
    place: Place,
    classify: fn(Found<'_>) -> Option<JobErrorKind>,
}

inventory::collect!(Classifier);

impl Classifier {
    /// Creates the record for the type `E`. `classify` returns `None` for any other type.
    pub const fn of<E: 'static>(
        file: &'static str,
        line: u32,
        classify: fn(Found<'_>) -> Option<JobErrorKind>,
    ) -> Self {
        Classifier {
            type_id: TypeId::of::<E>,
            type_name: type_name::<E>,
            place: Place { file, line },
            classify,
        }
    }
}

/// An error of an unknown type.
#[derive(Debug, Clone, Copy)]
pub enum Found<'a> {
    /// One error of a source chain.
    Source(&'a (dyn Error + 'static)),
    /// An error of anyhow with its contexts.
    Anyhow(&'a anyhow::Error),
    /// An error of eyre with its contexts.
    Eyre(&'a eyre::Report),
}

impl Found<'_> {
    /// Returns the error's kind, or `None` if its type isn't `E`.
    pub fn classify<E: Error + Send + Sync + 'static>(
        self,
        classify: fn(&E) -> JobErrorKind,
    ) -> Option<JobErrorKind> {
        match self {
            Found::Source(error) => error.downcast_ref().map(classify),
            Found::Anyhow(error) => error.downcast_ref().map(classify),
            Found::Eyre(error) => error.downcast_ref().map(classify),
        }
    }
}

/// Returns an error of anyhow or eyre, and otherwise `None`. Once boxed, both hide the types of their outermost error and
/// of their contexts.
pub(super) fn as_report(error: &dyn Any) -> Option<Found<'_>> {
    error.downcast_ref().map(Found::Anyhow).or_else(|| error.downcast_ref().map(Found::Eyre))
}

/// Returns the kind of a classified error. `None` for a retryable error, and for a type without a classifier.
pub(super) fn kind_of(error: Found<'_>) -> Option<JobErrorKind> {
    let kinds = inventory::iter::<Classifier>().filter_map(|classifier| (classifier.classify)(error));
    // An `anyhow::Error` can have several classified types.
    kinds.filter(|kind| *kind != JobErrorKind::Retryable).max_by_key(|kind| *kind == JobErrorKind::Fatal)
}

/// Returns an error for each further classifier of a type, because the linker would choose between them.
pub(crate) fn duplicate_classifiers() -> Vec<BuildError> {
    find_duplicates(&Vec::from_iter(inventory::iter::<Classifier>()))
}

fn find_duplicates(all: &[&Classifier]) -> Vec<BuildError> {
    let mut errors = Vec::new();
    for (index, second) in all.iter().enumerate() {
        if let Some(first) = all[..index].iter().find(|first| (first.type_id)() == (second.type_id)()) {
            errors.push(BuildError::DuplicateClassifier {
                error: (first.type_name)(),
                first: first.place,
                second: second.place,
            });
        }
    }
    errors
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_classifier_of_a_type_is_an_error() {
        let errors = find_duplicates(&[
            &Classifier::of::<u8>("a.rs", 1, |_| None),
            &Classifier::of::<u16>("b.rs", 2, |_| None),
            &Classifier::of::<u8>("c.rs", 3, |_| None),
        ]);
        let texts = Vec::from_iter(errors.iter().map(ToString::to_string));
        assert_eq!(texts, ["error type `u8` is classified twice, at a.rs:1 and at c.rs:3: keep one"]);
    }
}
