//! `queuey dead rm`, `purge` and `prune`.

use std::{fs::OpenOptions, path::Path};

use queuey_ops::{DeadLetters, Filter, SweepReport};
use serde_json::json;

use super::{
    arguments::Queue,
    export::on_new_line,
    report::{at_least, dead_letters_are, exit},
};
use crate::{
    context::Access,
    exit::{Exit, Failure, shown},
    output::{Output, count},
    progress::watch,
    prompt,
};

/// How many letters are meant, and how many were not looked at.
#[derive(Default)]
struct Meant {
    number: u64,
    unseen: u64,
}

/// Says what would be done, or asks whether it shall be. True where it shall.
async fn agreed(
    letters: &DeadLetters,
    Meant { number, unseen }: Meant,
    dry_run: bool,
    access: &Access,
    output: &Output,
) -> Result<bool, Failure> {
    if dry_run {
        let remaining = letters.settled_count().await?;
        let object = json!({ "dry_run": true, "removed": number, "unseen": unseen, "remaining": remaining });
        output.report(&format!("{} would be deleted", at_least(number, unseen)), &object)?;
        return Ok(false);
    }
    let question =
        format!("Delete {} dead letters of {} for good?", at_least(number, unseen), letters.queue());
    prompt::confirm(access, &question).await?;
    Ok(true)
}

/// What is meant, where somebody wants to know.
async fn meant(
    letters: &DeadLetters,
    filter: &Filter,
    dry_run: bool,
    access: &Access,
    output: &Output,
) -> Result<Meant, Failure> {
    if access.yes && !dry_run {
        return Ok(Meant::default());
    }
    let look = async {
        let mut scan = letters.scan(filter.clone(), u64::MAX).await?;
        let mut number = 0;
        while scan.next().await?.is_some() {
            number += 1;
        }
        let unseen = scan.unseen();
        scan.end().await;
        Ok::<_, queuey_core::Error>(Meant { number, unseen })
    };
    let meant = watch(output, letters.progress(), look).await?;
    if letters.progress().is_stopped() { Err(Failure::interrupted()) } else { Ok(meant) }
}

async fn tell(letters: &DeadLetters, report: SweepReport, output: &Output) -> Result<Exit, Failure> {
    let (removed, unseen, remaining) = (report.done, report.unseen, letters.settled_count().await?);
    let not_looked_at = if unseen > 0 { format!(", {} not looked at", count(unseen)) } else { String::new() };
    let left = dead_letters_are(remaining, "left");
    let sentence = format!("{} deleted{not_looked_at}; {left}", count(removed));
    let object = json!({ "dry_run": false, "removed": removed, "unseen": unseen, "remaining": remaining });
    output.report(&sentence, &object)?;
    Ok(exit(letters, if unseen > 0 { Exit::Partly } else { Exit::Done }))
}

/// What is to be deleted.
pub(super) struct Wish<'a> {
    pub(super) queue: &'a Queue,
    pub(super) filter: Filter,
    /// `true` if dead letters are selected by their ids.
    pub(super) has_ids: bool,
    pub(super) dry_run: bool,
}

impl Wish<'_> {
    /// # Errors
    ///
    /// [`Exit::Failed`] if dead letters were selected by their ids and none exists.
    fn check_found(&self, found: u64) -> Result<(), Failure> {
        match found {
            0 if self.has_ids => Err(Failure::new(Exit::Failed, "no such dead letters")),
            _ => Ok(()),
        }
    }

    /// The letters, once it is agreed that they go; nothing where that was only tried.
    async fn agreed(&self, access: &Access, output: &Output) -> Result<Option<DeadLetters>, Failure> {
        if !self.dry_run {
            prompt::check(access, "deleting dead letters")?;
        }
        let letters = access.dead_letters(&self.queue.name).await?;
        let meant = meant(&letters, &self.filter, self.dry_run, access, output).await?;
        let is_known = self.dry_run || !access.yes;
        if is_known && meant.number + meant.unseen == 0 {
            self.check_found(0)?;
        }
        Ok(agreed(&letters, meant, self.dry_run, access, output).await?.then_some(letters))
    }
}

pub(super) async fn remove(wish: Wish<'_>, access: &Access, output: &Output) -> Result<Exit, Failure> {
    let Some(letters) = wish.agreed(access, output).await? else { return Ok(Exit::Done) };
    let report = watch(output, letters.progress(), letters.remove(wish.filter.clone())).await?;
    if !letters.progress().is_stopped() {
        wish.check_found(report.done + report.unseen)?;
    }
    tell(&letters, report, output).await
}

/// The same, once they are written to a file.
pub(super) async fn prune(
    wish: Wish<'_>,
    export: &Path,
    access: &Access,
    output: &Output,
) -> Result<Exit, Failure> {
    let Some(letters) = wish.agreed(access, output).await? else { return Ok(Exit::Done) };
    let unwritable = |error| Failure::new(Exit::Usage, format!("{}: {error}", shown(export)));
    let file = OpenOptions::new().create(true).append(true).open(export);
    let file = file.and_then(on_new_line).map_err(unwritable)?;
    let report = watch(output, letters.progress(), letters.export(file, wish.filter, true)).await?;
    tell(&letters, report, output).await
}

pub(super) async fn purge(
    queue: &Queue,
    dry_run: bool,
    access: &Access,
    output: &Output,
) -> Result<Exit, Failure> {
    if !dry_run {
        prompt::check(access, "deleting dead letters")?;
    }
    let letters = access.dead_letters(&queue.name).await?;
    // Those that somebody looks at are not counted, and would stay.
    letters.scan(Filter::new(), 1).await?.end().await;
    let all = Meant { number: letters.settled_count().await?, unseen: 0 };
    if !agreed(&letters, all, dry_run, access, output).await? {
        return Ok(Exit::Done);
    }
    let mut report = SweepReport::default();
    report.done = letters.purge().await?;
    tell(&letters, report, output).await
}
