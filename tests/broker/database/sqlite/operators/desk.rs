//! An application with a store and the defaults, whose jobs do what their payloads say.

use std::sync::{
    Mutex,
    atomic::{AtomicBool, Ordering::SeqCst},
};

use queuey::{prelude::*, status::JobState};
use queuey_broker_tests::{Node, Running, eventually, until};
use serde_json::Value;
use sqlx::Sqlite;
use uuid::Uuid;

use crate::{
    command_line::{Cli, HOSTILE, Ran, Service},
    jobs::HOUR,
    test_database::Store,
};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "desk")]
pub(super) enum Desks {
    Calls,
}

/// The result of a job until the application is repaired.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(super) enum Does {
    Succeed,
    Fail,
    Defer,
    Die,
    PauseKey,
    Hang,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Desks::Calls, name = "call", tracked)]
pub(super) struct Call {
    pub(super) does: Does,
    #[serde(default)]
    pub(super) card: String,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Desks::Calls, name = "note")]
pub(super) struct Note(pub(super) Does);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Desks::Calls, name = "hook", tracked, rate = "100/s", rate_by = host)]
pub(super) struct Hook {
    pub(super) does: Does,
    pub(super) host: String,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Desks::Calls, name = "import", concurrency = 1, concurrency_by = customer)]
pub(super) struct Import {
    pub(super) does: Does,
    pub(super) customer: String,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Desks::Calls, name = "round")]
struct Round {
    calls: Vec<Call>,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Desks::Calls, name = "digest", unique)]
struct Digest;

pub(super) fn call(does: Does) -> Call {
    Call { does, card: "s3cret".to_owned() }
}

#[derive(Default)]
struct Ledger {
    is_repaired: AtomicBool,
    succeeded: Mutex<Vec<Uuid>>,
}

pub(super) struct Desk {
    pub(super) store: queuey_sqlx::Store<Desks, Sqlite>,
    pub(super) database: Store<Sqlite>,
    pub(super) node: Node,
    cli: Cli,
    ledger: Arc<Ledger>,
}

impl Desk {
    pub(super) async fn open() -> Self {
        let node = Node::options().management().start().await;
        let database = Store::<Sqlite>::shared().await;
        let backend = queuey::connect(node.url()).await.unwrap();
        let store = queuey_sqlx::Store::start(database.pool.clone(), backend).await.unwrap();
        let cli = Cli { broker: Some(node.url().to_owned()), ..Cli::new(&database.url) };
        Desk { store, database, node, cli, ledger: Arc::default() }
    }

    pub(super) async fn worker(&self) -> Running {
        Running::start(self.builder()).await
    }

    pub(super) fn builder(&self) -> WorkerBuilder<Desks> {
        let ledger = || self.ledger.clone();
        self.store
            .worker()
            .control(true)
            .handler(FnHandler::<Call, _>::with(ledger(), |ledger, job, ctx| handle(ledger, job.does, ctx)))
            .handler(FnHandler::<Note, _>::with(ledger(), |ledger, job, ctx| handle(ledger, job.0, ctx)))
            .handler(FnHandler::<Hook, _>::with(ledger(), |ledger, job, ctx| handle(ledger, job.does, ctx)))
            .handler(FnHandler::<Import, _>::with(ledger(), |ledger, job, ctx| handle(ledger, job.does, ctx)))
            .handler(FnHandler::<Round, _>::new(async |_, _| Ok(())))
            .handler(FnHandler::<Digest, _>::new(async |_, _| Ok(())))
    }

    /// Enqueues a tracked job, and waits until it has this state.
    pub(super) async fn add(&self, job: &impl Job<Queue = Desks>, state: JobState) -> Uuid {
        let id = self.store.producer.enqueue(job).await.unwrap();
        self.reaches(id, state).await;
        id
    }

    pub(super) async fn reaches(&self, id: Uuid, state: JobState) {
        eventually(state.as_str(), async || self.status(id).await["state"] == state.as_str()).await;
    }

    pub(super) async fn status(&self, id: Uuid) -> Value {
        let tables = queuey_sqlx::Tables::new(self.database.pool.clone());
        serde_json::to_value(queuey::outbox::OutboxTables::job_status(&tables, id).await.unwrap()).unwrap()
    }

    pub(super) fn repair(&self) {
        self.ledger.is_repaired.store(true, SeqCst);
    }

    /// Waits for these jobs, and checks that no other has succeeded since the last call.
    pub(super) async fn succeeds(&self, ids: &[Uuid]) {
        until("the jobs succeed", || self.ledger.succeeded.lock().unwrap().len() >= ids.len()).await;
        let succeeded = std::mem::take(&mut *self.ledger.succeeded.lock().unwrap());
        assert!(succeeded.len() == ids.len() && ids.iter().all(|id| succeeded.contains(id)), "{succeeded:?}");
    }

    pub(super) async fn run(&self, arguments: &str, code: i32) -> Ran {
        self.cli.run(&self.with_api(arguments), code).await
    }

    pub(super) async fn json(&self, arguments: &str, code: i32) -> Vec<Value> {
        self.cli.json(&self.with_api(arguments), code).await
    }

    pub(super) fn command(&self, arguments: &str) -> std::process::Command {
        self.cli.command(&self.with_api(arguments))
    }

    pub(super) fn dashboard(&self, options: &str) -> (Service, String) {
        let (server, report) =
            Service::start(&self.cli, &self.with_api(&format!("dashboard --listen 127.0.0.1:0{options}")));
        (server, queuey_broker_tests::dashboard_url(&report))
    }

    fn with_api(&self, arguments: &str) -> String {
        format!("{arguments} --mgmt-url {}", self.node.management_url())
    }
}

async fn handle(ledger: Arc<Ledger>, does: Does, ctx: JobContext) -> JobResult {
    match does {
        _ if ledger.is_repaired.load(SeqCst) => {}
        Does::Succeed => {}
        Does::Fail => {
            let url = "https://example.com/".repeat(20);
            return Err(JobError::retry_after(HOUR, format!("{HOSTILE} {url}: Connection refused")));
        }
        Does::Defer => return Err(JobError::deferred_msg(HOUR, "the report is not ready")),
        Does::Die => return Err(JobError::fatal_msg("the old bug")),
        Does::PauseKey => return Err(JobError::key_limited(HOUR, "status 429")),
        Does::Hang => _ = ctx.cancelled().await,
    }
    ledger.succeeded.lock().unwrap().push(ctx.job_id);
    Ok(())
}
