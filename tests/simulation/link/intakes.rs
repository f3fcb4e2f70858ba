//! Intake queues over a simulated link.

use std::sync::Arc;

use queuey::events::Binding;
use queuey::{
    BoxFuture, Error, Result,
    events::{ExchangeKind, Message},
};
use queuey_core::backend::{BindFailure, Intake, IntakeConsumer, IntakeTransport};
use tokio::sync::mpsc;

use super::{Link, connection::Connection};

impl IntakeTransport for Link {
    fn declare_exchange<'a>(&'a self, name: &'a str, kind: ExchangeKind) -> BoxFuture<'a, Result<()>> {
        self.broker.declare_exchange(name, kind)
    }

    fn try_bindings<'a>(&'a self, intake: &'a Intake) -> BoxFuture<'a, Result<Vec<BindFailure>>> {
        self.broker.try_bindings(intake)
    }

    fn is_fanout<'a>(
        &'a self,
        exchange: &'a str,
        expected: ExchangeKind,
    ) -> BoxFuture<'a, Result<Option<bool>>> {
        self.broker.is_fanout(exchange, expected)
    }

    fn unbind<'a>(&'a self, queue: &'a str, binding: &'a Binding) -> BoxFuture<'a, Result<()>> {
        self.broker.unbind(queue, binding)
    }

    fn consume_intake<'a>(&'a self, intake: &'a Intake) -> BoxFuture<'a, Result<Box<dyn IntakeConsumer>>> {
        Box::pin(async {
            let (connection, (acks, mut acked)) = (self.connected().await, mpsc::unbounded_channel());
            let (groups, received) = mpsc::unbounded_channel();
            let (mut consumer, link) =
                (connection.call(self.broker.consume_intake(intake)).await?, connection.clone());
            // The broker's side, which sends one group at a time and ends with the connection.
            let serve = async move {
                while let Ok(group) = consumer.receive().await {
                    let groups = groups.clone();
                    link.send_down(move || _ = groups.send(group));
                    acked.recv().await?;
                    consumer.ack().await;
                }
                Some(())
            };
            let ended = connection.closed_by_broker.child_token();
            tokio::spawn(ended.clone().run_until_cancelled_owned(serve));
            Ok(Box::new(Remote { connection, received, acks, ended }) as Box<dyn IntakeConsumer>)
        })
    }

    fn dead_letter_message<'a>(
        &'a self,
        intake: &'a Intake,
        message: &'a Message,
        reason: &'a str,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.confirmed(self.broker.dead_letter_message(intake, message, reason)))
    }
}

struct Remote {
    connection: Arc<Connection>,
    received: mpsc::UnboundedReceiver<Vec<Message>>,
    acks: mpsc::UnboundedSender<()>,
    ended: tokio_util::sync::CancellationToken,
}

impl IntakeConsumer for Remote {
    fn receive(&mut self) -> BoxFuture<'_, Result<Vec<Message>>> {
        Box::pin(async {
            tokio::select! {
                biased;
                () = self.connection.closed.cancelled() => Err(Error::NotConnected),
                Some(group) = self.received.recv() => Ok(group),
            }
        })
    }

    fn ack(&mut self) -> BoxFuture<'_, ()> {
        let acks = self.acks.clone();
        self.connection.send_up(move || _ = acks.send(()));
        Box::pin(async {})
    }

    fn is_lost(&self) -> bool {
        self.connection.closed.is_cancelled()
    }

    fn close(self: Box<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            // The broker handles the last ack first.
            let _ = self.connection.call(async { Ok(()) }).await;
            let ended = self.ended.clone();
            self.connection.send_up(move || ended.cancel());
        })
    }
}
