//! The builder of a dashboard, and the standalone server.

use std::{fmt, io, net::SocketAddr, sync::Arc, time::Duration};

use axum::{
    Extension, Router,
    extract::{ConnectInfo, Request, State},
    http::header::WWW_AUTHENTICATE,
    middleware::{Next, from_fn_with_state},
    response::{IntoResponse, Response},
    routing::get,
};
use queuey_core::{
    QueueConfig, QueueSets,
    operate::{Operable, Operate},
    outbox::OutboxTables,
    store::QueueOwner,
};
use queuey_ops::Management;
use tokio::{net::TcpListener, time::timeout};

use crate::{
    access::{Access, check_loopback_host, check_token},
    audit::Operator,
    broker::Broker,
    failure::Failure,
    hidden::Hidden,
    outbox::Outbox,
    routes,
    state::Shared,
};

const MIN_TOKEN_CHARS: usize = 16;

/// Time limit for requests and operations at shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the dashboard for an axum application: `app.nest("/jobs", queuey::dashboard(backend).layer(login))`.
///
/// The dashboard shows payloads, so it refuses each request that your login hasn't given the extension [`Access`].
/// The extension [`Operator`] names the author of a change. [`Dashboard`]
/// has more options.
///
/// With `nest`, axum responds to `/jobs/` with 404. `nest_service` serves both `/jobs` and `/jobs/`.
pub fn dashboard<B: Operable + ?Sized, S: Clone + Send + Sync + 'static>(backend: Arc<B>) -> Router<S> {
    Dashboard::new(backend).router()
}

/// Adds `dashboard` to the `Store` of `queuey-sqlx` and to a [`Producer`](queuey_core::Producer). The prelude imports it.
pub trait DashboardAccess: QueueOwner {
    /// Returns the builder of a dashboard with the store's queues, tables, scope and management API.
    ///
    /// The dashboard opens its own connection to the broker, because it needs many channels. That connection closes with the
    /// store's backend.
    ///
    /// # Errors
    ///
    /// A connection error of the broker.
    fn dashboard(&self) -> impl Future<Output = queuey_core::Result<Dashboard>> + Send + use<Self> {
        let parts = self.queue_parts();
        async move {
            let management = Management::of(&parts);
            let backend = parts.backend.operate()?.connect_again("dashboard").await?;
            let dashboard = Dashboard::new(backend).queues(Self::Queues::configs());
            Ok(Dashboard { management, outbox: parts.tables, ..dashboard })
        }
    }
}

impl<T: QueueOwner> DashboardAccess for T {}

/// Builder of a [`dashboard`]. [`store.dashboard()`](DashboardAccess::dashboard) returns one that knows the store's parts.
///
/// Errors that differ only in numbers, ids or mail addresses form one group, except for an HTTP status or an
/// error code. A page lists the 200 largest groups of errors, and the 200 most frequent values of a field.
/// With the newest first, dead letters appear only after the whole queue is read. The pages Groups and Outbox
/// list up to 100 groups, set-aside rows and unique keys.
///
/// Counts are usually exact up to 10,000 different errors or values. `≥` marks a count that may be too low. With a
/// database, the list of queues adds the jobs in the outbox. Those counts can be half a minute old. Quorum queues don't
/// report their oldest job, so the page estimates an upper bound from the job that started last. A payload of more than
/// 32,768 characters is shortened, and can't be edited.
///
/// For an hour, the page Workers keeps the row of a worker that has vanished without stopping, if this dashboard has seen it before. If any
/// field is hidden, so are the names of waits and all unreadable signals.
#[must_use]
pub struct Dashboard {
    backend: Result<Arc<dyn Operate>, Failure>,
    management: Option<Management>,
    reads_any_size: bool,
    outbox: Option<Arc<dyn OutboxTables>>,
    queues: Vec<QueueConfig>,
    origin: Option<Arc<str>>,
    hidden: Hidden,
}

/// A dashboard that listens on its own port. See [`Dashboard::bind`].
pub struct Server {
    listener: TcpListener,
    address: SocketAddr,
    token: Option<Arc<str>>,
    origin: Option<Arc<str>>,
    shared: Arc<Shared>,
}

impl Dashboard {
    /// Creates a dashboard that shows the queues of this program's `#[derive(Job)]` types.
    pub fn new<B: Operable + ?Sized>(backend: Arc<B>) -> Self {
        let queues = queuey_core::__private::registered_queues();
        Dashboard {
            backend: backend.operate().map_err(Failure::from),
            management: None,
            reads_any_size: false,
            outbox: None,
            queues,
            origin: None,
            hidden: Hidden::default(),
        }
    }

    /// Uses the management API, which adds all other queues, jobs in flight, delayed jobs, rates and most
    /// health checks. Default: that of the store, if any.
    pub fn management(self, management: Management) -> Self {
        Dashboard { management: Some(management), ..self }
    }

    /// Adds the pages and the checks of a database without a store: `.outbox(Arc::new(queuey_sqlx::Tables::new(pool)))`.
    /// Default: the tables of the store, if any.
    pub fn outbox(self, tables: Arc<dyn OutboxTables>) -> Self {
        Dashboard { outbox: Some(tables), ..self }
    }

    /// Reads all delayed jobs and dead letters even if the broker may lack the memory for that, and then block all
    /// publishers. Default: `false`.
    pub fn any_size(self, reads_any_size: bool) -> Self {
        Dashboard { reads_any_size, ..self }
    }

    /// Also shows these queues, even without the management API.
    pub fn queues(mut self, queues: impl IntoIterator<Item = QueueConfig>) -> Self {
        self.queues.extend(queues);
        self
    }

    /// Accepts requests from pages at `origin`, such as `http://jobs.internal:8080`. Needed only on plain HTTP,
    /// behind a proxy that rewrites the header `Host`. Default: none.
    pub fn origin(self, origin: &str) -> Self {
        Dashboard { origin: Some(origin.into()), ..self }
    }

    /// Hides all payloads, as [`hide_fields`](Self::hide_fields) hides a field. Default: payloads are shown.
    pub fn hide_payloads(self) -> Self {
        self.hide_fields([""])
    }

    /// Hides these fields of every payload from pages, JSON, filters and exports. Default: none.
    ///
    /// A field is a JSON pointer such as `/card/number`, or a dotted name such as `card.number`. Both start at the
    /// root of the payload, and apply to each element of an array on their way. `*` stands for any one key.
    ///
    /// A job with a hidden field can't be edited, and no export can be imported. Metadata and the errors of
    /// handlers are still shown, even if they quote a hidden value.
    ///
    /// A filter on a hidden field is refused, or matches nothing. An export is named `….redacted.jsonl`. Each
    /// replay or deletion reads the queue twice.
    ///
    /// A hidden value reads `"[hidden]"`. Stored answers lose the same fields. An order key is shown only if a visible
    /// field has its value. Tags, the keys of unique jobs, rates and limits, the errors in statuses, and undecodable
    /// messages with their errors are hidden entirely.
    pub fn hide_fields(mut self, fields: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        fields.into_iter().for_each(|field| self.hidden.add(field.as_ref()));
        self
    }

    /// Returns the routes, to nest behind your login. They all respond with 503 if the backend doesn't support
    /// operators.
    ///
    /// A `POST` under `/api` responds with 400 to a query string, and to an unknown or repeated parameter.
    /// Only `id` and `payload` in a filter, and `fingerprint`, may be repeated. A failure returns
    /// `{"error": "…"}`. Instead of a `snapshot`, a request can pass the `fingerprint` of each dead letter. A
    /// snapshot is kept in the memory of one process, and an unknown snapshot returns 409. `is_lower_bound`
    /// and `lower_bounds` mark counts that may be too low. `read_ms` is the time of a view, and `missing` names the sources that
    /// have failed.
    ///
    /// The pages add the parameter `shown` to a `POST`. It is a digest of the state that they show, and any other state returns
    /// 409. A request without it acts on any state.
    ///
    /// Requests from other sites are refused, except links. Without TLS, another site can also send a `GET`,
    /// but can't read the response. Text from jobs is escaped, and the content security policy forbids frames
    /// and other hosts.
    ///
    /// # JSON routes
    ///
    /// | Route under `/api` | Parameters |
    /// |---|---|
    /// | `GET /queues`, `/workers`, `/running`, `/jobs/counts`, `/groups`, `/schedules`, `/health`, `/operations` | none |
    /// | `GET /job`, `/group` | `id`; repeat the request while `is_searching` is set |
    /// | `GET /jobs` | `tag`, `type`, `queue`, `group`, `state`, `limit`; `after` is the `next` of the previous page |
    /// | `GET /delayed` | `queue`, `kind`, filters, `due_after`, `due_before`; `from` is the `next` of the previous page; `read_after`, a time in Unix milliseconds, starts a scan unless a later one exists |
    /// | `POST /delayed/run`, `/delayed/stop` | `queue`; for a run also the `scan`, a `kind` or an `id`, and optionally a `rate` |
    /// | `POST /delayed/rm` | `queue`, `scan`, and a `kind`, an `id` or `cancelled=true` |
    /// | `POST /schedules/run` | `queue` and `name` of a schedule |
    /// | `POST /rate-keys/resume` | `queue` and `name` of a listed key |
    /// | `GET /dead` | `queue`, filters, `page`, `order=newest`; repeat the request until `finished_ms` is set |
    /// | `GET /export`, `POST /delete` | `queue`, `limit`, filters |
    /// | `POST /replay` | `queue`, `limit`, filters, `rate`; `new_payload` or `new_order_key` with `id` and `limit=1` |
    /// | `POST /cancel` | `id`, and the `log` of a listed job |
    /// | `POST /signal` | `id` of a job, the JSON `value`, and the `name` unless the job has exactly one open wait; returns the `receipt`, or 409 if the signal did not count |
    /// | `POST /waive` | `id` of a member |
    /// | `POST /stop`, `/drain` | `id` of the operation or worker |
    /// | `POST /pause`, `/resume` | `queue`; for a pause also `minutes` and `why` |
    /// | `GET /outbox` | `key`, to search for a unique key or a key with a concurrency |
    /// | `POST /outbox/put-back`, `/outbox/delete` | `row`, which must be set aside |
    /// | `POST /outbox/limit` | `name` of a listed key, and `limit`; without it, the limit of the job type applies again |
    /// | `POST /outbox/resume` | `name` of a listed key that a handler has paused |
    /// | `POST /outbox/release` | `name` and `id` of a listed unique key |
    ///
    /// An export, a deletion and a replay require `limit`. The filters are `id`, `type`, `tag`, `cause`, `reason`,
    /// `like` (a group of errors), `after`, `before`, `enqueued_after`, `enqueued_before`, `attempts` and `payload`. To
    /// act only on listed dead letters, add the `snapshot` from `GET /dead`. A `POST` takes a form and needs the header
    /// `X-Queuey-Dashboard: 1`.
    ///
    /// The `name` of a listed key is a digest, and not the key itself. Copy it from the entry in `GET /outbox`, or for a rate or
    /// a breaker in `GET /queues`.
    pub fn router<S: Clone + Send + Sync + 'static>(self) -> Router<S> {
        let origin = self.origin.clone();
        match self.into_shared() {
            Ok(shared) => routes::router(shared, origin),
            Err(failure) => Router::new().fallback(failure),
        }
    }

    /// Listens on `address`. With a token, each request needs that token as a password or bearer token.
    /// Otherwise, each request must be addressed to `localhost` or a loopback address. `/live` is
    /// exempt from both rules, and returns 200 for probes.
    ///
    /// # Errors
    ///
    /// [`io::ErrorKind::InvalidInput`] if the token has fewer than 16 characters, or is missing for an address
    /// other than loopback. Also fails if binding fails, or if the backend doesn't support operators.
    pub async fn bind(self, address: SocketAddr, token: Option<&str>) -> io::Result<Server> {
        check_address(address, token).map_err(|why| io::Error::new(io::ErrorKind::InvalidInput, why))?;
        let origin = self.origin.clone();
        let shared = self.into_shared().map_err(|failure| io::Error::other(failure.message))?;
        let listener = TcpListener::bind(address).await?;
        Ok(Server { address: listener.local_addr()?, listener, token: token.map(Arc::from), origin, shared })
    }

    fn into_shared(self) -> Result<Arc<Shared>, Failure> {
        let hidden = Arc::new(self.hidden);
        let outbox = self.outbox.map(|tables| Outbox::new(tables, hidden.clone()));
        let mut broker = Broker::new(self.backend?, self.management, self.queues);
        broker.reads_any_size = self.reads_any_size;
        Ok(Shared::new(broker, outbox, hidden))
    }
}

fn check_address(address: SocketAddr, token: Option<&str>) -> Result<(), String> {
    match token {
        Some(token) if token.chars().count() < MIN_TOKEN_CHARS => {
            Err(format!("the token needs at least {MIN_TOKEN_CHARS} characters"))
        }
        None if !address.ip().is_loopback() => Err("an address other than loopback needs a token".to_owned()),
        _ => Ok(()),
    }
}

impl Server {
    /// Returns the bound address, including the assigned port if port 0 was requested.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Serves all requests with `access` until `shutdown` resolves. Then stops running operations, and waits
    /// up to ten seconds for their current batches.
    pub async fn run_until(self, access: Access, shutdown: impl Future<Output = ()>) {
        let router: Router = routes::router(self.shared.clone(), self.origin);
        let router = router.layer(Extension(access)).layer(from_fn_with_state(self.token, authenticate));
        let router = router.route("/live", get("ok\n")).into_make_service_with_connect_info::<SocketAddr>();
        let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
        let serving = axum::serve(self.listener, router).with_graceful_shutdown(async { _ = stopped.await });
        let serving = tokio::spawn(serving.into_future());
        shutdown.await;
        drop(stop);
        let stopping =
            async { tokio::join!(self.shared.dead.stop_all(), self.shared.delayed.stop_all(), serving) };
        let _ = timeout(SHUTDOWN_TIMEOUT, stopping).await;
        self.shared.dead.abandon_all();
    }
}

async fn authenticate(
    State(token): State<Option<Arc<str>>>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    mut request: Request,
    next: Next,
) -> Response {
    let checked = match token {
        Some(token) => check_token(request.headers(), &token),
        None => check_loopback_host(request.headers()).map(|()| String::new()),
    };
    match checked {
        Ok(name) => {
            request.extensions_mut().insert(Operator::of_client(&name, peer));
            next.run(request).await
        }
        Err(failure) => {
            ([(WWW_AUTHENTICATE, r#"Basic realm="queuey", charset="UTF-8""#)], failure).into_response()
        }
    }
}

impl fmt::Debug for Dashboard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Dashboard").field("management", &self.management).finish_non_exhaustive()
    }
}

impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Server").field("address", &self.address).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_loopback_works_without_a_token() {
        for (address, is_loopback) in
            [("127.0.0.1:1", true), ("[::1]:1", true), ("0.0.0.0:1", false), ("[::]:1", false)]
        {
            let is_allowed = |token| super::check_address(address.parse().unwrap(), token).is_ok();
            assert_eq!(
                [None, Some("short"), Some("0123456789abcdef")].map(is_allowed),
                [is_loopback, false, true]
            );
        }
    }
}
