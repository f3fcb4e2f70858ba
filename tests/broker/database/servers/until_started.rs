//! Several writers of a key that lasts until the start of its job.

use queuey::prelude::*;
use queuey_broker_tests::until;
use queuey_sqlx::UniqueJob;
use sqlx::Transaction;
use tokio::time::{sleep, timeout};

use crate::{
    DB,
    all::until_started::{key, worker},
    jobs::{HOUR, MOMENT},
    servers::merges::{LEVELS, begin},
    test_database::{Db, Store},
    tracked_application::{PATIENCE, Plain, Shop, Site},
};

#[tokio::test]
async fn writers_that_mix_modes_on_a_key_replace_each_other_without_a_deadlock() {
    let site = Site::new(Store::<DB>::never_blind().await).await;
    let jobs =
        queuey_sqlx::Store::<Shop, DB>::without_relay(site.pool.clone(), site.backend.clone()).await.unwrap();
    let replace = async |mut tx: Transaction<'static, DB>| {
        let later = EnqueueOptions::after(HOUR);
        jobs.on(&mut tx).enqueue_unique_with(&Plain(1), key().replace(), later).await.unwrap();
        sleep(MOMENT * 20).await;
        tx.commit().await.unwrap();
    };
    for shares_first in [false, true] {
        site.sql("delete from queuey_once; delete from queuey_outbox").await;
        site.enqueue_keyed(&Plain(0), key(), EnqueueOptions::now()).await;
        let begin = async || {
            let mut tx = site.pool.begin().await.unwrap();
            if shares_first {
                jobs.on(&mut tx).enqueue_unique(&Plain(0), key()).await.unwrap();
            }
            tx
        };
        let [one, other, bystander] = [begin().await, begin().await, begin().await];
        tokio::join!(replace(one), replace(other));
        bystander.commit().await.unwrap();
        // A replaced job has left the outbox, or has a row that says so.
        let left = async || {
            let replaced = site.count("queuey_once where name like 'replaced%' and expires_at > 0").await;
            site.count("queuey_outbox").await - replaced
        };
        // The bystander relies on the first holder.
        assert_eq!(left().await, 1 + usize::from(shares_first));
        replace(site.pool.begin().await.unwrap()).await;
        assert_eq!(left().await, 1);
    }
}

/// Returns an open transaction that relies on the holder of the key.
async fn share(site: &Site<DB>) -> Transaction<'static, DB> {
    let mut tx = site.pool.begin().await.unwrap();
    let job = site.on(&mut tx).enqueue_unique(&Plain(0), key()).await.unwrap();
    assert!(matches!(job, UniqueJob::Exists(_)));
    tx
}

#[tokio::test]
async fn other_modes_find_a_plain_holder_and_wait_for_no_sharer_but_its_run_does() {
    for mode in ["replace", "debounce", "chosen id", "release"] {
        let site = Site::new(Store::<DB>::never_blind().await).await;
        let holder = site.enqueue_keyed(&Plain(0), key(), EnqueueOptions::now()).await.id();
        let sharer = share(&site).await;
        let mut tx = begin(&site.pool, LEVELS[1]).await;
        if mode == "release" {
            assert!(site.on(&mut tx).release_unique::<Plain>(key()).await.unwrap());
            assert!(!site.on(&mut tx).release_unique::<Plain>(key()).await.unwrap());
        } else {
            let later = EnqueueOptions::after(HOUR);
            let (key, options) = match mode {
                "replace" => (key().replace(), later),
                "debounce" => (key().debounce(HOUR, HOUR), later),
                _ => (key(), later.job_id(uuid::Uuid::max())),
            };
            let job = site.on(&mut tx).enqueue_unique_with(&Plain(1), key, options).await.unwrap();
            assert_eq!(job == UniqueJob::Exists(holder), mode != "replace", "{mode}");
        }
        tx.commit().await.unwrap();
        site.publish().await;
        let mut worker = worker(&site).await;
        until("the job waits", || worker.running.stats().requeued > 0).await;
        assert!(worker.is_quiet(), "{mode}");
        sharer.commit().await.unwrap();
        assert_eq!(worker.next().await.ctx.job_id, holder, "{mode}");
    }
}

#[tokio::test]
async fn writers_that_share_a_key_release_it_without_a_deadlock() {
    let site = Site::new(Store::<DB>::never_blind().await).await;
    site.enqueue_keyed(&Plain(0), key(), EnqueueOptions::now()).await;
    let release = async |mut tx: Transaction<'static, DB>| {
        let was_held = site.on(&mut tx).release_unique::<Plain>(key()).await.unwrap();
        sleep(MOMENT * 20).await;
        tx.commit().await.unwrap();
        was_held
    };
    let [one, other] = [share(&site).await, share(&site).await];
    let (first, second) = tokio::join!(release(one), release(other));
    assert!(first || second);
    let next = site.enqueue_keyed(&Plain(0), key(), EnqueueOptions::now()).await;
    assert!(matches!(next, UniqueJob::Enqueued(_)));
}

#[tokio::test]
async fn writers_wait_neither_for_each_other_nor_keep_the_job_from_starting() {
    let site = Site::new(Store::<DB>::never_blind().await).await;
    let jobs =
        queuey_sqlx::Store::<Shop, DB>::without_relay(site.pool.clone(), site.backend.clone()).await.unwrap();
    let write = async || -> (Transaction<'_, DB>, UniqueJob) {
        let mut tx = site.pool.begin().await.unwrap();
        let job = timeout(PATIENCE, jobs.on(&mut tx).enqueue_unique(&Plain(0), key())).await;
        (tx, job.expect("the writer doesn't wait").unwrap())
    };
    let (tx, first) = write().await;
    tx.commit().await.unwrap();
    let ahead = [write().await, write().await];
    site.publish().await;
    let mut worker = worker(&site).await;
    until("the job waits", || worker.running.stats().requeued > 0).await;

    let (mut behind, extra) = write().await;
    let again = jobs.on(&mut behind).enqueue_unique(&Plain(0), key()).await.unwrap();
    assert_eq!(again, UniqueJob::Exists(extra.id()));
    assert!(matches!(extra, UniqueJob::Enqueued(_)) && worker.is_quiet());
    for (tx, job) in ahead {
        assert_eq!(job, UniqueJob::Exists(first.id()));
        tx.commit().await.unwrap();
    }
    assert_eq!(worker.next().await.ctx.job_id, first.id());

    // The key is free, and its next holder has yet to commit.
    let (holder, _) = write().await;
    let (beside, second) = write().await;
    assert_no_gap_is_locked(&site).await;
    holder.rollback().await.unwrap();
    for (tx, job) in [(behind, extra), (beside, second)] {
        tx.commit().await.unwrap();
        site.publish().await;
        assert_eq!(worker.next().await.ctx.job_id, job.id());
    }

    // The holder in the snapshot of a transaction has started.
    write().await.0.commit().await.unwrap();
    let mut late = begin(&site.pool, LEVELS[1]).await;
    site.publish().await;
    worker.next().await;
    let job = jobs.on(&mut late).enqueue_unique(&Plain(0), key()).await.unwrap();
    assert!(matches!(job, UniqueJob::Enqueued(_)));
    assert_no_gap_is_locked(&site).await;
}

async fn assert_no_gap_is_locked(site: &Site<DB>) {
    let names =
        (0..1_024).map(|part| format!("unstarted:{:03x}", part * 4)).chain(["a", "l"].map(str::to_owned));
    // More rows at once could split the page at a locked row, for which InnoDB itself locks a gap.
    for rows in Vec::from_iter(names.map(|name| format!("('{name}', '', '', 0)"))).chunks(32) {
        let sql =
            format!("insert into queuey_once (name, token, job_id, expires_at) values {}", rows.join(", "));
        let mut tx = site.pool.begin().await.unwrap();
        DB::run(&mut *tx, &sql).await.unwrap();
        tx.rollback().await.unwrap();
    }
}
