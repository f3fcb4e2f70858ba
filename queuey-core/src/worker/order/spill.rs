//! Keeps the payloads of waiting jobs in temporary files, if they exceed the memory budget of their queue.
//!
//! A prefetch counts messages, so a grown shard may receive much larger jobs than it expected. The worker can't
//! return only some of them, because that would reorder their keys. The broker keeps each job, so a file needs
//! no sync, and has no name.

use std::{
    fs::{File, OpenOptions, remove_file},
    io::{self, Read, Seek, SeekFrom, Write},
    sync::{
        Arc, Weak,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

use serde_json::value::RawValue;
use tracing::warn;
use uuid::Uuid;

use super::width::{JOB_OVERHEAD, QUEUE_BUDGET};
use crate::Delivery;

/// Size from which a file takes no more payloads. A file is freed only as a whole.
const MAX_FILE_SIZE: u64 = 256 << 20;

/// The payloads of one queue's waiting jobs.
#[derive(Default)]
pub(super) struct Spill {
    in_memory: Arc<AtomicUsize>,
    /// The file for the next payload.
    file: Weak<File>,
    /// The error of the last write, if that has failed.
    failure: Option<String>,
}

/// The place of a waiting job's payload.
pub(super) enum Place {
    Memory { total: Arc<AtomicUsize>, bytes: usize },
    File { file: Arc<File>, offset: u64, bytes: usize },
}

impl Spill {
    /// Counts the payload of a delivery, or moves it to a file. Returns `None` if the payload can't be moved.
    pub(super) fn add(&mut self, shard: &str, delivery: &mut dyn Delivery) -> Option<Place> {
        let payload = delivery.payload_mut()?;
        let bytes = payload.get().len();
        if bytes > JOB_OVERHEAD && self.in_memory.load(Relaxed) + bytes > QUEUE_BUDGET {
            match self.write(payload.get().as_bytes()) {
                Ok(place) => {
                    (*payload, self.failure) = (RawValue::NULL.to_owned(), None);
                    return Some(place);
                }
                Err(error) if self.failure.is_none() => {
                    warn!(shard, %error, "waiting jobs exceed their memory budget; set TMPDIR to a writable folder");
                    self.failure = Some(error.to_string());
                }
                Err(_) => {}
            }
        }
        self.in_memory.fetch_add(bytes, Relaxed);
        Some(Place::Memory { total: self.in_memory.clone(), bytes })
    }

    /// Describes where the jobs above the budget are. Returns `None` if there are none.
    pub(super) fn excess(&self) -> Option<String> {
        match self.failure.as_ref().filter(|_| self.in_memory.load(Relaxed) > QUEUE_BUDGET) {
            Some(error) => {
                Some(format!("they exceed the memory budget, and a temporary file fails: {error}"))
            }
            None => {
                self.file.upgrade().map(|_| "those above the memory budget are in a temporary file".into())
            }
        }
    }

    fn write(&mut self, payload: &[u8]) -> io::Result<Place> {
        let has_room = |file: &Arc<File>| file.metadata().is_ok_and(|it| it.len() < MAX_FILE_SIZE);
        let file = self.file.upgrade().filter(has_room).map_or_else(create_unnamed_file, Ok)?;
        let offset = (&*file).seek(SeekFrom::End(0))?;
        (&*file).write_all(payload)?;
        self.file = Arc::downgrade(&file);
        Ok(Place::File { file, offset, bytes: payload.len() })
    }
}

impl Place {
    /// Returns the size of the payload if the job's envelope lacks it, and otherwise zero.
    pub(super) fn moved_bytes(&self) -> usize {
        if let Place::File { bytes, .. } = self { *bytes } else { 0 }
    }

    /// Puts the payload back into its delivery.
    pub(super) fn restore(self, delivery: &mut dyn Delivery) -> io::Result<()> {
        if let (Place::File { file, offset, bytes }, Some(payload)) = (&self, delivery.payload_mut()) {
            let (mut file, mut json) = (&**file, vec![0; *bytes]);
            file.seek(SeekFrom::Start(*offset))?;
            file.read_exact(&mut json)?;
            *payload = RawValue::from_string(String::from_utf8(json).map_err(io::Error::other)?)?;
        }
        Ok(())
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        if let Place::Memory { total, bytes } = self {
            total.fetch_sub(*bytes, Relaxed);
        }
    }
}

fn create_unnamed_file() -> io::Result<Arc<File>> {
    let (path, mut options) =
        (std::env::temp_dir().join(format!("queuey-{}", Uuid::now_v7())), OpenOptions::new());
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let file = options.read(true).write(true).create_new(true).open(&path)?;
    remove_file(path).map(|()| Arc::new(file))
}
