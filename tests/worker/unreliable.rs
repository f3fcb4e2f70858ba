//! A memory backend whose protocols between workers can be slow, silent or refused.

use std::time::Duration;

use futures_util::{StreamExt, future::ready};
use queuey::backend::{
    BoxFuture, CancelStreams, DeliveryStream, Envelope, Error, Health, Inbox, Joining, PermitTransport,
    Result, ShardTransport, StreamReader, TakingSeat,
    permits::{Incoming, Subscription},
};
use tokio::{sync::watch, time::sleep};
use uuid::Uuid;

use super::*;

/// State of the link to the broker.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Link {
    /// Duration of a read of the cancel log, and of a reply to a request for permits or to a question.
    pub(crate) latency: Duration,
    /// True if reads of the cancel log hang, and if replies to requests for permits are lost.
    pub(crate) is_silent: bool,
    /// End of the names of the queues that refuse subscribers.
    pub(crate) refused: Option<&'static str>,
    /// True if those queues also refuse appends.
    pub(crate) refuses_appends: bool,
}

#[derive(Clone, Default)]
pub(crate) struct Unreliable {
    pub(crate) inner: MemoryBackend,
    link: watch::Sender<Link>,
}

impl Unreliable {
    pub(crate) fn set(&self, link: Link) {
        self.link.send_replace(link);
    }

    fn check(&self, queue: &str) -> Result<()> {
        let is_refused = self.link.borrow().refused.is_some_and(|end| queue.ends_with(end));
        if is_refused { Err(Error::backend(format!("`{queue}` is refused"))) } else { Ok(()) }
    }

    fn checked<'a, T: 'a>(&self, queue: &str, call: BoxFuture<'a, Result<T>>) -> BoxFuture<'a, Result<T>> {
        let checked = self.check(queue);
        Box::pin(async move {
            checked?;
            call.await
        })
    }

    async fn delay(&self) {
        let latency = self.link.borrow().latency;
        if !latency.is_zero() {
            sleep(latency).await;
        }
    }
}

impl Backend for Unreliable {
    fn declare<'a>(&'a self, queues: &'a [QueueConfig]) -> BoxFuture<'a, Result<()>> {
        self.inner.declare(queues)
    }
    fn publish<'a>(&'a self, envelope: &'a Envelope, delay: Option<Duration>) -> BoxFuture<'a, Result<()>> {
        self.inner.publish(envelope, delay)
    }
    fn defer<'a>(&'a self, envelope: &'a Envelope, delay: Duration) -> BoxFuture<'a, Result<()>> {
        self.inner.defer(envelope, delay)
    }
    fn consume<'a>(&'a self, queue: &'a QueueConfig) -> BoxFuture<'a, Result<DeliveryStream>> {
        self.inner.consume(queue)
    }
    fn consume_old<'a>(
        &'a self,
        queue: &'a QueueConfig,
        old: &'a str,
        stop: BoxFuture<'static, ()>,
    ) -> BoxFuture<'a, Result<DeliveryStream>> {
        self.checked(old, self.inner.consume_old(queue, old, stop))
    }
    fn prepare_schedules<'a>(&'a self, queues: &'a [QueueConfig]) -> BoxFuture<'a, Result<()>> {
        self.inner.prepare_schedules(queues)
    }
    fn take_seat<'a>(&'a self, queue: &'a QueueConfig) -> TakingSeat<'a> {
        self.checked(".cron", self.inner.take_seat(queue))
    }
    fn prepare_control<'a>(&'a self, log: &'a str) -> BoxFuture<'a, Result<()>> {
        self.inner.prepare_control(log)
    }
    fn join_control<'a>(&'a self, log: &'a str) -> Joining<'a> {
        self.checked(log, self.inner.join_control(log))
    }
    fn cancel_streams(&self) -> Option<Arc<dyn CancelStreams>> {
        Some(Arc::new(Streams(self.clone(), self.inner.cancel_streams()?)))
    }
    fn intake_transport(&self) -> Option<Arc<dyn queuey::backend::IntakeTransport>> {
        self.inner.intake_transport()
    }
    fn shard_transport(&self) -> Option<Arc<dyn ShardTransport>> {
        self.inner.shard_transport()
    }
    fn reply_inbox(&self) -> BoxFuture<'_, Result<Arc<Inbox>>> {
        self.inner.reply_inbox()
    }
    fn publish_reply<'a>(&'a self, to: &'a str, job_id: Uuid, body: Vec<u8>) -> BoxFuture<'a, Result<bool>> {
        let (backend, to) = (self.clone(), to.to_owned());
        tokio::spawn(async move {
            backend.delay().await;
            backend.inner.publish_reply(&to, job_id, body).await
        });
        Box::pin(ready(Ok(true)))
    }
    fn permit_transport(&self) -> Option<&dyn PermitTransport> {
        Some(self)
    }
    fn health(&self) -> BoxFuture<'_, Health> {
        self.inner.health()
    }
    fn close(&self) -> BoxFuture<'_, Result<()>> {
        self.inner.close()
    }
}

impl PermitTransport for Unreliable {
    fn prepare_permits<'a>(&'a self, queues: &'a [QueueConfig]) -> BoxFuture<'a, Result<()>> {
        self.inner.permit_transport().unwrap().prepare_permits(queues)
    }
    fn join_permits<'a>(&'a self, queue: &'a QueueConfig) -> BoxFuture<'a, Result<Subscription>> {
        Box::pin(async move {
            self.check(".rate-permits")?;
            let (link, incoming) = self.inner.permit_transport().unwrap().join_permits(queue).await?;
            let backend = self.clone();
            let pass = move |message| {
                let backend = backend.clone();
                async move {
                    let Incoming::Reply(_) = message else { return Some(message) };
                    backend.delay().await;
                    (!backend.link.borrow().is_silent).then_some(message)
                }
            };
            Ok((link, incoming.map(pass).buffered(64).filter_map(ready).boxed()))
        })
    }
}

struct Streams(Unreliable, Arc<dyn CancelStreams>);

impl CancelStreams for Streams {
    fn declare<'a>(&'a self, stream: &'a str) -> BoxFuture<'a, Result<()>> {
        self.1.declare(stream)
    }
    fn append<'a>(&'a self, stream: &'a str, body: Vec<u8>) -> BoxFuture<'a, Result<()>> {
        let appending = self.1.append(stream, body);
        if self.0.link.borrow().refuses_appends { self.0.checked(stream, appending) } else { appending }
    }
    fn subscribe<'a>(&'a self, stream: &'a str, offset: u64) -> BoxFuture<'a, Result<Box<dyn StreamReader>>> {
        Box::pin(async move {
            self.0.check(stream)?;
            let reader = Reader(self.0.clone(), stream.to_owned(), self.1.subscribe(stream, offset).await?);
            Ok(Box::new(reader) as Box<dyn StreamReader>)
        })
    }
}

struct Reader(Unreliable, String, Box<dyn StreamReader>);

impl StreamReader for Reader {
    fn readable(&mut self) -> BoxFuture<'_, ()> {
        self.2.readable()
    }
    fn read<'a>(&'a mut self, messages: &'a mut Vec<(u64, Vec<u8>)>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            self.0.check(&self.1)?;
            self.0.link.subscribe().wait_for(|link| !link.is_silent).await.unwrap();
            self.0.delay().await;
            self.2.read(messages).await
        })
    }
}
