//! Tests of the dead letter of a message that another client has published.

use futures_util::StreamExt;
use lapin::{BasicProperties, types::FieldTable};
use queuey::{Backend, Error, RabbitMqOptions, queue_settings::QueueKind};
use queuey_broker_tests::{Admin, Client, Node, eventually, shared_broker, unique};
use queuey_rabbitmq::topology;
use queuey_tests::simple_queue;

use crate::{
    fixtures::backend_and_jobs::{clear, connect, dead, job, next},
    fixtures::command_line::run_for,
};

#[tokio::test(flavor = "multi_thread")]
async fn a_malformed_message_keeps_its_id_and_route_and_has_its_reason_once() {
    let node = Node::options().management().start().await;
    let (backend, _) = connect(node.url(), RabbitMqOptions::default()).await;
    let admin = Admin::new(node.url());
    for kind in [QueueKind::Classic, QueueKind::Quorum] {
        let work = [simple_queue(format!("foreign.{kind:?}")).kind(kind)];
        let (queue, key) = (&*work[0].name, format!("orders.{kind:?}"));
        backend.declare(&work).await.unwrap();
        let (channel, none) = (admin.channel().await, FieldTable::default());
        let (exchange, route) = (|| "amq.direct".into(), || key.as_str().into());
        channel.queue_bind(queue.into(), exchange(), route(), Default::default(), none).await.unwrap();
        let properties = BasicProperties::default().with_message_id("order-17".into());
        channel
            .basic_publish(exchange(), route(), Default::default(), b"<order/>", properties)
            .await
            .unwrap();
        let mut stream = backend.consume(&work[0]).await.unwrap();
        assert!(matches!(stream.next().await, Some(Err(Error::Malformed { .. }))));
        eventually("it is a dead letter", async || admin.ready(&dead(queue)).await == 1).await;

        let ran = run_for(&node, &work, &["dead", "ls", queue, "--json"]).await;
        let reason = ran.objects()[0]["reason"].to_string();
        assert_eq!(reason.matches("malformed envelope").count(), 1, "{kind:?}: {reason}");
        eventually("it is requeued", async || admin.ready(&dead(queue)).await == 1).await;
        let headers = admin.take_all(&dead(queue)).await[0].properties.headers().clone().unwrap();
        let text = |name| Some(headers.inner().get(name)?.as_long_string()?.to_string());
        assert_eq!(
            [topology::HEADER_ORIGINAL_MESSAGE_ID, topology::HEADER_EXCHANGE, topology::HEADER_ROUTING_KEY]
                .map(text),
            ["order-17", "amq.direct", &key].map(|value| Some(value.to_owned())),
            "{kind:?}"
        );
    }
}

mod extra {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_nul_in_a_property_stops_neither_a_job_nor_a_dead_letter() {
        let url = shared_broker();
        let (backend, _) = connect(&url, RabbitMqOptions::default()).await;
        let (admin, work) = (Admin::new(&url), simple_queue(unique("malformed", "nul")));
        backend.declare(std::slice::from_ref(&work)).await.unwrap();
        let mut stream = backend.consume(&work).await.unwrap();

        let mut own = job(&work, "a");
        own.correlation_id = Some("order\0".to_owned());
        backend.publish(&own, None).await.unwrap();
        let delivery = next(&mut stream).await;
        assert_eq!(delivery.envelope().correlation_id, own.correlation_id);

        Client::python("with_pika.py", &url).run(&["nul", &work.name]).await;
        assert!(matches!(stream.next().await, Some(Err(Error::Malformed { .. }))));
        let dead_letters = admin.take_all(&dead(&work.name)).await;
        assert_eq!(dead_letters[0].properties.correlation_id(), &Some("order?".into()));
        clear(&backend, &admin, &[&work.name], &[]).await;
    }
}
