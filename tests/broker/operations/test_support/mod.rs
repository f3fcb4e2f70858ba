//! Tests of the test support library.

mod admin;
mod node;
mod proxy;

use lapin::{
    Channel, Connection, ConnectionProperties,
    options::{BasicPublishOptions, ConfirmSelectOptions},
    types::{AMQPValue, FieldTable},
};
use queuey_broker_tests::Admin;

/// Declares a queue that expires, in case its test fails before deleting it.
async fn declare(admin: &Admin, queue: &str) {
    let mut arguments = FieldTable::default();
    arguments.insert("x-expires".into(), AMQPValue::LongInt(600_000));
    admin.declare(queue, arguments).await.unwrap();
}

/// A minimal AMQP client with publisher confirms and without retries.
struct Client {
    connection: Connection,
    channel: Channel,
}

impl Client {
    async fn connect(url: &str) -> lapin::Result<Self> {
        let connection = Connection::connect(url, ConnectionProperties::default()).await?;
        let channel = connection.create_channel().await?;
        channel.confirm_select(ConfirmSelectOptions::default()).await?;
        Ok(Client { connection, channel })
    }

    /// Publishes and waits for the confirm. Returns `Ok(false)` for a nack.
    async fn publish(&self, queue: &str, body: &[u8]) -> lapin::Result<bool> {
        let properties = lapin::BasicProperties::default().with_delivery_mode(2);
        let options = BasicPublishOptions::default();
        let confirm = self.channel.basic_publish("".into(), queue.into(), options, body, properties).await?;
        Ok(confirm.await?.is_ack())
    }
}
