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

use super::{arguments::QueueArg, report::interrupted_or};
use crate::{
    context::Context,
    exit::{Exit, Failure},
    output::{Output, format_count},
    progress::with_progress,
    prompt,
};

/// Buffered standard output that can be synced to disk if it is a file.
struct StdoutWriter {
    file: BufWriter<File>,
    /// Set when a write fails because the reader closed the pipe.
    is_pipe_broken: Arc<AtomicBool>,
}

impl StdoutWriter {
    fn new() -> io::Result<Self> {
        let output = File::from(io::stdout().as_fd().try_clone_to_owned()?);
        Ok(StdoutWriter { file: BufWriter::new(start_new_line(output)?), is_pipe_broken: Arc::default() })
    }
}

impl StdoutWriter {
    /// Sets `is_pipe_broken` if `error` is a broken pipe.
    fn record_error(&self, error: &io::Error) {
        self.is_pipe_broken.fetch_or(error.kind() == ErrorKind::BrokenPipe, Relaxed);
    }
}

/// Returns `true` if standard output is a regular file. A pipe is not durable, because its reader may exit
/// before it has stored the data.
fn stdout_is_file() -> io::Result<bool> {
    let output = File::from(io::stdout().as_fd().try_clone_to_owned()?);
    Ok(output.metadata()?.is_file())
}

/// Writes a newline to a non-empty regular file, because a killed export may have left a partial last line.
pub(super) fn start_new_line(mut file: File) -> io::Result<File> {
    let found = file.metadata()?;
    if found.is_file() && found.len() > 0 {
        file.write_all(b"\n")?;
    }
    Ok(file)
}

impl Write for StdoutWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write(bytes).inspect_err(|error| self.record_error(error))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush().inspect_err(|error| self.record_error(error))
    }
}

impl Durable for StdoutWriter {
    fn keep(&mut self) -> io::Result<()> {
        self.flush()?;
        match self.file.get_ref().sync_data() {
            // Pipes and terminals can't be synced.
            Err(error) if error.kind() == ErrorKind::InvalidInput => Ok(()),
            other => other,
        }
    }
}

pub(super) async fn run(
    queue: &QueueArg,
    filter: Filter,
    remove: bool,
    context: &Context,
    output: &Output,
) -> Result<Exit, Failure> {
    if remove {
        if !stdout_is_file()? {
            let why = "standard output is not a file, so nothing was deleted: append to a file with `>> letters.jsonl`";
            return Err(Failure::new(Exit::Refused, why));
        }
        prompt::ensure_confirmable(context, "`--remove`")?;
        prompt::confirm(context, &format!("Delete the dead letters of {} that are exported?", queue.name))
            .await?;
    }
    let letters = context.dead_letters(&queue.name).await?;
    let writer = StdoutWriter::new()?;
    let is_pipe_broken = writer.is_pipe_broken.clone();
    let exported = with_progress(output, letters.progress(), letters.export(writer, filter, remove)).await;
    let exported = match exported {
        Err(_) if is_pipe_broken.load(Relaxed) => return Err(Failure::broken_pipe()),
        exported => exported?,
    };
    output.print_message(&format!("{} exported", format_count(exported.done)));
    if exported.unseen > 0 && !letters.progress().is_stopped() {
        output.print_message(&format!(
            "{} were not scanned: the scan reached its time or size limit",
            format_count(exported.unseen)
        ));
        return Ok(Exit::PartlyDone);
    }
    Ok(interrupted_or(&letters, Exit::Done))
}
