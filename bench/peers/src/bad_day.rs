//! The checklist's program beside River, on a good day and behind an old snapshot with stale statistics.

use std::time::Duration;

use anyhow::Result;
use riverqueue::sqlx::{self, PgPool, Postgres, Transaction, postgres::PgPoolOptions};

use crate::{
    Arguments, median,
    ours::Checked,
    river::{River, TUNED_CONNECTIONS},
    runtime,
    servers::Urls,
    store::{record_metrics, run},
    work::{self, Plan},
};

const SLOTS: usize = 2_000;
const JOBS_PER_COMMIT: [u64; 2] = [1, 100];

/// The rows that 200,000 untracked jobs write: an outbox row, a claim and a mark each.
const HISTORY_OF_QUEUEY: &str = "
    alter table queuey_outbox set (autovacuum_enabled = off);
    alter table queuey_once set (autovacuum_enabled = off);
    analyze;
    insert into queuey_outbox (due_at, envelope) select n, repeat('x', 450) from generate_series(1, 200000) n;
    delete from queuey_outbox;
    insert into queuey_once (name, token, job_id, expires_at)
        select kind || gen_random_uuid(), gen_random_uuid(), gen_random_uuid(), start + n
        from generate_series(1, 200000) n, (values ('claim:', 0), ('done:', 9e12)) kinds (kind, start);
    delete from queuey_once where name like 'claim:%'";

/// The same for River: a row that is available, running and completed.
const HISTORY_OF_RIVER: &str = "
    insert into river_job (args, kind, max_attempts, queue)
        select jsonb_build_object('text', repeat('x', 200)), 'bench_noop', 25, 'default' from generate_series(1, 200000);
    update river_job set state = 'running', attempt = 1, attempted_at = now();
    update river_job set state = 'completed', finalized_at = now()";

#[derive(Debug, Clone, Copy)]
struct Turn {
    is_river: bool,
    is_bad_day: bool,
    jobs_per_commit: u64,
}

/// Prints the jobs per second and the latency of both programs on both days.
pub(crate) fn compare(urls: &Urls, arguments: &Arguments) -> Result<()> {
    record_metrics()?;
    println!("Medians of {} rounds: jobs per second, and the latency in brackets.\n", arguments.rounds);
    println!(
        "| Jobs per commit | queuey, good day | bad day | River, good day | bad day | bad to good | bad to River's bad |"
    );
    println!("|---|---|---|---|---|---|---|");
    for jobs_per_commit in JOBS_PER_COMMIT {
        let mut rounds = Vec::new();
        for round in 0..=arguments.rounds {
            let mut figures = Vec::new();
            for (is_river, is_bad_day) in [(false, false), (false, true), (true, false), (true, true)] {
                let turn = Turn { is_river, is_bad_day, jobs_per_commit };
                let runtime = runtime()?;
                figures.push(runtime.block_on(runtime.spawn(turn.measure(urls.clone(), arguments.job)))??);
            }
            eprintln!("round {round}, {jobs_per_commit} per commit: {figures:.1?}");
            // The first round is a warm-up.
            rounds.extend((round > 0).then_some(figures));
        }
        let figure = |turn: usize, column: usize| median(rounds.iter().map(|round| round[turn][column]));
        let cells = [0, 1, 2, 3].map(|turn| format!("{:.0} ({:.1} ms)", figure(turn, 0), figure(turn, 1)));
        let [to_good, to_river] =
            [0, 3].map(|turn| median(rounds.iter().map(|round| round[1][0] / round[turn][0])));
        println!("| {jobs_per_commit} | {} | {to_good:.2} | {to_river:.2} |", cells.join(" | "));
    }
    Ok(())
}

impl Turn {
    /// Returns the jobs per second, and the latency in milliseconds.
    async fn measure(self, urls: Urls, job: Duration) -> Result<[f64; 2]> {
        run(&urls.postgres, "drop database if exists turn with (force)".to_owned()).await?;
        run(&urls.postgres, "create database turn".to_owned()).await?;
        let url = format!("{}turn", urls.postgres);
        let pool = PgPoolOptions::new().max_connections(TUNED_CONNECTIONS).connect(&url).await?;
        let plan = Plan { slots: SLOTS, backlog: 0, job };
        if self.is_river {
            let river = River::on(pool.clone(), true).await?.in_transactions();
            let _snapshot = self.prepare_day(&pool, &url, HISTORY_OF_RIVER).await?;
            return work::end_to_end(river, plan, self.jobs_per_commit).await;
        }
        queuey_sqlx::migrate(&pool).await?;
        let _snapshot = self.prepare_day(&pool, &url, HISTORY_OF_QUEUEY).await?;
        work::end_to_end(Checked::new(&urls.rabbitmq, pool).await?, plan, self.jobs_per_commit).await
    }

    /// On a bad day, writes the history behind a snapshot, and returns that.
    async fn prepare_day(
        self,
        pool: &PgPool,
        url: &str,
        history: &str,
    ) -> Result<Option<Transaction<'static, Postgres>>> {
        let mut snapshot = None;
        if self.is_bad_day {
            let mut tx = pool.begin_with("begin isolation level repeatable read").await?;
            sqlx::query("select 1").execute(&mut *tx).await?;
            snapshot = Some(tx);
            run(url, history.to_owned()).await?;
        }
        // The writes of the history would otherwise reach the disk during the measurement.
        run(url, "checkpoint".to_owned()).await?;
        Ok(snapshot)
    }
}
