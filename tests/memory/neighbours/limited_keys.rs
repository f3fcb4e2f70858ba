//! `JobError::key_limited`.

use std::collections::HashSet;

use queuey::job_handling::JobHandler;
use queuey_tests::queue_set;
use tokio::time::{Instant, sleep};

use super::*;

queue_set!(Set { Calls: |queue| with_defaults(queue).max_deferrals(1), Bulk: with_defaults });

const PAUSE: Duration = Duration::from_secs(600);

/// A call to a host, which reports a limit if the flag is set.
#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Calls, name = "neighbours.deliver", rate = "50/s", rate_by = 0)]
struct Deliver(u32, bool);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Calls, name = "neighbours.search", rate = "50/s")]
struct Search(u32, bool);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Calls, name = "neighbours.push")]
struct Push(u32, bool);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = [Set::Calls, Set::Bulk], name = "neighbours.export", breaker_by = 0)]
struct Export(u32, bool);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Calls, name = "neighbours.refresh", rate = "50/s", breaker_by = 0)]
struct Refresh(u32, bool);

/// The job name, the host and the time of each call.
type Calls = Log<(&'static str, u32, Instant)>;

fn handler<J: Job>(calls: &Calls, read: fn(J) -> (u32, bool)) -> impl JobHandler<Job = J> + use<J> {
    let calls = calls.clone();
    FnHandler::<J, _>::new(move |job, ctx: JobContext| {
        let (host, is_limited) = read(job);
        note(&calls, (J::NAME, host, Instant::now()));
        let is_limited = is_limited && ctx.deferrals == 0;
        async move { if is_limited { Err(JobError::key_limited(PAUSE, "HTTP 429")) } else { Ok(()) } }
    })
}

async fn start(it: &Fixture<Set>, calls: &Calls) -> Running {
    let builder = it.builder().handler(handler(calls, |Deliver(host, flag)| (host, flag)));
    let builder = builder.handler(handler(calls, |Search(host, flag)| (host, flag)));
    let builder = builder.handler(handler(calls, |Export(host, flag)| (host, flag)));
    let builder = builder.handler(handler(calls, |Refresh(host, flag)| (host, flag)));
    Running::start(builder.handler(handler(calls, |Push(host, flag)| (host, flag)))).await
}

#[tokio::test(start_paused = true)]
async fn a_thousand_limited_keys_get_no_call_through_changes_of_the_leader_while_others_run() {
    let (it, calls, began) = (Fixture::<Set>::new().await, Calls::default(), Instant::now());
    let mut workers = vec![start(&it, &calls).await, start(&it, &calls).await];
    it.enqueue((0..1_000).map(|host| Deliver(host, true))).await;
    sleep(2 * SECOND).await;
    for (round, is_killed) in [(1, false), (2, true), (3, true)] {
        it.enqueue((0..2_000).map(|host| Deliver(host, false))).await;
        sleep(2 * SECOND).await;
        assert_eq!(noted(&calls).len(), 1_000 + round * 1_000);
        let leader = workers.remove(0);
        if is_killed {
            leader.cut_off().await;
        } else {
            drop(leader.stop().await);
        }
        workers.push(start(&it, &calls).await);
        sleep(170 * SECOND).await;
    }
    sleep(PAUSE / 5).await;
    let limited = Vec::from_iter(noted(&calls).into_iter().skip(1_000).filter(|call| call.1 < 1_000));
    assert!(limited.iter().all(|call| call.2 >= began + PAUSE));
    assert_eq!((limited.len(), it.backend.dead_letters(Set::Calls.name()).len()), (4_000, 0));
}

#[tokio::test(start_paused = true)]
async fn a_job_without_a_key_pauses_its_type() {
    for (name, other) in [(Search::NAME, Push::NAME), (Push::NAME, Search::NAME)] {
        let (it, calls) = (Fixture::<Set>::new().await, Calls::default());
        let _worker = start(&it, &calls).await;
        it.enqueue([Search(0, name == Search::NAME)]).await;
        it.enqueue([Push(0, name == Push::NAME)]).await;
        sleep(SECOND).await;
        it.enqueue((1..20).map(|host| Search(host, false))).await;
        it.enqueue((1..20).map(|host| Push(host, false))).await;
        sleep(PAUSE - 2 * SECOND).await;
        assert_eq!(HashSet::from_iter(noted(&calls)[2..].iter().map(|call| call.0)), HashSet::from([other]));
        sleep(4 * SECOND).await;
        assert_eq!(noted(&calls).len(), 41);
    }
}

#[tokio::test(start_paused = true)]
async fn the_key_of_a_breaker_pauses_only_itself_in_all_queues_of_its_type() {
    let (it, calls) = (Fixture::<Set>::new().await, Calls::default());
    let worker = start(&it, &calls).await;
    it.enqueue([Export(0, true)]).await;
    sleep(SECOND).await;
    it.enqueue((0..20).map(|number| Export(number % 2, false))).await;
    it.enqueue((0..20).map(|number| Export(number % 2, false).on(ExportQueue::Bulk))).await;
    sleep(SECOND).await;
    assert_eq!(noted(&calls).len(), 21);
    sleep(PAUSE - 3 * SECOND).await;
    assert!(noted(&calls)[1..].iter().all(|call| call.1 == 1));
    sleep(4 * SECOND).await;
    assert_eq!((noted(&calls).len(), worker.stats().dead_total()), (42, 0));
    assert!(worker.stats().latency < Some(10 * SECOND), "one customer's pause is no wait of the queue");
}

#[tokio::test(start_paused = true)]
async fn a_rate_without_a_key_leaves_the_pause_to_the_key_of_the_breaker() {
    let (it, calls) = (Fixture::<Set>::new().await, Calls::default());
    let _worker = start(&it, &calls).await;
    it.enqueue([Refresh(0, true)]).await;
    sleep(SECOND).await;
    it.enqueue([Refresh(0, false), Refresh(1, false)]).await;
    sleep(PAUSE - 2 * SECOND).await;
    assert_eq!(Vec::from_iter(noted(&calls).iter().map(|call| call.1)), [0, 1]);
    sleep(4 * SECOND).await;
    assert_eq!(noted(&calls).len(), 4);
}
