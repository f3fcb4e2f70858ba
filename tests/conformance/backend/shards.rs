//! The ways of a job into its shard, other than a plain publish.

use queuey::queue_settings::QueueKind;
use queuey_tests::eventually;

use super::*;

const DELAY: Duration = Duration::from_secs(1);

pub(crate) fn ordered(case: &str, shards: u16) -> QueueConfig {
    queue(case).kind(QueueKind::Quorum).shards(shards)
}

/// Builds an envelope with a key, for the number of shards of `config`.
pub(crate) fn keyed(config: &QueueConfig, key: &str, label: &str) -> Envelope {
    let mut fields: serde_json::Value = serde_json::from_slice(&job(config, label).to_bytes()).unwrap();
    fields["order_key"] = serde_json::json!({ "key": key, "shards": config.shards });
    Envelope::from_bytes(fields.to_string().as_bytes()).unwrap()
}

/// Counts the ready jobs of the queue itself, and of the key's shard in each of `configs`.
async fn ready(world: &World, configs: [&QueueConfig; 2]) -> [u64; 3] {
    let [one, other] = configs.map(|config| keyed(config, "k", "").shard().unwrap());
    let count = async |name: &str| world.operable.level(name).await.unwrap().ready;
    [count(&configs[0].name).await, count(&one).await, count(&other).await]
}

async fn until_ready(world: &World, configs: [&QueueConfig; 2], expected: [u64; 3]) {
    eventually(&format!("{expected:?} jobs are ready"), async || ready(world, configs).await == expected)
        .await;
}

pub(crate) async fn a_due_job_enters_only_the_shards_of_the_last_declare(world: World) {
    let old = ordered("recounted", 1);
    let new = old.clone().shards(2);
    declared(&world, &old).await;
    world.backend.publish(&keyed(&old, "k", "a"), Some(DELAY)).await.unwrap();
    declared(&world, &old).await;
    eventually("the job is in its shard", async || {
        world.operable.level(&old.shard_names()[0]).await.unwrap().ready == 1
    })
    .await;
    declared(&world, &new).await;
    until_due_jobs_add(&world, [&old, &new], [1, 0, 0]).await;
    declared(&world, &old).await;
    until_due_jobs_add(&world, [&old, &new], [0, 1, 0]).await;
}

/// Delays jobs for the first of `configs`, until one of them raises the numbers of [`ready`] by `expected`.
///
/// On a busy RabbitMQ, a declare returns before the routes have changed, so the first jobs may take the former route.
async fn until_due_jobs_add(world: &World, configs: [&QueueConfig; 2], expected: [u64; 3]) {
    eventually(&format!("a due job adds {expected:?} ready jobs"), async || {
        let before = ready(world, configs).await;
        world.backend.publish(&keyed(configs[0], "k", ""), Some(DELAY)).await.unwrap();
        eventually("the job is due", async || ready(world, configs).await != before).await;
        ready(world, configs).await == std::array::from_fn(|place| before[place] + expected[place])
    })
    .await;
}

pub(crate) async fn a_scheduled_run_with_a_key_goes_straight_to_its_shard(world: World) {
    let old = ordered("scheduled", 1);
    let new = old.clone().shards(2);
    declared(&world, &old).await;
    declared(&world, &new).await;
    let (seat, _notices) = world.backend.take_seat(&new).await.unwrap();
    let (schedule, rule, by) = ("s".to_owned(), "every 1s".to_owned(), String::new());
    let firing =
        queuey_core::recurring::Firing { schedule, tick: 1, generation: 1, rule, by, unknown_since: None };
    seat.fire(&keyed(&new, "k", "a"), &firing).await;
    seat.repeat(&keyed(&new, "k", "b")).await;
    // An earlier leader may leave a job with its own number of shards.
    seat.repeat(&keyed(&old, "k", "c")).await;
    seat.fire(&job(&new, "d"), &firing).await;
    until_ready(&world, [&old, &new], [2, 0, 2]).await;
    seat.leave().await;
}

async fn replay(world: &World, config: &QueueConfig, labels: &[&str]) {
    let jobs: Vec<_> = labels
        .iter()
        .map(|label| queuey_core::operate::Replayed::new(keyed(config, "k", label), "dead"))
        .collect();
    assert!(world.operable.replay(&jobs).await.iter().all(Result::is_ok));
}

pub(crate) async fn a_replay_never_enters_former_shards(world: World) {
    let old = ordered("replayed", 1);
    let new = old.clone().shards(2);
    declared(&world, &old).await;
    replay(&world, &old, &["a"]).await;
    declared(&world, &new).await;
    replay(&world, &old, &["b"]).await;
    until_ready(&world, [&old, &new], [1, 1, 0]).await;
    let mut consumer = world.backend.shard_transport().subscribe_shards(&new).await.unwrap();
    replay(&world, &old, &["c", "d", "e"]).await;
    until_ready(&world, [&old, &old], [1, 1, 1]).await;
    for expected in ["c", "d", "e"] {
        let delivery = std::future::poll_fn(|cx| consumer.poll_message(cx)).await.unwrap().1.unwrap();
        assert_eq!(label(&*delivery), expected);
        assert_eq!(delivery.envelope().shard(), keyed(&new, "k", "").shard());
        delivery.ack().await.unwrap();
    }
}

pub(crate) async fn a_replay_goes_to_a_queue_whose_workers_have_no_shards(world: World) {
    let old = ordered("unordered", 1);
    let mut plain = old.clone();
    plain.shards = None;
    declared(&world, &old).await;
    let mut stream = consumer(&world, &plain).await;
    replay(&world, &old, &["a"]).await;
    assert_eq!(drain(&mut stream, 1).await, ["a"]);
}
