//! Enqueuing with a driver of the user's choice.

use std::sync::Mutex;

use queuey::{Chain, outbox::OutboxRow, prelude::*};
use queuey_broker_tests::{Running, eventually, until};
use queuey_sqlx::Relay;

use crate::{
    DB,
    jobs::{HOUR, MOMENT, Work, memory},
    test_database::{Db, Store},
};

const AWKWARD: &str = "🦀 ' \" \\ \0 \n ? $1 %s NOW_MS \"queue\":\"other\" '); drop table queuey_outbox; --";

#[derive(Serialize, Deserialize)]
struct Note(String);

impl Job for Note {
    type Queue = Work;
    const NAME: &'static str = "note";
    const QUEUE: Work = Work;
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "drivers")]
enum Bank {
    #[queue(kind = "quorum", shards = 2)]
    Bookings,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Bank::Bookings, name = "book", key = account)]
struct Book {
    account: u32,
    step: u32,
}

fn note(text: &str, options: EnqueueOptions) -> OutboxRow {
    OutboxRow::new(&Note(text.to_owned()), options).unwrap()
}

/// Returns the rows that each driver commits.
pub(crate) fn rows() -> Vec<OutboxRow> {
    let chain = Chain::of(&Note("first".to_owned())).then(&Note("second".to_owned()));
    let booking = |step| OutboxRow::new(&Book { account: 7, step }, EnqueueOptions::now()).unwrap();
    let notes = [
        note(AWKWARD, EnqueueOptions::now()),
        note("soon", EnqueueOptions::after(MOMENT * 5)),
        note("later", EnqueueOptions::after(HOUR)),
        OutboxRow::chain(chain).unwrap(),
    ];
    notes.into_iter().chain((0..5).map(booking)).collect()
}

/// Runs a relay and workers, and checks that exactly the due jobs of [`rows`] run.
pub(crate) async fn check(store: &Store<DB>, scope: &str) {
    let (backend, runs) = (memory().await, Arc::new(Mutex::new((Vec::new(), Vec::new()))));
    let (notes, steps) = (runs.clone(), runs.clone());
    let notes = FnHandler::<Note, _>::new(move |Note(text), _| {
        notes.lock().unwrap().0.push(text);
        async { Ok(()) }
    });
    let steps = FnHandler::<Book, _>::new(move |job: Book, ctx: JobContext| {
        steps.lock().unwrap().1.push((ctx.order_key().is_some(), job.step));
        async { Ok(()) }
    });
    let notes = Running::start(Worker::<Work>::builder(backend.clone()).handler(notes)).await;
    let steps = Running::start(Worker::<Bank>::builder(backend.clone()).handler(steps)).await;
    let before = store.count("queuey_outbox").await;
    let relay = Relay::new(store.pool.clone(), backend.clone()).scope(scope).poll_interval(MOMENT).spawn();
    tokio::join!(notes.until_ended(4), steps.until_ended(5));
    let left = before + 1 - rows().len();
    eventually("the rows are deleted", || async { store.count("queuey_outbox").await == left }).await;
    relay.stop().await;
    until("all jobs have ended", || backend.is_idle(&[Work])).await;
    let (mut notes, steps) = runs.lock().unwrap().clone();
    notes.sort();
    assert_eq!(notes, ["first", "second", "soon", AWKWARD]);
    assert_eq!(steps, Vec::from_iter((0..5).map(|step| (true, step))));
}

#[tokio::test]
async fn the_statement_enqueues_jobs_as_a_plain_query() {
    let statement = match DB::KIND {
        "postgres" => OutboxRow::INSERT_POSTGRES,
        "mysql" => OutboxRow::INSERT_MYSQL,
        _ => OutboxRow::INSERT_SQLITE,
    };
    let store = Store::<DB>::shared().await;
    for commits in [false, true] {
        let mut tx = store.pool.begin().await.unwrap();
        for row in rows() {
            sqlx::query(statement).bind(row.delay_ms).bind(row.envelope).execute(&mut *tx).await.unwrap();
        }
        if commits { tx.commit().await } else { tx.rollback().await }.unwrap();
    }
    check(&store, "").await;
}
