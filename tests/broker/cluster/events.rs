//! Forty subscriptions get events with reused ids, while nodes and workers fail and a deploy adds a routing key.

use std::{
    collections::{HashMap, HashSet},
    sync::{
        Mutex,
        atomic::{AtomicBool, AtomicU32, Ordering::SeqCst},
    },
};

use futures_util::future::join_all;
use queuey::{Event, events::Binding, prelude::*};
use queuey_broker_tests::{Cluster, Proxy, Running, queue_set, until};
use tokio::time::sleep;
use uuid::Uuid;

use crate::SECOND;

const NAMES: [&str; 40] = [
    "s0", "s1", "s2", "s3", "s4", "s5", "s6", "s7", "s8", "s9", "s10", "s11", "s12", "s13", "s14", "s15",
    "s16", "s17", "s18", "s19", "s20", "s21", "s22", "s23", "s24", "s25", "s26", "s27", "s28", "s29", "s30",
    "s31", "s32", "s33", "s34", "s35", "s36", "s37", "s38", "s39",
];

const KEYS: u32 = 10;

/// Number of the publishes, each of which reaches all subscriptions.
const EVENTS: u32 = 250;

const BINDINGS: &[Binding] = &[
    Binding::constant("amq.topic", "user.created", None),
    Binding::constant("amq.topic", "user.deleted", None),
];

queue_set!(Set { Work: |queue| QueueConfig::new(queue.name).shards(4) });

#[derive(Serialize, Event)]
#[event(exchange = "amq.topic", key = "user.{action}")]
struct Changed {
    action: &'static str,
    number: u32,
}

#[derive(Serialize, Deserialize)]
struct Subscriber<const INDEX: usize, const IS_NEW: bool> {
    action: String,
    number: u32,
}

impl<const INDEX: usize, const IS_NEW: bool> Job for Subscriber<INDEX, IS_NEW> {
    type Queue = Set;
    const NAME: &'static str = NAMES[INDEX];
    const QUEUE: Set = Set::Work;
    const HAS_ORDER_KEY: bool = true;
    const BINDINGS: &'static [Binding] = if IS_NEW { BINDINGS } else { BINDINGS.split_at(1).0 };

    fn order_key(job: &Self) -> Option<String> {
        Some(format!("{INDEX}/{}", job.number % KEYS))
    }
}

/// The runs, each with its subscription, its number and its job's id, and the number of deletions in the old release.
#[derive(Default)]
struct Ledger {
    runs: Mutex<Vec<(usize, u32, Uuid)>>,
    foreign: AtomicU32,
}

fn subscribe<const INDEX: usize, const IS_NEW: bool>(
    builder: WorkerBuilder<Set>,
    ledger: &Arc<Ledger>,
) -> WorkerBuilder<Set> {
    let ledger = ledger.clone();
    builder.handler(FnHandler::<Subscriber<INDEX, IS_NEW>, _>::new(
        move |job: Subscriber<INDEX, IS_NEW>, ctx: JobContext| {
            ledger.foreign.fetch_add(u32::from(!IS_NEW && job.action == "deleted"), SeqCst);
            ledger.runs.lock().unwrap().push((INDEX, job.number, ctx.job_id));
            std::future::ready(JobResult::Ok(()))
        },
    ))
}

async fn start<const IS_NEW: bool>(url: &str, ledger: &Arc<Ledger>) -> (Proxy, Running) {
    let proxy = Proxy::start(url).await;
    let mut builder =
        Worker::<Set>::builder(queuey::connect(proxy.url()).await.unwrap()).close_backend_on_shutdown(true);
    macro_rules! subscribe {
        ($($index:literal)*) => { $(builder = subscribe::<$index, IS_NEW>(builder, ledger);)* };
    }
    subscribe!(0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23 24 25 26 27 28 29 30 31 32 33 34 35 36 37 38 39);
    (proxy, Running::start(builder).await)
}

async fn kill((proxy, worker): (Proxy, Running)) {
    proxy.refuse_new().await;
    proxy.cut();
    worker.cut_off().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_event_runs_in_order_and_in_a_release_that_knows_its_key() {
    let (cluster, ledger) = (Cluster::start().await, Arc::<Ledger>::default());
    cluster.set_failover_policy().await;
    let [one, two, three] = cluster.members() else { panic!("no three nodes") };
    let (first, second) =
        (start::<false>(one.url(), &ledger).await, start::<false>(two.url(), &ledger).await);
    let producer = Producer::<Set>::new(queuey::connect(two.url()).await.unwrap()).await.unwrap();
    let (has_deletions, allowed) = (AtomicBool::new(false), AtomicU32::new(0));
    let publish = async |key: u32| {
        for number in (key..EVENTS).step_by(KEYS as usize) {
            while number >= allowed.load(SeqCst) {
                sleep(SECOND / 20).await;
            }
            let action = if has_deletions.load(SeqCst) && number % 3 == 0 { "deleted" } else { "created" };
            let options = || EnqueueOptions::now().job_id(Uuid::from_u128(u128::from(key) + 1));
            while producer.publish_with(&Changed { action, number }, options()).await.is_err() {
                sleep(SECOND / 5).await;
            }
        }
    };
    // Each fault strikes while the next fifth of the events is on its way.
    let release_events = async || {
        let before = ledger.runs.lock().unwrap().len();
        allowed.fetch_add(EVENTS / 5, SeqCst);
        until("further events run", || ledger.runs.lock().unwrap().len() > before + 100).await;
    };
    let faults = async {
        release_events().await;
        kill(first).await;
        let third = start::<true>(three.url(), &ledger).await;
        has_deletions.store(true, SeqCst);
        release_events().await;
        one.kill9().await;
        release_events().await;
        one.restart().await;
        let fourth = start::<true>(one.url(), &ledger).await;
        release_events().await;
        kill(third).await;
        release_events().await;
        second.1.stop().await;
        fourth
    };
    let (_, (_proxy, last)) = tokio::join!(join_all((0..KEYS).map(publish)), faults);
    let distinct =
        || HashSet::<_>::from_iter(ledger.runs.lock().unwrap().iter().map(|run| (run.0, run.1))).len();
    for part in 1..=10 {
        until("all events run", || distinct() * 10 >= part * NAMES.len() * EVENTS as usize).await;
    }
    last.stop().await;

    let (runs, mut next) = (ledger.runs.lock().unwrap(), HashMap::new());
    for &(index, number, _) in runs.iter() {
        let next = next.entry((index, number % KEYS)).or_insert(number % KEYS);
        assert!(number <= *next, "event {number} of subscription {index} ran before event {next}");
        *next += if number == *next { KEYS } else { 0 };
    }
    println!("{} events ran {} times", NAMES.len() * EVENTS as usize, runs.len());
    assert_eq!(HashSet::<_>::from_iter(runs.iter().map(|run| run.2)).len(), NAMES.len() * EVENTS as usize);
    assert_eq!(ledger.foreign.load(SeqCst), 0);
}
