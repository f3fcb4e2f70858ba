//! The arguments that select rows.

use std::collections::BTreeSet;

use clap::{Args, ValueEnum};
use queuey_core::outbox::RowState;

use crate::{Exit, Failure, Result, output::sanitize_line};

/// The rows that a command changes.
#[derive(Debug, Args)]
pub(super) struct Selection {
    /// The ids of the rows
    #[arg(value_name = "ROW", required_unless_present = "all", conflicts_with = "all")]
    pub(super) rows: Vec<i64>,
    /// Only rows for this queue; '' selects rows that name no queue
    #[arg(long, value_name = "QUEUE")]
    pub(super) queue: Option<String>,
    /// Select all rows of `--queue`
    #[arg(long, requires = "queue")]
    pub(super) all: bool,
    /// Only rows in this state
    #[arg(long, value_name = "STATE")]
    pub(super) state: Option<State>,
    /// Only count the rows
    #[arg(long)]
    pub(super) dry_run: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum State {
    Waiting,
    Delayed,
    #[value(alias = "set_aside")]
    SetAside,
    Held,
    Asleep,
}

impl From<State> for RowState {
    fn from(state: State) -> Self {
        match state {
            State::Waiting => RowState::Waiting,
            State::Delayed => RowState::Delayed,
            State::SetAside => RowState::SetAside,
            State::Held => RowState::Held,
            State::Asleep => RowState::Asleep,
        }
    }
}

/// Refuses a selection by name that matches in several scopes, because those belong to different applications.
pub(crate) fn ensure_one_scope(scopes: &BTreeSet<String>) -> Result<()> {
    if scopes.len() <= 1 {
        return Ok(());
    }
    let names = Vec::from_iter(scopes.iter().map(|scope| format!("'{}'", sanitize_line(scope))));
    Err(Failure::new(
        Exit::Usage,
        format!("several scopes match; choose one with `--scope`: {}", names.join(", ")),
    ))
}
