//! A worker of mails, events and a schedule. Its queue is classic, and later releases rename it.
//!
//! This file is also compiled against an earlier release, so it uses only the items of that release.

use std::{
    env,
    fs::File,
    io::{self, Write},
    marker::PhantomData,
    path::Path,
};

use queuey::{BoxError, events::Binding, prelude::*};

/// The variable with the path of the ledger. Its file name selects the queue set.
pub(crate) const LEDGER: &str = "RENAMES_LEDGER";

/// A release of the program.
pub(crate) trait Shop: QueueSet {
    const MAILS: Self;
    /// The routing key of its events on `amq.topic`.
    const BINDINGS: &'static [Binding];
}

macro_rules! shop {
    ($set:ident, $key:literal, ($($keys:tt)*), ($($queue:tt)*)) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
        #[queues($($keys)*)]
        pub(crate) enum $set {
            #[queue($($queue)*)]
            Mails,
        }

        impl Shop for $set {
            const MAILS: Self = $set::Mails;
            const BINDINGS: &'static [Binding] = &[Binding::constant("amq.topic", $key, None)];
        }
    };
}
#[allow(unused_imports, reason = "only the test has further releases")]
pub(crate) use shop;

shop!(BeforeName, "test.name", (prefix = "test.name"), (kind = "classic"));
shop!(BeforePrefix, "test.prefix", (prefix = "test.prefix"), (kind = "classic"));

/// Declares a job with a number for each release. Derived jobs can't be generic.
macro_rules! job {
    ($job:ident, $name:literal, $set:ident => $bindings:expr) => {
        #[derive(Serialize, Deserialize)]
        #[serde(transparent)]
        pub(crate) struct $job<S>(pub(crate) u64, #[serde(skip)] pub(crate) PhantomData<S>);

        impl<$set: Shop> Job for $job<$set> {
            type Queue = $set;
            const NAME: &'static str = $name;
            const QUEUE: $set = $set::MAILS;
            const BINDINGS: &'static [Binding] = $bindings;
        }
    };
}

job!(Mail, "mail", S => &[]);
job!(Welcome, "welcome", S => S::BINDINGS);
job!(Report, "report", S => &[]);

/// Returns a worker that writes the name and the number of each job to the ledger. A report has its due second.
pub(crate) fn worker<S: Shop>(backend: Arc<dyn Backend>, ledger: &Path) -> WorkerBuilder<S> {
    let each_second = Schedule::every(std::time::Duration::from_secs(1)).missed(Missed::All);
    Worker::<S>::builder(backend)
        .control(true)
        .handler(handler(ledger, |job: Mail<S>| job.0))
        .handler(handler(ledger, |job: Welcome<S>| job.0))
        .handler(handler(ledger, |job: Report<S>| job.0))
        .schedule(each_second.job(|tick| Report::<S>(tick.at_ms() / 1_000, PhantomData)))
}

fn handler<J: Job>(ledger: &Path, number: fn(J) -> u64) -> impl JobHandler<Job = J> + use<J> {
    let ledger = File::options().append(true).open(ledger).expect("the ledger exists");
    FnHandler::<J, _>::new(move |job, _| {
        let written = (&ledger).write_all(format!("{} {}\n", J::NAME, number(job)).as_bytes());
        async { Ok(written?) }
    })
}

async fn work<S: Shop>(ledger: &Path) -> Result<(), BoxError> {
    let backend = queuey::connect(&env::var("AMQP_URL")?).await?;
    let closed = tokio::task::spawn_blocking(|| io::read_to_string(io::stdin()));
    worker::<S>(backend, ledger).build().await?.run_until(async { drop(closed.await) }).await?;
    Ok(())
}

/// Runs the release before the rename, until the standard input ends.
#[allow(dead_code, reason = "only the earlier release runs as a process")]
#[tokio::main(flavor = "current_thread")]
async fn main() {
    tracing_subscriber::fmt()
        .with_max_level(tracing_subscriber::filter::LevelFilter::WARN)
        .with_ansi(false)
        .with_writer(io::stderr)
        .init();
    let ledger = env::var(LEDGER).expect("the path of the ledger");
    let result = if ledger.ends_with(BeforeName::Mails.name()) {
        work::<BeforeName>(ledger.as_ref()).await
    } else {
        work::<BeforePrefix>(ledger.as_ref()).await
    };
    if let Err(error) = result {
        eprintln!("{error}");
        std::process::exit(1);
    }
}
