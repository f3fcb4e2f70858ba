//! Reads the status tables during the faults, and fails on a step backwards.

use std::collections::HashMap;

use sqlx::Pool;
use uuid::Uuid;

use crate::{DB, test_database::Db};

/// The groups that have succeeded before one of their members.
const EARLY_GROUPS: &str = "from queuey_groups g join queuey_jobs j on j.group_id = g.id \
    where g.state = 'succeeded' and j.state not in ('succeeded', 'discarded')";

/// The stored values of a job.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Row {
    state: String,
    runs: u64,
    cursor: usize,
    answer: String,
}

impl Row {
    fn parse(line: &str) -> (Uuid, Self) {
        let [id, state, runs, cursor, answer] = Vec::from_iter(line.split(' '))[..] else { panic!("{line}") };
        let (runs, cursor) = (runs.parse().unwrap(), cursor.parse().unwrap_or(0));
        (id.parse().unwrap(), Row { state: state.to_owned(), runs, cursor, answer: answer.to_owned() })
    }

    pub(super) fn is_final(&self) -> bool {
        ["succeeded", "dead", "discarded", "cancelled"].contains(&&*self.state)
    }

    /// Returns `true` if a job may change from `self` to `next`. Only the success of an overlapping run replaces an
    /// end, because the tests replay no job.
    fn may_become(&self, next: &Row) -> bool {
        let keeps_end = match &*self.state {
            "succeeded" => next.state == self.state && next.answer == self.answer,
            _ => next.state == self.state || next.state == "succeeded",
        };
        let is_forward = next.cursor >= self.cursor && next.runs >= self.runs;
        is_forward && (!self.is_final() || (keeps_end && next.runs == self.runs))
    }
}

/// The latest rows of all jobs.
#[derive(Default)]
pub(super) struct Observer {
    pub(super) rows: HashMap<Uuid, Row>,
    pub(super) readings: usize,
}

impl Observer {
    /// Reads all rows, and compares them with the previous ones.
    pub(super) async fn update(&mut self, pool: &Pool<DB>) -> sqlx::Result<()> {
        let columns = "j.id, ' ', j.state, ' ', j.run, ' ', coalesce(c.saved, ''), ' ', j.answer";
        let jobs = "from queuey_jobs j left join queuey_cursors c on c.id = j.id";
        let mut connection = pool.acquire().await?;
        let lines = DB::run(&mut connection, &select(columns, jobs)).await?;
        let rows = HashMap::<_, _>::from_iter(lines.iter().map(|line| Row::parse(line)));
        for (id, old) in &self.rows {
            let new = rows.get(id);
            assert!(new.is_some_and(|new| old.may_become(new)), "{id} went from {old:?} to {new:?}");
        }
        (self.rows, self.readings) = (rows, self.readings + 1);
        let early = DB::run(&mut connection, &select("g.id, ' ', j.state", EARLY_GROUPS)).await?;
        assert!(early.is_empty(), "groups have succeeded before their members: {early:?}");
        Ok(())
    }

    pub(super) fn open(&self) -> impl Iterator<Item = (&Uuid, &Row)> {
        self.rows.iter().filter(|(_, row)| !row.is_final())
    }
}

/// Returns a query that joins the columns into one text.
fn select(columns: &str, from: &str) -> String {
    match DB::KIND {
        // sqlx reads a binary collation as bytes.
        "mysql" => format!("select convert(concat({columns}) using utf8mb4) {from}"),
        _ => format!("select concat({columns}) {from}"),
    }
}
