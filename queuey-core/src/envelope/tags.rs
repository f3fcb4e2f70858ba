//! The tags of a job, and the keys by which a cancellation names them.

use uuid::Uuid;

use super::Envelope;

/// Start of the metadata key that stores a tag.
pub(crate) const TAG_PREFIX: &str = "queuey.tag.";

/// One cancellation of an id or a tag.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cancellation {
    /// A job id, or the [`key_of_tag`].
    pub key: Uuid,
    /// Time of the cancellation. That of a tag applies to the jobs that were enqueued until then.
    pub at_ms: u64,
}

/// Hashes a tag, given as its metadata key.
pub(crate) fn tag_key(metadata_key: &str) -> Uuid {
    Uuid::new_v5(&Uuid::nil(), metadata_key.as_bytes())
}

/// Returns the key of the cancellations of a tag.
pub fn key_of_tag(tag: &str) -> Uuid {
    tag_key(&format!("{TAG_PREFIX}{tag}"))
}

impl Envelope {
    /// Returns the job's [tags](crate::EnqueueOptions::tag), sorted.
    pub fn tags(&self) -> impl Iterator<Item = &str> {
        self.metadata.keys().filter_map(|key| key.strip_prefix(TAG_PREFIX))
    }
}

/// Gives a job a further tag.
pub fn add_tag(job: &mut Envelope, tag: &str) {
    job.metadata.insert(format!("{TAG_PREFIX}{tag}"), String::new());
}

/// Removes all tags of a job.
pub fn remove_tags(job: &mut Envelope) {
    job.metadata.retain(|key, _| !key.starts_with(TAG_PREFIX));
}
