#![deny(warnings)]

use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum Set {
    #[queue(retry(max_attempts = 2, backoff = "fixed", delay = "1h"))]
    Work,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "plain")]
struct Plain;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "asked", answer = u8)]
struct Asked;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "batched")]
struct Batched;

#[handler]
async fn plain(_: Plain) -> Result<(), AppError> {
    work()
}

#[handler]
async fn asked(_: Asked) -> Result<u8, AppError> {
    work().map(|()| 1)
}

const SIZE: usize = 10;

#[handler(batch = SIZE)]
async fn batched(_: queuey::JobBatch<Batched>) -> Result<(), AppError> {
    work()
}

struct AppError(anyhow::Error);

impl<E: Into<anyhow::Error>> From<E> for AppError {
    fn from(error: E) -> Self {
        AppError(error.into())
    }
}

impl From<AppError> for queuey::BoxError {
    fn from(error: AppError) -> Self {
        error.0.into()
    }
}

fn work() -> Result<(), AppError> {
    Err(Fatal::new(AppError::from(std::fmt::Error)))?
}

queuey::classify_error!(std::io::Error, |_| JobErrorKind::Discard);

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    producer.batch().job(&Plain).job(&Asked).job(&Batched).try_enqueue().await.unwrap();
    let worker = Worker::<Set>::builder(backend.clone()).discover_handlers().build().await.unwrap();
    tokio::spawn(worker.run());
    let all_are_fatal = async {
        while backend.dead_letters(Set::Work).len() < 3 {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(std::time::Duration::from_secs(60), all_are_fatal).await.unwrap();
    assert_eq!(JobError::from_any(AppError::from(std::fmt::Error)).kind(), JobErrorKind::Retryable);

    let classified = anyhow::Error::new(std::io::Error::other("gone"));
    let boxed = classified.reallocate_into_boxed_dyn_error_without_backtrace();
    assert_eq!(JobError::from_any(boxed).kind(), JobErrorKind::Discard);
}
