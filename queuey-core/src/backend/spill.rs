//! Keeps the bodies of waiting messages in temporary files, if they exceed a memory budget.
//!
//! A prefetch counts messages, so a consumer may receive much larger ones than it expected. It can't return only
//! some of them if they have an order. The broker keeps each message, so a file needs no sync, and has no name.

use std::{
    fs::{File, OpenOptions, remove_file},
    io::{self, Read, Seek, SeekFrom, Write},
    sync::{
        Arc, Weak,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

use parking_lot::Mutex;
use tracing::warn;
use uuid::Uuid;

/// Size from which a file takes no more bodies. A file is freed only as a whole.
const MAX_FILE_SIZE: u64 = 256 << 20;

/// Size up to which a body always stays in memory.
const SMALL_BODY: usize = 1_024;

/// The bodies that share one budget.
#[derive(Debug)]
pub struct Spill {
    budget: usize,
    in_memory: Arc<AtomicUsize>,
    /// The file for the next body.
    file: Mutex<Weak<Mutex<File>>>,
    /// The error of the last write, if that has failed.
    failure: Mutex<Option<String>>,
}

/// The place of a body, which counts until it is dropped.
#[derive(Debug)]
pub struct BodyPlace {
    bytes: usize,
    kind: Kind,
}

#[derive(Debug)]
enum Kind {
    Memory(Arc<AtomicUsize>),
    File(Arc<Mutex<File>>, u64),
}

impl Spill {
    /// Creates a spill with a budget in bytes.
    pub fn new(budget: usize) -> Self {
        Spill { budget, in_memory: Arc::default(), file: Mutex::default(), failure: Mutex::default() }
    }

    /// Returns `true` if the temporary folder takes a file now.
    pub fn can_create_file() -> bool {
        create_unnamed_file().is_ok()
    }

    /// Counts a body from `queue`, or copies it to a file. The caller must then free its own copy.
    pub fn add(&self, queue: &str, body: &[u8]) -> BodyPlace {
        let bytes = body.len();
        if bytes > SMALL_BODY && self.in_memory.load(Relaxed) + bytes > self.budget {
            let written = self.write(body);
            let before = std::mem::replace(
                &mut *self.failure.lock(),
                written.as_ref().err().map(io::Error::to_string),
            );
            match written {
                Ok(kind) => return BodyPlace { bytes, kind },
                Err(error) if before.is_none() => {
                    warn!(queue, %error, "waiting messages exceed their memory budget; set TMPDIR to a writable folder");
                }
                Err(_) => {}
            }
        }
        self.in_memory.fetch_add(bytes, Relaxed);
        BodyPlace { bytes, kind: Kind::Memory(self.in_memory.clone()) }
    }

    /// Describes the reason for which bodies exceed the budget. Returns `None` if they don't.
    pub fn failure(&self) -> Option<String> {
        let error = (self.in_memory.load(Relaxed) > self.budget).then(|| self.failure.lock().clone())??;
        Some(format!("they exceed the memory budget, and a temporary file fails: {error}"))
    }

    /// Returns `true` if the latest file still has a body.
    pub fn has_file(&self) -> bool {
        self.file.lock().strong_count() > 0
    }

    fn write(&self, body: &[u8]) -> io::Result<Kind> {
        let mut latest = self.file.lock();
        let has_room =
            |file: &Arc<Mutex<File>>| file.lock().metadata().is_ok_and(|it| it.len() < MAX_FILE_SIZE);
        let shared = latest.upgrade().filter(has_room).map_or_else(create_unnamed_file, Ok)?;
        let mut file = shared.lock();
        let offset = file.seek(SeekFrom::End(0))?;
        file.write_all(body)?;
        *latest = Arc::downgrade(&shared);
        Ok(Kind::File(shared.clone(), offset))
    }
}

impl BodyPlace {
    /// Returns the size of the body if it is in a file, and otherwise zero.
    pub fn moved_bytes(&self) -> usize {
        if let Kind::File(..) = self.kind { self.bytes } else { 0 }
    }

    /// Reads the body from its file. Returns `None` if it has stayed in memory.
    ///
    /// # Errors
    ///
    /// The error of the file.
    pub fn read(self) -> io::Result<Option<Vec<u8>>> {
        let Kind::File(file, offset) = &self.kind else { return Ok(None) };
        let (mut file, mut body) = (file.lock(), vec![0; self.bytes]);
        file.seek(SeekFrom::Start(*offset))?;
        file.read_exact(&mut body).map(|()| Some(body))
    }
}

impl Drop for BodyPlace {
    fn drop(&mut self) {
        if let Kind::Memory(total) = &self.kind {
            total.fetch_sub(self.bytes, Relaxed);
        }
    }
}

fn create_unnamed_file() -> io::Result<Arc<Mutex<File>>> {
    let (path, mut options) =
        (std::env::temp_dir().join(format!("queuey-{}", Uuid::now_v7())), OpenOptions::new());
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let file = options.read(true).write(true).create_new(true).open(&path)?;
    remove_file(path).map(|()| Arc::new(Mutex::new(file)))
}
