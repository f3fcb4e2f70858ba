//! The conformance suite on the memory backend.

#[macro_use]
mod suite;
mod backend;
mod cases;

/// Runs every case on the paused clock, where waiting takes no time.
macro_rules! in_memory {
    ($($group:ident :: $file:ident $pace:ident { $($case:ident),+ $(,)? })+) => {
        mod memory {
            $(mod $file {
                $(#[tokio::test(start_paused = true)]
                async fn $case() {
                    crate::conformance::$group::$file::$case(queuey_tests::World::memory()).await;
                })+
            })+
        }
    };
}

suite!(in_memory);

#[tokio::test(start_paused = true)]
async fn delayed_jobs_of_all_shards_are_listed_by_due_time_and_follow_a_new_number() {
    use std::time::Duration;

    use queuey::{Backend, Envelope, MemoryBackend};

    let (memory, old) = (MemoryBackend::new(), backend::shards::ordered("listed", 8));
    memory.declare(std::slice::from_ref(&old)).await.unwrap();
    let jobs: Vec<Envelope> = (0..8).map(|key| backend::shards::keyed(&old, &key.to_string(), "")).collect();
    for job in &jobs {
        memory.publish(job, Some(Duration::from_secs(5))).await.unwrap();
    }
    assert_eq!((memory.deferred(&old.name), memory.is_idle(&[&old.name])), (jobs.clone(), false));
    memory.declare(&[old.clone().shards(2)]).await.unwrap();
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_eq!((memory.deferred(&old.name), memory.pending(&old.name)), (vec![], jobs));
}
