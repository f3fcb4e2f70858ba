//! More questions than a worker can answer.

use std::time::Duration;

use futures_util::future::join_all;
use queuey::{Error, Question, error_details::Unanswered};
use queuey_tests::{Hooked, Running, queue_set, shared_rate};
use tokio::time::sleep;

use crate::fixtures::{
    unreliable_protocols::{Link, Unreliable},
    *,
};

const SECOND: Duration = Duration::from_secs(1);
const MILLISECOND: Duration = Duration::from_millis(1);

/// Declares `Set` with one queue, and its question `Price`.
macro_rules! prices {
    ($with:expr) => {
        queue_set!(Set { Work: $with });
        #[derive(Default, Serialize, Deserialize, Job)]
        #[job(queue = Set::Work, name = "price", answer = ())]
        struct Price {}
    };
}

/// Asks 15 questions per second for 20 s, with a limit of a second. Returns the number of answers.
async fn count_answers<J>(slots: usize, run_time: fn() -> Duration) -> usize
where
    J: Question<Answer = ()> + Default,
{
    fastrand::seed(7);
    let backend = Unreliable::default();
    backend.set(Link { latency: MILLISECOND * 3, ..Link::default() });
    let handler = FnHandler::answering(move |_: J, _| async move {
        sleep(run_time()).await;
        Ok(())
    });
    let builder = Worker::<J::Queue>::builder(Arc::new(Hooked(backend.clone()))).concurrency(slots);
    let _worker = Running::start(builder.handler(handler)).await;
    let producer = &Producer::<J::Queue>::new(Arc::new(Hooked(backend))).await.unwrap();
    let asks = (0..300).map(|number| async move {
        sleep(SECOND * number / 15).await;
        let result = producer.ask(&J::default(), SECOND).await;
        assert!(
            matches!(result, Ok(()) | Err(Error::Unanswered { why: Unanswered::TimedOut, .. })),
            "{result:?}"
        );
        usize::from(result.is_ok())
    });
    join_all(asks).await.into_iter().sum()
}

#[tokio::test(start_paused = true)]
async fn an_own_rate_is_spent_on_questions_that_get_an_answer() {
    prices!(|queue| queue.rate("10/s".parse().unwrap()));
    let answers = count_answers::<Price>(16, || MILLISECOND * 70).await;
    assert!(answers >= 190, "{answers}");
}

#[tokio::test(start_paused = true)]
async fn a_shared_rate_is_spent_on_questions_that_get_an_answer() {
    prices!(|queue| shared_rate(queue, "10/s"));
    let answers = count_answers::<Price>(16, || MILLISECOND * 70).await;
    assert!(answers >= 190, "{answers}");
}

#[tokio::test(start_paused = true)]
async fn a_slot_is_spent_on_questions_that_get_an_answer_with_any_prefetch_and_run_time() {
    prices!(|queue| queue);
    let steady = count_answers::<Price>(1, || MILLISECOND * 100).await;
    let varying = count_answers::<Price>(1, || MILLISECOND * fastrand::u32(10..190)).await;
    let long = count_answers::<Price>(1, || MILLISECOND * 700).await;
    let unprefetched = {
        prices!(|queue| queue.prefetch(1));
        count_answers::<Price>(1, || MILLISECOND * 100).await
    };
    let answers = [steady, varying, unprefetched, long * 7];
    assert!(answers.iter().all(|count| *count >= 180), "{answers:?}");
}

#[tokio::test(start_paused = true)]
async fn a_new_question_runs_although_the_previous_questions_were_too_slow() {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "sleep", answer = ())]
    struct Sleep(Duration);
    let backend = Arc::new(MemoryBackend::new());
    let handler = FnHandler::answering(async |Sleep(time), _| {
        sleep(time).await;
        Ok(())
    });
    let _worker = Running::start(Worker::<Set>::builder(backend.clone()).handler(handler)).await;
    let producer = Producer::<Set>::new(backend).await.unwrap();
    join_all([(); 10].map(|()| producer.ask(&Sleep(SECOND * 31), SECOND * 30))).await;
    sleep(SECOND * 2).await;
    producer.ask(&Sleep(MILLISECOND), SECOND).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_worker_with_free_capacity_runs_a_question_that_has_little_time_left() {
    prices!(|queue| queue);
    let backend = Arc::new(MemoryBackend::new());
    let handler = FnHandler::answering(async |_: Price, _| {
        sleep(MILLISECOND * 800).await;
        Ok(())
    });
    let worker = Running::start(Worker::<Set>::builder(backend.clone()).handler(handler)).await;
    let producer = Producer::<Set>::new(backend).await.unwrap();
    for _ in 0..5 {
        // The pause stands for a slow link: the question arrives with 850 ms left.
        worker.handle.pause_for(Set::Work, MILLISECOND * 150).unwrap();
        sleep(MILLISECOND).await;
        producer.ask(&Price {}, SECOND).await.unwrap();
    }
}
