//! The names of the rows in `queuey_once`. No I/O.
//!
//! Each [`Purpose`] has its own row. So a leftover claim can't be read as a success, and renewing a claim
//! doesn't conflict with the handler's transaction. The rows of [relays](super::relays) have names of another form.

use std::{collections::BTreeSet, fmt, fmt::Display, ops::RangeInclusive};

use queuey_core::Envelope;
use uuid::Uuid;

use crate::{
    Result,
    database::{
        Value,
        bulk::PlainKey,
        records::{Field, RowReader, malformed},
    },
    table::owner::Owner,
};

/// Condition for the rows of unique keys. It uses the primary key under every collation.
pub(super) const UNIQUE_NAMES: &str = "name >= 'un' and name < 'uo'";

/// The bits of a hash in which the siblings of a key differ.
const TAIL: u128 = (1 << 48) - 1;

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
    /// A member of a group was the first to add members under a name.
    Members,
    /// A job has found its unique key locked when it was to release it.
    Knock,
    /// The row at which the starts of siblings take turns.
    Turn,
    /// A job is the newest version under a unique key that also replaces retries.
    Newest,
    /// A run of a schedule without overlap is held.
    HeldRun,
    /// A job has the most attempts among the equal jobs that wait for a retry.
    Leader,
    /// A job is retried in place of equal jobs.
    Substitute,
    /// A newer version has cancelled the retries of a job.
    Outdated,
}

/// The name of a row. Names sort like their texts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct RowName {
    prefix: &'static str,
    hash: Uuid,
}

/// A key as the application sees it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Subject<'a> {
    /// Empty without a scope.
    pub(crate) scope: &'a str,
    pub(crate) job_type: &'a str,
    pub(crate) key: &'a str,
}

impl Purpose {
    const ALL: [Self; 15] = [
        Self::Claim,
        Self::Done,
        Self::Effect,
        Self::Unique,
        Self::Unstarted,
        Self::Asked,
        Self::Replaced,
        Self::Members,
        Self::Knock,
        Self::Turn,
        Self::Newest,
        Self::HeldRun,
        Self::Leader,
        Self::Substitute,
        Self::Outdated,
    ];

    fn prefix(self) -> &'static str {
        match self {
            Purpose::Claim => "claim",
            Purpose::Done => "done",
            Purpose::Effect => "effect",
            Purpose::Unique => "unique",
            Purpose::Unstarted => "unstarted",
            Purpose::Asked => "asked",
            Purpose::Replaced => "replaced",
            Purpose::Members => "members",
            Purpose::Knock => "knock",
            Purpose::Turn => "turn",
            Purpose::Newest => "newest",
            Purpose::HeldRun => "run",
            Purpose::Leader => "leader",
            Purpose::Substitute => "standin",
            Purpose::Outdated => "outdated",
        }
    }
}

impl RowName {
    pub(crate) fn new(purpose: Purpose, hash: Uuid) -> Self {
        RowName { prefix: purpose.prefix(), hash }
    }

    /// Reads the name of any row. Returns `None` for another text.
    pub(super) fn of_text(text: &str) -> Option<Self> {
        Self::parse(text, &Purpose::ALL)
    }

    /// Reads the name of a unique key. Returns `None` for a text that names no such key.
    pub(crate) fn of_unique_key(text: &str) -> Option<Self> {
        Self::parse(text, &[Purpose::Unique, Purpose::Unstarted])
    }

    /// Returns the name of the same key's row for another purpose.
    pub(crate) fn with_purpose(self, purpose: Purpose) -> Self {
        Self::new(purpose, self.hash)
    }

    /// Returns the name of the row which says that a newer job has replaced this holder of a unique key.
    pub(crate) fn replacement_of(self, holder: Uuid) -> Self {
        Self::new(Purpose::Replaced, Uuid::new_v5(&holder, self.to_string().as_bytes()))
    }

    /// Returns the name of the knock that only the holder with this token writes.
    pub(crate) fn own_knock_of(self, token: Uuid) -> Self {
        self.replacement_of(token).with_purpose(Purpose::Knock)
    }

    /// Returns the name that a job shares with the equal jobs of this key.
    pub(crate) fn retry_of(self, job: &Envelope) -> Self {
        let tags = BTreeSet::from_iter(job.tags());
        let work = serde_json::to_vec(&(&job.queue, job.priority, tags, &job.payload)).unwrap_or_default();
        Self::new(Purpose::Unstarted, Uuid::new_v5(&self.hash, &work))
    }

    /// Returns the name of the sibling whose tail is the end of a random id.
    pub(crate) fn sibling(self, random: Uuid) -> Self {
        RowName { hash: Uuid::from_u128(self.hash.as_u128() & !TAIL | random.as_u128() & TAIL), ..self }
    }

    /// Returns the range that has this row and all its siblings.
    pub(crate) fn siblings(self) -> RangeInclusive<Self> {
        self.sibling(Uuid::nil())..=self.sibling(Uuid::max())
    }

    pub(crate) fn has_purpose(self, purpose: Purpose) -> bool {
        self.prefix == purpose.prefix()
    }

    fn parse(text: &str, purposes: &[Purpose]) -> Option<Self> {
        let (prefix, hash) = text.split_once(':')?;
        let purpose = purposes.iter().find(|purpose| purpose.prefix() == prefix)?;
        Some(Self::new(*purpose, hash.parse().ok()?))
    }
}

impl Display for RowName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.prefix, self.hash)
    }
}

impl PlainKey for RowName {}

impl From<RowName> for Value<'_> {
    fn from(name: RowName) -> Self {
        name.to_string().into()
    }
}

impl Field for RowName {
    fn read_field(row: &mut RowReader<'_>) -> Result<Self> {
        Self::of_text(&row.text()?).ok_or_else(|| malformed("a key has a malformed name"))
    }
}

impl Subject<'_> {
    /// Returns the name of the key's row. A hash makes it independent of length limits and collations.
    pub(crate) fn name(self, purpose: Purpose) -> RowName {
        RowName::new(purpose, self.hash_within(self.namespace()))
    }

    /// Returns the name of the row that `owner` uses while another queue set holds the first row.
    pub(crate) fn spare_name(self, purpose: Purpose, owner: Owner<'_>) -> RowName {
        let namespace = Uuid::new_v5(&self.namespace(), ["\0", owner.set_name()].concat().as_bytes());
        RowName::new(purpose, self.hash_within(namespace))
    }

    fn namespace(self) -> Uuid {
        if self.scope.is_empty() { Uuid::nil() } else { Uuid::new_v5(&Uuid::max(), self.scope.as_bytes()) }
    }

    fn hash_within(self, namespace: Uuid) -> Uuid {
        Uuid::new_v5(&Uuid::new_v5(&namespace, self.job_type.as_bytes()), self.key.as_bytes())
    }
}

/// Returns the name and the aliases of a job type, in the order in which all releases lock their rows.
pub(crate) fn sorted_names<'a>(name: &'a str, aliases: &[&'a str]) -> Vec<&'a str> {
    let mut names = [&[name], aliases].concat();
    names.sort_unstable();
    names
}

#[cfg(test)]
mod tests {
    use queuey_core::{QueueConfig, QueueSet, store::SetIdentity};

    use super::*;
    use crate::table::owner::KeyOwner;

    #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
    struct Mails;

    impl QueueSet for Mails {
        const QUEUE_PREFIX: &'static str = "shop";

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

    const SHOP: Owner<'_> = Owner { queue: "shop.mails", set: SetIdentity::of::<Mails>() };

    #[test]
    fn stored_names_never_change() {
        let subject = Subject { scope: "", job_type: "reindex", key: "7" };
        let names = [Purpose::Claim, Purpose::Done, Purpose::Effect, Purpose::Unique, Purpose::Unstarted]
            .map(|purpose| subject.name(purpose).to_string());
        assert_eq!(
            names,
            ["claim", "done", "effect", "unique", "unstarted"]
                .map(|prefix| format!("{prefix}:b158162a-995c-59c9-9d2b-03ed9d6ba586"))
        );
        assert_eq!(
            Subject { scope: "eu", ..subject }.name(Purpose::Done).to_string(),
            "done:448ddf88-b6ae-5416-9dd8-dd7ea2eac794"
        );
        assert_eq!(
            subject.spare_name(Purpose::Done, SHOP).to_string(),
            "done:4ccb8349-b72d-552d-a5cb-45fc53be626d"
        );
        assert_eq!(
            subject.name(Purpose::Unstarted).sibling(Uuid::from_u128(u128::MAX << 4)).to_string(),
            "unstarted:b158162a-995c-59c9-9d2b-fffffffffff0"
        );
    }

    #[test]
    fn a_set_owns_the_keys_of_its_prefix_and_of_its_former_queues() {
        let key =
            |queues: &str, queue_set: &str| KeyOwner { queues: queues.into(), queue_set: queue_set.into() };
        for queues in ["", "shop.mails", "shop.gone", "former", "store.mails\nshop.mails"] {
            assert!(SHOP.owns_key(&key(queues, "")), "{queues}");
        }
        for queues in ["billing.mails", "shop", "shop.eu.mails", "mails"] {
            assert!(!SHOP.owns_key(&key(queues, "")), "{queues}");
        }
        assert!(!Owner { queue: "mails", ..SHOP }.owns("reports", ""));
        assert!(SHOP.owns_key(&key("shop.gone.v2", "shop")));
        // 0.2 has taken over these rows.
        assert!(SHOP.owns_key(&key("shop.gone", "billing")) && !SHOP.owns_key(&key("billing.mails", "shop")));
    }
}
