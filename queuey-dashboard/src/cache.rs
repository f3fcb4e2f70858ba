//! Shares a view between requests, so that more open pages cause no more load on the broker.

use std::{ops::Deref, sync::Arc, time::Duration};

use parking_lot::Mutex;
use queuey_core::backend::now_ms;
use serde::Serialize;
use tokio::time::Instant;

use crate::failure::Result;

/// Time for which an expired view is still returned while its successor loads.
const STALE_PERIOD: Duration = Duration::from_secs(10);

/// The same time for [`Cache::glance`].
const GLANCE_PERIOD: Duration = Duration::from_secs(15);

/// Time for which a failure is returned, so that the requests which have waited for one load don't repeat it in turn.
const FAILURE_PERIOD: Duration = Duration::from_secs(1);

/// A view, with the time at which its load has ended.
#[derive(Debug, Serialize)]
pub(crate) struct Dated<T> {
    pub(crate) read_ms: u64,
    #[serde(flatten)]
    view: T,
}

/// A shared view, or the failure of its load.
pub(crate) type Loaded<T> = Result<Arc<Dated<T>>>;

/// The latest result of a load. At most one load runs at a time.
pub(crate) struct Cache<T> {
    max_age: Duration,
    latest: Mutex<Option<(Instant, Loaded<T>)>>,
    loading: Arc<tokio::sync::Mutex<()>>,
}

impl<T> Dated<T> {
    pub(crate) fn with<U>(&self, view: U) -> Dated<U> {
        Dated { read_ms: self.read_ms, view }
    }
}

impl<T> Deref for Dated<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.view
    }
}

impl<T: Send + Sync + 'static> Cache<T> {
    pub(crate) fn new(max_age: Duration) -> Arc<Self> {
        Arc::new(Cache { max_age, latest: Mutex::default(), loading: Arc::default() })
    }

    /// Returns a recent result. Runs `load` in the background if the view has just expired, and waits for
    /// `load` if the view is older.
    pub(crate) async fn get(
        self: &Arc<Self>,
        load: impl Future<Output = Result<T>> + Send + 'static,
    ) -> Loaded<T> {
        self.get_within(self.max_age, load).await
    }

    /// Returns a result like [`get`](Self::get), for a page that accepts another age.
    pub(crate) async fn get_within(
        self: &Arc<Self>,
        max_age: Duration,
        load: impl Future<Output = Result<T>> + Send + 'static,
    ) -> Loaded<T> {
        let Some(result) = self.younger_than(max_age + STALE_PERIOD) else {
            let _guard = self.loading.lock().await;
            return self.refresh(load).await;
        };
        self.refresh_after(max_age, load);
        result
    }

    /// Returns the latest view without waiting, unless that is far older than `interval`. Runs `load` in the background once
    /// in each `interval`, also after a failure.
    pub(crate) fn glance(
        self: &Arc<Self>,
        interval: Duration,
        load: impl Future<Output = Result<T>> + Send + 'static,
    ) -> Option<Arc<Dated<T>>> {
        self.refresh_after(interval, load);
        self.younger_than(interval + GLANCE_PERIOD)?.ok()
    }

    /// Discards the result. Waits for a running load, which may predate the caller's change.
    pub(crate) async fn clear(&self) {
        let _guard = self.loading.lock().await;
        *self.latest.lock() = None;
    }

    /// Runs `load` in the background, unless the latest load is younger than `age`, or another one runs.
    fn refresh_after(
        self: &Arc<Self>,
        age: Duration,
        load: impl Future<Output = Result<T>> + Send + 'static,
    ) {
        if self.latest.lock().as_ref().is_some_and(|(at, _)| at.elapsed() < age) {
            return;
        }
        let Ok(guard) = self.loading.clone().try_lock_owned() else { return };
        let cache = self.clone();
        tokio::spawn(async move {
            let _ = cache.refresh(load).await;
            drop(guard);
        });
    }

    async fn refresh(&self, load: impl Future<Output = Result<T>>) -> Loaded<T> {
        if let Some(result) = self.younger_than(self.max_age) {
            return result;
        }
        let result = load.await.map(|view| Arc::new(Dated { read_ms: now_ms(), view }));
        *self.latest.lock() = Some((Instant::now(), result.clone()));
        result
    }

    fn younger_than(&self, age: Duration) -> Option<Loaded<T>> {
        let (at, result) = self.latest.lock().clone()?;
        let age = if result.is_ok() { age } else { FAILURE_PERIOD };
        (at.elapsed() < age).then_some(result)
    }
}
