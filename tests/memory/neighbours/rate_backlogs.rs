//! A rate key with a long backlog.

use queuey_tests::{Starts, queue_set};
use tokio::time::sleep;

use super::*;

queue_set!(Set { Calls: with_defaults });

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Calls, name = "neighbours.call", rate = "2/s", rate_by = 0)]
struct Call(u32);

#[tokio::test(start_paused = true)]
async fn new_jobs_do_not_wait_for_the_cancelled_backlog_of_their_key() {
    for (backlog, new) in [(200, 10), (5_000, 10), (5_000, 60)] {
        let (it, starts) = (Fixture::<Set>::new().await, Starts::default());
        let _worker = Running::start(it.builder().control(true).handler(starts.handler::<Call>())).await;
        for _ in 0..backlog {
            it.producer.enqueue_with(&Call(1), EnqueueOptions::now().tag("backlog")).await.unwrap();
        }
        sleep(2 * SECOND).await;
        it.producer.cancel_tag("backlog").await.unwrap();
        let before = starts.count();
        it.enqueue((0..new).map(|_| Call(1))).await;
        sleep(SECOND * new).await;
        assert_eq!(starts.count() - before, new as usize, "behind {backlog}");
    }
}
