//! `queuey dead export`.

use std::{
    fs::File,
    io::{self, BufWriter, ErrorKind, Write},
    os::fd::AsFd,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use queuey_ops::{Durable, Filter};

use super::{arguments::Queue, report::exit};
use crate::{
    context::Access,
    exit::{Exit, Failure},
    output::{Output, count},
    progress::watch,
    prompt,
};

/// Standard output, which may be a file: then what was written is on its disk before a letter is deleted.
struct Lines {
    file: BufWriter<File>,
    /// Whether its reader is gone.
    is_unread: Arc<AtomicBool>,
}

impl Lines {
    fn new() -> io::Result<Self> {
        let output = File::from(io::stdout().as_fd().try_clone_to_owned()?);
        Ok(Lines { file: BufWriter::new(on_new_line(output)?), is_unread: Arc::default() })
    }
}

impl Lines {
    fn note(&self, error: &io::Error) {
        self.is_unread.fetch_or(error.kind() == ErrorKind::BrokenPipe, Relaxed);
    }
}

/// Whether what is written there stays: only in a file. A program behind a pipe may end before it has written what it was given.
fn keeps_lines() -> io::Result<bool> {
    let output = File::from(io::stdout().as_fd().try_clone_to_owned()?);
    Ok(output.metadata()?.is_file())
}

/// A file that is added to: where an earlier export was killed, its last line has no end.
pub(super) fn on_new_line(mut file: File) -> io::Result<File> {
    let found = file.metadata()?;
    if found.is_file() && found.len() > 0 {
        file.write_all(b"\n")?;
    }
    Ok(file)
}

impl Write for Lines {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write(bytes).inspect_err(|error| self.note(error))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush().inspect_err(|error| self.note(error))
    }
}

impl Durable for Lines {
    fn keep(&mut self) -> io::Result<()> {
        self.flush()?;
        match self.file.get_ref().sync_data() {
            // A pipe and a terminal keep nothing.
            Err(error) if error.kind() == ErrorKind::InvalidInput => Ok(()),
            other => other,
        }
    }
}

pub(super) async fn run(
    queue: &Queue,
    filter: Filter,
    remove: bool,
    access: &Access,
    output: &Output,
) -> Result<Exit, Failure> {
    if remove {
        if !keeps_lines()? {
            let why =
                "standard output is no file, so nothing was deleted: add to one, with `>> letters.jsonl`";
            return Err(Failure::new(Exit::Refused, why));
        }
        prompt::check(access, "`--remove`")?;
        prompt::confirm(access, &format!("Delete the dead letters of {} that are exported?", queue.name))
            .await?;
    }
    let letters = access.dead_letters(&queue.name).await?;
    let lines = Lines::new()?;
    let is_unread = lines.is_unread.clone();
    let exported = watch(output, letters.progress(), letters.export(lines, filter, remove)).await;
    let exported = match exported {
        Err(_) if is_unread.load(Relaxed) => return Err(Failure::unread()),
        exported => exported?,
    };
    output.say(&format!("{} exported", count(exported.done)));
    if exported.unseen > 0 && !letters.progress().is_stopped() {
        output.say(&format!("{} were not looked at: one look is bounded", count(exported.unseen)));
        return Ok(Exit::Partly);
    }
    Ok(exit(&letters, Exit::Done))
}
