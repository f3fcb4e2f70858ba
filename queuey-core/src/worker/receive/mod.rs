//! The streams of all queues as one: fair between them, and never more unsettled than their prefetch.

use std::{
    future::poll_fn,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use futures_util::{
    FutureExt, Stream, StreamExt, TryFutureExt, TryStreamExt,
    stream::{self, ReadyChunks, SelectAll},
};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use crate::{
    backend::{Backend, Delivery, DeliveryStream},
    error::{Error, Result, format_error_chain},
    worker::{
        delivery::{Execution, Prefetch, PrefetchPermit},
        receive::old_queue::consume_old_queue,
        settings::Settings,
    },
};

pub(crate) mod old_queue;

/// How many queues are subscribed to at once.
const MAX_CONCURRENT_SUBSCRIBES: usize = 16;

/// How many deliveries are taken in one turn of the worker, about.
const BATCH_SIZE: usize = 64;

/// How many of them from one queue before the next.
const MAX_BATCH_PER_QUEUE: usize = 16;

/// How long a subscription is waited for before the other queues go on without it.
const FIRST_SUBSCRIBE_TIMEOUT: Duration = Duration::from_secs(5);

/// How long to wait before a subscription is tried again; twice as long each time, up to the longest.
const MIN_RETRY_DELAY: Duration = Duration::from_millis(100);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(5);

/// The deliveries of all queues of a worker. Dropping it cancels the consumers.
pub(crate) struct Consumers {
    streams: SelectAll<ReadyChunks<Consumer>>,
    /// In the order of the plan. What is in hand of a queue counts over all its consumers.
    prefetches: Vec<Arc<Prefetch>>,
    /// The same for the queues that they drain.
    old_prefetches: Vec<Arc<Prefetch>>,
}

/// Item of a consumer's stream.
pub(crate) type ReceiveResult = Result<Execution, ReceiveError>;

/// A malformed message, a failure of a consumer, or the end of a consumer.
pub(crate) struct ReceiveError {
    pub(crate) queue: usize,
    pub(crate) permit: PrefetchPermit,
    /// `None` if the consumer's stream has ended.
    pub(crate) error: Option<Error>,
}

impl Consumers {
    /// Subscribes to every queue of the plan. One that can't be had for a while begins later than the others.
    /// Those that are `paused` wait until they are opened again.
    pub(crate) async fn open(
        backend: &Arc<dyn Backend>,
        settings: &Arc<Settings>,
        paused: impl Fn(usize) -> bool,
    ) -> Result<Self> {
        let prefetches: Vec<Arc<Prefetch>> = settings.queues.iter().map(Prefetch::new).collect();
        let queues: Vec<usize> = (0..settings.queues.len()).filter(|queue| !paused(*queue)).collect();
        let opened = queues
            .iter()
            .copied()
            .map(|queue| Consumer::open(backend.clone(), settings.clone(), queue, prefetches[queue].clone()));
        let opened = stream::iter(opened.collect::<Vec<_>>()).buffered(MAX_CONCURRENT_SUBSCRIBES);
        let opened: Vec<Consumer> = opened.try_collect().await?;
        let streams = opened.into_iter().map(|consumer| consumer.ready_chunks(MAX_BATCH_PER_QUEUE)).collect();
        let old_prefetches = settings.queues.iter().map(Prefetch::new).collect();
        let mut consumers = Consumers { streams, prefetches, old_prefetches };
        queues.into_iter().for_each(|queue| consumers.open_old_queue(backend, settings, queue));
        Ok(consumers)
    }

    /// Subscribes to the queue that this one drains, where there is one.
    fn open_old_queue(&mut self, backend: &Arc<dyn Backend>, settings: &Arc<Settings>, queue: usize) {
        let stop = CancellationToken::new();
        let Some(stream) = consume_old_queue(backend.clone(), settings.clone(), queue, stop.clone()) else {
            return;
        };
        let consumer = Consumer::new(queue, stream, self.old_prefetches[queue].clone(), stop);
        self.streams.push(consumer.ready_chunks(MAX_BATCH_PER_QUEUE));
    }

    /// Ends the consumer of a queue. Gives what has come before that, and what is about to come.
    pub(crate) fn close(&mut self, queue: usize) -> (Vec<ReceiveResult>, Vec<DeliveryStream>) {
        let streams = std::mem::take(&mut self.streams).into_iter();
        let (closed, others): (Vec<_>, Vec<_>) =
            streams.partition(|consumer: &ReadyChunks<Consumer>| consumer.get_ref().queue == queue);
        self.streams = others.into_iter().collect();
        let (received, rest): (Vec<_>, _) =
            closed.into_iter().map(|consumer| consumer.into_inner().stop()).unzip();
        (received.into_iter().flatten().collect(), rest)
    }

    /// Subscribes to a queue again. It may have been deleted meanwhile, when nobody looked after it.
    pub(crate) fn reopen(&mut self, backend: &Arc<dyn Backend>, settings: &Arc<Settings>, queue: usize) {
        self.open_old_queue(backend, settings, queue);
        let (backend, settings, stop) = (backend.clone(), settings.clone(), CancellationToken::new());
        let consumer_stop = stop.clone();
        let subscribing = async move {
            if let Err(error) = backend.declare(std::slice::from_ref(&settings.queues[queue].config)).await {
                warn!(
                    queue = settings.queues[queue].name,
                    error = format_error_chain(&error),
                    "can't look after the queue"
                );
            }
            subscribe(backend, settings, queue, &consumer_stop, SubscribeReason::Resume).await
        };
        let stream = Box::pin(subscribing.try_flatten_stream());
        let consumer = Consumer::new(queue, stream, self.prefetches[queue].clone(), stop);
        self.streams.push(consumer.ready_chunks(MAX_BATCH_PER_QUEUE));
    }

    /// Adds to `batch` what has come, at least one.
    pub(crate) async fn next_batch(&mut self, batch: &mut Vec<ReceiveResult>) {
        poll_fn(|cx| {
            while batch.len() < BATCH_SIZE {
                match self.streams.poll_next_unpin(cx) {
                    Poll::Ready(Some(received)) => batch.extend(received),
                    // At an end of all, every queue is paused, or its consumer has ended, which was reported.
                    Poll::Ready(None) | Poll::Pending => break,
                }
            }
            if batch.is_empty() { Poll::Pending } else { Poll::Ready(()) }
        })
        .await;
    }
}

/// Whether a queue has been consumed before.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SubscribeReason {
    Startup,
    /// So that somebody has deleted a queue that is missing, or taken a permission, and may give it back.
    Resume,
}

/// Subscribes to a queue, as often as it takes while that may help.
async fn subscribe(
    backend: Arc<dyn Backend>,
    settings: Arc<Settings>,
    queue: usize,
    stop: &CancellationToken,
    reason: SubscribeReason,
) -> Result<DeliveryStream> {
    let queue = &settings.queues[queue];
    let mut delay = MIN_RETRY_DELAY;
    loop {
        let error = match backend.consume_until(&queue.config, Box::pin(stop.clone().cancelled_owned())).await
        {
            Err(
                error @ (Error::NotConnected
                | Error::Blocked { .. }
                | Error::Unavailable { .. }
                | Error::Backend(_)),
            ) => error,
            Err(error @ (Error::UnknownQueue(_) | Error::AccessRefused { .. }))
                if reason == SubscribeReason::Resume =>
            {
                error
            }
            result => return result,
        };
        tokio::time::sleep(delay).await;
        let health = backend.health().await;
        if !health.connected && health.reconnecting.is_none() {
            return Err(error);
        }
        warn!(queue = queue.name, error = format_error_chain(&error), "can't subscribe now: tried again");
        delay = (delay * 2).min(MAX_RETRY_DELAY);
    }
}

struct Consumer {
    queue: usize,
    stream: DeliveryStream,
    prefetch: Arc<Prefetch>,
    /// What came though the prefetch was full. A backend that keeps to it gives none, so that an end is seen at once.
    overflow: Option<Result<Box<dyn Delivery>>>,
    ended: bool,
    /// Ends the consumer.
    stop: CancellationToken,
}

impl Consumer {
    async fn open(
        backend: Arc<dyn Backend>,
        settings: Arc<Settings>,
        queue: usize,
        prefetch: Arc<Prefetch>,
    ) -> Result<Self> {
        let stop = CancellationToken::new();
        let consumer_stop = stop.clone();
        let mut subscribing = Box::pin(async move {
            subscribe(backend, settings, queue, &consumer_stop, SubscribeReason::Startup).await
        });
        let stream = match tokio::time::timeout(FIRST_SUBSCRIBE_TIMEOUT, &mut subscribing).await {
            Ok(subscribed) => subscribed?,
            Err(_) => Box::pin(subscribing.try_flatten_stream()),
        };
        Ok(Consumer::new(queue, stream, prefetch, stop))
    }

    fn new(queue: usize, stream: DeliveryStream, prefetch: Arc<Prefetch>, stop: CancellationToken) -> Self {
        Consumer { queue, stream, prefetch, overflow: None, ended: false, stop }
    }

    /// Ends it. Nothing is left to the broker, which would count it as a redelivery. That a consumer fails just now is no matter:
    /// there will be another.
    fn stop(mut self) -> (Vec<ReceiveResult>, DeliveryStream) {
        let mut received = Vec::new();
        while received.len() < self.prefetch.limit
            && let Some(Some(item)) = self.next().now_or_never()
            && matches!(item, Ok(_) | Err(ReceiveError { error: Some(Error::Malformed { .. }), .. }))
        {
            received.push(item);
        }
        let overflow =
            self.overflow.take().filter(|overflow| matches!(overflow, Ok(_) | Err(Error::Malformed { .. })));
        received.extend(overflow.map(|overflow| self.with_permit(Some(overflow))));
        self.stop.cancel();
        (received, self.stream)
    }

    /// Attaches a prefetch permit to an item of the backend's stream.
    fn with_permit(&self, item: Option<Result<Box<dyn Delivery>>>) -> ReceiveResult {
        let (queue, permit) = (self.queue, self.prefetch.acquire());
        match item {
            Some(Ok(delivery)) => Ok(Execution::new(delivery, queue, permit)),
            Some(Err(error)) => Err(ReceiveError { queue, permit, error: Some(error) }),
            None => Err(ReceiveError { queue, permit, error: None }),
        }
    }
}

impl Stream for Consumer {
    type Item = ReceiveResult;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<ReceiveResult>> {
        if self.ended {
            return Poll::Ready(None);
        }
        let is_free = self.prefetch.poll_free(cx).is_ready();
        let item = match self.overflow.take() {
            Some(overflow) if is_free => Some(overflow),
            Some(overflow) => {
                self.overflow = Some(overflow);
                return Poll::Pending;
            }
            None => ready!(self.stream.as_mut().poll_next(cx)),
        };
        if !is_free && item.is_some() {
            self.overflow = item;
            return Poll::Pending;
        }
        self.ended = item.is_none();
        Poll::Ready(Some(self.with_permit(item)))
    }
}
