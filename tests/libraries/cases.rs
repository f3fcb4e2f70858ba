//! The cases that each library passes on each of its databases. `tests/older-libraries` uses this file too.

use std::{sync::Mutex, time::Duration};

use queuey::{Chain, prelude::*};
use queuey_sqlx::{
    Begun, Error, Group, JobState, Progress, Relay, SignalReceipt, Signals, Store, Unique, UniqueJob,
};
use uuid::Uuid;

use crate::{
    open::{Begin, Open},
    test_database::{self, Db},
    transactions::list_libraries,
};

const HOUR: Duration = Duration::from_secs(3_600);
const AWKWARD: &str = "\0 '' \" \\ {a,b} NULL ? $1 NOW_MS 🦀";

macro_rules! with_each_library {
    ($($name:ident: $db:ident $begin:expr,)+) => {$(
        with_each_library!(@ $name $db $begin;
            only_committed_jobs_run
            each_mode_of_a_unique_key_holds
            a_locked_key_gives_a_further_job
            a_refused_group_leaves_nothing_and_the_next_one_runs
            a_limit_holds_the_surplus
            a_mark_and_a_cursor_commit_with_their_transaction
            a_signal_commits_with_its_transaction
        );
    )+};
    (@ $name:ident $db:ident $begin:expr; $($case:ident)+) => {
        mod $name {
            use super::*;
            $(
                #[tokio::test]
                async fn $case() {
                    super::$case(App::<queuey_sqlx::$db>::new($begin).await).await;
                }
            )+
        }
    };
}

list_libraries!(with_each_library);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "libraries")]
enum Set {
    Work,
}

#[derive(Serialize, Deserialize, Job, queuey::Event)]
#[job(queue = Set::Work, name = "note", tracked, on(exchange = "events", key = "note", declare = "topic"))]
#[event(exchange = "events", key = "note")]
struct Note {
    text: String,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "export", concurrency = 1, unique)]
struct Export(u8);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "review", signal = String)]
struct Review(u8);

fn note(text: &str) -> Note {
    Note { text: text.to_owned() }
}

struct App<DB: Db> {
    database: test_database::Store<DB>,
    backend: Arc<MemoryBackend>,
    store: Store<Set, DB>,
    begin: Begin,
}

impl<DB: Db> App<DB> {
    async fn new(begin: Begin) -> Self {
        let database = test_database::Store::<DB>::without_tables().await;
        let backend = Arc::new(MemoryBackend::new());
        let store = Store::connect(&database.url, backend.clone()).await.unwrap();
        store.stop().await;
        App { database, backend, store, begin }
    }

    async fn begin(&self) -> Box<dyn Open> {
        (self.begin)(&self.database.url).await
    }

    /// Runs all jobs, and returns their sorted texts.
    async fn run(&self) -> Vec<String> {
        let texts = Arc::new(Mutex::new(Vec::new()));
        let handler = FnHandler::<Note, _>::with(texts.clone(), async |texts, job, _| {
            texts.lock().unwrap().push(job.text);
            Ok(())
        });
        self.store
            .run_all(&self.backend, self.store.worker().allow_missing_handlers().handler(handler))
            .await
            .unwrap();
        let mut texts = texts.lock().unwrap().clone();
        texts.sort();
        texts
    }
}

async fn only_committed_jobs_run<DB: Db>(app: App<DB>) {
    for commits in [false, true] {
        let mut tx = app.begin().await;
        app.store.on(&mut *tx.connection()).enqueue(&note(AWKWARD)).await.unwrap();
        tx.connection().script("savepoint own".to_owned()).await.unwrap();
        app.store.on(&mut *tx.connection()).enqueue_group(Group::of(&[note("undone")])).await.unwrap();
        tx.connection().script("rollback to savepoint own".to_owned()).await.unwrap();
        let options = EnqueueOptions::after(HOUR).tag("🦀 '");
        app.store
            .on(&mut *tx.connection())
            .enqueue_many_with(&["a", "b", "c"].map(note), options)
            .await
            .unwrap();
        let chain = Chain::of(&note("d")).then_with(&note("e"), EnqueueOptions::after(HOUR));
        app.store.on(&mut *tx.connection()).enqueue_chain(chain).await.unwrap();
        app.store.on(&mut *tx.connection()).publish(&note("f")).await.unwrap();
        tx.end(commits).await;
    }
    assert_eq!(app.run().await, [AWKWARD, "a", "b", "c", "d", "e", "f"]);
}

async fn each_mode_of_a_unique_key_holds<DB: Db>(app: App<DB>) {
    let keys = [
        ("ended", Unique::key(AWKWARD)),
        ("started", Unique::key(1).until_started()),
        ("period", Unique::key(2).for_(HOUR)),
        ("debounce", Unique::key(3).debounce(HOUR, 2 * HOUR)),
        ("replace", Unique::key(4).replace()),
        ("retries", Unique::key(5).replace_retries()),
        ("released", Unique::key(6)),
    ];
    for round in 0..3 {
        let mut tx = app.begin().await;
        let was_held =
            app.store.on(&mut *tx.connection()).release_unique::<Note>(Unique::key(6)).await.unwrap();
        assert_eq!(was_held, round == 2);
        for (mode, key) in keys.clone() {
            app.store
                .on(&mut *tx.connection())
                .enqueue_unique(&note(&format!("{mode} {round}")), key)
                .await
                .unwrap();
        }
        tx.end(round > 0).await;
    }
    assert_eq!(
        app.run().await,
        [
            "debounce 1",
            "ended 1",
            "period 1",
            "released 1",
            "released 2",
            "replace 2",
            "retries 2",
            "started 1"
        ]
    );
}

async fn a_locked_key_gives_a_further_job<DB: Db>(app: App<DB>) {
    let enqueue = async |priority| {
        let mut tx = app.begin().await;
        let options = EnqueueOptions::now().priority(priority);
        let job = app
            .store
            .on(&mut *tx.connection())
            .enqueue_unique_with(&note("a"), Unique::key(0).until_started(), options)
            .await;
        assert!(matches!(job.unwrap(), UniqueJob::Enqueued(_)));
        tx
    };
    enqueue(0).await.end(true).await;
    let open = enqueue(1).await;
    // On SQLite, an open transaction blocks all writers.
    if DB::KIND != "sqlite" {
        enqueue(1).await.end(true).await;
    }
    open.end(DB::KIND == "sqlite").await;
    assert_eq!(app.run().await, ["a", "a"]);
    if DB::KIND == "postgres" {
        // The holder in the snapshot of a transaction has started.
        enqueue(0).await.end(true).await;
        let mut tx = app.begin().await;
        let snapshot = "set transaction isolation level repeatable read; select from queuey_once";
        tx.connection().script(snapshot.to_owned()).await.unwrap();
        let runs = app.run().await;
        let key = Unique::key(0).until_started();
        app.store.on(&mut *tx.connection()).enqueue_unique(&note("b"), key).await.unwrap();
        tx.end(true).await;
        assert!([runs, app.run().await].concat().contains(&"b".to_owned()));
    }
}

async fn a_refused_group_leaves_nothing_and_the_next_one_runs<DB: Db>(app: App<DB>) {
    let mut tx = app.begin().await;
    let taken = app.store.on(&mut *tx.connection()).enqueue(&note("a")).await.unwrap();
    let faulty =
        Group::new().job(&note("refused")).job_with(&note("refused"), EnqueueOptions::now().job_id(taken));
    let refused = app.store.on(&mut *tx.connection()).enqueue_group(faulty).await.unwrap_err();
    assert!(matches!(refused, Error::Queue(queuey::Error::InvalidOption { .. })), "{refused:?}");
    let group = || Group::new().jobs_from(["b", "c"].map(note)).then(&note("d")).id(Uuid::max());
    app.store.on(&mut *tx.connection()).enqueue_group(group()).await.unwrap();
    assert!(matches!(
        app.store.on(&mut *tx.connection()).enqueue_group(group()).await,
        Err(Error::GroupExists(_))
    ));
    app.store.on(&mut *tx.connection()).enqueue_group(Group::new().then(&note("e"))).await.unwrap();
    tx.end(true).await;
    assert_eq!(app.run().await, ["a", "b", "c", "d", "e"]);
}

async fn a_limit_holds_the_surplus<DB: Db>(app: App<DB>) {
    let mut tx = app.begin().await;
    let ids = app.store.on(&mut *tx.connection()).enqueue_many(&[2, 1, 2].map(Export)).await.unwrap();
    tx.end(true).await;
    assert_eq!(Relay::new(app.store.pool.clone(), app.backend.clone()).run_once().await.unwrap(), 1);
    assert_eq!(app.store.tracker.status::<Export>(ids[1]).await.unwrap().unwrap().state, JobState::Held);
    let worker =
        app.store.worker().allow_missing_handlers().handler(FnHandler::<Export, _>::new(async |_, _| Ok(())));
    assert_eq!(app.store.run_all(&app.backend, worker).await.unwrap().succeeded, 2);
}

async fn a_mark_and_a_cursor_commit_with_their_transaction<DB: Db>(app: App<DB>) {
    let app = Arc::new(app);
    let seen = Arc::new(Mutex::new(Vec::new()));
    let handler = FnHandler::<Note, _>::with((app.clone(), seen.clone()), async |(app, seen), _, ctx| {
        let progress = Progress::of(&ctx);
        let mut tx = app.begin().await;
        let begun = app.store.on(&mut *tx.connection()).begin_once(&ctx).await?;
        seen.lock().unwrap().push((begun, progress.cursor::<String>()?));
        app.store.on(&mut *tx.connection()).save_cursor(&progress, AWKWARD).await?;
        tx.end(ctx.attempt > 1).await;
        if ctx.attempt < 3 { Err(JobError::retry_after(Duration::from_secs(600), "again")) } else { Ok(()) }
    });
    app.store.producer.enqueue(&note("a")).await.unwrap();
    let stats = app
        .store
        .run_all(&app.backend, app.store.worker().allow_missing_handlers().handler(handler))
        .await
        .unwrap();
    assert_eq!((stats.retried, stats.succeeded), (2, 1));
    assert_eq!(
        *seen.lock().unwrap(),
        [(Begun::First, None), (Begun::First, None), (Begun::AlreadyDone, Some(AWKWARD.to_owned()))]
    );
}

async fn a_signal_commits_with_its_transaction<DB: Db>(app: App<DB>) {
    let seen = Arc::new(Mutex::new(Vec::new()));
    let run = async || {
        let handler = FnHandler::<Review, _>::with(seen.clone(), async |seen, _, ctx| {
            let signal = Signals::<Review>::of(&ctx).wait("verdict '?", HOUR).await?;
            seen.lock().unwrap().push(signal);
            Ok(())
        });
        let worker = app.store.worker().allow_missing_handlers().handler(handler);
        app.store.run_all(&app.backend, worker).await.unwrap().succeeded
    };
    let id = app.store.enqueue(&Review(0)).await.unwrap();
    assert_eq!(run().await, 0);
    for (text, commits, receipt, succeeded) in [
        ("undone", false, SignalReceipt::Woken, 0),
        (AWKWARD, true, SignalReceipt::Woken, 1),
        ("late", true, SignalReceipt::AlreadySignalled, 0),
    ] {
        let mut tx = app.begin().await;
        let sent =
            app.store.on(&mut *tx.connection()).signal::<Review>(id, "verdict '?", &text.to_owned()).await;
        tx.end(commits).await;
        assert_eq!((sent.unwrap(), run().await), (receipt, succeeded), "{text}");
    }
    assert_eq!(*seen.lock().unwrap(), [Some(AWKWARD.to_owned())]);
}
