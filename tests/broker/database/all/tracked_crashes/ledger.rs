//! A file to which all workers append their events. Its order is the order in time.

use std::{
    env,
    fs::{self, File},
    io::{Read, Write},
    path::{Path, PathBuf},
};

use queuey::prelude::*;
use queuey_sqlx::JobState;
use uuid::Uuid;

use super::program::FollowUp;

/// An event. `run` is a random number, which the run also uses as its answer or its error.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) enum Entry {
    /// A handler has begun at this cursor.
    Started { job: Uuid, number: usize, run: u64, cursor: usize },
    /// A run has committed this cursor.
    Saved { job: Uuid, cursor: usize },
    /// A run waits at the gate. `run` is zero outside the handler.
    Paused { job: Uuid, run: u64 },
    /// A newer run has made a run's save fail.
    Superseded { job: Uuid },
    /// A handler returns, and asks for this state.
    Returned { job: Uuid, run: u64, state: JobState },
    /// The tracker has accepted the outcome of a delivery, whose settlement follows.
    Settling { job: Uuid, is_copy: bool, has_succeeded: bool },
    /// A relay has found a follow-up in the outbox.
    Relayed { group: Uuid, kind: FollowUp, job: Uuid },
    /// A follow-up has run, and has read these answers.
    Followed { group: Uuid, kind: FollowUp, job: Uuid, answers: Vec<(Uuid, u64)> },
}

/// A worker's end of the file.
pub(super) struct Writer(File);

impl Writer {
    pub(super) fn open(path: &Path) -> Self {
        Writer(File::options().append(true).open(path).unwrap())
    }

    pub(super) fn add(&self, entry: &Entry) {
        // SIGKILL can cut a write short. The first line break keeps such a fragment out of the next entry.
        (&self.0).write_all(format!("\n{}\n", serde_json::to_string(entry).unwrap()).as_bytes()).unwrap();
    }
}

/// The test's end of the file. Dropping it removes the file.
pub(super) struct Ledger {
    pub(super) path: PathBuf,
    pub(super) entries: Vec<Entry>,
    file: File,
    unfinished_line: String,
}

impl Ledger {
    pub(super) fn create() -> Self {
        let path = env::temp_dir().join(format!("queuey-ledger-{}", Uuid::now_v7()));
        let file = File::create_new(&path).unwrap();
        Ledger { path, entries: Vec::new(), file, unfinished_line: String::new() }
    }

    /// Reads the new entries.
    pub(super) fn update(&mut self) {
        self.file.read_to_string(&mut self.unfinished_line).unwrap();
        let end = self.unfinished_line.rfind('\n').unwrap_or(0);
        let lines = self.unfinished_line.drain(..end);
        let lines = lines.as_str().lines().filter(|line| !line.is_empty());
        self.entries.extend(lines.filter_map(|line| serde_json::from_str::<Entry>(line).ok()));
    }
}

impl Drop for Ledger {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
    }
}
