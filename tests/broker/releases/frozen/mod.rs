//! This checkout opens the data that each release has written. `tests/wire/golden/releases/README.md` describes the fixtures.

mod application;
#[allow(dead_code, reason = "only a release runs it, and this build shows that the next one can")]
mod writer;
mod waits_writer;
mod depot_writer;
mod freeze;
mod snapshot;
mod host;
mod tables;
mod runs;
mod post;
mod office;
mod depot;
mod contracts;

use std::{
    fs,
    panic::AssertUnwindSafe,
    path::{Path, PathBuf},
};

use futures_util::{FutureExt, StreamExt, stream};
use queuey_broker_tests::{DatabaseServer, Node};

use crate::sql_program::Db;

/// The folder with one folder for each release.
const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../wire/golden/releases");

/// Number of releases that a test opens side by side.
const MAX_OPEN_RELEASES: usize = 4;

#[tokio::test(flavor = "multi_thread")]
async fn the_broker_data_of_each_release_opens_whole() {
    let node = Node::options().management().start().await;
    open_each("broker.jsonl", async |release| post::open(&node, release).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_retries_that_each_release_has_left_in_place_run_on_time() {
    let node = Node::options().management().start().await;
    open_each("in_place.jsonl", async |release| post::open_retries_in_place(&node, release).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_renamed_queues_of_each_release_keep_their_pauses_cancellations_events_and_schedules() {
    let node = Node::options().management().start().await;
    for file in ["renaming.jsonl", "renamed.jsonl"] {
        open_each(file, async |release| depot::open(&node, &release.join(file)).await).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_tables_of_each_release_open_whole_on_postgres() {
    open_tables::<sqlx::Postgres>("postgres").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_tables_of_each_release_open_whole_on_mysql() {
    open_tables::<sqlx::MySql>("mysql").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_tables_of_each_release_open_whole_on_sqlite() {
    open_tables::<sqlx::Sqlite>("sqlite").await;
}

#[test]
fn the_last_release_is_frozen() {
    let folder = Path::new(FIXTURES).join(crate::LAST_COMMIT);
    assert!(releases_with("sqlite.sql").contains(&folder), "run the test `freeze_the_last_release`");
}

async fn open_tables<DB: Db>(kind: &str) {
    let server = (kind != "sqlite").then(|| DatabaseServer::start(kind));
    let node = Node::options().management().start().await;
    let file = format!("{kind}.sql");
    open_each(&file, async |release| office::open::<DB>(&node, server.as_ref(), &release.join(&file)).await)
        .await;
}

/// Opens each release that has this file, and names those that fail.
async fn open_each(file: &str, open: impl AsyncFn(&Path)) {
    let find_failure = async |release: PathBuf| {
        let result = AssertUnwindSafe(open(&release)).catch_unwind().await;
        result
            .is_err()
            .then(|| release.join(file))
            .inspect(|path| println!("the failure above concerns {path:?}"))
    };
    let results = stream::iter(releases_with(file)).map(find_failure).buffer_unordered(MAX_OPEN_RELEASES);
    let failed = Vec::from_iter(results.collect::<Vec<_>>().await.into_iter().flatten());
    assert!(failed.is_empty(), "{failed:#?}");
}

/// Returns the folders of the releases that have this file.
fn releases_with(file: &str) -> Vec<PathBuf> {
    let folders = fs::read_dir(FIXTURES).unwrap().map(|entry| entry.unwrap().path());
    let releases = Vec::from_iter(folders.filter(|folder| folder.join(file).exists()));
    assert!(!releases.is_empty(), "no release has {file}");
    releases
}
