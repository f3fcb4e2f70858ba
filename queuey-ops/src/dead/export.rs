//! Writing them down, and deleting what is written.

use std::{
    fs::File,
    io::{self, Write},
};

use queuey_core::{Error, Result};

use super::{
    SweepReport,
    source::SourceQueue,
    sweep::{Sweep, Verdict, sweep},
};
use crate::{export_record, filter::Filter, letter::Letter};

/// A writer that can tell when what was written is kept for good.
pub trait Durable: Write {
    /// Resolves what was written to where it outlives a crash, as far as there is such a place.
    ///
    /// # Errors
    ///
    /// What the system says.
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

struct Exporting<W> {
    writer: W,
    filter: Filter,
    written: u64,
}

impl<W: Durable> Exporting<W> {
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

impl<W: Durable + Send> Sweep for Exporting<W> {
    fn judge(&mut self, letter: &Letter) -> Verdict {
        if self.filter.matches(letter) { Verdict::Take } else { Verdict::Keep }
    }

    async fn deal(&mut self, letters: &[Letter]) -> Result<Vec<bool>> {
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
    let mut exporting = Exporting { writer, filter: filter.clone(), written: 0 };
    if remove {
        let unseen = sweep(source, &mut exporting).await?;
        return Ok(SweepReport { done: exporting.written, unseen });
    }
    let mut scan = source.scan(filter, u64::MAX).await?;
    while let Some(letter) = scan.next_letter().await? {
        let line = exporting.writer.write_all(&export_record::write(&letter));
        line.map_err(|error| Error::backend(format!("the export could not be written: {error}")))?;
        exporting.written += 1;
    }
    let unseen = scan.unseen();
    scan.end().await;
    exporting.write(&[])?;
    Ok(SweepReport { done: exporting.written, unseen })
}
