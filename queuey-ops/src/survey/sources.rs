//! Access to the broker and its management API, and the state that the surveys of one tool share.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    fmt,
    time::Duration,
};

use futures_util::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use queuey_core::{
    Error, QueueConfig, Result,
    backend::{format_error_chain, shard_counts_name},
    operate::{Level, Operate},
};
use tokio::time::{Instant, timeout};

use crate::{Fleet, Management, QueueSeen, recorded_shards};

/// Time limit for one request to the workers, and for each request of a tool that polls.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(6);

/// Maximum number of concurrent requests of one survey.
pub(super) const MAX_CONCURRENT_REQUESTS: usize = 8;

/// Time for which a tool that polls remembers a missing queue, because the broker logs an error for each request about it.
const MISSING_QUEUE_TTL: Duration = Duration::from_secs(30);

/// Maximum number of idle subscriptions to one log.
const MAX_IDLE_FLEETS: usize = 3;

#[derive(Clone, Copy)]
pub struct Sources<'a> {
    pub backend: &'a dyn Operate,
    pub management: Option<&'a Management>,
    /// The queues that the application has named.
    pub known: &'a [QueueConfig],
    pub session: &'a Session,
}

/// The state that the surveys of one tool share.
#[derive(Debug)]
pub struct Session {
    /// Author of the control messages.
    author: String,
    pub(super) is_polling: bool,
    /// Idle subscriptions by the name of their log. They are kept, because each join reads the whole log.
    fleets: Mutex<BTreeMap<String, Vec<Fleet>>>,
    missing: Mutex<HashMap<String, Instant>>,
    /// The work queues of the latest list of the management API, which stand in for a list that fails.
    listed: Mutex<BTreeSet<String>>,
}

impl Session {
    /// Creates the session of a command. It gets current counts over AMQP, one at a time, which needs only one channel.
    pub fn of_command(author: &str) -> Self {
        Session {
            author: author.to_owned(),
            is_polling: false,
            fleets: Mutex::default(),
            missing: Mutex::default(),
            listed: Mutex::default(),
        }
    }

    /// Creates the session of a tool that polls. It prefers the broker's statistics, which are some seconds old, and gives
    /// each request a time limit.
    pub fn polling(author: &str) -> Self {
        Session { is_polling: true, ..Self::of_command(author) }
    }

    pub(super) fn concurrency(&self) -> usize {
        if self.is_polling { MAX_CONCURRENT_REQUESTS } else { 1 }
    }

    pub(super) fn keep_fleet(&self, log: &str, fleet: Fleet) {
        let mut fleets = self.fleets.lock();
        let idle = fleets.entry(log.to_owned()).or_default();
        if idle.len() < MAX_IDLE_FLEETS {
            idle.push(fleet);
        }
    }

    /// Ends the idle subscriptions to all logs except `logs`.
    pub(super) fn retain_fleets(&self, logs: &BTreeSet<String>) {
        self.fleets.lock().retain(|log, _| logs.contains(log));
    }

    fn is_missing(&self, queue: &str) -> bool {
        let mut missing = self.missing.lock();
        missing.retain(|_, since| since.elapsed() < MISSING_QUEUE_TTL);
        missing.contains_key(queue)
    }

    fn note_missing(&self, queue: &str) {
        if self.is_polling {
            self.missing.lock().insert(queue.to_owned(), Instant::now());
        }
    }
}

impl Sources<'_> {
    /// Lists all queues of the virtual host over the management API. The error is a sentence.
    pub async fn list(&self) -> Result<Vec<QueueSeen>, String> {
        let api = self.management.ok_or("the management API is not configured")?;
        let listed = match self.session.is_polling {
            true => timeout(REQUEST_TIMEOUT, api.queues()).await,
            false => Ok(api.queues().await),
        };
        listed.map_err(|_| "the management API did not respond in time")?.map_err(|error| error.to_string())
    }

    /// Returns the sum of the ready messages of `queues` in the last hour, one for each minute, oldest first. The error is a
    /// sentence.
    pub async fn ready_by_minute(&self, queues: &[String]) -> Result<Vec<u64>, String> {
        let api = self.management.ok_or("the management API is not configured")?;
        let requests = Vec::from_iter(queues.iter().map(|queue| api.ready_by_minute(queue)));
        let reading = stream::iter(requests).buffered(MAX_CONCURRENT_REQUESTS).try_collect::<Vec<_>>();
        let histories = timeout(REQUEST_TIMEOUT, reading)
            .await
            .map_err(|_| "the management API did not respond in time")?
            .map_err(|error| error.to_string())?;
        let minutes = histories.iter().map(Vec::len).max().unwrap_or(0);
        let sum_at = |age| histories.iter().filter_map(|history| history.iter().nth_back(age)).sum();
        Ok((0..minutes).rev().map(sum_at).collect())
    }

    /// Counts the ready messages and the consumers of a queue. Returns `None` if the queue is missing.
    pub async fn level(&self, queue: &str) -> Result<Option<Level>> {
        // A malformed outbox row may have a name that AMQP can't express.
        if !(1..=usize::from(u8::MAX)).contains(&queue.len()) || self.session.is_missing(queue) {
            return Ok(None);
        }
        match self.request(self.backend.level(queue)).await {
            Err(Error::NoQueue(_)) => {
                self.session.note_missing(queue);
                Ok(None)
            }
            level => level.map(Some),
        }
    }

    /// Returns the names of the known queues, and of the queues with a dead-letter queue in this or the latest list.
    pub(super) fn work_queues(&self, listed: Option<&[QueueSeen]>) -> BTreeSet<String> {
        let mut latest = self.session.listed.lock();
        if let Some(listed) = listed {
            let suffix = self.backend.dead_letter_queue("");
            let others = listed.iter().filter(|queue| queue.intake_owner(listed).is_none());
            *latest =
                others.filter_map(|queue| queue.name.strip_suffix(&suffix)).map(str::to_owned).collect();
        }
        latest.iter().chain(self.known.iter().map(|queue| &queue.name)).cloned().collect()
    }

    /// Returns the shards of all counts that `queue` has had, without the management API.
    pub(super) async fn recorded_shards(&self, queue: &str) -> Result<BTreeSet<String>> {
        let record = shard_counts_name(queue);
        if self.session.is_missing(&record) {
            return Ok(BTreeSet::new());
        }
        let shards = self.request(recorded_shards(self.backend, queue)).await?;
        if shards.is_empty() {
            self.session.note_missing(&record);
        }
        Ok(shards)
    }

    /// Returns an idle subscription to a control log that is still alive, or joins the log.
    pub(super) async fn take_fleet(&self, log: &str) -> Result<Fleet> {
        let idle = self.session.fleets.lock().get_mut(log).and_then(Vec::pop);
        if let Some(mut fleet) = idle
            && fleet.catch_up().await
        {
            return Ok(fleet);
        }
        Fleet::join_borrowed(self.backend, log, &self.session.author).await
    }

    /// Runs a request to the workers for at most [`REQUEST_TIMEOUT`]. The error is a sentence.
    pub(super) async fn ask<T>(&self, request: impl Future<Output = Result<T>>) -> Result<T, String> {
        self.ensure_unblocked().await?;
        let why = match timeout(REQUEST_TIMEOUT, request).await {
            Ok(Ok(answer)) => return Ok(answer),
            Ok(Err(error)) => format_error_chain(&error),
            Err(_) => "the workers did not answer in time".to_owned(),
        };
        // The broker reports an alarm only after a publish.
        self.ensure_unblocked().await?;
        Err(why)
    }

    async fn ensure_unblocked(&self) -> Result<(), String> {
        match self.backend.health().await.blocked {
            Some(reason) => {
                Err(format!("workers can't answer while the broker blocks publishers ({reason})"))
            }
            None => Ok(()),
        }
    }

    async fn request<T>(&self, request: impl Future<Output = Result<T>>) -> Result<T> {
        if self.session.is_polling { in_time(request).await } else { request.await }
    }
}

impl fmt::Debug for Sources<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sources").finish_non_exhaustive()
    }
}

/// Runs a request to the broker for at most [`REQUEST_TIMEOUT`].
pub async fn in_time<T>(request: impl Future<Output = Result<T>>) -> Result<T> {
    timeout(REQUEST_TIMEOUT, request)
        .await
        .map_err(|_| Error::backend("the broker did not respond in time"))?
}

/// Finds a queue in the sorted list of the management API.
pub(super) fn find<'a>(listed: &'a [QueueSeen], name: &str) -> Option<&'a QueueSeen> {
    listed.binary_search_by(|queue| queue.name.as_str().cmp(name)).ok().map(|index| &listed[index])
}
