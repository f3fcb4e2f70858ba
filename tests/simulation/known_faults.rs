//! Faults of the product that the simulation finds, and that have yet to be fixed.
//!
//! A rule reports a known fault in place of its own name only under the narrowest condition that shows the fault. To fix
//! one, remove it here and in its feature, and see the simulation fail.

pub(crate) const SHARED_STATUS: &str = "two applications share the status of a tracked event";
pub(crate) const SHARED_MARK: &str = "two applications without a scope share the mark of an event in `Once`";
pub(crate) const CANCELLED_MARK: &str = "`Once` marks the key of a cancelled member as done";
pub(crate) const FORGOTTEN_GROUP: &str = "a delayed member runs after its cancelled group is deleted";
pub(crate) const REPLAYED_MEMBER: &str = "a replay runs a member of a cancelled group";
pub(crate) const REPEATED_NAME: &str = "`add_members` adds nothing under a name that another member has used";
pub(crate) const CHAIN_CURSOR: &str = "the duplicate of a succeeded job of a chain runs without its cursor";
pub(crate) const ROLLED_BACK_CURSOR: &str = "`cursor` returns a value whose transaction was rolled back";
pub(crate) const CANCELLED_HOLDER: &str = "a cancelled job keeps its unique key";
pub(crate) const EXPIRED_HOLDER: &str = "an expired job keeps its unique key";

pub(crate) const KNOWN_FAULTS: &[&str] = &[
    SHARED_STATUS,
    SHARED_MARK,
    CANCELLED_MARK,
    FORGOTTEN_GROUP,
    REPLAYED_MEMBER,
    REPEATED_NAME,
    CHAIN_CURSOR,
    ROLLED_BACK_CURSOR,
    CANCELLED_HOLDER,
    EXPIRED_HOLDER,
];
