//! Moves the events of a subscription whose queue of jobs has been renamed.
//!
//! The new intake queue is bound before the former one is unbound, so an event may reach both, but never neither.

use std::time::Duration;

use futures_util::future::join;
use tokio::time::sleep;

use super::{Mover, REBIND_INTERVAL};
use crate::{
    Error, Result,
    backend::{BindFailure, Intake},
    signal::Signal,
    worker::{former::Former, settings::ConsumedSource},
};

/// Interval at which a worker unbinds a replaced intake queue, and checks that it is empty.
const UNBIND_INTERVAL: Duration = Duration::from_secs(10);

/// Time for which a replaced intake queue must stay empty. A worker that has missed the change binds it again within that time.
const QUIET_TIME: Duration = REBIND_INTERVAL.saturating_add(UNBIND_INTERVAL);

/// The state of the mover of a former intake queue.
#[derive(Clone, Copy)]
pub(super) struct FormerIntake<'a> {
    former: &'a Former,
    /// Fires when the queue needs no consumer any more.
    pub(super) emptied: &'a Signal,
}

impl Mover<'_> {
    /// Moves the events of the former intake queue, and those of the new one as soon as that replaces it.
    pub(super) async fn run_renamed(self, former: &Former) {
        let ConsumedSource { intake, reader, queue, .. } = self.source;
        let intake = intake.under_former_name(&former.owner);
        let source = ConsumedSource { intake, reader: reader.clone(), queue: *queue, former: None };
        let emptied = Signal::default();
        let of_former =
            Mover { source: &source, former: Some(FormerIntake { former, emptied: &emptied }), ..self };
        let replacing = async {
            self.until_shutdown(former.replaced(self.backend)).await?;
            let emptying = async {
                self.unbind_until_empty(&source.intake).await;
                emptied.cancel();
            };
            join(self.run(), self.until_shutdown(emptying)).await.1
        };
        join(of_former.run(), replacing).await;
    }

    /// Renews the bindings, unless the intake queue has been replaced. Returns the errors of single bindings.
    pub(super) async fn bind(self) -> Result<Vec<Error>> {
        let intake = &self.source.intake;
        let bind = async || {
            let failures = self.transport.try_bindings(intake).await?;
            Ok(failures.into_iter().map(BindFailure::into_error).collect())
        };
        let Some(FormerIntake { former, .. }) = self.former else { return bind().await };
        if !former.is_in_use() {
            return Ok(Vec::new());
        }
        let bound = bind().await;
        if bound.is_err() && !self.backend.has_queue(&intake.name).await? {
            former.give_up();
        }
        bound
    }

    async fn unbind_until_empty(self, former: &Intake) {
        let mut outage = self.outage(" former bindings");
        let mut empty_for = Duration::ZERO;
        while empty_for < QUIET_TIME {
            match self.unbind(former).await {
                Ok(None) => return,
                Ok(Some(ready)) => {
                    outage.end_outage();
                    empty_for = if ready == 0 { empty_for + UNBIND_INTERVAL } else { Duration::ZERO };
                }
                Err(error) => {
                    outage.record_failure(&error);
                    empty_for = Duration::ZERO;
                }
            }
            sleep(UNBIND_INTERVAL).await;
        }
    }

    /// Moves the bindings from `former` to the new intake queue. Returns the number of events that wait in `former`, or
    /// `None` if that has been deleted.
    async fn unbind(self, former: &Intake) -> Result<Option<u64>> {
        if !self.backend.has_queue(&former.name).await? {
            return Ok(None);
        }
        for failure in self.transport.try_bindings(&self.source.intake).await? {
            if let BindFailure::Refused(error) = failure {
                return Err(error);
            }
        }
        for binding in &former.bindings {
            self.transport.unbind(&former.name, binding).await?;
        }
        self.backend.count_ready_jobs(&former.name).await.map(Some)
    }
}
