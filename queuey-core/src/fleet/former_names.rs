//! The record of what a queue has taken over in a rename. It outlasts `drains`, so a release without that key finds the rest.
//!
//! The record is a stream. Workers only append to it, and an entry that comes twice or late changes nothing.

use std::collections::BTreeMap;

use queuey_syntax::auxiliary::Auxiliary;
use serde::{Deserialize, Serialize};

use super::cancel_log::{
    reading::subscribe_after,
    transport::{CancelStreams, StreamReader},
};
use crate::Result;

/// The control log and the auxiliary queues that a queue has taken over.
#[derive(Debug, Default, PartialEq)]
pub struct FormerNames {
    /// The control log of the queue's workers. `None` if the names of the queues lead there first.
    pub log: Option<String>,
    /// The former owner and the stage of each auxiliary queue, by the suffix of its name.
    queues: BTreeMap<String, (String, Stage)>,
}

/// The progress of an auxiliary queue through a rename.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Stage {
    /// Workers use the former queue alone, together with those of the release before the rename.
    InUse,
    /// A worker without `drains` has started. All workers use the new queue, and fetch what the former one has.
    Replaced,
    /// The former queue has nothing more to fetch.
    Finished,
}

/// A message of the record.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Entry {
    Log(String),
    Queue { owner: String, suffix: String, stage: Stage },
}

impl FormerNames {
    /// Returns the name of the stream that has the record of `queue`.
    pub fn stream(queue: &str) -> String {
        Auxiliary::FormerNames.name(queue)
    }

    /// Reads the record of `queue`.
    ///
    /// # Errors
    ///
    /// Fails if the stream is missing or can't be read.
    pub async fn read(streams: &dyn CancelStreams, queue: &str) -> Result<Self> {
        let (mut reader, _) = subscribe_after(streams, &Self::stream(queue), None).await?;
        let mut record = Self::default();
        record.catch_up(&mut *reader).await?;
        Ok(record)
    }

    /// Returns the former name under which the queue's workers use this auxiliary queue, if they do.
    pub fn owner_in_use(&self, kind: Auxiliary<'_>) -> Option<&str> {
        self.find(&kind.name("")).filter(|(_, stage)| *stage == Stage::InUse).map(|(owner, _)| owner)
    }

    /// Returns the former owner and the stage of the auxiliary queue with this suffix.
    pub(crate) fn find(&self, suffix: &str) -> Option<(&str, Stage)> {
        self.queues.get(suffix).map(|(owner, stage)| (owner.as_str(), *stage))
    }

    /// Applies the entries up to the end of the stream. Skips other messages, such as the empty one of a probe.
    pub(crate) async fn catch_up(&mut self, reader: &mut dyn StreamReader) -> Result<()> {
        let mut is_at_end = false;
        while !is_at_end {
            let mut messages = Vec::new();
            is_at_end = reader.read(&mut messages).await?;
            for entry in messages.iter().filter_map(|(_, body)| serde_json::from_slice(body).ok()) {
                self.apply(entry);
            }
        }
        Ok(())
    }

    fn apply(&mut self, entry: Entry) {
        match entry {
            Entry::Log(log) => self.log = Some(log),
            Entry::Queue { owner, suffix, stage } => {
                if self.find(&suffix).is_none_or(|(known, reached)| known != owner || reached < stage) {
                    self.queues.insert(suffix, (owner, stage));
                }
            }
        }
    }
}

impl Entry {
    /// Appends the entry to the record of `queue`, and declares that first.
    pub(crate) async fn append(&self, streams: &dyn CancelStreams, queue: &str) -> Result<()> {
        let stream = FormerNames::stream(queue);
        streams.declare(&stream).await?;
        streams.append(&stream, serde_json::to_vec(self).unwrap_or_default()).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_entries_open_and_a_late_one_takes_no_stage_back() {
        let mut record = FormerNames::default();
        for line in [
            r#"{"log":"old.control"}"#,
            r#"{"queue":{"owner":"old.mails","suffix":".intake.welcome","stage":"replaced"}}"#,
            r#"{"queue":{"owner":"old.mails","suffix":".intake.welcome","stage":"in_use"}}"#,
            r#"{"queue":{"owner":"old.mails","suffix":".cron","stage":"in_use"}}"#,
            r#"{"queue":{"owner":"old.mails","suffix":".cron","stage":"finished"}}"#,
        ] {
            let entry: Entry = serde_json::from_str(line).unwrap();
            assert_eq!(serde_json::to_string(&entry).unwrap(), line);
            record.apply(entry);
        }
        assert_eq!(record.log.as_deref(), Some("old.control"));
        assert_eq!(record.find(".intake.welcome"), Some(("old.mails", Stage::Replaced)));
        assert_eq!(record.find(".cron"), Some(("old.mails", Stage::Finished)));
    }
}
