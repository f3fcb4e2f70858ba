//! A memory backend with injectable faults.

use std::time::Duration;

use futures_util::StreamExt;
use queuey::{BoxFuture, Delivery, DeliveryStream, Envelope, Error, Health, Result, SettleError, Settlement};
use tokio_util::sync::CancellationToken;

use super::*;

/// Injected outcome of a settlement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fate {
    /// The settlement succeeds.
    Passes,
    /// The settlement fails permanently and returns the delivery to the worker.
    ComesBack,
    /// The delivery is lost.
    IsLost,
}

type Subscribes = Arc<dyn Fn(&str) -> BoxFuture<'static, Result<()>> + Send + Sync>;
type Waits = Arc<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>;

#[derive(Clone)]
pub(crate) struct Faulty {
    pub(crate) inner: MemoryBackend,
    fate: Arc<dyn Fn(&Settlement) -> Fate + Send + Sync>,
    /// Hook awaited before each settlement.
    settles: Waits,
    /// Hook awaited in `consume`. Its error fails the call.
    subscribes: Subscribes,
    health: Health,
    /// True if `health` yields once before returning.
    answers_late: bool,
    /// Token that marks all deliveries so far as lost.
    lost: Arc<Mutex<CancellationToken>>,
    /// Token that ends all consumer streams.
    stopped: CancellationToken,
}

impl Faulty {
    pub(crate) fn new(fate: impl Fn(&Settlement) -> Fate + Send + Sync + 'static) -> Self {
        Faulty { fate: Arc::new(fate), ..Self::passing(MemoryBackend::new()) }
    }

    pub(crate) fn passing(inner: MemoryBackend) -> Self {
        Faulty {
            inner,
            fate: Arc::new(|_| Fate::Passes),
            settles: Arc::new(|| Box::pin(async {})),
            subscribes: Arc::new(|_| Box::pin(async { Ok(()) })),
            health: Health::default(),
            answers_late: false,
            lost: Arc::default(),
            stopped: CancellationToken::new(),
        }
    }

    /// Makes each settlement await `settles` first.
    pub(crate) fn settling(
        self,
        settles: impl Fn() -> BoxFuture<'static, ()> + Send + Sync + 'static,
    ) -> Self {
        Faulty { settles: Arc::new(settles), ..self }
    }

    /// Makes `consume` await `subscribes` and return its error, and sets the reported `health`.
    pub(crate) fn subscribing(
        self,
        health: Health,
        subscribes: impl Fn(&str) -> BoxFuture<'static, Result<()>> + Send + Sync + 'static,
    ) -> Self {
        Faulty { health, subscribes: Arc::new(subscribes), ..self }
    }

    /// Makes `health` yield once before returning.
    pub(crate) fn answering_late(self) -> Self {
        Faulty { answers_late: true, ..self }
    }

    pub(crate) fn lose_all(&self) {
        std::mem::take(&mut *self.lost.lock().unwrap()).cancel();
    }

    pub(crate) fn stop_consumers(&self) {
        self.stopped.cancel();
    }
}
impl Backend for Faulty {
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
        Box::pin(async move {
            (self.subscribes)(&queue.name).await?;
            // Ignore the prefetch, as a faulty backend might.
            let stream = self.inner.consume(&queue.clone().prefetch(u16::MAX)).await?;
            let faulty = self.clone();
            let stopped = self.stopped.clone().cancelled_owned();
            Ok(stream.map(move |item| item.map(|inner| wrap(inner, &faulty))).take_until(stopped).boxed())
        })
    }
    fn health(&self) -> BoxFuture<'_, Health> {
        Box::pin(async {
            if self.answers_late {
                tokio::task::yield_now().await;
            }
            self.health.clone()
        })
    }
    fn close(&self) -> BoxFuture<'_, Result<()>> {
        self.inner.close()
    }
}

fn wrap(inner: Box<dyn Delivery>, faulty: &Faulty) -> Box<dyn Delivery> {
    let lost = faulty.lost.lock().unwrap().clone();
    Box::new(FaultyDelivery { inner, faulty: faulty.clone(), lost })
}

struct FaultyDelivery {
    inner: Box<dyn Delivery>,
    faulty: Faulty,
    lost: CancellationToken,
}

impl Delivery for FaultyDelivery {
    fn envelope(&self) -> &Envelope {
        self.inner.envelope()
    }
    fn redelivered(&self) -> bool {
        self.inner.redelivered()
    }
    fn delivery_count(&self) -> Option<u32> {
        self.inner.delivery_count()
    }
    fn settle(self: Box<Self>, settlement: Settlement) -> BoxFuture<'static, Result<(), SettleError>> {
        Box::pin(async move {
            let error = Error::Refused { queue: "q".into() };
            let fate = (self.faulty.fate)(&settlement);
            (self.faulty.settles)().await;
            match fate {
                Fate::Passes => self.inner.settle(settlement).await,
                Fate::ComesBack => Err(SettleError { error, delivery: Some(self) }),
                Fate::IsLost => Err(SettleError { error, delivery: None }),
            }
        })
    }
    fn lost(&self) -> BoxFuture<'static, ()> {
        Box::pin(self.lost.clone().cancelled_owned())
    }
}
