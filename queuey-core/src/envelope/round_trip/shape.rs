//! What a job looks like, whatever its values: which fields are there, and what kind of thing stands in each.
//!
//! The job is serialized into nothing for it. That tells more than the text does, a `NaN` from a `null`, a variant from a
//! word and a field from the key of a map, and costs less than to read it.

use serde::Serialize;

use super::difference::{At, MAX_DEPTH};

mod serializer;

/// The most new marks that are taken from one job; what is beyond them is new again in the next.
const MAX_NEW: usize = 1024;

// The kinds of things. A variant has its number below the bit.
const NULL: u64 = 1;
const BOOL: u64 = 2;
const INTEGER: u64 = 3;
const PAST_64_BITS: u64 = 4;
const FLOAT: u64 = 5;
const TEXT: u64 = 6;
const EMPTY: u64 = 7;
const FILLED: u64 = 8;
const FIELDS: u64 = 9;
const VARIANT: u64 = 1 << 32;

/// The way from a list or a map to each of its entries.
const ENTRY: u64 = 1 << 33;

/// What stands as a key in a map, where that is no text.
const KEY: u64 = 1 << 34;

/// Why a job has to be read back, whatever it looks like.
#[derive(Debug, thiserror::Error)]
pub(super) enum Doubt {
    #[error("JSON has no such float, it is written as `null`")]
    NotFinite(At),
    /// It is nested deeper than is read, or is not serialized a second time.
    #[error("unclear")]
    Unclear,
}

/// The marks of a job that are not among the `known`, which are sorted.
///
/// A mark is one kind of thing at one place, or one set of fields at one place. So a type has only as many as there is to
/// write in it, however its values are combined; those with fields of any name have more.
pub(super) fn new_marks(job: &impl Serialize, known: &[u64]) -> Result<Vec<u64>, Doubt> {
    let mut marks = Marks { known, new: Vec::new() };
    let place = Place { marks: &mut marks, hash: 0, depth: 0, is_key: false, variant: "" };
    let kind = job.serialize(place)?;
    marks.note(0, kind);
    Ok(marks.new)
}

struct Marks<'a> {
    known: &'a [u64],
    new: Vec<u64>,
}

impl Marks<'_> {
    fn note(&mut self, place: u64, kind: u64) {
        let mark = mix(place, kind);
        if self.known.binary_search(&mark).is_err() && self.new.len() < MAX_NEW {
            self.new.push(mark);
        }
    }
}

/// Multiplies to twice the width and folds it, so that every bit counts.
fn mix(one: u64, other: u64) -> u64 {
    let wide = u128::from(one ^ 0x9e37_79b9_7f4a_7c15) * u128::from(other ^ 0x243f_6a88_85a3_08d3);
    (wide >> 64) as u64 ^ wide as u64
}

fn hash(text: &str) -> u64 {
    text.as_bytes().chunks(8).fold(text.len() as u64, |hash, chunk| {
        let mut word = [0; 8];
        word[..chunk.len()].copy_from_slice(chunk);
        mix(hash, u64::from_le_bytes(word))
    })
}

/// A place in a job. Serializing into it gives the kind of what stands there.
struct Place<'a, 'k> {
    marks: &'a mut Marks<'k>,
    hash: u64,
    depth: usize,
    /// Whether the name of a field stands here, which is its own kind.
    is_key: bool,
    /// The variant whose content stands here; empty for anything else.
    variant: &'static str,
}

impl<'a, 'k> Place<'a, 'k> {
    /// Looks at what is one step further in, and gives the place it is at.
    fn look<T: Serialize + ?Sized>(&mut self, step: u64, value: &T) -> Result<u64, Doubt> {
        // To go further takes stack, and nobody could read it back.
        if self.depth >= MAX_DEPTH {
            return Err(Doubt::Unclear);
        }
        let hash = mix(self.hash, step);
        let (marks, depth) = (&mut *self.marks, self.depth + 1);
        let inner = Place { marks, hash, depth, is_key: false, variant: "" };
        let kind = value.serialize(inner)?;
        self.marks.note(hash, kind);
        Ok(hash)
    }

    fn variant(self, index: u32, variant: &'static str) -> Self {
        Place { hash: mix(self.hash, VARIANT | u64::from(index)), depth: self.depth + 1, variant, ..self }
    }

    fn parts(self, have_names: bool) -> Result<Parts<'a, 'k>, Doubt> {
        if self.depth >= MAX_DEPTH {
            return Err(Doubt::Unclear);
        }
        Ok(Parts { place: self, have_names, names: 0, count: 0, step: ENTRY })
    }
}

/// What stands in a list, a map or a struct.
struct Parts<'a, 'k> {
    place: Place<'a, 'k>,
    /// Whether these are fields, and not entries that are all alike.
    have_names: bool,
    /// Which fields there are, in any order.
    names: u64,
    count: usize,
    /// The way to the next value.
    step: u64,
}

impl Parts<'_, '_> {
    fn field<T: Serialize + ?Sized>(&mut self, name: &'static str, value: &T) -> Result<(), Doubt> {
        // Where a literal stands tells it from others sooner than its letters do.
        self.part(mix(name.as_ptr().addr() as u64, name.len() as u64), value)
            .map_err(|doubt| self.seen_from_outside(doubt, |at| at.in_field(name)))
    }

    fn item<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Doubt> {
        let index = self.count;
        let step = if self.have_names { index as u64 } else { ENTRY };
        self.part(step, value).map_err(|doubt| self.seen_from_outside(doubt, |at| at.in_item(index)))
    }

    fn seen_from_outside(&self, doubt: Doubt, of_part: impl FnOnce(At) -> At) -> Doubt {
        let doubt = doubt.within(of_part);
        if self.place.variant.is_empty() { doubt } else { doubt.within(|at| at.in_field(self.place.variant)) }
    }

    fn part<T: Serialize + ?Sized>(&mut self, step: u64, value: &T) -> Result<(), Doubt> {
        self.count += 1;
        self.names = self.names.wrapping_add(self.place.look(step, value)?);
        Ok(())
    }

    fn kind(self) -> u64 {
        if self.have_names {
            self.place.marks.note(self.place.hash, self.names);
            return FIELDS;
        }
        if self.count == 0 { EMPTY } else { FILLED }
    }
}

impl Doubt {
    fn within(self, seen: impl FnOnce(At) -> At) -> Self {
        match self {
            Doubt::NotFinite(at) => Doubt::NotFinite(seen(at)),
            Doubt::Unclear => Doubt::Unclear,
        }
    }
}
