//! Addresses the outbox rows of a queue to another queue.

use std::{collections::BTreeSet, ops::ControlFlow};

use queuey_core::{
    BoxError, Rate,
    operate::Message,
    outbox::{OutboxTables, RowFilter, RowState, StoredRow},
};

use crate::{Filter, Letter, OperationProgress, dead::rate::Throttle, store::outbox::visit_outbox_rows};

/// The part of a [`Move`](crate::Move) that is in the database. Run it first, so that the broker's part finds the jobs which a
/// relay publishes meanwhile.
#[derive(Debug, Clone, Copy)]
pub struct OutboxMove<'a> {
    /// The source queue.
    pub from: &'a str,
    /// The destination queue.
    pub to: &'a str,
    /// True if delayed jobs move too, and those that wait for a signal. They keep their due times and their waits.
    pub takes_delayed: bool,
    /// True if jobs with an order key move too.
    pub may_reorder: bool,
    /// `None` for an unlimited rate.
    pub rate: Option<Rate>,
}

/// The rows that a move concerns at one moment.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct OutboxMovePlan {
    /// Number of rows that would move.
    pub moving: u64,
    /// Number of rows that would stay, because they are set aside or have an order key.
    pub staying: u64,
    /// The scopes of both.
    pub scopes: BTreeSet<String>,
    /// The conditions on the jobs.
    pub filter: Filter,
    last_row: i64,
}

#[derive(Debug, PartialEq, Eq)]
enum Fate {
    Moves,
    Stays,
    Unconcerned,
}

impl OutboxMove<'_> {
    /// Counts the rows, and changes nothing.
    ///
    /// # Errors
    ///
    /// The error of the database.
    pub async fn plan(&self, tables: &dyn OutboxTables) -> Result<OutboxMovePlan, BoxError> {
        self.plan_matching(tables, &Filter::new()).await
    }

    /// Counts only the rows whose jobs match.
    ///
    /// # Errors
    ///
    /// The error of the database.
    pub async fn plan_matching(
        &self,
        tables: &dyn OutboxTables,
        filter: &Filter,
    ) -> Result<OutboxMovePlan, BoxError> {
        let mut plan = OutboxMovePlan { filter: filter.clone(), ..OutboxMovePlan::default() };
        let visit = |row: StoredRow| {
            match self.fate_of(&row, filter) {
                Fate::Moves => plan.moving += 1,
                Fate::Stays => plan.staying += 1,
                Fate::Unconcerned => return ControlFlow::Continue(()),
            }
            plan.last_row = row.row;
            plan.scopes.insert(row.scope);
            ControlFlow::Continue(())
        };
        visit_outbox_rows(tables, self.filter(), visit).await?;
        Ok(plan)
    }

    /// Moves the rows of a plan, each in one transaction, and counts them as done in `progress`. Skips a row that a relay has locked.
    ///
    /// # Errors
    ///
    /// The error of the database.
    pub async fn run(
        &self,
        tables: &dyn OutboxTables,
        plan: &OutboxMovePlan,
        progress: &OperationProgress,
    ) -> Result<(), BoxError> {
        let mut throttle = Throttle::new(self.rate);
        let mut filter = self.filter();
        progress.start_pass(plan.moving);
        while filter.after < Some(plan.last_row) {
            let rows = tables.rows(&filter).await?;
            filter.after = Some(rows.last().map_or(plan.last_row, |row| row.row));
            let is_planned = |row: &&StoredRow| {
                row.row <= plan.last_row
                    && plan.scopes.contains(&row.scope)
                    && self.fate_of(row, &plan.filter) == Fate::Moves
            };
            for row in rows.iter().filter(is_planned) {
                tokio::select! {
                    biased;
                    () = progress.stopped() => return Ok(()),
                    () = throttle.wait(1) => progress.record_seen(),
                }
                progress.record_done(tables.put_back(row.row, Some(self.to)).await?.into());
            }
        }
        Ok(())
    }

    fn filter(&self) -> RowFilter {
        let mut filter = RowFilter::default();
        filter.queue = Some(self.from.to_owned());
        filter
    }

    fn fate_of(&self, row: &StoredRow, filter: &Filter) -> Fate {
        let Some(job) =
            row.envelope.as_ref().filter(|job| job.queue == self.from && job.event_route().is_none())
        else {
            return Fate::Unconcerned;
        };
        if !filter.is_empty() && !filter.matches_waiting(&Letter::from_message(Message::new(job.to_bytes())))
        {
            return Fate::Unconcerned;
        }
        match row.state {
            RowState::Delayed | RowState::Asleep if !self.takes_delayed => Fate::Unconcerned,
            RowState::SetAside => Fate::Stays,
            RowState::Waiting | RowState::Held if job.order_key().is_some() && !self.may_reorder => {
                Fate::Stays
            }
            _ => Fate::Moves,
        }
    }
}

#[cfg(test)]
mod tests {
    use queuey_core::Envelope;

    use super::*;

    #[test]
    fn delayed_rows_move_only_on_request_and_rows_that_are_set_aside_never() {
        for (queue, state, takes_delayed, fate) in [
            ("a", RowState::Held, false, Fate::Moves),
            ("a", RowState::Delayed, false, Fate::Unconcerned),
            ("a", RowState::Delayed, true, Fate::Moves),
            ("a", RowState::Asleep, false, Fate::Unconcerned),
            ("a", RowState::Asleep, true, Fate::Moves),
            ("a", RowState::SetAside, true, Fate::Stays),
            ("A", RowState::Waiting, true, Fate::Unconcerned),
        ] {
            let mut row = StoredRow::default();
            row.state = state;
            row.envelope = Some(Envelope::raw("job", queue, Box::default()));
            let request = OutboxMove { from: "a", to: "b", takes_delayed, may_reorder: false, rate: None };
            assert_eq!(request.fate_of(&row, &Filter::new()), fate, "{row:?}");
        }
    }
}
