//! Whether a job comes back as it went: read by its own type, written again, and the texts compared.
//!
//! That takes longer than all the rest of an enqueue, so it is done only where a job shows something that no job of its
//! type has shown before.

use std::{
    any::TypeId,
    collections::HashMap,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, LazyLock, PoisonError, RwLock},
};

use serde_json::value::{RawValue, to_raw_value};

use crate::job::Job;

mod difference;
mod shape;

use difference::{At, difference};
use shape::{Doubt, new_marks};

/// Past so many marks, or bytes that were read back, a type is one whose keys are data: nothing is new about its jobs.
const MAX_MARKS: usize = 4096;
const MAX_READ: usize = 64 * 1024 * 1024;

/// What is known of each type of job. No code of a user runs while it is locked.
static KNOWN: LazyLock<RwLock<HashMap<TypeId, Arc<Known>>>> = LazyLock::new(RwLock::default);

/// What jobs of a type have shown that came back as they went.
#[derive(Clone, Default)]
struct Known {
    /// Sorted.
    marks: Vec<u64>,
    /// How many bytes were read back to learn them.
    read: usize,
}

impl Known {
    fn of<J: Job>() -> Arc<Self> {
        let known = KNOWN.read().unwrap_or_else(PoisonError::into_inner);
        known.get(&TypeId::of::<J>()).cloned().unwrap_or_default()
    }

    fn learn<J: Job>(new: &[u64], read: usize) {
        let mut known = KNOWN.write().unwrap_or_else(PoisonError::into_inner);
        let known = Arc::make_mut(known.entry(TypeId::of::<J>()).or_default());
        known.read = known.read.saturating_add(read);
        for mark in new {
            match known.marks.binary_search(mark) {
                Err(place) if known.marks.len() < MAX_MARKS => known.marks.insert(place, *mark),
                _ => {}
            }
        }
    }

    fn is_full(&self) -> bool {
        self.marks.len() >= MAX_MARKS || self.read >= MAX_READ
    }
}

/// Why a job does not come back as it went.
#[derive(Debug)]
pub(super) struct Fault {
    pub(super) why: String,
    pub(super) source: Option<serde_json::Error>,
}

/// Makes sure that the job comes back as it went, unless that is known of one like it.
pub(super) fn check<J: Job>(job: &J, text: &RawValue) -> Result<(), Fault> {
    let known = Known::of::<J>();
    // Its own code may take for certain what holds while it writes JSON only.
    let looked = catch_unwind(AssertUnwindSafe(|| new_marks(job, &known.marks)));
    let new = match looked.unwrap_or(Err(Doubt::Unclear)) {
        Ok(new) if new.is_empty() || known.is_full() => return Ok(()),
        new => new,
    };
    // Else it would be copied to learn more.
    drop(known);
    // It panics in every worker as well, and there it costs an attempt each time.
    catch_unwind(AssertUnwindSafe(|| comes_back(job, text, new.as_ref().err()))).unwrap_or_else(|_| {
        Err(Fault { why: "its own type panics when it reads back what it wrote".to_owned(), source: None })
    })?;
    if let Ok(new) = new {
        Known::learn::<J>(&new, text.get().len());
    }
    Ok(())
}

fn comes_back<J: Job>(job: &J, text: &RawValue, doubt: Option<&Doubt>) -> Result<(), Fault> {
    let back: J = serde_json::from_str(text.get()).map_err(|error| unreadable(text.get(), error))?;
    if let Some(Doubt::NotFinite(at)) = doubt
        && !matches!(new_marks(&back, &[]), Err(Doubt::NotFinite(_)))
    {
        return Err(changed(at, "a float that is NaN or infinite is written as `null`"));
    }
    let again = to_raw_value(&back).ok();
    match again.and_then(|again| difference(text.get(), again.get())) {
        // A text that is another one each time, with the time of writing in it, says nothing about the reading.
        Some(at) if to_raw_value(job).is_ok_and(|same| same.get() == text.get()) => Err(changed(
            &at,
            "names, defaults and the variants of an untagged enum must be the same for writing and for reading",
        )),
        _ => Ok(()),
    }
}

fn changed(at: &At, advice: &str) -> Fault {
    Fault { why: format!("{at} comes back as something else; {advice}"), source: None }
}

fn unreadable(text: &str, error: serde_json::Error) -> Fault {
    let lines = text.split_inclusive('\n').take(error.line().saturating_sub(1));
    let offset = lines.map(str::len).sum::<usize>() + error.column().saturating_sub(1);
    let message = error.to_string();
    let advice = ADVICE.iter().find(|(part, _)| message.contains(part)).map_or("", |(_, advice)| advice);
    Fault {
        why: format!("its own type can't read {} back{advice}", At::offset(text, offset)),
        source: Some(error),
    }
}

/// What to change, by a part of what serde says.
const ADVICE: [(&str, &str); 7] = [
    (
        "missing field",
        "; a field that may be left out needs `#[serde(default)]`, and all of them the same name for writing and reading",
    ),
    ("unknown variant", "; a variant needs the same name for writing and reading"),
    (
        "unknown field",
        "; `deny_unknown_fields` goes with neither `flatten` nor `skip_deserializing` nor another name for writing",
    ),
    ("128 is not supported", "; 128-bit numbers have no place in a tagged, untagged or flattened type"),
    ("invalid type: string", "; in a tagged, untagged or flattened type a map needs keys of text"),
    ("invalid type: null", "; a float that is NaN or infinite is written as `null`"),
    ("recursion limit", "; there may be no more than 127 levels"),
];

#[cfg(test)]
mod tests;
