//! The cancellations that a layer has yet to apply, and the search for the jobs with a cancelled tag.

use std::sync::Arc;

use parking_lot::Mutex;
use queuey_core::store::{Application, Cancellation};
use uuid::Uuid;

use crate::{
    Result,
    database::{MAX_ROWS, Mode, Pool, TIMEOUT, failure::within, transact},
    table::{
        tags,
        tags::{MarkKind, TaggedId},
    },
};

/// Maximum number of cancellations that wait for a layer. Further jobs end when they arrive.
const MAX_PENDING: usize = 1 << 20;

/// Up to [`MAX_ROWS`] cancellations that one worker has read.
pub(crate) struct Cancelled {
    pub(crate) application: Arc<Application>,
    pub(crate) cancellations: Vec<Cancellation>,
}

/// The cancellations that a layer's task is going to apply. `None` while no such task runs.
#[derive(Clone, Default)]
pub(crate) struct Pending(Arc<Mutex<Option<Vec<Cancelled>>>>);

/// Finds the ids to which cancellations apply through their tags, page by page.
pub(crate) struct TagSearch<'a> {
    pool: &'a Pool,
    /// The cancellations that some row has as its tag.
    left: Vec<Cancellation>,
    /// Last place that was read for the last of them.
    after: Option<Uuid>,
}

impl Pending {
    /// Returns `true` if the caller must start the task.
    #[must_use]
    pub(crate) fn add(&self, application: &Arc<Application>, cancellations: &[Cancellation]) -> bool {
        let mut pending = self.0.lock();
        let needs_task = pending.is_none();
        let batches = pending.get_or_insert_default();
        let has_room = |batch: &Cancelled| {
            batch.cancellations.len() < MAX_ROWS && Arc::ptr_eq(&batch.application, application)
        };
        for cancellation in cancellations {
            if let Some(batch) = batches.last_mut().filter(|batch| has_room(batch)) {
                batch.cancellations.push(*cancellation);
            } else if batches.len() < MAX_PENDING / MAX_ROWS {
                batches
                    .push(Cancelled { application: application.clone(), cancellations: vec![*cancellation] });
            }
        }
        needs_task
    }

    /// Returns the latest cancellations. After `None`, the task must end.
    pub(crate) fn take(&self) -> Option<Cancelled> {
        let mut pending = self.0.lock();
        pending.take_if(|batches| batches.is_empty());
        pending.as_mut()?.pop()
    }
}

impl<'a> TagSearch<'a> {
    /// Starts the search for up to [`MAX_ROWS`] cancellations.
    pub(crate) async fn start(pool: &'a Pool, cancellations: &[Cancellation]) -> Result<Self> {
        let keys = Vec::from_iter(cancellations.iter().map(|cancellation| cancellation.key));
        let in_use = transact!(pool, Mode::Scan, |tx| tags::in_use(tx, &keys).await);
        let in_use = within(TIMEOUT, in_use).await?;
        let left = cancellations.iter().copied().filter(|it| in_use.contains(&it.key)).collect();
        Ok(TagSearch { pool, left, after: None })
    }

    /// Returns a cancellation with further ids to which it applies, or `None` after the last.
    pub(crate) async fn next_page(
        &mut self,
        kind: MarkKind,
    ) -> Result<Option<(Cancellation, Vec<TaggedId>)>> {
        let Some(&cancellation) = self.left.last() else { return Ok(None) };
        let page =
            transact!(self.pool, Mode::Read, |tx| tags::cancelled_by(tx, cancellation, kind, self.after)
                .await)
            .await?;
        self.after = page.get(MAX_ROWS - 1).map(|last| last.place);
        if self.after.is_none() {
            self.left.pop();
        }
        Ok(Some((cancellation, page)))
    }
}

pub(crate) fn may_be_of_tag(cancellation: &Cancellation) -> bool {
    cancellation.key.get_version_num() == 5
}
