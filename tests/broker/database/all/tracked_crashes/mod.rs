//! Tracked jobs and groups while workers are killed or frozen, and while the database and the broker are killed.
//!
//! The workers write a ledger to a file, which no fault affects. The stored statuses must agree with that ledger.

mod ledger;
mod program;
mod twin;
mod observer;
mod fleet;
mod checks;

use std::collections::HashMap;

use queuey_sqlx::Group;

use crate::{DB, jobs::Work, test_database::Store};
use checks::History;
use fleet::Fleet;
use program::{Fate, FollowUp, Task};
use twin::Twins;

const GROUP_SIZE: usize = 4;

#[tokio::test]
async fn each_status_agrees_with_the_ledger_and_no_success_or_cursor_is_undone() {
    use Fate::{Discard, Exhaust, Fatal, Random, RetryOnce, Succeed};
    let store = Store::<DB>::dedicated().await;
    let mut fleet = Fleet::start(&store).await;
    let fates = [Succeed, RetryOnce, Fatal, Succeed, Discard, Succeed, Exhaust, Random, Succeed, Succeed];
    let (faults, mut tasks) = (fleet.faults(), Vec::new());
    let (each, mut twins) =
        (if fleet.is_long { 10_000_usize.div_ceil(faults.len()) } else { 30 }, Twins::default());
    for (round, fault) in faults.into_iter().enumerate() {
        let numbers = tasks.len()..tasks.len() + each;
        let batch = Vec::from_iter(numbers.map(|number| Task { number, fate: fates[number % fates.len()] }));
        let enqueue = async || {
            let mut tx = store.pool.begin().await?;
            let ids = store.enqueuer::<Work>().await.on(&mut tx).enqueue_many(&batch).await?;
            anyhow::Ok(tx.commit().await.map(|()| ids)?)
        };
        let ids = repeat_while_busy(enqueue).await;
        repeat_while_busy(async || twins.enqueue(&store.pool, &ids).await).await;
        // An import is cancelled before its start, and again in whatever state the fault leaves it.
        for import in [round, round].into_iter().chain(round.checked_sub(1)) {
            repeat_while_busy(async || twins.submit(&store.pool, import).await).await;
        }
        tasks.extend(batch);
        fleet.strike(fault, each).await;
    }
    History::new(fleet.drain().await).check_jobs(&store, &tasks).await;
    assert_eq!(store.count("queuey_jobs").await, tasks.len() + twins.check(&store).await);
}

#[tokio::test]
async fn a_group_of_members_that_arrive_twice_has_one_follow_up_and_none_early() {
    let store = Store::<DB>::dedicated().await;
    let mut fleet = Fleet::start(&store).await;
    let (faults, mut groups) = (fleet.faults(), HashMap::new());
    // The long form completes 1,000 groups, beside those with a dead member.
    let each = if fleet.is_long { 1_100_usize.div_ceil(faults.len()) } else { 5 };
    for fault in faults {
        for _ in 0..each {
            let members = members(groups.len());
            let enqueue = async || {
                let group = Group::of(&members).then(&FollowUp::Then).on_failure(&FollowUp::OnFailure);
                let mut tx = store.pool.begin().await?;
                let id = store
                    .enqueuer()
                    .await
                    .on(&mut tx)
                    .enqueue_group(group.finally(&FollowUp::Finally))
                    .await?;
                tx.commit().await?;
                anyhow::Ok(id)
            };
            groups.insert(repeat_while_busy(enqueue).await, members);
        }
        fleet.strike(fault, each * GROUP_SIZE).await;
    }
    let history = History::new(fleet.drain().await);
    history.check_jobs(&store, &Vec::from_iter(groups.values().flatten().copied())).await;
    assert_eq!(store.count("queuey_jobs").await, groups.len() * GROUP_SIZE);
    history.check_groups(&store, &groups).await;
}

/// Returns the members of a group. The retry makes one of them late, so a duplicate that counts shows as an early
/// follow-up. Each eleventh group has a dead member, and must never succeed.
fn members(group: usize) -> Vec<Task> {
    let last = if group % 11 == 5 { Fate::Fatal } else { [Fate::Succeed, Fate::Discard][group % 2] };
    let fates: [_; GROUP_SIZE] = [Fate::Succeed, Fate::RetryOnce, Fate::Succeed, last];
    Vec::from_iter((group * GROUP_SIZE..).zip(fates).map(|(number, fate)| Task { number, fate }))
}

/// Repeats a transaction that SQLite refuses because the workers keep its lock.
async fn repeat_while_busy<T>(mut transaction: impl AsyncFnMut() -> anyhow::Result<T>) -> T {
    for _ in 0..20 {
        match transaction().await {
            Err(error) if format!("{error:#}").contains("database is locked") => {}
            result => return result.unwrap(),
        }
    }
    panic!("the database stays locked");
}
