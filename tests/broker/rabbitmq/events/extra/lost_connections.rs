//! The connection of a source is silent for some seconds, or is lost.

use std::time::Duration;

use lapin::types::{AMQPValue, FieldTable};
use queuey::{Source, prelude::*};
use queuey_broker_tests::{
    Direction, Proxy, Running, broker_version, captured, eventually, queue_set, until,
};
use tokio::time::sleep;

use crate::events::{Runs, Scene};
use crate::settling::confirm_before_ack::hold_up_next_publish;

const SINGLE_ACTIVE: &str = "x-single-active-consumer";

async fn behind<Q: QueueSet>(proxy: &Proxy) -> WorkerBuilder<Q> {
    let backend = Arc::new(RabbitMqBackend::connect(proxy.url()).await.unwrap());
    Worker::<Q>::builder(backend).control(false).close_backend_on_shutdown(true)
}

/// Waits until the broker has sent this number of messages to the worker.
async fn until_delivered(proxy: &Proxy, count: usize) {
    let is_delivery = |direction, name| (direction, name) == (Direction::ToClient, "basic.deliver");
    let delivered = || proxy.frames().iter().filter(|it| is_delivery(it.direction, it.name)).count();
    until("the worker has the messages", || delivered() >= count).await;
}

#[tokio::test]
async fn a_connection_that_is_lost_in_the_middle_of_a_backlog_is_logged() {
    queue_set!(Set { Work });
    #[derive(Clone, Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "tally")]
    struct Tally(u32);
    let (log, _guard) = captured();
    let scene = Scene::new(Set::Work, "test.lost-source").await;
    let runs = Runs::<Tally>::new();
    let proxy = Proxy::start(&scene.url).await;
    let source = Source::queue(&scene.other).json::<Tally>().declare();
    let worker = Running::start(behind::<Set>(&proxy).await.handler(runs.handler()).source(source)).await;
    let publish = async |body: &[u8]| scene.admin.publish(&scene.other, body, Default::default()).await;
    publish(b"0").await;
    runs.at_least(1).await;

    hold_up_next_publish(&proxy);
    publish(b"1").await;
    until("the job is held up", || !proxy.struck().is_empty()).await;
    // This message fills a group, so the worker takes it before it reads of the loss.
    publish(format!("2{}", " ".repeat(512 << 10)).as_bytes()).await;
    // The first job is a delivery too.
    until_delivered(&proxy, 3 + 1).await;
    sleep(Duration::from_millis(200)).await;
    proxy.cut();

    until("the last message runs", || runs.all().iter().any(|(job, ..)| job.0 == 2)).await;
    assert_eq!(log.lines_with(&["WARN", "cannot use the source", &scene.other]), 1, "{}", log.text());
    worker.stop().await;
    scene.end(&[]).await;
}

mod each_version {
    use super::*;

    #[tokio::test]
    async fn a_pause_ends_the_single_active_consumers_and_repeats_no_message_of_a_plain_source() {
        queue_set!(Set { Work });
        #[derive(Clone, Serialize, Deserialize, Job)]
        #[job(queue = Set::Work, name = "count")]
        struct Count(u32);
        let scene = Scene::new(Set::Work, "test.pause").await;
        let [named, unnamed] = ["named", "unnamed"].map(|name| format!("{}-{name}", scene.other));
        let mut arguments = FieldTable::default();
        arguments.insert(SINGLE_ACTIVE.into(), AMQPValue::Boolean(true));
        scene.admin.declare(&unnamed, arguments).await.unwrap();
        let runs = Runs::<Count>::new();
        let proxy = Proxy::start(&scene.url).await;
        let builder = behind::<Set>(&proxy).await.handler(runs.handler());
        let builder = builder
            .source(Source::queue(&scene.other).json::<Count>().declare())
            .source(Source::queue(&named).json::<Count>().argument(SINGLE_ACTIVE, true))
            .source(Source::queue(&unnamed).json::<Count>());
        let worker = Running::start(builder).await;
        let consumers = async |queue: &str| scene.admin.queue(queue).await.unwrap().consumers;
        for queue in [&scene.other, &named, &unnamed] {
            eventually("the worker subscribes", async || consumers(queue).await == 1).await;
        }

        proxy.stall();
        for number in 0..10 {
            scene.admin.publish(&scene.other, number.to_string().as_bytes(), Default::default()).await;
        }
        for queue in [&named, &unnamed] {
            eventually("the broker ends the consumer", async || consumers(queue).await == 0).await;
        }
        sleep(Duration::from_secs(2)).await;
        // RabbitMQ 3 doesn't tell a worker the arguments of a queue, so each source may be single-active.
        let is_known_as_plain = broker_version(&scene.url) >= (4, 0);
        assert_eq!(consumers(&scene.other).await, u32::from(is_known_as_plain));
        proxy.resume();

        if is_known_as_plain {
            scene.admin.publish(&scene.other, b"10", Default::default()).await;
            let numbers = Vec::from_iter(runs.at_least(11).await.into_iter().map(|(job, ..)| job.0));
            assert_eq!(numbers, Vec::from_iter(0..11));
        }
        worker.stop().await;
        scene.admin.delete(&named).await;
        scene.admin.delete(&unnamed).await;
        scene.end(&[]).await;
    }
}
