//! The move of events to their jobs, while workers are killed, cut off, frozen and stopped.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Mutex,
    time::Duration,
};

use fastrand::Rng;
use queuey::{events::Message, prelude::*};
use queuey_tests::{Hooked, Running, is_long, queue_set};
use tokio::time::sleep;
use uuid::Uuid;

use crate::{
    link::{Link, Watched},
    scenario::{Fault, pick},
};

const KEYS: u32 = 16;

queue_set!(Set {
    Work: |queue| queue.kind(QueueKind::Quorum).shards(2).prefetch(64).redelivery_limit(1_000)
});

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "book", key = account, on(exchange = "amq.topic", key = "booked"))]
struct Book {
    account: u32,
    number: u32,
}

type Runs = Arc<Mutex<Vec<(u32, Uuid)>>>;

async fn start(broker: &MemoryBackend, runs: &Runs, random: &mut Rng) -> (Link, Running) {
    let round_trip = Duration::from_millis(pick(random, &[2, 20, 100]));
    let link = Link::new(broker.clone(), 0, Watched::new(0), round_trip);
    let handler = FnHandler::<Book, _>::with(runs.clone(), async |runs: Runs, job, ctx: JobContext| {
        runs.lock().unwrap().push((job.number, ctx.job_id));
        Ok(())
    });
    (link.clone(), Running::start(Worker::<Set>::builder(Arc::new(Hooked(link))).handler(handler)).await)
}

/// Publishes `count` events in 20 bursts, with a fault during each. Returns the runs.
async fn run(seed: u64, count: u32) -> Vec<(u32, Uuid)> {
    let (broker, runs, random) = (MemoryBackend::new(), Runs::default(), &mut Rng::with_seed(seed));
    let mut workers = vec![start(&broker, &runs, random).await, start(&broker, &runs, random).await];
    for burst in 0..20 {
        for number in burst * count / 20..(burst + 1) * count / 20 {
            let body = serde_json::to_vec(&Book { account: number % KEYS, number }).unwrap();
            let mut event = Message::new("amq.topic", "booked", body);
            event.message_id = Some(number.to_string());
            broker.publish_message(&event).unwrap();
        }
        sleep(Duration::from_millis(random.u64(..120))).await;
        let faults = [Fault::Kill, Fault::Cut, Fault::HalfOpen { ms: 2_000 }, Fault::Freeze { ms: 8_000 }];
        let (link, worker) = workers.swap_remove(random.usize(..2));
        if random.u8(..5) == 0 {
            worker.stop().await;
        } else {
            link.suffer(pick(random, &faults)).await;
            sleep(Duration::from_millis(random.u64(..500))).await;
            link.suffer(Fault::Kill).await;
            worker.cut_off().await;
        }
        workers.push(start(&broker, &runs, random).await);
        sleep(Duration::from_secs(3)).await;
    }
    for _ in 0..600 {
        sleep(Duration::from_secs(u64::from(!broker.is_idle(&[Set::Work])))).await;
    }
    runs.lock().unwrap().clone()
}

#[tokio::test(start_paused = true)]
async fn events_are_never_lost_and_keep_their_ids_and_their_order() {
    let (seeds, count) = if is_long() { (0..10, 10_000) } else { (0..3, 600) };
    let mut repeated = 0;
    for seed in seeds {
        let (runs, mut seen, mut latest) = (run(seed, count).await, BTreeSet::new(), BTreeMap::new());
        for (number, _) in runs.iter().filter(|(number, _)| seen.insert(*number)) {
            let previous = latest.insert(number % KEYS, *number);
            assert_eq!(previous, number.checked_sub(KEYS), "seed {seed}: event {number} is out of order");
        }
        assert_eq!(
            (seen.len(), BTreeSet::from_iter(&runs).len()),
            (count as usize, count as usize),
            "seed {seed}"
        );
        repeated += runs.len() - seen.len();
    }
    assert!(repeated > 0, "no fault has met an event");
}
