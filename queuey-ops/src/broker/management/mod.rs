//! Client for the parts of the RabbitMQ management API that queuey uses. A count that the broker omits is
//! treated as unknown, never as zero.

use std::{any::Any, collections::BTreeMap, fmt, io, sync::Arc, time::Duration};

use base64::{Engine, engine::general_purpose::STANDARD};
use parking_lot::Mutex;
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use queuey_core::{
    backend::{CertificateFiles, Certificates, trim_address},
    events::Binding,
    operate::Message,
    store::{ManagementApi, QueueParts},
};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use ureq::{Agent, Proxy, http::StatusCode};
use url::Url;

mod error;
mod client;
mod responses;
mod statistics;
mod activity;

pub use activity::Activity;
use client::build_client;
pub use error::ManagementError;
use responses::{BindingSeen, FetchedMessage, Page, QueueStats, merge_queue_lists};
pub(crate) use responses::{LevelSample, Node, Overview, Permissions, Policy, VirtualHost};
pub use responses::{QueueSeen, Rates};

/// Queues on a page. The broker returns at most 500.
const PAGE_SIZE: usize = 500;

/// Maximum number of attempts to get message counts for all queues.
const MAX_COUNT_ATTEMPTS: u32 = 3;
/// Pause before the queues are listed again because some message counts were missing.
const COUNT_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum size of a response body.
const MAX_RESPONSE_BYTES: u64 = 64 * 1024 * 1024;

/// Name of the user in messages if the login is a token.
const TOKEN_USER: &str = "(token)";

/// Client for a broker's management API.
#[derive(Clone)]
pub struct Management {
    agent: Agent,
    proxy: Option<Proxy>,
    /// If there are any, each request reads them and has its own client.
    certificates: CertificateFiles,
    base: Url,
    authorization: String,
    /// Source of bearer tokens, which replace `authorization`.
    token: Option<Arc<dyn Fn() -> io::Result<String> + Send + Sync>>,
    user: String,
    vhost: String,
    /// The errors of the refused paths. `None` if each request is sent.
    refusals: Option<Arc<Mutex<BTreeMap<String, ManagementError>>>>,
}

impl ManagementApi for Management {}

impl Management {
    /// Maximum age of the statistics on a broker with the default settings, which collects them every five
    /// seconds. [`refreshed`](Self::refreshed) waits for newer ones with any settings.
    pub const LATE: Duration = Duration::from_secs(12);

    /// Creates a client for the broker at the URL `amqp`, with the same login, virtual host and
    /// certificates. The default port is 15672, or 15671 for `amqps://`.
    ///
    /// `url` overrides the address of the API, and also the login if it has one:
    /// `http://user:password@host:15672`. A password without a user, as in `http://:TOKEN@host:15672`, is
    /// sent as an OAuth 2 bearer token.
    ///
    /// # Errors
    ///
    /// [`ManagementError::Unreachable`] if a URL is invalid.
    pub fn new(amqp: &str, url: Option<&str>) -> Result<Self, ManagementError> {
        let parse = |text: &str| {
            let wrong = |why: String| ManagementError::Unreachable { at: "its address".to_owned(), why };
            let text = trim_address(text).map_err(|why| wrong(why.to_owned()))?;
            match Url::parse(text) {
                Ok(url) if url.has_host() => Ok(url),
                Ok(_) => Err(wrong("it names no host; write http://host:15672".to_owned())),
                Err(error) => Err(wrong(error.to_string())),
            }
        };
        let amqp = parse(amqp)?;
        let decode = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let mut base = match url {
            Some(url) => parse(url)?,
            None => {
                let (scheme, port) =
                    if amqp.scheme() == "amqps" { ("https", 15671) } else { ("http", 15672) };
                parse(&format!("{scheme}://{}:{port}/", amqp.host_str().unwrap_or("localhost")))?
            }
        };
        let login = if base.username().is_empty() && base.password().is_none() { &amqp } else { &base };
        let (user, password) = match login.username() {
            "" if login.password().is_none() => ("guest".to_owned(), "guest".to_owned()),
            user => (decode(user), decode(login.password().unwrap_or_default())),
        };
        let vhost = match amqp.path() {
            "" | "/" => "/".to_owned(),
            path => decode(&path[1..]),
        };
        let (has_tls, mut certificates) = (base.scheme() == "https", CertificateFiles::default());
        let parameters = amqp.query().filter(|_| has_tls).unwrap_or_default().split('&');
        for (name, value) in parameters.filter_map(|parameter| parameter.split_once('=')) {
            certificates.set(name, &decode(value));
        }
        // An address from the browser names a page of the management UI.
        base.set_fragment(None);
        // Neither of them fails for an address with a host.
        let _ = (base.set_username(""), base.set_password(None));
        let agent = build_client(has_tls.then(Certificates::default).as_ref(), None);
        let (authorization, user) = match user.is_empty() {
            true => (format!("Bearer {password}"), TOKEN_USER.to_owned()),
            false => (format!("Basic {}", STANDARD.encode(format!("{user}:{password}"))), user),
        };
        Ok(Management {
            agent,
            proxy: None,
            certificates,
            base,
            authorization,
            token: None,
            refusals: None,
            user,
            vhost,
        })
    }

    /// Returns the client of a store, if it has one.
    #[doc(hidden)]
    pub fn of(parts: &QueueParts) -> Option<Self> {
        (parts.management.as_deref()? as &dyn Any).downcast_ref().cloned()
    }

    /// Logs in with an OAuth 2 bearer token instead of the login of the URL. The client calls `token` before
    /// each request, on a thread that may block. If `token` returns an error, the request fails.
    #[must_use]
    pub fn token(self, token: impl Fn() -> io::Result<String> + Send + Sync + 'static) -> Self {
        Management { token: Some(Arc::new(token)), user: TOKEN_USER.to_owned(), ..self }
    }

    /// Returns the value of the header `Authorization` for one request.
    fn authorize(&self) -> Result<String, ManagementError> {
        let Some(token) = &self.token else { return Ok(self.authorization.clone()) };
        token().map(|token| format!("Bearer {}", token.trim())).map_err(|error| {
            ManagementError::Unreachable { at: "its token".to_owned(), why: error.to_string() }
        })
    }

    /// Sends all requests over an HTTP proxy, such as `http://proxy:3128`. Default: none. The proxies of the
    /// environment are ignored.
    ///
    /// # Errors
    ///
    /// [`ManagementError::Unreachable`] if the URL is invalid.
    pub fn proxy(self, url: &str) -> Result<Self, ManagementError> {
        let proxy = Proxy::new(url).map_err(|_| ManagementError::Unreachable {
            at: "its proxy".to_owned(),
            why: "the address of the proxy can't be read; write http://proxy:3128".to_owned(),
        })?;
        let tls = (self.base.scheme() == "https").then(Certificates::default);
        Ok(Management { agent: build_client(tls.as_ref(), Some(proxy.clone())), proxy: Some(proxy), ..self })
    }

    /// Returns the client for one request.
    fn agent(&self) -> Result<Agent, ManagementError> {
        if self.certificates.is_empty() {
            return Ok(self.agent.clone());
        }
        let unreadable = |why| ManagementError::Unreachable { at: "its certificates".to_owned(), why };
        Ok(build_client(Some(&self.certificates.read().map_err(unreadable)?), self.proxy.clone()))
    }

    /// Returns all queues of the virtual host. Message counts are `None` if the queue's node reports too
    /// late.
    ///
    /// # Errors
    ///
    /// Fails if the API is unreachable, refuses the request or sends an invalid response.
    #[doc(hidden)]
    pub async fn queues(&self) -> Result<Vec<QueueSeen>, ManagementError> {
        let mut attempts = 1;
        loop {
            // The broker leaves queues out of a count if one of them is busy for a second. The list without
            // numbers has all queues.
            let (queues, is_complete) =
                merge_queue_lists(self.list_queues().await?, self.list_queues_with_counts().await?);
            if is_complete || attempts == MAX_COUNT_ATTEMPTS {
                return Ok(queues);
            }
            attempts += 1;
            tokio::time::sleep(COUNT_RETRY_INTERVAL).await;
        }
    }

    /// Returns all queues without message counts. Uses a single request, because queues can move between
    /// pages.
    pub(crate) async fn list_queues(&self) -> Result<Vec<QueueSeen>, ManagementError> {
        let columns = "name,durable,arguments,node,members,state,policy,operator_policy";
        let path = format!("queues/{}?disable_stats=true&columns={columns}", self.encoded_vhost());
        self.get(&path, "the queues").await
    }

    async fn list_queues_with_counts(&self) -> Result<Vec<QueueSeen>, ManagementError> {
        let mut queues = Vec::new();
        for page in 1.. {
            let path = format!(
                "queues/{}?page={page}&page_size={PAGE_SIZE}&disable_stats=true&enable_queue_totals=true",
                self.encoded_vhost()
            );
            let Page { page_count, items } = match self.get(&path, "the queues").await {
                // The page is missing if many queues were deleted meanwhile.
                Err(ManagementError::Answer { .. }) if page > 1 => break,
                response => response?,
            };
            queues.extend(items);
            if page >= page_count.unwrap_or(1) {
                break;
            }
        }
        Ok(queues)
    }

    /// Returns the number of messages that arrived in the last ten minutes. The period is accurate to the
    /// sample interval of a few seconds.
    pub(crate) async fn recent_arrivals(&self, queue: &str) -> Result<u64, ManagementError> {
        Ok(self.stats(queue).await?.recent_arrivals())
    }

    /// Returns the publish and ack rates of a queue. Rates are fetched per queue, because including them in
    /// the queue list is expensive for the broker.
    ///
    /// # Errors
    ///
    /// Fails if the queue is missing, or for the same reasons as [`queues`](Self::queues).
    #[doc(hidden)]
    pub async fn rates(&self, queue: &str) -> Result<Rates, ManagementError> {
        Ok(self.activity_and_rates(queue).await?.1)
    }

    /// Returns the number of a queue's messages and the size of their bodies some seconds ago, or zeros without statistics.
    pub(crate) async fn size(&self, queue: &str) -> Result<(u64, u64), ManagementError> {
        let stats = self.stats(queue).await?;
        Ok(stats.messages.as_u64().zip(stats.message_bytes.as_u64()).unwrap_or_default())
    }

    /// Returns the five-second samples of a delay level in the last ten minutes, oldest first.
    pub(crate) async fn level_samples(&self, level: &str) -> Result<Vec<LevelSample>, ManagementError> {
        Ok(self.stats(level).await?.level_samples())
    }

    /// Returns the numbers of a queue's ready messages in the last hour, one for each minute, oldest first.
    pub(crate) async fn ready_by_minute(&self, queue: &str) -> Result<Vec<u64>, ManagementError> {
        let name = utf8_percent_encode(queue, NON_ALPHANUMERIC);
        let path = format!("queues/{}/{name}?lengths_age=3600&lengths_incr=60", self.encoded_vhost());
        Ok(self.get::<QueueStats>(&path, "the statistics of the queue").await?.ready())
    }

    /// Fetches the message counters and lengths of `queue` for the last ten minutes, in five-second samples.
    async fn stats(&self, queue: &str) -> Result<QueueStats, ManagementError> {
        let name = utf8_percent_encode(queue, NON_ALPHANUMERIC);
        let samples = "msg_rates_age=600&msg_rates_incr=5&lengths_age=600&lengths_incr=5";
        let path = format!("queues/{}/{name}?{samples}", self.encoded_vhost());
        self.get(&path, "the statistics of the queue").await
    }

    pub(crate) fn user(&self) -> &str {
        &self.user
    }

    pub(crate) fn vhost(&self) -> &str {
        &self.vhost
    }

    pub(crate) async fn overview(&self) -> Result<Overview, ManagementError> {
        self.get("overview", "the overview").await
    }

    pub(crate) async fn nodes(&self) -> Result<Vec<Node>, ManagementError> {
        let columns =
            "name,running,uptime,mem_used,mem_limit,mem_alarm,disk_free_alarm,mem_used_details.samples";
        let path = format!("nodes?columns={columns}&node_stats_age=600&node_stats_incr=60");
        self.get(&path, "the nodes").await
    }

    pub(crate) async fn virtual_host(&self) -> Result<VirtualHost, ManagementError> {
        self.get(&format!("vhosts/{}", self.encoded_vhost()), "the virtual host").await
    }

    pub(crate) async fn permissions(&self) -> Result<Permissions, ManagementError> {
        if self.user == TOKEN_USER {
            return Err(ManagementError::NoFigures {
                why: "the broker doesn't list the scopes of a token".to_owned(),
            });
        }
        let user = utf8_percent_encode(&self.user, NON_ALPHANUMERIC);
        self.get(&format!("permissions/{}/{user}", self.encoded_vhost()), "the permissions of the user").await
    }

    /// Returns the policies and operator policies of the virtual host.
    pub(crate) async fn policies(&self) -> Result<Vec<Policy>, ManagementError> {
        let vhost = self.encoded_vhost();
        let mut policies: Vec<Policy> = self.get(&format!("policies/{vhost}"), "the policies").await?;
        match self.get::<Vec<Policy>>(&format!("operator-policies/{vhost}"), "the operator policies").await {
            Ok(operators) => {
                policies.extend(
                    operators.into_iter().map(|policy| Policy { is_operator_policy: true, ..policy }),
                );
            }
            Err(ManagementError::Missing { .. }) => {}
            Err(error) => return Err(error),
        }
        Ok(policies)
    }

    /// Returns the bindings of a queue, except that to the default exchange.
    ///
    /// # Errors
    ///
    /// The API is unreachable, or refuses the request.
    #[doc(hidden)]
    pub async fn bindings(&self, queue: &str) -> Result<Vec<Binding>, ManagementError> {
        let name = utf8_percent_encode(queue, NON_ALPHANUMERIC);
        let path = format!("queues/{}/{name}/bindings", self.encoded_vhost());
        let seen: Vec<BindingSeen> = self.get(&path, "the bindings of the queue").await?;
        let named = seen.into_iter().filter(|seen| !seen.source.is_empty());
        Ok(named.map(|seen| Binding::new(seen.source, seen.routing_key)).collect())
    }

    fn encoded_vhost(&self) -> String {
        utf8_percent_encode(&self.vhost, NON_ALPHANUMERIC).to_string()
    }

    /// Returns the first messages of a queue, at most `limit`. The broker requeues them at their old
    /// position, and counts one delivery for each. Also returns `true` if further messages were ready behind the last one.
    pub(crate) async fn messages(
        &self,
        queue: &str,
        limit: u64,
    ) -> Result<(Vec<Message>, bool), ManagementError> {
        let name = utf8_percent_encode(queue, NON_ALPHANUMERIC);
        let path = format!("queues/{}/{name}/get", self.encoded_vhost());
        // LavinMQ removes the messages with `ack_requeue_true`. On a classic queue of RabbitMQ, both modes act alike.
        let body = json!({ "count": limit, "ackmode": "reject_requeue_true", "encoding": "base64" });
        let fetched: Vec<FetchedMessage> =
            self.request(&path, "the messages of the queue", Some(body)).await?;
        let has_more = fetched.last().is_some_and(|last| last.message_count > 0);
        Ok((fetched.into_iter().filter_map(FetchedMessage::into_message).collect(), has_more))
    }

    /// Returns a client that repeats no refused request, because the broker logs a warning for each.
    #[doc(hidden)]
    #[must_use]
    pub fn remembering_refusals(&self) -> Self {
        Management { refusals: Some(Arc::default()), ..self.clone() }
    }

    async fn get<T: DeserializeOwned + Send + 'static>(
        &self,
        path: &str,
        what: &str,
    ) -> Result<T, ManagementError> {
        let Some(refusals) = &self.refusals else { return self.request(path, what, None).await };
        if let Some(refusal) = refusals.lock().get(path) {
            return Err(refusal.clone());
        }
        let reply = self.request(path, what, None).await;
        if let Err(refusal @ ManagementError::Refused { .. }) = &reply {
            refusals.lock().insert(path.to_owned(), refusal.clone());
        }
        reply
    }

    /// Sends a POST request if there is a body, otherwise a GET request. `what` names the resource in errors.
    async fn request<T: DeserializeOwned + Send + 'static>(
        &self,
        path: &str,
        what: &str,
        body: Option<Value>,
    ) -> Result<T, ManagementError> {
        let (api, path, what) = (self.clone(), path.to_owned(), what.to_owned());
        let task = tokio::task::spawn_blocking(move || api.request_blocking(&path, &what, body.as_ref()));
        task.await.unwrap_or_else(|error| Err(ManagementError::Answer { what: error.to_string() }))
    }

    fn request_blocking<T: DeserializeOwned>(
        &self,
        path: &str,
        what: &str,
        body: Option<&Value>,
    ) -> Result<T, ManagementError> {
        let at = format!(
            "{}:{}",
            self.base.host_str().unwrap_or_default(),
            self.base.port_or_known_default().unwrap_or_default()
        );
        let url = format!("{}/api/{path}", self.base.as_str().trim_end_matches('/'));
        let (agent, authorization) = (self.agent()?, self.authorize()?);
        let response = match body {
            Some(body) => agent.post(&url).header("Authorization", &authorization).send_json(body),
            None => agent.get(&url).header("Authorization", &authorization).call(),
        };
        let mut response = response.map_err(|error| ManagementError::Unreachable {
            at: at.clone(),
            why: describe_transport_error(&error),
        })?;
        // The address may already name the API. A proxy's prefix may have the same name, so that is tried first.
        if let Some(prefix) = self.base.path().trim_end_matches('/').strip_suffix("/api")
            && matches!(response.status().as_u16(), 400 | 404 | 405)
        {
            let mut api = self.clone();
            api.base.set_path(prefix);
            if let reply @ (Ok(_)
            | Err(
                ManagementError::Refused { .. }
                | ManagementError::WrongLogin { .. }
                | ManagementError::Missing { .. },
            )) = api.request_blocking(path, what, body)
            {
                return reply;
            }
        }
        let what = what.to_owned();
        match response.status() {
            StatusCode::OK => {}
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
                let refusal = response.body_mut().read_json::<Value>().unwrap_or_default();
                return Err(refusal_error(refusal["reason"].as_str().unwrap_or_default(), &what, &self.user));
            }
            status if status.is_redirection() => {
                let location = response.headers().get("location").and_then(|value| value.to_str().ok());
                return Err(ManagementError::Unreachable {
                    at,
                    why: describe_redirect(&self.base, location),
                });
            }
            StatusCode::NOT_FOUND => return Err(ManagementError::Missing { what }),
            status => return Err(ManagementError::Answer { what: format!("{what}, {status}") }),
        }
        let body = response.body_mut().with_config().limit(MAX_RESPONSE_BYTES).read_json();
        body.map_err(|error| ManagementError::Answer { what: format!("{what}, {error}") })
    }
}

/// Returns the error for a refused request: the user lacks a tag, or the login is wrong.
fn refusal_error(reason: &str, what: &str, user: &str) -> ManagementError {
    let tags = [
        ("Not administrator", "administrator"),
        ("Not monitor", "monitoring"),
        ("Not policymaker", "policymaker"),
        ("Not management", "monitoring"),
    ];
    match tags.iter().find(|(start, _)| reason.starts_with(start)) {
        Some((_, tag)) => {
            ManagementError::Refused { what: format!("{what}: `{user}` needs the tag `{tag}`") }
        }
        None => ManagementError::WrongLogin { user: user.to_owned(), why: reason.to_owned() },
    }
}

/// Names the target of a redirect, without its login and query.
fn describe_redirect(base: &Url, location: Option<&str>) -> String {
    let target = location.and_then(|location| base.join(location).ok()).map(|target| {
        let prefix = target.path().split("/api/").next().unwrap_or_default();
        format!(" to {}{prefix}", target.origin().ascii_serialization())
    });
    format!("it redirects{}; set `--mgmt-url` to the final address", target.unwrap_or_default())
}

/// Formats a transport error. Adds advice if the issuer of the TLS certificate is unknown.
fn describe_transport_error(error: &ureq::Error) -> String {
    let why = error.to_string();
    match why.contains("UnknownIssuer") {
        true => format!(
            "{why}; add the authority of its certificate to those of the system, or name it in $SSL_CERT_FILE"
        ),
        false => why,
    }
}

impl fmt::Debug for Management {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Management").field("base", &self.base.as_str()).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_api_url_is_derived_from_the_broker_url() {
        let table = [
            ("amqp://localhost", None, "http://localhost:15672/", "guest:guest", "/"),
            ("amqp://u:p%40@h:1/a%2fb", None, "http://h:15672/", "u:p@", "a/b"),
            ("amqps://u:p@h/v", None, "https://h:15671/", "u:p", "v"),
            ("amqp://u:p@h/v", Some("https://api/x"), "https://api/x", "u:p", "v"),
            ("amqp://u:p@h/v", Some("http://me:pw@api:1"), "http://api:1/", "me:pw", "v"),
            ("amqp://u:p@h/v", Some("http://h:1/#/queues"), "http://h:1/", "u:p", "v"),
        ];
        for (amqp, url, base, login, vhost) in table {
            let api = Management::new(amqp, url).unwrap();
            assert_eq!((api.base.as_str(), &*api.vhost), (base, vhost), "{amqp}");
            assert_eq!(api.authorization, format!("Basic {}", STANDARD.encode(login)), "{amqp}");
            assert!(!format!("{api:?}").contains("p@"), "{api:?}");
        }
    }

    #[test]
    fn a_password_without_a_user_is_a_bearer_token() {
        for (amqp, url) in [("amqp://:a.b@h", None), ("amqp://u:p@h", Some("http://:a.b@api"))] {
            let api = Management::new(amqp, url).unwrap();
            assert_eq!(api.authorize().unwrap(), "Bearer a.b", "{amqp}");
            assert!(!format!("{api:?}").contains("a.b"), "{api:?}");
        }
    }

    #[test]
    fn each_request_gets_a_new_token() {
        let calls = std::sync::atomic::AtomicU8::new(0);
        let next = move || Ok(format!("{}\n", calls.fetch_add(1, std::sync::atomic::Ordering::Relaxed)));
        let api = Management::new("amqp://h", None).unwrap().token(next);
        assert_eq!([api.authorize().unwrap(), api.authorize().unwrap()], ["Bearer 0", "Bearer 1"]);
    }

    #[test]
    fn a_wrong_password_is_distinguished_from_a_missing_tag() {
        for (reason, expected) in [
            ("Not monitor user", "refuses the nodes: `ana` needs the tag `monitoring`"),
            ("Not administrator user", "refuses the nodes: `ana` needs the tag `administrator`"),
            ("Not management user", "refuses the nodes: `ana` needs the tag `monitoring`"),
            ("Not_Authorized", "refuses the login of `ana` (Not_Authorized): check its password"),
            ("Login failed", "refuses the login of `ana` (Login failed): check its password"),
        ] {
            let message = refusal_error(reason, "the nodes", "ana").to_string();
            assert!(message.contains(expected), "{message}");
        }
    }

    #[tokio::test]
    async fn a_redirect_is_reported_with_its_target() {
        use std::io::{BufRead, BufReader, Write};
        let server = std::net::TcpListener::bind(("127.0.0.1", 0)).unwrap();
        let at = server.local_addr().unwrap();
        std::thread::spawn(move || {
            let (mut stream, _) = server.accept().unwrap();
            BufReader::new(&stream).lines().find(|line| line.as_ref().unwrap().is_empty());
            let response =
                "HTTP/1.1 301 Moved\r\nLocation: /mq/api/overview?a=b\r\nContent-Length: 0\r\n\r\n";
            stream.write_all(response.as_bytes()).unwrap();
        });
        let api = Management::new("amqp://127.0.0.1", Some(&format!("http://{at}"))).unwrap();
        let error = api.overview().await.unwrap_err().to_string();
        assert!(error.contains(&format!("it redirects to http://{at}/mq;")), "{error}");
    }

    #[tokio::test]
    async fn the_error_for_an_unreachable_api_omits_the_password() {
        let server = std::net::TcpListener::bind(("127.0.0.1", 0)).unwrap();
        let at = server.local_addr().unwrap().to_string();
        // The server closes each connection.
        std::thread::spawn(move || server.incoming().for_each(drop));
        let api = Management::new("amqp://u:secret@127.0.0.1", Some(&format!("http://{at}"))).unwrap();
        let error = api.queues().await.unwrap_err().to_string();
        assert!(error.contains(&at) && !error.contains("secret"), "{error}");
    }
}
