//! Lists of tracked jobs.

use std::time::{Duration, Instant};

use queuey::{Chain, outbox::OutboxTables, prelude::*};
use queuey_broker_tests::eventually;
use queuey_sqlx::{
    Group, JobFilter,
    JobState::{self, *},
    Tables, Tracker,
};
use uuid::Uuid;

use crate::{
    DB,
    jobs::{HOUR, MOMENT},
    test_database::{Db, Store, numbers},
    tracked_application::{AWKWARD, Export, Plain, Shop, Site, Summary, fatal, late_retry, link},
};

/// Reads all pages of a list.
pub(crate) async fn ids(tracker: &Tracker<DB>, filter: JobFilter) -> Vec<Uuid> {
    let (mut ids, mut after) = (Vec::new(), None);
    loop {
        let page = tracker.raw_list(filter.clone().after(after)).await.unwrap();
        assert!(page.jobs.len() <= filter.limit as usize);
        ids.extend(page.jobs.iter().map(|job| job.id));
        after = page.next;
        if after.is_none() {
            return ids;
        }
    }
}

/// Inserts succeeded jobs as version 3 has stored them, older than all others. Each thousandth is dead.
pub(crate) async fn insert_many(store: &Store<DB>, range: std::ops::Range<usize>) {
    let numbers = numbers::<DB>(range.start, range.end - 1);
    let digits = if DB::KIND == "sqlite" { "printf('%012d', seq)" } else { "lpad(concat(seq), 12, '0')" };
    let columns = "id, group_id, job_type, queue, state, errors, answer, run, attempt, replays, cancelling, due_at, \
        done, total, updated_at, expires_at";
    let values = format!(
        "concat('01000000-0000-7000-8000-', {digits}), '', 'export', 'site.work', \
         case when seq % 1000 = 0 then 'dead' else 'succeeded' end, '', '', 1, 1, 0, 0, 0, -1, -1, 1, 4000000000000"
    );
    store.sql(&format!("insert into queuey_jobs ({columns}) select {values} from {numbers}")).await;
}

#[tokio::test]
async fn each_filter_selects_its_jobs_the_newest_first() {
    let store = Store::<DB>::shared().await;
    let (site, tagged) = (Site::new(store).await, |tag: &str| EnqueueOptions::after(HOUR).tag(tag));
    let ana = site.enqueue(&Export(0), tagged("ana").tag(AWKWARD)).await;
    let bo = site.producer.enqueue_with(&Export(1), tagged("bo")).await.unwrap();
    let summary = site.enqueue(&Summary, tagged("ana")).await;
    site.enqueue(&Plain(0), tagged("ana")).await;
    let group = site.commit(Group::new().job_with(&Plain(1), tagged("ana"))).await;
    let member = site.tracker.members(group, JobFilter::new()).await.unwrap().jobs[0].id;
    let all = JobFilter::new;
    for (filter, expected) in [
        (all(), vec![member, summary, bo, ana]),
        (all().tag("ana"), vec![member, summary, ana]),
        (all().tag("ANA"), vec![]),
        (all().tag(AWKWARD), vec![ana]),
        (all().tag("ana").group(group), vec![member]),
        (all().group(ana), vec![]),
        (all().job_type("summary").job_type("plain"), vec![member, summary]),
        (all().job_type("Summary").job_type(AWKWARD), vec![]),
        (all().tag("ana").queue(Shop::Mails.name()), vec![summary]),
        (all().state(Dead).state(Waiting).job_type("export").limit(1), vec![bo, ana]),
    ] {
        assert_eq!(ids(&site.tracker, filter.clone()).await, expected, "{filter:?}");
    }
    let page = site.tracker.list::<Export>(all().tag("ana")).await.unwrap();
    assert_eq!((&page.jobs, page.next, page.has_stopped), (&vec![site.status(ana).await], None, false));
    let job = &page.jobs[0];
    assert_eq!((&job.tags, job.started_at_ms), (&vec![AWKWARD.to_owned(), "ana".to_owned()], None));
    assert_eq!(job.enqueued_at_ms, Some(job.updated_at_ms));
}

#[tokio::test]
async fn each_state_lists_the_jobs_that_read_as_it() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let (mut worker, tracker) = (site.worker().await, site.tracker.clone().overdue_after(MOMENT));
    site.producer.enqueue(&Export(0)).await.unwrap();
    let _interrupted = worker.next().await;
    site.expire_leases().await;
    for result in [Ok(()), late_retry(), fatal(), Err(JobError::discard_msg("spam"))] {
        Chain::of(&Export(0)).then(&Summary).enqueue(&site.producer).await.unwrap();
        let run = worker.next().await;
        run.ctx.set_answer::<Export>(&link(1)).unwrap();
        worker.end(run, result).await;
    }
    site.producer.enqueue(&Export(0)).await.unwrap();
    let _running = worker.next().await;
    site.tracker.cancel_group(site.commit(Group::of(&[Plain(0)])).await).await.unwrap();
    tokio::time::sleep(MOMENT * 3).await;
    let all = tracker.raw_list(JobFilter::new()).await.unwrap().jobs;
    for state in JobState::ALL.iter().filter(|state| **state != JobState::Held) {
        let expected = Vec::from_iter(all.iter().filter(|job| job.state == *state).map(|job| job.id));
        assert!(!expected.is_empty(), "{state}");
        assert_eq!(ids(&tracker, JobFilter::new().state(*state)).await, expected, "{state}");
    }
    let succeeded = &tracker.list::<Export>(JobFilter::new().state(Succeeded)).await.unwrap().jobs[0];
    assert!(succeeded.answer == Some(link(1)) && succeeded.started_at_ms >= succeeded.enqueued_at_ms);
}

#[tokio::test]
async fn the_pages_have_each_job_once_whatever_its_id() {
    let store = Store::<DB>::shared().await;
    let (site, mut expected) = (Site::new(store).await, Vec::new());
    // An earlier version has stored this id without a place.
    insert_many(&site, 1..3).await;
    site.sql("update queuey_jobs set id = replace(id, '01000000', 'f1000000') where id like '%1'").await;
    for number in 0..9_u8 {
        let id = match number % 3 {
            0 => Uuid::now_v7(),
            1 => Uuid::new_v5(&Uuid::nil(), &[number]),
            _ => Uuid::from_u128(number.into()),
        };
        expected.insert(0, site.enqueue(&Export(0), EnqueueOptions::now().job_id(id).tag("all")).await);
        tokio::time::sleep(MOMENT).await;
    }
    // This job has a spare row.
    expected.insert(0, site.enqueue(&Summary, EnqueueOptions::now().job_id(expected[2]).tag("all")).await);
    for limit in [1, 4, 10, 11, 50] {
        assert_eq!(ids(&site.tracker, JobFilter::new().tag("all").limit(limit)).await, expected);
        let all = ids(&site.tracker, JobFilter::new().limit(limit)).await;
        assert_eq!((&all[..10], all.len()), (&expected[..], 12));
    }
}

#[tokio::test]
async fn a_search_without_an_index_stops_and_continues() {
    let site = Site::new(Store::<DB>::shared().await).await;
    insert_many(&site, 1..55_001).await;
    let dead = JobFilter::new().state(Dead).limit(1_000);
    let page = site.tracker.raw_list(dead.clone()).await.unwrap();
    assert!(page.has_stopped && (50..55).contains(&page.jobs.len()), "{}", page.jobs.len());
    assert_eq!(ids(&site.tracker, dead).await.len(), 55);
}

#[tokio::test]
async fn a_scope_lists_its_own_jobs_and_an_operator_all() {
    let store = Store::<DB>::shared().await;
    let (site, id) = (Site::new(store).await, Uuid::now_v7());
    let (staging, options) = (site.tracker.clone().scope("staging"), EnqueueOptions::now().job_id(id));
    let mut tx = site.pool.begin().await.unwrap();
    site.enqueuer_in::<Shop>("staging")
        .await
        .on(&mut tx)
        .enqueue_with(&Export(0), options.clone().tag("a"))
        .await
        .unwrap();
    tx.commit().await.unwrap();
    let own = site.enqueue(&Export(1), EnqueueOptions::now().tag("a")).await;
    assert_eq!(ids(&site.tracker, JobFilter::new().tag("a")).await, [own]);
    assert_eq!(ids(&staging, JobFilter::new()).await, [id]);
    let other = site.tracker.clone().scope("test");
    assert!(
        other.status::<Export>(id).await.unwrap().is_none() && other.raw_status(id).await.unwrap().is_none()
    );
    let tables = Tables::new(site.pool.clone());
    assert_eq!(tables.jobs(&JobFilter::new()).await.unwrap().jobs.len(), 2);
    assert_eq!(tables.scope("staging").jobs(&JobFilter::new()).await.unwrap().jobs[0].id, id);
}

#[tokio::test]
async fn tags_go_with_their_status_or_after_it() {
    let mut site = Site::new(Store::<DB>::shared().await).await;
    site.change_tracker(|tracker| tracker.retention(Duration::ZERO));
    let (relay, mut worker) = (site.relay(), site.worker().await);
    site.enqueue(&Export(0), EnqueueOptions::now().tag("a").job_id(Uuid::from_u128(1))).await;
    let run = worker.next().await;
    worker.answer(run, &link(0)).await;
    eventually("the tags are deleted", async || site.count("queuey_tags").await == 0).await;

    let kept = site.enqueue(&Export(0), EnqueueOptions::after(HOUR).tag("a")).await;
    let gone = site.enqueue(&Export(0), EnqueueOptions::after(HOUR).tag("a")).await;
    site.sql(&format!("delete from queuey_jobs where id = '{gone}'; update queuey_tags set check_at = 1"))
        .await;
    eventually("the tags are checked", async || site.count("queuey_tags where check_at = 1").await == 0)
        .await;
    relay.stop().await;
    assert_eq!(
        (site.count("queuey_tags").await, ids(&site.tracker, JobFilter::new().tag("a")).await),
        (1, vec![kept])
    );
}

mod alone {
    use super::*;

    /// Prints the median times of pages. A tenth of the jobs has one tag, and another tenth is one group.
    #[tokio::test]
    #[ignore = "long: scripts/test --all"]
    async fn a_page_of_a_million_jobs_is_timed() {
        let store = Store::<DB>::shared().await;
        let (tracker, group) = (Tracker::new(store.pool.clone()), Uuid::from_u128(1));
        let (tag, all) = (queuey_core::store::key_of_tag("big"), JobFilter::new);
        for numbers in [1..100_001, 100_001..1_000_001] {
            let (rows, from) =
                (numbers.end - 1, format!("id >= '01000000-0000-7000-8000-{:012}'", numbers.start));
            insert_many(&store, numbers).await;
            store
                .sql(&format!("update queuey_jobs set group_id = '{group}' where {from} and id like '%0'"))
                .await;
            store
                .sql(&format!(r#"update queuey_jobs set tags = '["big"]' where {from} and id like '%1'"#))
                .await;
            store.sql(&format!("insert into queuey_tags select id, '{tag}', id, 0, 4000000000000 from queuey_jobs where {from} and id like '%1'")).await;
            for (name, filter, expected) in [
                ("all", all(), 50),
                ("tag", all().tag("big"), 50),
                ("group", all().group(group), 50),
                ("dead members", all().group(group).state(Dead), 50),
                ("no match", all().state(Retrying), 0),
            ] {
                let mut times = Vec::new();
                for _ in 0..11 {
                    let started = Instant::now();
                    assert_eq!(
                        tracker.raw_list(filter.clone()).await.unwrap().jobs.len(),
                        expected,
                        "{name}"
                    );
                    times.push(started.elapsed());
                }
                times.sort();
                println!("{}, {rows} rows, {name}: {:.1?}", DB::KIND, times[5]);
            }
        }
    }
}
