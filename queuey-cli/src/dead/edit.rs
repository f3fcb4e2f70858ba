//! `queuey dead replay --new-payload` and `--new-order-key`.

use std::{fs::File, io, path::Path};

use queuey_ops::{DeadLetters, Filter, Replay, as_utf8, check_edit};
use serde_json::value::RawValue;

use super::{arguments::ReplayArgs, counted::Counted, report::describe_unseen};
use crate::{Context, Exit, Failure, Result, output::sanitize_line};

/// The requested changes to one job. `None` keeps the job's value.
pub(super) struct EditRequest<'a> {
    payload: Option<Box<RawValue>>,
    order_key: Option<&'a str>,
    args: &'a ReplayArgs,
}

impl<'a> EditRequest<'a> {
    /// Reads the request, or returns `None` if the replay edits nothing.
    ///
    /// # Errors
    ///
    /// [`Exit::Usage`] unless there is exactly one id, or if the file has no valid JSON.
    pub(super) fn read(args: &'a ReplayArgs) -> Result<Option<Self>> {
        if args.new_payload.is_none() && args.new_order_key.is_none() {
            return Ok(None);
        } else if !args.ids.is_one(&args.filters) {
            return Err(Failure::new(Exit::Usage, "an edit needs the id of exactly one job"));
        }
        let payload = args.new_payload.as_deref().map(read_payload).transpose()?;
        Ok(Some(EditRequest { payload, order_key: args.new_order_key.as_deref(), args }))
    }

    /// Prints the warnings for the first match of `filter`, and asks for confirmation except in a dry run.
    /// Returns a handle to only that dead letter.
    pub(super) async fn confirm(
        &self,
        letters: &DeadLetters,
        filter: &Filter,
        context: &Context,
    ) -> Result<DeadLetters> {
        let mut job = None;
        let scanning = Counted::scan(letters, filter, 1, |letter| job = letter.envelope);
        let counted = context.with_progress(letters.progress(), scanning).await?;
        let job = match job {
            _ if letters.progress().is_stopped() => return Err(Failure::interrupted()),
            None if counted.unseen > 0 => {
                let why = format!("no dead letter matched, and {}", describe_unseen(counted.unseen));
                return Err(Failure::new(Exit::Failed, why));
            }
            job => job.ok_or_else(|| Failure::new(Exit::Failed, "no such dead letters"))?,
        };
        let kept_key = job.order_key().filter(|key| self.order_key.is_none_or(|new| new == key));
        for warning in
            check_edit(&job.payload, self.payload.as_deref().unwrap_or(&job.payload), kept_key.as_deref())
        {
            message!("warning: {warning}");
        }
        if !self.args.dry_run {
            let (name, to) =
                (sanitize_line(&job.job_type), self.args.to.as_deref().unwrap_or(letters.queue()));
            context.confirm(&format!("Edit 1 job of {name}, and replay it to {to}?")).await?;
        }
        Ok(counted.restrict(letters))
    }

    pub(super) fn add_to(self, replay: Replay) -> Replay {
        let replay = self.payload.into_iter().fold(replay, Replay::payload);
        self.order_key.into_iter().fold(replay, Replay::order_key)
    }
}

fn read_payload(path: &Path) -> Result<Box<RawValue>> {
    let text = File::open(path).map(as_utf8).and_then(io::read_to_string);
    serde_json::from_str(&text.map_err(|error| Failure::of_file(path, error))?)
        .map_err(|error| Failure::of_file(path, format_args!("the payload is not valid JSON: {error}")))
}
