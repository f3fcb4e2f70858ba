//! The mark that tells the import of a tracked job from a replay.

use super::Envelope;

const FIELD: &str = "imported_at_ms";

/// Records that the latest replay of a tracked job came from a file, whose count of replays may be outdated.
pub fn mark_imported(job: &mut Envelope) {
    if job.is_tracked {
        job.set_field(FIELD, job.due_at_ms);
    }
}

/// Returns the time at which a tracked job was last imported from a file, in milliseconds since the Unix epoch and by the
/// operator's clock. `None` if it was never imported.
pub fn imported_at_ms(job: &Envelope) -> Option<u64> {
    job.field(FIELD)
}
