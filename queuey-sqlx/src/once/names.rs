//! The names of the rows in `queuey_once`. No I/O.
//!
//! Each [`Purpose`] has its own row. So a leftover claim can't be read as a success, and renewing a claim
//! doesn't conflict with the handler's transaction.

use std::ops::Deref;

use uuid::Uuid;

use super::owner::Owner;

/// Condition for the rows of unique keys. It uses the primary key under every collation.
pub(crate) const UNIQUE_NAMES: &str = "name >= 'un' and name < 'uo'";

/// The meaning of a row.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Purpose {
    /// A worker runs the job.
    Claim,
    /// The job has succeeded or was discarded.
    Done,
    /// The handler has committed its transaction.
    Effect,
    /// A unique job exists.
    Unique,
    /// A unique job has yet to start. A holder in another mode could be running or finished.
    Unstarted,
    /// A job with a chosen id has asked to replace the holder of a unique key.
    Asked,
    /// A newer job has replaced a holder of a unique key.
    Replaced,
}

/// Returns the name and the aliases of a job type, in the order in which all releases lock their rows.
pub(crate) fn sorted_names<'a>(name: &'a str, aliases: &[&'a str]) -> Vec<&'a str> {
    let mut names = [&[name], aliases].concat();
    names.sort_unstable();
    names
}

/// A key as the application sees it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Subject<'a> {
    /// Empty without a scope.
    pub(crate) scope: &'a str,
    pub(crate) job_type: &'a str,
    pub(crate) key: &'a str,
}

impl Subject<'_> {
    /// Returns the name of the key's row.
    pub(crate) fn name(self, purpose: Purpose) -> String {
        Short::name(purpose, self.hash()).to_string()
    }

    /// Returns the name of the row that `owner` uses while another queue set holds the first row.
    pub(crate) fn spare_name(self, purpose: Purpose, owner: Owner<'_>) -> String {
        Short::name(purpose, self.spare_hash(owner)).to_string()
    }

    /// Returns the end of the key's names. A hash makes them independent of length limits and collations.
    pub(super) fn hash(self) -> Uuid {
        self.hash_within(self.namespace())
    }

    pub(super) fn spare_hash(self, owner: Owner<'_>) -> Uuid {
        self.hash_within(Uuid::new_v5(&self.namespace(), ["\0", owner.set_name()].concat().as_bytes()))
    }

    fn namespace(self) -> Uuid {
        if self.scope.is_empty() { Uuid::nil() } else { Uuid::new_v5(&Uuid::max(), self.scope.as_bytes()) }
    }

    fn hash_within(self, namespace: Uuid) -> Uuid {
        Uuid::new_v5(&Uuid::new_v5(&namespace, self.job_type.as_bytes()), self.key.as_bytes())
    }
}

/// The name of a row, or an id, as a text that needs neither an allocation nor escapes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Short {
    bytes: [u8; 47],
    length: u8,
}

impl Short {
    pub(super) fn name(purpose: Purpose, hash: Uuid) -> Self {
        let prefix = match purpose {
            Purpose::Claim => "claim:",
            Purpose::Done => "done:",
            Purpose::Effect => "effect:",
            Purpose::Unique => "unique:",
            Purpose::Unstarted => "unstarted:",
            Purpose::Asked => "asked:",
            Purpose::Replaced => "replaced:",
        };
        Self::new(prefix, hash)
    }

    pub(super) fn id(id: Uuid) -> Self {
        Self::new("", id)
    }

    /// Reads the name of a unique key from a message. Returns `None` for a text that names no such key.
    pub(super) fn unique(name: &str) -> Option<Self> {
        let hash = name.split_once(':')?.1.parse().ok()?;
        [Purpose::Unique, Purpose::Unstarted]
            .map(|it| Self::name(it, hash))
            .into_iter()
            .find(|it| **it == *name)
    }

    fn new(prefix: &str, id: Uuid) -> Self {
        let mut bytes = [0; 47];
        bytes[..prefix.len()].copy_from_slice(prefix.as_bytes());
        let length = prefix.len() + id.hyphenated().encode_lower(&mut bytes[prefix.len()..]).len();
        Short { bytes, length: length as u8 }
    }
}

impl Deref for Short {
    type Target = str;

    fn deref(&self) -> &str {
        str::from_utf8(&self.bytes[..self.length.into()]).unwrap_or_default()
    }
}

/// Returns the name of the row which says that a newer job has replaced this holder of a unique key.
pub(crate) fn replaced_name(key_name: &str, job_id: Uuid) -> Short {
    Short::name(Purpose::Replaced, Uuid::new_v5(&job_id, key_name.as_bytes()))
}

#[cfg(test)]
mod tests {
    use queuey_core::{QueueConfig, QueueSet, store::QueueNames};

    use super::*;

    #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
    struct Mails;

    impl QueueSet for Mails {
        fn all() -> &'static [Self] {
            &[Mails]
        }

        fn name(&self) -> &'static str {
            "shop.mails"
        }

        fn config(&self) -> QueueConfig {
            QueueConfig::new(self.name()).drains("former")
        }

        fn from_name(name: &str) -> Option<Self> {
            (name == Mails.name()).then_some(Mails)
        }
    }

    const SHOP: Owner<'_> = Owner { queue: "shop.mails", set: QueueNames::of::<Mails>() };

    #[test]
    fn stored_names_never_change() {
        let subject = Subject { scope: "", job_type: "reindex", key: "7" };
        let names = [Purpose::Claim, Purpose::Done, Purpose::Effect, Purpose::Unique, Purpose::Unstarted]
            .map(|purpose| subject.name(purpose));
        assert_eq!(
            names,
            ["claim", "done", "effect", "unique", "unstarted"]
                .map(|prefix| format!("{prefix}:b158162a-995c-59c9-9d2b-03ed9d6ba586"))
        );
        assert_eq!(
            Subject { scope: "eu", ..subject }.name(Purpose::Done),
            "done:448ddf88-b6ae-5416-9dd8-dd7ea2eac794"
        );
        assert_eq!(subject.spare_name(Purpose::Done, SHOP), "done:4ccb8349-b72d-552d-a5cb-45fc53be626d");
    }

    #[test]
    fn a_set_owns_the_keys_of_its_prefix_and_of_its_former_queues() {
        for queue in ["", "shop.mails", "shop.gone", "former", "store.mails\nshop.mails"] {
            assert!(SHOP.owns(queue), "{queue}");
        }
        for queue in ["billing.mails", "shop", "shop.eu.mails", "mails"] {
            assert!(!SHOP.owns(queue), "{queue}");
        }
        assert!(!Owner { queue: "mails", ..SHOP }.owns("reports"));
    }
}
