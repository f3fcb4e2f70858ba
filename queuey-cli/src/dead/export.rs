//! `queuey dead export`.

use std::{
    fs::{File, Metadata, Permissions},
    io::{self, BufWriter, ErrorKind, Write},
    os::fd::AsFd,
    os::unix::fs::PermissionsExt,
};

use queuey_ops::{Durable, Filter};

use super::{arguments::QueueArg, counted::count_matches, report::finish_scan};
use crate::{Context, Exit, Failure, Result, output::format_count};

/// Buffered standard output that can be synced to disk if it is a file.
struct StdoutWriter {
    file: BufWriter<File>,
    /// Set when a write fails because the reader closed the pipe.
    is_pipe_broken: bool,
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
        self.file.write(bytes).inspect_err(|error| self.is_pipe_broken |= is_broken_pipe(error))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush().inspect_err(|error| self.is_pipe_broken |= is_broken_pipe(error))
    }
}

fn is_broken_pipe(error: &io::Error) -> bool {
    error.kind() == ErrorKind::BrokenPipe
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

/// Takes all permissions on a regular file from other users, because an export has payloads. The file of another owner, or on
/// a file system without permissions, stays as it is.
pub(super) fn make_private(file: &File) {
    if let Some(metadata) = file.metadata().ok().filter(Metadata::is_file) {
        let _ = file.set_permissions(Permissions::from_mode(metadata.permissions().mode() & 0o700));
    }
}

pub(super) async fn run(queue: &QueueArg, filter: Filter, remove: bool, context: &Context) -> Result<Exit> {
    let stdout = File::from(io::stdout().as_fd().try_clone_to_owned()?);
    if remove {
        // A pipe is not durable, because its reader may exit before it has stored the data.
        if !stdout.metadata()?.is_file() {
            let why = "standard output is not a file, so nothing was deleted: append to a file with `>> letters.jsonl`";
            return Err(Failure::new(Exit::Refused, why));
        }
        context.ensure_confirmable("`--remove`")?;
    }
    let (mut letters, mut uncounted) = (context.dead_letters(&queue.name).await?, 0);
    if remove && !context.assume_yes {
        let counted = count_matches(&letters, &filter, context).await?;
        let (count, queue) = (counted.describe(), letters.queue());
        context.confirm(&format!("Export and delete {count} dead letters of {queue}?")).await?;
        uncounted = counted.unseen;
        letters = counted.restrict(&letters);
    }
    make_private(&stdout);
    let mut writer = StdoutWriter { file: BufWriter::new(start_new_line(stdout)?), is_pipe_broken: false };
    let exported =
        context.with_progress(letters.progress(), letters.export(&mut writer, filter, remove)).await;
    let exported = match exported {
        Err(_) if writer.is_pipe_broken => return Err(Failure::broken_pipe()),
        exported => exported?,
    };
    let mut sentence = format!("{} exported", format_count(exported.done));
    if exported.gone > 0 {
        sentence += &format!(", {} already gone", format_count(exported.gone));
    }
    context.output.report_as_message(&sentence);
    let exit = finish_scan(&letters, exported.unseen.max(uncounted));
    Ok(if exit == Exit::Done && exported.gone > 0 { Exit::PartlyDone } else { exit })
}
