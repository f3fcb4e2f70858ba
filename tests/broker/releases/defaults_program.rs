//! A worker with a relay, or a client, of a program that 0.1.1 runs without the key `defaults`. It has the environment
//! variables and the ledger of `program.rs`, but its queues have fixed names.
//!
//! This file is also compiled against 0.1.1. The attributes under `cfg_attr(test, …)` apply only to this checkout: they
//! are the steps that the compiler and the start of 0.2 ask for.

use std::{
    env, fs, io,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use queuey::{
    BoxError,
    ops::{DeadLetters, Filter},
    prelude::*,
};
use queuey_sqlx::Store;
use sqlx::{PgPool, Postgres};
use tokio::{runtime::Builder, task::spawn_blocking};

use crate::program::{DATABASE, FIRST_JOB, LEDGER, record, variable};

/// Delay of a delayed job and of a retry. It usually outlasts a change of the workers.
pub(crate) const DELAY: Duration = Duration::from_secs(4);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "shop")]
enum Shop {
    #[cfg_attr(test, queue(kind = "classic"))]
    #[queue(retry(max_attempts = 100, backoff = "fixed", delay = "4s"))]
    Mails,
    #[cfg_attr(test, queue(kind = "classic"))]
    Reports,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails)]
#[cfg_attr(test, job(name = "defaults_program_7108741a::Mail"))]
enum Mail {
    /// A job that must not run before this time.
    NotBefore(SystemTime),
    /// A job that fails at least once, and until the ledger has the end of this stage.
    Retry(usize),
    Fatal,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "signup")]
#[job(on(exchange = "users", key = "created", declare = "topic"))]
struct Signup {
    id: String,
}

/// A scheduled run, with its due time in Unix seconds.
#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Reports)]
#[cfg_attr(test, job(name = "defaults_program_7108741a::Report"))]
struct Report(u64);

async fn mail(job: Mail, ctx: JobContext) -> JobResult {
    let has_ended =
        |stage| fs::read_to_string(variable(LEDGER)).map(|it| it.contains(&format!("ended {stage}\n")));
    match job {
        Mail::NotBefore(due) if SystemTime::now() < due => record(&format!("early {}", ctx.job_id)),
        Mail::Retry(stage) if ctx.attempt == 1 || !has_ended(stage)? => {
            return Err(JobError::retryable_msg("as planned"));
        }
        _ => {}
    }
    record(&format!("ran {}", ctx.job_id));
    if matches!(job, Mail::Fatal) { Err(JobError::fatal_msg("as planned")) } else { Ok(()) }
}

async fn signup(Signup { id }: Signup, _: JobContext) -> JobResult {
    record(&format!("ran {id}"));
    Ok(())
}

async fn report(Report(due): Report, _: JobContext) -> JobResult {
    record(&format!("scheduled {due}"));
    Ok(())
}

pub(crate) fn unix_seconds(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).expect("the clock is set").as_secs()
}

async fn work(store: Store<Shop, Postgres>) -> Result<(), BoxError> {
    let closed = spawn_blocking(|| io::read_to_string(io::stdin()));
    let schedule = Schedule::every(Duration::from_secs(1)).missed(Missed::All);
    let builder = store
        .worker()
        .handler(FnHandler::<Mail, _>::new(mail))
        .handler(FnHandler::<Signup, _>::new(signup))
        .handler(FnHandler::<Report, _>::new(report))
        .schedule(schedule.job(|due| Report(unix_seconds(due.at()))));
    builder.build().await?.run_until(async { drop(closed.await) }).await?;
    store.stop().await;
    Ok(())
}

/// Enqueues a job of this kind, and returns its id.
async fn enqueue(store: &Store<Shop, Postgres>, kind: &str, stage: usize) -> Result<String, BoxError> {
    let ready = Mail::NotBefore(UNIX_EPOCH);
    // A saved due time has whole milliseconds.
    let delayed = Mail::NotBefore(SystemTime::now() + DELAY - Duration::from_millis(2));
    let (job, options) = match kind.trim_end_matches("-row") {
        "ready" => (ready, EnqueueOptions::now()),
        "delayed" => (delayed, EnqueueOptions::after(DELAY)),
        "retrying" => (Mail::Retry(stage), EnqueueOptions::now()),
        "dead" => (Mail::Fatal, EnqueueOptions::now()),
        _ => return Err(format!("unknown kind {kind}").into()),
    };
    if !kind.ends_with("-row") {
        return Ok(store.producer.enqueue_with(&job, options).await?.to_string());
    }
    let mut tx = store.pool.begin().await?;
    let id = store.on(&mut tx).enqueue_with(&job, options).await?;
    tx.commit().await?;
    Ok(id.to_string())
}

async fn run() -> Result<(), BoxError> {
    let pool = PgPool::connect(&variable(DATABASE)).await?;
    let backend = queuey::connect(&variable("AMQP_URL")).await?;
    if env::var_os(FIRST_JOB).is_none() {
        return work(Store::start(pool, backend).await?).await;
    }
    let store = Store::without_relay(pool, backend.clone()).await?;
    // A command is the kind of a job and the number of its stage, or else asks for the dead letters.
    while let Some(command) = spawn_blocking(|| io::stdin().lines().next()).await?.transpose()? {
        if let Some((kind, stage)) = command.split_once(' ') {
            record(&format!("enqueued {kind} {}", enqueue(&store, kind, stage.parse()?).await?));
        } else {
            let letters = DeadLetters::open(&backend, Shop::Mails.name()).await?;
            let mut scan = letters.scan(Filter::new(), 1_000).await?;
            while let Some(letter) = scan.next().await? {
                record(&format!("listed {} {}", letter.cause, letter.id.unwrap_or_default()));
            }
            scan.end().await;
        }
        record("done");
    }
    Ok(())
}

pub(crate) fn main() {
    tracing_subscriber::fmt().with_ansi(false).with_writer(io::stderr).init();
    let runtime = Builder::new_current_thread().enable_all().build().expect("a runtime");
    let result = runtime.block_on(run());
    // After an error, a thread still waits for the standard input.
    runtime.shutdown_background();
    result.expect("the program runs to its end");
}
