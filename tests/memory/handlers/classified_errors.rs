//! An application's own error type, with `classify_error!`.

use std::time::Duration;

use anyhow::anyhow;
use queuey::testing::drain;
use queuey_tests::queue_set;

use crate::fixtures::*;

#[derive(Debug, Clone, Copy, thiserror::Error, Serialize, Deserialize)]
#[error("{self:?}")]
enum ShopError {
    Invalid,
    Closed,
    Gone,
    Down,
}

const ALL: [ShopError; 4] = [ShopError::Invalid, ShopError::Closed, ShopError::Gone, ShopError::Down];

fn kind_of(error: &ShopError) -> JobErrorKind {
    match error {
        ShopError::Invalid => JobErrorKind::Fatal,
        ShopError::Closed => JobErrorKind::Deferred(Duration::from_secs(60)),
        ShopError::Gone => JobErrorKind::Discard,
        ShopError::Down => JobErrorKind::Retryable,
    }
}

queuey::classify_error!(ShopError, kind_of);

#[derive(Debug, thiserror::Error)]
#[error("cannot ship")]
struct Outer(#[source] ShopError);

#[test]
fn a_classified_error_keeps_its_kind_in_each_wrapper() {
    for error in ALL {
        let converted = [
            JobError::from(error),
            JobError::from(Outer(error)),
            JobError::from_any(queuey::BoxError::from(error)),
            JobError::from_any(anyhow!(error)),
            JobError::from_any(anyhow!(Outer(error)).context("context")),
            JobError::from_any(anyhow!("cause").context(error)),
            JobError::from_any(anyhow::Error::from(JobError::from(error))),
            JobError::from_any(eyre::Report::from(error)),
            JobError::from_any(eyre::Report::from(JobError::from(error)).wrap_err("context")),
        ];
        assert_eq!(converted.map(|converted| converted.kind()), [kind_of(&error); 9]);
        assert!(JobError::fatal(error).is_fatal());
        assert!(JobError::from_any(anyhow!(error).context(Fatal::new("x"))).is_fatal());
    }
}

#[tokio::test(start_paused = true)]
async fn a_worker_obeys_a_classified_error() {
    queue_set!(Set { Work: |queue| queue.retry(RetryPolicy::exponential(3)) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "ship")]
    struct Ship(ShopError);
    #[handler]
    async fn ship(Ship(error): Ship, ctx: JobContext) -> anyhow::Result<()> {
        if ctx.attempt + ctx.deferrals == 1 { Err(error.into()) } else { Ok(()) }
    }
    let backend = Arc::new(MemoryBackend::new());
    Producer::<Set>::new(backend.clone()).await.unwrap().try_enqueue_many(&ALL.map(Ship)).await.unwrap();
    let worker = Worker::<Set>::builder(backend.clone()).discover_handlers().build().await.unwrap();
    let stats = drain(&backend, worker).await.unwrap();
    assert_eq!([stats.dead_total(), stats.deferred, stats.discarded, stats.retried], [1; 4]);
}
