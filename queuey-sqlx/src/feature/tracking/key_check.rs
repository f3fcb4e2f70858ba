//! The unique keys of the tracked jobs that start or end in a transaction.

use crate::{
    Result,
    database::{Transaction, batcher::Request},
    feature::{
        merging::Merges,
        status::{
            request::StatusRequest,
            verdict::{StartVerdict, Verdict},
        },
    },
    table::once::{claims, claims::Holders, unique_keys::KeyLocks},
};

pub(super) struct KeyCheck {
    locks: KeyLocks,
    merges: Merges,
    has_changes: bool,
    replacements: Holders,
}

impl KeyCheck {
    /// Locks the keys without waiting. Each transaction that has replaced a job has committed once its key is free.
    pub(super) async fn lock(tx: &mut Transaction<'_>, requests: &[StatusRequest]) -> Result<Self> {
        let changes = requests.iter().filter_map(|request| request.key_change).collect();
        let (locks, merges) = Merges::lock(tx, changes).await?;
        let names = Vec::from_iter(requests.iter().filter_map(|request| request.replacement));
        let has_changes = requests.iter().any(StatusRequest::locks_key);
        Ok(KeyCheck { locks, merges, has_changes, replacements: claims::read(tx, &names).await? })
    }

    pub(super) fn are_locked(&self) -> bool {
        self.has_changes
    }

    /// Returns the verdict on a request that must leave its status alone.
    pub(super) fn refusal(&self, request: &StatusRequest) -> Option<Verdict> {
        if self.locks.blocks(request.key_change) {
            return Some(Verdict::KeyLocked);
        }
        let replacement = self.replacements.get(&request.replacement?)?;
        replacement.is_live().then_some(Verdict::Start(StartVerdict::Replaced(replacement.job_id)))
    }

    /// Changes the keys, as far as the verdicts allow that.
    pub(super) async fn finish(
        mut self,
        tx: &mut Transaction<'_>,
        requests: &[StatusRequest],
        verdicts: &[Option<Verdict>],
    ) -> Result<()> {
        let allowed = Vec::from_iter(
            requests
                .iter()
                .zip(verdicts)
                .filter_map(|(request, verdict)| request.key_change_after(verdict.as_ref())),
        );
        self.locks.own.retain(|change| allowed.contains(change));
        let runs = |verdict: &Option<Verdict>| matches!(verdict, Some(Verdict::Start(StartVerdict::Run(_))));
        let started = requests.iter().zip(verdicts).filter(|(_, verdict)| runs(verdict));
        let started = started.filter_map(|(request, _)| request.key_change).collect();
        self.merges.take_over(tx, &mut self.locks, started).await?;
        self.locks.apply(tx).await
    }
}
