//! Settings of a program's build that change queuey: the crate `log`, aborting panics, and exact JSON numbers.

use super::{SERDE, TinyCrate, dependency};

const MANIFEST: &str = r#"
log = "0.4"
serde_json = { version = "1", features = ["arbitrary_precision"] }
tokio = { version = "1", features = ["macros", "rt"] }

[profile.dev]
panic = "abort"
"#;

const MAIN: &str = r##"
use queuey::{RetryPolicy, prelude::*};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum Set {
    Work,
}

#[derive(Serialize, Deserialize)]
struct Amount {
    euros: f64,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "charge")]
enum Charge {
    Paid,
    Free,
    Refused,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "refund")]
struct Refund {
    #[serde(flatten)]
    amount: Amount,
}

#[derive(Deserialize)]
struct Settings {
    #[serde(flatten)]
    retry: RetryPolicy,
}

struct Printer;

impl log::Log for Printer {
    fn enabled(&self, _: &log::Metadata) -> bool {
        true
    }

    fn log(&self, record: &log::Record) {
        println!("{} {}", record.level(), record.args());
    }

    fn flush(&self) {}
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> queuey::Result<()> {
    log::set_logger(&Printer).unwrap();
    log::set_max_level(log::LevelFilter::Info);

    let policy = r#"{"jitter": 0.2}"#;
    println!("plain {:?}", serde_json::from_str::<RetryPolicy>(policy).map(|policy| policy.jitter));
    println!("flattened {:?}", serde_json::from_str::<Settings>(policy).map(|settings| settings.retry.jitter));

    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Set>::new(backend.clone()).await?;
    println!("refused {}", producer.enqueue(&Refund { amount: Amount { euros: 0.5 } }).await.unwrap_err());

    for job in [Charge::Paid, Charge::Free, Charge::Refused] {
        producer.enqueue(&job).await?;
    }
    // The records of all outcomes follow a call of `blocking`.
    let handler = FnHandler::<Charge, _>::new(async |job, ctx: JobContext| match ctx.blocking(|_| job).await {
        Charge::Paid => Ok(()),
        Charge::Free => Err(JobError::discard_msg("no amount")),
        Charge::Refused => Err(JobError::fatal_msg("no card")),
    });
    let builder = Worker::<Set>::builder(backend).handler(handler).concurrency(1);
    let worker = builder.allow_missing_handlers().build().await?;
    let handle = worker.handle();
    let is_dead = async {
        while handle.stats().dead.is_empty() {
            tokio::task::yield_now().await;
        }
    };
    worker.run_until(is_dead).await.map(drop)
}
"##;

/// These settings build queuey and all its dependencies again.
#[test]
#[ignore = "long: scripts/test --all"]
fn a_program_with_log_aborting_panics_and_exact_numbers_gets_its_records_and_advice() {
    let manifest = format!("[dependencies]\n{}{SERDE}{MANIFEST}", dependency("queuey", "queuey", ""));
    let tiny = TinyCrate::new("settings").package("settings", 2024, &manifest).file("src/main.rs", MAIN);
    let printed = tiny.cargo(&["run", "--quiet"]).clean();
    let expected = [
        &["ERROR", "no card", "job_id="][..],
        &["INFO", "job succeeded", "job_id=", "job_type="],
        &["INFO", "job discarded", "no amount", "job_id="],
        &["WARN", r#"`panic = "abort"`"#],
        &["plain Ok(Proportional(0.2))"],
        &["flattened Ok(Proportional(0.2))"],
        &["refused", "`arbitrary_precision`"],
    ];
    let count =
        |words: &[&str]| printed.lines().filter(|line| words.iter().all(|it| line.contains(it))).count();
    assert_eq!(expected.map(count), [1; 7], "{printed}");
    assert_eq!(count(&["job started", "job_id="]), 3, "{printed}");
}
