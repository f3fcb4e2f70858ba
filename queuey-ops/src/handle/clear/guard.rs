//! Keeps the workers from a queue during its clear.

use std::time::Duration;

use queuey_core::{Pause, Result, backend::now_ms, operate::Operate};
use tokio::time::Instant;

use super::{checks::refusal, outage::Outage, request::Choice, returns::Returns};
use crate::{
    Fleet, OperationProgress,
    handle::{error::QueueError, pausing, pausing::StoredPause, target::Target},
    queue::ClearPause,
};

/// Time for which a clear waits for a confirmation, for locked jobs, and for busy shards.
pub(super) const WAIT_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct PauseGuard<'a> {
    backend: &'a dyn Operate,
    target: &'a Target,
    state: State,
    pub(super) returns: Returns,
}

enum State {
    /// The queue has neither a control log nor a consumer.
    NoWorkers,
    /// Someone else has paused the queue without an end.
    OtherPause,
    /// `earlier` is that of an unfinished clear, or a pause with an end, during which workers may keep their prefetched jobs.
    OwnPause { own: Box<StoredPause>, earlier: Option<Box<StoredPause>> },
}

impl<'a> PauseGuard<'a> {
    pub(super) async fn begin(
        backend: &'a dyn Operate,
        target: &'a Target,
        choice: &Choice,
        progress: &OperationProgress,
    ) -> Result<Self, QueueError> {
        let mut guard = PauseGuard { backend, target, state: State::NoWorkers, returns: Returns::default() };
        if target.existing_log(backend).await?.is_none() {
            return if guard.is_in_force().await? { Ok(guard) } else { Err(guard.refuse_workers()) };
        }
        let mut fleet = pausing::join(backend, target).await?;
        let (0, reports) = fleet.find_silent(backend, &[target.name().to_owned()]).await? else {
            return Err(guard.refuse_workers());
        };
        guard.returns = Returns::expecting(target.name(), reports);
        fleet.catch_up().await;
        guard.state = State::choose(stored_pause(&fleet, target), target, choice, now_ms())?;
        match guard.pause_despite_outages(fleet, progress).await {
            Err(QueueError::NotObeyed { .. }) => {
                guard.give_up().await.map_err(|source| pausing::unconfirmed(target, source))?;
                Err(guard.refuse_workers())
            }
            paused => paused.map(|()| guard),
        }
    }

    /// Returns `false` if a worker may take jobs again.
    pub(super) async fn is_in_force(&self) -> Result<bool> {
        match self.state {
            State::NoWorkers => Ok(self.backend.level(self.target.name()).await?.consumers == 0),
            _ => Ok(stored_pause(&pausing::join(self.backend, self.target).await?, self.target).is_some()),
        }
    }

    /// Returns `true` if the queue has a consumer that belongs to no running job. Its messages may yet return.
    pub(super) async fn has_silent_consumer(&self) -> Result<bool> {
        if let State::NoWorkers = self.state {
            return Ok(!self.is_in_force().await?);
        }
        let mut fleet = pausing::join(self.backend, self.target).await?;
        Ok(fleet.find_silent(self.backend, &[self.target.name().to_owned()]).await?.0 > 0)
    }

    /// Ends the pause after a finished clear, which also finishes an earlier one.
    pub(super) async fn end(&self) -> Result<()> {
        self.restore(|earlier| ClearPause::read(earlier, None).is_none()).await
    }

    /// Restores the earlier pause, even that of an unfinished clear.
    pub(super) async fn give_up(&self) -> Result<()> {
        self.restore(|_| true).await
    }

    /// Returns the step that finishes the clear after a failure. Only its own pause has its record.
    pub(super) fn advice(&self, choice: &Choice) -> String {
        match self.state {
            State::OwnPause { .. } => choice.record.advice(self.target.name()),
            State::NoWorkers | State::OtherPause => choice.record.advice_to_repeat(),
        }
    }

    async fn pause_despite_outages(
        &mut self,
        mut fleet: Fleet,
        progress: &OperationProgress,
    ) -> Result<(), QueueError> {
        let mut outage = Outage::default();
        let mut result = self.pause(&mut fleet, progress).await;
        while let Err(QueueError::Unconfirmed { source, .. }) = result {
            outage.wait(source).await.map_err(|source| pausing::unconfirmed(self.target, source))?;
            result = match pausing::join(self.backend, self.target).await {
                Ok(mut fleet) => self.pause(&mut fleet, progress).await,
                Err(source) => Err(pausing::unconfirmed(self.target, source)),
            };
        }
        result
    }

    async fn pause(&mut self, fleet: &mut Fleet, progress: &OperationProgress) -> Result<(), QueueError> {
        if let State::OwnPause { own, .. } = &self.state {
            pausing::store(fleet, self.target, Some(StoredPause::clone(own))).await?;
        }
        let target = self.target;
        let unconfirmed = |source| pausing::unconfirmed(target, source);
        tokio::select! {
            biased;
            () = progress.stopped() => return Ok(()),
            waited = self.returns.wait(fleet, Instant::now() + WAIT_TIMEOUT) => waited.map_err(unconfirmed)?,
        }
        // A worker without a confirmation is already a gap.
        if !self.returns.is_confirmed() {
            return Ok(());
        }
        let queue = target.name().to_owned();
        match fleet.find_silent(self.backend, std::slice::from_ref(&queue)).await.map_err(unconfirmed)? {
            (0, _) => Ok(()),
            (workers, _) => Err(QueueError::NotObeyed { queue, workers }),
        }
    }

    /// Replaces the own pause by the earlier one if that `is_wanted`, and otherwise resumes the queue. Leaves a pause that
    /// someone has changed meanwhile.
    async fn restore(&self, is_wanted: fn(&Pause) -> bool) -> Result<()> {
        let State::OwnPause { own, earlier } = &self.state else { return Ok(()) };
        let earlier = earlier.as_deref().filter(|earlier| is_wanted(&earlier.pause));
        let mut outage = Outage::default();
        while let Err(error) = self.replace(&own.pause, earlier.cloned()).await {
            outage.wait(error).await?;
        }
        Ok(())
    }

    async fn replace(&self, own: &Pause, next: Option<StoredPause>) -> Result<()> {
        let mut fleet = pausing::join(self.backend, self.target).await?;
        if stored_pause(&fleet, self.target).is_none_or(|stored| stored.pause != *own) {
            return Ok(());
        }
        pausing::change(&mut fleet, self.target, next.filter(|next| next.pause.lasts(now_ms()))).await
    }

    fn refuse_workers(&self) -> QueueError {
        let why = "some of its workers would not pause, because they don't answer: if a process or a node has frozen or died, \
                   try again when `queuey doctor` reports none; otherwise remove any `control(false)`, or stop them";
        refusal(self.target, why)
    }
}

impl State {
    /// Decides by the pause that the queue has. A clear takes over the pause of a clear that it finishes.
    fn choose(
        stored: Option<StoredPause>,
        target: &Target,
        choice: &Choice,
        now_ms: u64,
    ) -> Result<Self, QueueError> {
        let clear = stored.as_ref().and_then(|it| ClearPause::read(&it.pause, it.record.as_ref()));
        match (&stored, clear) {
            (_, Some(other)) if !choice.record.finishes(&other, now_ms) => {
                let why = format!(
                    "another clear has paused it; if its process has ended, {}",
                    other.advice(target.name())
                );
                Err(refusal(target, why))
            }
            (Some(stored), None) if stored.pause.until_ms.is_none() => Ok(State::OtherPause),
            _ => {
                let record = serde_json::to_value(&choice.record)
                    .map_err(|error| refusal(target, format!("its filter can't be stored: {error}")))?;
                let clear = ClearPause { began_ms: now_ms, record: Some(choice.record.clone()) };
                let own =
                    StoredPause { pause: clear.to_pause(target.name(), &target.by), record: Some(record) };
                Ok(State::OwnPause { own: Box::new(own), earlier: stored.map(Box::new) })
            }
        }
    }
}

/// Returns the pause that the queue has now, if any.
pub(super) fn stored_pause(fleet: &Fleet, target: &Target) -> Option<StoredPause> {
    let names = [target.name()].into_iter().chain(target.config.drains.as_deref());
    let pause = names.filter_map(|name| fleet.state().pause_of(name)).find(|pause| pause.lasts(now_ms()))?;
    Some(StoredPause { pause: pause.clone(), record: fleet.state().clear_of(pause).cloned() })
}
