//! Limits a warning to its first occurrence for each name.

use std::collections::HashSet;

use parking_lot::Mutex;

/// Maximum number of names to remember. It is bounded because any client can publish messages with new names.
const MAX_WARNINGS: usize = 100;

/// Names that were already logged, such as job types without a handler.
#[derive(Default)]
pub(crate) struct Warned(Mutex<HashSet<String>>);

impl Warned {
    /// Returns `true` for the first call with a name, until [`MAX_WARNINGS`] names are remembered.
    pub(crate) fn should_warn(&self, name: &str) -> bool {
        let mut warned = self.0.lock();
        warned.len() < MAX_WARNINGS && warned.insert(name.to_owned())
    }
}
