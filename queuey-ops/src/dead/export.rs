//! Exports dead letters as JSON lines, and optionally deletes them.

use std::{
    fs::File,
    io::{self, Write},
};

use queuey_core::{Error, Result};

use super::{
    SweepReport,
    source::SourceQueue,
    sweep::{LetterProcessor, Selection, sweep},
};
use crate::{export_record, filter::Filter, letter::Letter};

/// A writer that can sync its data to durable storage.
pub trait Durable: Write {
    /// Syncs the written data so that it survives a crash. Does nothing if the writer has no durable storage.
    ///
    /// # Errors
    ///
    /// The I/O error of the sync.
    fn keep(&mut self) -> io::Result<()>;
}

impl Durable for File {
    fn keep(&mut self) -> io::Result<()> {
        self.sync_data()
    }
}

impl Durable for Vec<u8> {
    fn keep(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl<W: Durable + ?Sized> Durable for &mut W {
    fn keep(&mut self) -> io::Result<()> {
        (**self).keep()
    }
}

struct Exporter<W> {
    writer: W,
    filter: Filter,
    written: u64,
}

impl<W: Durable> Exporter<W> {
    /// Writes one line per dead letter, then flushes and syncs the writer.
    fn write(&mut self, letters: &[Letter]) -> Result<()> {
        let mut write = || {
            letters.iter().try_for_each(|letter| self.writer.write_all(&export_record::write(letter)))?;
            self.writer.flush()?;
            self.writer.keep()
        };
        write().map_err(|error| Error::backend(format!("the export could not be written: {error}")))?;
        self.written += letters.len() as u64;
        Ok(())
    }
}

impl<W: Durable + Send> LetterProcessor for Exporter<W> {
    fn select(&mut self, letter: &Letter) -> Selection {
        if self.filter.matches(letter) { Selection::Take } else { Selection::Keep }
    }

    async fn process(&mut self, letters: &[Letter]) -> Result<Vec<bool>> {
        self.write(letters)?;
        Ok(vec![true; letters.len()])
    }
}

pub(super) async fn export(
    source: &SourceQueue,
    writer: impl Durable + Send,
    filter: Filter,
    remove: bool,
) -> Result<SweepReport> {
    let mut exporter = Exporter { writer, filter: filter.clone(), written: 0 };
    if remove {
        let unseen = sweep(source, &mut exporter).await?;
        return Ok(SweepReport { done: exporter.written, unseen });
    }
    let mut scan = source.scan(filter, u64::MAX).await?;
    while let Some(letter) = scan.next_letter().await? {
        let line = exporter.writer.write_all(&export_record::write(&letter));
        line.map_err(|error| Error::backend(format!("the export could not be written: {error}")))?;
        exporter.written += 1;
    }
    let unseen = scan.unseen();
    scan.end().await;
    exporter.write(&[])?;
    Ok(SweepReport { done: exporter.written, unseen })
}
