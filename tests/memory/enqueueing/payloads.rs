//! Payloads that are unreadable, too large or imprecise.

use crate::fixtures::scripted_backend::*;

queue_set!(Set { Work });

/// `enqueue` must reject a job that can't be deserialized again.
#[tokio::test(start_paused = true)]
async fn an_internally_tagged_map_with_number_keys_is_refused() {
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "tagged")]
    #[serde(tag = "kind")]
    enum Tagged {
        Counts { by_id: std::collections::HashMap<u64, u32> },
    }
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    let refused = producer.enqueue(&Tagged::Counts { by_id: [(7, 1)].into() }).await;
    assert!(matches!(refused, Err(Error::Serde { .. })), "{refused:?}");
    assert!(backend.pending(Set::Work.name()).is_empty());
}

/// The memory backend enforces a size limit like a broker.
#[tokio::test(start_paused = true)]
async fn a_message_too_large_by_its_metadata_is_refused() {
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "payloads-1")]
    struct Task;
    let backend = Arc::new(MemoryBackend::new());
    let p = Producer::<Set>::new(backend.clone()).await.unwrap();
    let big = "x".repeat(17 * 1024 * 1024);
    let r = p.enqueue_with(&Task, EnqueueOptions::now().metadata("k", big)).await;
    assert!(matches!(r, Err(Error::TooLarge { .. })), "{r:?}");
}

#[test]
fn the_error_for_a_large_message_names_base64() {
    let text = Error::TooLarge { size: 2, limit: 1 }.to_string();
    assert!(text.contains("`Vec<u8>`") && text.contains("base64"), "{text}");
}

#[tokio::test]
async fn floats_come_back_as_they_were_sent() {
    #[derive(Serialize, Deserialize, Job, PartialEq, Debug)]
    #[job(queue = Set::Work, name = "payloads-5")]
    struct Task {
        x: f64,
    }
    let mut wrong = 0;
    for _ in 0..100_000 {
        let x = fastrand::f64() * 1000.0;
        let job = Task { x };
        let Ok(e) = Envelope::new(&job) else { continue };
        if e.decode::<Task>().unwrap() != job {
            if wrong == 0 {
                println!("{job:?} {} {:?}", e.payload, e.decode::<Task>().unwrap());
            }
            wrong += 1;
        }
    }
    assert_eq!(wrong, 0, "of 100000 random floats");
}

#[tokio::test(start_paused = true)]
async fn empty_job_type_is_a_dead_letter() {
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "payloads-7")]
    struct Task;
    let backend = MemoryBackend::new();
    let _p = Producer::<Set>::new(Arc::new(backend.clone())).await.unwrap();
    let nameless = Envelope::raw("", Set::Work.name(), Default::default());
    backend.publish_bytes(Set::Work, nameless.to_bytes()).unwrap();
    let worker =
        Running::start(
            Worker::<Set>::builder(Arc::new(backend.clone()))
                .handler(FnHandler::<Task, _>::new(async |_, _| Ok(()))),
        )
        .await;
    worker.until_ended(1).await;
    assert_eq!(worker.stats().dead["no-handler"], 1);
    worker.stop().await;
}
