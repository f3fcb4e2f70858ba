//! Exports dead letters as JSON lines, and optionally deletes them.

use std::{
    fs::File,
    io::{self, Write},
};

use queuey_core::{Error, Result};

use super::{SweepReport, remove::remove, source::SourceQueue};
use crate::{Filter, Letter, dead::export_record};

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

pub(super) async fn export(
    source: &SourceQueue,
    mut writer: impl Durable + Send,
    filter: Filter,
    removes: bool,
) -> Result<SweepReport> {
    let unwritten = |error: io::Error| Error::backend(format!("the export could not be written: {error}"));
    if removes {
        return remove(source, filter, u64::MAX, |letters| {
            write_and_sync(&mut writer, letters).map_err(unwritten)
        })
        .await;
    }
    let (mut scan, mut done) = (source.scan(filter, u64::MAX).await?, 0);
    while let Some(letter) = scan.next_letter().await? {
        writer.write_all(&export_record::write(&letter)).map_err(unwritten)?;
        done += 1;
    }
    let unseen = scan.unseen();
    scan.end().await;
    write_and_sync(&mut writer, &[]).map_err(unwritten)?;
    Ok(SweepReport { done, unseen, gone: 0 })
}

/// Writes one line per dead letter, then flushes and syncs the writer.
fn write_and_sync(writer: &mut impl Durable, letters: &[Letter]) -> io::Result<()> {
    letters.iter().try_for_each(|letter| writer.write_all(&export_record::write(letter)))?;
    writer.flush()?;
    writer.keep()
}
