//! The marks of the effects of jobs that are identified by their ids.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use queuey_core::{Envelope, events::BODY_HASH_KEY, store::SetIdentity};

use crate::{
    Result,
    database::Transaction,
    feature::{group::GENERATION_METADATA, status::identity::Identity},
    table::{
        once::{
            claims, effects,
            effects::EndedEffect,
            names::{Purpose, Subject},
        },
        owner::Owner,
    },
};

/// Appends the parts in which jobs with the same derived id differ.
pub(crate) fn qualify(id: String, metadata: &BTreeMap<String, String>) -> String {
    let parts = [BODY_HASH_KEY, GENERATION_METADATA].into_iter().filter_map(|it| metadata.get(it));
    parts.fold(id, |id, part| format!("{id}/{part}"))
}

/// Shortens the marks of jobs that an operator has removed, as a worker does after a cancellation. Skips a locked mark.
pub(crate) async fn shorten_marks(
    tx: &mut Transaction<'_>,
    scope: Option<&str>,
    jobs: &[&Envelope],
    retention: Duration,
) -> Result<()> {
    let mut wanted = Vec::new();
    for job in jobs.iter().filter(|job| job.has_started() || job.redeliveries > 0) {
        let key = qualify(job.job_id.to_string(), &job.metadata);
        let scope = Identity::scope_of(job, scope).unwrap_or_default();
        let name = Subject { scope, job_type: &job.job_type, key: &key }.name(Purpose::Effect);
        wanted.push((name, Owner { queue: &job.queue, set: SetIdentity::UNKNOWN }));
    }
    let marks = claims::lock_unlocked(tx, &Vec::from_iter(wanted.iter().map(|(name, _)| *name))).await?;
    let mut ended = Vec::new();
    for (name, owner) in wanted {
        if let Some(mark) = marks.get(&name).filter(|mark| owner.owns_key(&mark.owner)) {
            ended.push(EndedEffect { names: vec![name], owner: Arc::new(mark.owner.clone()), retention });
        }
    }
    effects::shorten(tx, &Vec::from_iter(&ended)).await
}
