//! Publishing: every message mandatory and confirmed, and every caller told what became of its own.
//!
//! One task writes. It takes in all that was asked for since it looked last, and writes as much of it as there is room for on
//! its channels; as confirms come in, more follows. Nobody else writes there, so that what the broker returns or refuses can be
//! told to the one it concerns. Which message goes where is decided by the [`schedule`], which does no I/O.
//!
//! ```text
//! publish ── request ──▶ intake ──▶ writer ◀──▶ schedule: ordinary channels, lanes of late queues, one for suspects
//!                                     │ window, one for each channel: under way
//!                                     ▼
//!                                 the broker     the channel died: what is in doubt is written again, same id
//! ```

use std::{future::Future, sync::Arc};

use queuey_core::{Error, Result};

mod load;
mod patience;
mod schedule;
mod request;
mod intake;
mod matching;
mod awake;
mod window;
mod blame;
mod writer;

use crate::amqp::{connection::Link, message::Message};
use intake::{Door, Intake};
use request::ask;
use schedule::Row;
use writer::Writer;

/// Publishes over the channels of one link.
#[derive(Clone)]
pub(crate) struct Publisher {
    door: Arc<Door>,
    link: Link,
}

impl Publisher {
    /// Starts the writer; it ends when the last clone of the publisher is gone.
    pub(crate) fn start(link: &Link, channels: u16) -> Self {
        let intake = Arc::new(Intake::new());
        tokio::spawn(Writer::new(link.clone(), intake.clone(), channels).write_all());
        Publisher { door: Arc::new(Door(intake)), link: link.clone() }
    }

    /// Publishes a message, with the patience of a producer.
    ///
    /// # Errors
    ///
    /// [`Error::NotConnected`] and [`Error::Blocked`] mean that nothing was sent, [`Error::Unconfirmed`] that it may be
    /// there; else what the broker said.
    pub(crate) fn publish(&self, message: Message) -> impl Future<Output = Result<()>> + Send + use<'_> {
        // The message is put away at once: a future that holds it would be a large one, and be moved about.
        let (request, asked) = ask(message, true);
        async move {
            self.door.0.put(Row::One(request));
            asked.await.map_err(|error| self.explain(error))
        }
    }

    /// Publishes a message, and gives up when `enough` resolves, with its reason where nothing was sent.
    pub(crate) async fn publish_until(
        &self,
        message: Message,
        enough: impl Future<Output = Error>,
    ) -> Result<()> {
        let (job_id, (request, mut asked)) = (message.job_id, ask(message, false));
        self.door.0.put(Row::One(request));
        tokio::select! {
            biased;
            answer = &mut asked => return answer.map_err(|error| self.explain(error)),
            reason = enough => if asked.give_up() { return Err(reason) },
        }
        // It was handed over: the answer may have come at this very moment.
        asked.take().unwrap_or(Err(Error::Unconfirmed { job_id }))
    }

    /// Publishes messages in their order, with the patience of a producer, and gives each its own result.
    pub(crate) async fn publish_many(&self, messages: Vec<Message>) -> Vec<Result<()>> {
        let (requests, all_asked): (_, Vec<_>) =
            messages.into_iter().map(|message| ask(message, true)).unzip();
        self.door.0.put(Row::Many(requests));
        let mut results = Vec::with_capacity(all_asked.len());
        for asked in all_asked {
            results.push(asked.await.map_err(|error| self.explain(error)));
        }
        results
    }

    /// Without a writer, the link knows why there is none.
    fn explain(&self, error: Error) -> Error {
        if matches!(error, Error::ShutDown) { self.link.end() } else { error }
    }
}
