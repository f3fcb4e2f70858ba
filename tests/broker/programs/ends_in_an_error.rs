//! A program whose `main` returns the error that its first argument selects. The second argument, if any, is
//! a broker URL. The error and the log, filtered by `RUST_LOG`, go to stderr.

use std::time::Duration;

use queuey::prelude::*;
use queuey_broker_tests::queue_set;

queue_set!(Set { Work });

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "work")]
struct Task {
    /// Serialized as a string but deserialized as a number, so that serde's error quotes the value.
    #[serde(deserialize_with = "number")]
    secret: String,
    weight: f64,
}

fn number<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    u32::deserialize(deserializer).map(|number| number.to_string())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> queuey::Result<()> {
    let filter = tracing_subscriber::EnvFilter::from_default_env();
    tracing_subscriber::fmt().with_writer(std::io::stderr).with_env_filter(filter).init();
    let backend: Arc<dyn Backend> = Arc::new(MemoryBackend::new());
    let worker = Worker::<Set>::builder(backend.clone());
    let ok = FnHandler::<Task, _>::new(async |_job, _ctx| Ok(()));
    let mut arguments = std::env::args().skip(1);
    match arguments.next().as_deref() {
        Some("no handler") => drop(worker.build().await?),
        Some("two mistakes") => {
            let month = RetryPolicy::fixed(2, Duration::from_secs(30 * 86_400));
            drop(worker.handler(ok).concurrency(0).retry_override(Set::Work, month).build().await?);
        }
        Some("no broker") => {
            let url = arguments.next().expect("the address of a broker");
            drop(queuey::connect(&url).await?);
        }
        Some("no way back") => {
            let job = Task { secret: "hunter2".into(), weight: f64::NAN };
            Producer::<Set>::new(backend).await?.enqueue(&job).await?;
        }
        other => panic!("no such error: {other:?}"),
    }
    Ok(())
}
