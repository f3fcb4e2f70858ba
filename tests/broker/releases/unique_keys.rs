//! Each release obeys the rows that the other has stored for unique keys, their retries, deferrals and held runs, and for
//! the leader of the relays.

use std::{env, fs};

use queuey_broker_tests::{Admin, eventually, shared_broker, until};
use sqlx::Pool;

use crate::{
    Fleet, Process, Program,
    Release::{self, New, Old},
    client::Client,
    features::{create_database, lines},
    sql_program::Db,
    unique_keys_program::{self, DELAY_LEVEL},
    with_fleet_of,
};

/// The program of the earlier release, with the module that it imports.
const CODE: &str =
    concat!(include_str!("unique_keys_program.rs"), "mod program {\n", include_str!("program.rs"), "}");

/// The lowest `due_at` of a held outbox row.
const FIRST_HELD_DUE_AT: i64 = 1 << 62;

static PROGRAM: Program = Program::new("unique_keys_program", CODE, "unique_keys::child_process");

/// Runs the program of this checkout. Does nothing unless [`Fleet::spawn`] started the process.
#[test]
#[ignore = "other tests run this as a process"]
fn child_process() {
    if env::var_os(crate::program::PROCESS).is_some() {
        unique_keys_program::main();
    }
}

#[tokio::test]
async fn unique_keys_and_their_retries_survive_a_deploy_and_a_rollback_on_postgres() {
    run_on::<sqlx::Postgres>("postgres").await;
}

#[tokio::test]
async fn unique_keys_and_their_retries_survive_a_deploy_and_a_rollback_on_mysql() {
    run_on::<sqlx::MySql>("mysql").await;
}

#[tokio::test]
async fn unique_keys_and_their_retries_survive_a_deploy_and_a_rollback_on_sqlite() {
    run_on::<sqlx::Sqlite>("sqlite").await;
}

async fn run_on<DB: Db>(kind: &str) {
    for (first, next) in [(Old, New), (New, Old)] {
        with_fleet_of(&PROGRAM, &format!("keys.{first:?}.{kind}.work"), async |fleet| {
            let _server = create_database::<DB>(fleet, kind).await;
            let url = fleet.database.borrow().clone().unwrap();
            let change = Change {
                pool: Pool::<DB>::connect(&url).await.unwrap(),
                first: start_client(fleet, first).await,
                next: start_client(fleet, next).await,
            };
            change.keep_the_priority_of_a_key().await;
            change.keep_the_due_time_of_a_key().await;
            // An open transaction locks all of SQLite.
            if kind != "sqlite" {
                change.share_a_key().await;
                change.free_the_keys_of_ended_jobs().await;
            }
            change.take_over_waiting_jobs().await;
            // The relays of SQLite have no leader.
            if kind != "sqlite" {
                change.pass_on_the_lead().await;
            }
            Admin::new(&shared_broker()).delete_levels(&fleet.queue, DELAY_LEVEL).await;
        })
        .await;
    }
}

/// A deploy or a rollback, from the release of one client to that of the other.
struct Change<'a, DB: Db> {
    pool: Pool<DB>,
    first: Client<'a>,
    next: Client<'a>,
}

impl<DB: Db> Change<'_, DB> {
    async fn keep_the_priority_of_a_key(&self) {
        assert_eq!(self.first.run("change ranked 5").await, "enqueued");
        assert_eq!(self.next.run("change ranked 5").await, "exists");
        assert_eq!(self.next.run("change ranked 9").await, "enqueued");
        assert_eq!(self.first.run("change ranked 9").await, "exists");
    }

    async fn keep_the_due_time_of_a_key(&self) {
        assert_eq!(self.first.run("collect digest").await, "enqueued");
        assert_eq!(self.next.run("collect digest").await, "exists");
        assert_eq!(self.next.run("change digest 0").await, "enqueued");
    }

    /// Lets two jobs end while an import has locked their keys, and replaces their worker before the commit.
    async fn free_the_keys_of_ended_jobs(&self) {
        let fleet = self.first.fleet;
        let runs = |job: &str| lines(fleet, "", "ran").iter().filter(|own| *own == job).count();
        let ended = rebuild(&self.first).await;
        assert_eq!(self.first.run("export exported").await, "enqueued");
        self.first.run("begin").await;
        assert_eq!(self.first.run("rebuild").await, ended);
        assert_eq!(self.first.run("export exported").await, "exists");
        let worker = self.first.start_worker();
        until("the untracked job runs", || runs("rebuild") == 1).await;
        self.next.expect("list exported", "succeeded").await;
        fleet.stop(worker).await;

        let worker = self.next.start_worker();
        self.first.run("commit").await;
        assert_eq!(self.next.run("export exported").await, "enqueued");
        eventually("the key is free", async || rebuild(&self.next).await != ended).await;
        until("both jobs run again", || [runs("rebuild"), runs("exported")] == [2, 2]).await;
        eventually("no copy is left", async || {
            let query = "select 'row' from queuey_outbox where envelope like '%rebuild%'";
            DB::run(&mut self.pool.acquire().await.unwrap(), query).await.unwrap().is_empty()
        })
        .await;
        fleet.stop(worker).await;
        assert_eq!(runs("rebuild"), 2);
    }

    /// Lets the holder of a key arrive while a transaction of the next release relies on it.
    async fn share_a_key(&self) {
        let fleet = self.first.fleet;
        assert_eq!(self.first.run("change shared 0").await, "enqueued");
        self.next.run("begin").await;
        assert_eq!(self.next.run("change shared 0").await, "exists");
        let worker = self.first.start_worker();
        self.wait_for_rows(&["knock"]).await;
        // Each release adds a job, instead of waiting for the transaction.
        assert_eq!(self.first.run("change shared 0").await, "enqueued");
        self.first.expect("list shared", "succeeded waiting").await;
        self.next.run("commit").await;
        self.next.expect("list shared", "succeeded succeeded").await;
        assert_eq!(self.next.run("change shared 0").await, "enqueued");
        self.first.expect("list shared", "succeeded succeeded succeeded").await;
        fleet.stop(worker).await;
    }

    /// Lets a worker of the first release leave retries, a deferral and a held run to the next release.
    async fn take_over_waiting_jobs(&self) {
        let fleet = self.first.fleet;
        let worker = self.first.start_worker();
        for states in ["retrying", "discarded retrying waiting"] {
            self.first.run("change failing 0").await;
            self.first.expect("list failing", states).await;
        }
        self.first.run("change deferring 0").await;
        self.next.expect("reason deferring", "the index is closed").await;
        self.replace_a_running_job().await;
        self.wait_for_rows(&["leader", "standin", "newest", "outdated", "run"]).await;
        fleet.stop(worker).await;

        let skipped = self.count_skipped_runs().await;
        let worker = self.next.start_worker();
        self.next.run("change failing 0").await;
        self.next.expect("list failing", "discarded discarded retrying waiting").await;
        eventually("runs are skipped", async || self.count_skipped_runs().await > skipped + 1).await;
        eventually("one run is held", async || self.count_unstarted_held_runs().await == 1).await;
        fleet.stop(worker).await;
    }

    async fn replace_a_running_job(&self) {
        let fleet = self.first.fleet;
        self.first.run("replace slow").await;
        until("the job runs", || lines(fleet, "", "ran").iter().any(|key| key == "slow")).await;
        self.next.run("replace slow").await;
        fleet.record(&self.next.process, "open slow");
        self.next.expect("list slow", "cancelled succeeded").await;
    }

    /// Lets the relay of the next release follow that of the first, and then count the delayed digest and substitute.
    async fn pass_on_the_lead(&self) {
        let fleet = self.first.fleet;
        let has_logged = |worker: &Process, text: &str| {
            fs::read_to_string(fleet.folder.join(format!("{}.log", worker.name))).unwrap().contains(text)
        };
        let leader = self.first.start_worker();
        until("the first relay leads", || has_logged(&leader, "the relay leads")).await;
        let follower = self.next.start_worker();
        until("the next worker runs", || has_logged(&follower, "worker runs")).await;
        fleet.stop(leader).await;

        let sql = async |sql| DB::run(&mut self.pool.acquire().await.unwrap(), sql).await.unwrap();
        sql("update queuey_leaders set delayed_rows = ''").await;
        let golden = include_str!("../../wire/golden/leader_delayed_rows.json");
        let expected = [golden.trim_end().replace("shop.mails", &fleet.queue)];
        eventually("the next relay has taken over the only row", async || {
            sql("select concat(delayed_rows, '') from queuey_leaders").await == expected
        })
        .await;
        fleet.stop(follower).await;
    }

    async fn count_skipped_runs(&self) -> usize {
        self.next.run("sweeps discarded").await.matches("discarded").count()
    }

    /// Reads the outbox, because a skipped run has the state `held` until its discard. Leaves out a run that a stop has
    /// redelivered, which may have started, and so is held beside the unstarted one.
    async fn count_unstarted_held_runs(&self) -> usize {
        let query = format!(
            "select 'row' from queuey_outbox where due_at >= {FIRST_HELD_DUE_AT} and envelope not like '%\"started\"%'"
        );
        DB::run(&mut self.pool.acquire().await.unwrap(), &query).await.unwrap().len()
    }

    /// Waits until `queuey_once` has a row of each kind.
    async fn wait_for_rows(&self, kinds: &[&str]) {
        for kind in kinds {
            let query = format!("select 'row' from queuey_once where name like '{kind}:%'");
            eventually(&format!("a row has the kind {kind}"), async || {
                !DB::run(&mut self.pool.acquire().await.unwrap(), &query).await.unwrap().is_empty()
            })
            .await;
        }
    }
}

/// Starts a client, and waits until it has created or migrated the tables.
async fn start_client(fleet: &Fleet, release: Release) -> Client<'_> {
    let client = Client::spawn(fleet, release);
    client.run("sweeps held").await;
    client
}

/// Enqueues the job without a status, and returns the id of its key's holder.
async fn rebuild(client: &Client<'_>) -> String {
    client.run("begin").await;
    let holder = client.run("rebuild").await;
    client.run("commit").await;
    holder
}
