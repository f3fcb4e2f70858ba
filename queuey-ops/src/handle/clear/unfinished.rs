//! Finds the record of an unfinished clear.

use queuey_core::operate::Operate;

use super::{checks::refusal, guard::stored_pause};
use crate::{
    handle::{error::QueueError, pausing, target::Target},
    queue::{ClearPause, ClearRecord},
};

/// Returns the record with the cut-off of `asked`, if the handle reaches the same rows as that clear.
pub(super) async fn find(
    backend: &dyn Operate,
    target: &Target,
    asked: &ClearRecord,
) -> Result<ClearRecord, QueueError> {
    let mut clear = None;
    if target.existing_log(backend).await?.is_some() {
        let stored = stored_pause(&pausing::join(backend, target).await?, target);
        clear = stored.and_then(|it| ClearPause::read(&it.pause, it.record.as_ref()));
    }
    choose(clear, asked, target.name()).map_err(|why| refusal(target, why))
}

fn choose(clear: Option<ClearPause>, asked: &ClearRecord, queue: &str) -> Result<ClearRecord, String> {
    if !asked.filter.is_empty() {
        return Err("an unfinished clear keeps its own filter: give no other".to_owned());
    }
    let clear = clear.ok_or("it has no unfinished clear")?;
    let advice = clear.advice(queue);
    let Some(record) = clear.record.filter(|record| record.until_ms == asked.until_ms) else {
        return Err(format!("another clear has paused it; if its process has ended, {advice}"));
    };
    if record.has_database && (!asked.has_database || asked.scope != record.scope) {
        return Err(format!("its unfinished clear needs the same database and scope: {advice}"));
    }
    Ok(record)
}
