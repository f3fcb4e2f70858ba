//! Handlers that block their thread.

use std::time::Duration;

use queuey_tests::{Running, captured, queue_set};

use crate::fixtures::*;

#[tokio::test]
async fn a_handler_that_blocks_the_runtime_is_named_in_the_log() {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "blocker")]
    struct Blocker;
    let (log, _guard) = captured();
    let backend = Arc::new(MemoryBackend::new());
    Producer::<Set>::new(backend.clone()).await.unwrap().enqueue(&Blocker).await.unwrap();
    let handler = FnHandler::<Blocker, _>::new(async |_, _| {
        std::thread::sleep(Duration::from_millis(1_100));
        Ok(())
    });
    let worker = Running::start(Worker::<Set>::builder(backend).handler(handler)).await;
    worker.until_ended(1).await;
    worker.stop().await;
    assert_eq!(log.lines_with(&["blocked the runtime", "blocker", "took="]), 1, "{}", log.text());
}
