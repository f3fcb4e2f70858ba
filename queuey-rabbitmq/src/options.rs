//! Settings of the RabbitMQ backend.

use std::{fmt, sync::Arc, time::Duration};

use queuey_core::{
    Error, MAX_DELAY, Result,
    backend::QueueSuffixes,
    observe::{Observer, Observers},
};

use crate::{
    address::{Address, Parameters},
    credentials::{Credentials, CredentialsSource},
    error::failure,
    event::ConnectionEvent,
    reconnect::{Attempt, BackoffPolicy, ReconnectPolicy},
};

/// Mode that decides if the backend creates its queues or expects them to exist.
///
/// In every mode, the backend creates `{name}.rate-permits` and `{name}.shard-counts` if it needs them. It
/// also creates delay queues if the user has the permission.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub enum TopologyMode {
    /// The backend declares the queues. This is the default.
    #[default]
    Declare,
    /// An operator creates the queues. The backend checks that they exist and have the declared kind.
    Verify,
    /// An operator creates the queues. The backend only checks the kind of those that exist.
    Assume,
}

/// Destination of dead letters.
///
/// A published dead letter has the headers `x-death-cause`, `x-death-reason`, `x-original-queue`, `x-attempts` and `x-dead-at`,
/// which has Unix seconds. One that the broker moves has `x-death` instead.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub enum DeadLetterMode {
    /// The backend declares the queue `{name}.dead` and publishes dead letters to it. This is the default.
    #[default]
    Declare,
    /// The backend publishes to the queue `{name}.dead`, which an operator creates.
    ///
    /// If that is a quorum queue, give it a very high `x-delivery-limit`. Otherwise RabbitMQ 4.0 and later
    /// drop a dead letter after 20 redeliveries.
    Publish,
    /// The backend rejects the delivery, and the operator's dead-letter policy routes it. **Without such a
    /// policy the broker drops the message.** Malformed messages are rejected too.
    Reject,
}

/// Kind of queue in which delayed jobs wait.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Holds {
    /// All queues use delay levels, which are replicated. This is the default.
    ///
    /// Delays are rounded up to whole seconds. Due jobs keep waiting while their work queue is full, missing
    /// or on a node that is down.
    #[default]
    Replicated,
    /// Classic queues use hold queues, which are classic too. Quorum queues still use delay levels.
    ///
    /// **A broker crash loses the jobs that left a hold queue just before the crash.**
    AsQueue,
}

/// Smallest valid `publish_timeout`.
const MIN_PUBLISH_TIMEOUT: Duration = Duration::from_millis(100);

type OnEvent = Arc<dyn Fn(ConnectionEvent) + Send + Sync>;

/// Settings of a [`RabbitMqBackend`](crate::RabbitMqBackend). The defaults suit most applications.
///
/// ```
/// use std::time::Duration;
/// use queuey::RabbitMqOptions;
///
/// let options = RabbitMqOptions::default()
///     .connection_name("mailer")
///     .publish_timeout(Duration::from_secs(5))
///     .on_event(|event| println!("{event:?}"));
/// ```
#[derive(Clone)]
#[non_exhaustive]
pub struct RabbitMqOptions {
    pub(crate) connection_name: String,
    pub(crate) addresses: Vec<String>,
    pub(crate) credentials: Option<CredentialsSource>,
    pub(crate) dead_suffix: String,
    pub(crate) dead_letters: DeadLetterMode,
    pub(crate) deferred_suffix: String,
    pub(crate) holds: Holds,
    pub(crate) punctual_delays: Option<bool>,
    pub(crate) replicated_permits: bool,
    pub(crate) visible_while_paused: bool,
    pub(crate) retry_granularity: Duration,
    pub(crate) deferred_granularity: Duration,
    pub(crate) publish_channels: u16,
    pub(crate) connect_timeout: Duration,
    pub(crate) publish_timeout: Duration,
    pub(crate) blocked_timeout: Option<Duration>,
    pub(crate) reconnect: Option<Arc<dyn ReconnectPolicy>>,
    pub(crate) retry_first_connect: bool,
    pub(crate) topology: TopologyMode,
    pub(crate) heartbeat: Duration,
    pub(crate) on_event: Option<OnEvent>,
    pub(crate) observers: Observers,
}

impl Default for RabbitMqOptions {
    fn default() -> Self {
        RabbitMqOptions {
            connection_name: program(),
            addresses: Vec::new(),
            credentials: None,
            dead_suffix: QueueSuffixes::DEFAULT.dead.to_owned(),
            dead_letters: DeadLetterMode::Declare,
            deferred_suffix: QueueSuffixes::DEFAULT.hold.to_owned(),
            holds: Holds::Replicated,
            punctual_delays: None,
            replicated_permits: false,
            visible_while_paused: false,
            retry_granularity: Duration::from_secs(1),
            deferred_granularity: Duration::from_secs(1),
            publish_channels: 2,
            connect_timeout: Duration::from_secs(10),
            publish_timeout: Duration::from_secs(30),
            blocked_timeout: Some(Duration::from_secs(30)),
            reconnect: Some(Arc::new(BackoffPolicy::default())),
            retry_first_connect: false,
            topology: TopologyMode::Declare,
            heartbeat: Duration::from_secs(30),
            on_event: None,
            observers: Observers::default(),
        }
    }
}

/// Returns the default connection name: the program's name and its process id.
fn program() -> String {
    let path = std::env::args_os().next().unwrap_or_default();
    let name = std::path::Path::new(&path).file_name().unwrap_or_default().to_string_lossy().into_owned();
    format!("{} {}", if name.is_empty() { "queuey" } else { &name }, std::process::id())
}

impl RabbitMqOptions {
    /// Sets the connection name that the broker shows. Default: the program's name and its process id.
    ///
    /// The purpose of each connection follows the name, such as `(publish)` or `(consume)`.
    #[must_use]
    pub fn connection_name(self, name: impl Into<String>) -> Self {
        Self { connection_name: name.into(), ..self }
    }

    /// Sets more addresses of the same cluster. An address without parameters has those of the main address.
    /// Default: none.
    ///
    /// Each connection begins with a random address, which may be the main one, and tries the others in turn.
    /// After a loss, it begins with the next address.
    #[must_use]
    pub fn with_addresses<A: Into<String>>(self, addresses: impl IntoIterator<Item = A>) -> Self {
        Self { addresses: addresses.into_iter().map(Into::into).collect(), ..self }
    }

    /// Sets a function that returns user and password for each connect. They replace the login in the
    /// addresses. Use it for secrets that are rotated, and for tokens. Default: none.
    ///
    /// ```
    /// use queuey::{RabbitMqOptions, rabbitmq_settings::Credentials};
    ///
    /// let options = RabbitMqOptions::default().credentials(async || {
    ///     let password = std::fs::read_to_string("/run/secrets/broker")?;
    ///     Ok(Credentials::new("mailer", password.trim_end()))
    /// });
    /// ```
    #[must_use]
    pub fn credentials<F>(self, ask: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<Credentials, Box<dyn std::error::Error + Send + Sync>>> + Send + 'static,
    {
        Self { credentials: Some(CredentialsSource::new(ask)), ..self }
    }

    /// Sets the suffix of the names of dead-letter queues. Default: `.dead`.
    ///
    /// The command line then needs `--dead-suffix`.
    #[must_use]
    pub fn dead_suffix(self, suffix: impl Into<String>) -> Self {
        Self { dead_suffix: suffix.into(), ..self }
    }

    /// Sets the destination of dead letters. Default: [`DeadLetterMode::Declare`].
    #[must_use]
    pub fn dead_letters(self, dead_letters: DeadLetterMode) -> Self {
        Self { dead_letters, ..self }
    }

    /// Selects [`DeadLetterMode::Declare`] if `true`, and [`DeadLetterMode::Publish`] if `false`. Default: `true`.
    #[must_use]
    pub fn declare_dead_letter_queues(self, declare: bool) -> Self {
        self.dead_letters(if declare { DeadLetterMode::Declare } else { DeadLetterMode::Publish })
    }

    /// Sets the suffix in the names of hold queues, `{queue}{suffix}.{milliseconds}`. Default: `.deferred`.
    #[must_use]
    pub fn deferred_suffix(self, suffix: impl Into<String>) -> Self {
        Self { deferred_suffix: suffix.into(), ..self }
    }

    /// Shares the rates of classic queues through quorum queues, so that no other node's failure stops them.
    /// Default: `false`.
    ///
    /// Once all workers have the option, delete each existing `{name}.rate-permits`.
    #[must_use]
    pub fn replicated_permits(self, enabled: bool) -> Self {
        Self { replicated_permits: enabled, ..self }
    }

    /// Lets the broker count a worker that still has jobs of a classic queue after `queuey queue pause`. Without the
    /// management API, `queuey queue wait` then waits for these jobs even if the worker freezes. Default: `false`.
    ///
    /// The worker declares and consumes an empty queue, in every [`TopologyMode`]. Its user and that of the command
    /// line need the permissions configure and read on `{name}.run-*.lock`.
    #[must_use]
    pub fn visible_while_paused(self, enabled: bool) -> Self {
        Self { visible_while_paused: enabled, ..self }
    }

    /// Sets the kind of queue in which the delayed jobs of classic queues wait. Default: [`Holds::Replicated`].
    #[must_use]
    pub fn holds(self, holds: Holds) -> Self {
        Self { holds, ..self }
    }

    /// Keeps delays and retries on time on RabbitMQ 4.0 to 4.2. It has no effect on other versions. Default: `true`
    /// for classic queues, and `false` for quorum queues.
    ///
    /// On those versions, deferred jobs and delayed jobs with a priority above 4 hold up the other delayed jobs of their
    /// queue. With this option, the broker sees a priority of at most 4 on each job that waits in the delay levels.
    /// Such a job keeps its [`priority`](queuey_core::Envelope::priority), but no longer overtakes the backlog of a
    /// quorum queue when it is due. On a classic queue, it overtakes the priorities 0 to 3.
    /// Set the option in all workers and producers of the queue.
    #[must_use]
    pub fn punctual_delays(self, enabled: bool) -> Self {
        Self { punctual_delays: Some(enabled), ..self }
    }

    /// Sets the step to which hold queues round up retries and delayed jobs. Zero means 1 ms. Default: 1 s.
    #[must_use]
    pub fn retry_granularity(self, granularity: Duration) -> Self {
        Self { retry_granularity: granularity, ..self }
    }

    /// Sets the step to which hold queues round up deferrals. Zero means 1 ms. Default: 1 s.
    #[must_use]
    pub fn deferred_granularity(self, granularity: Duration) -> Self {
        Self { deferred_granularity: granularity, ..self }
    }

    /// Sets the maximum number of channels that publish to one queue. Zero means 1. Default: 2.
    ///
    /// A channel carries up to 200 unconfirmed messages, with up to 1 MiB in total. A message above 64 KiB
    /// has a channel to itself until the broker confirms the message.
    #[must_use]
    pub fn publish_channels(self, channels: u16) -> Self {
        Self { publish_channels: channels.max(1), ..self }
    }

    /// Sets the timeout for connecting, including the handshake. Default: 10 s.
    ///
    /// The timeout applies to each address, and also covers name resolution and TLS. If a host name has
    /// several IP addresses, the backend tries them in turn. Each but the last gets half of the remaining
    /// time.
    #[must_use]
    pub fn connect_timeout(self, timeout: Duration) -> Self {
        Self { connect_timeout: timeout, ..self }
    }

    /// Sets the timeout of a publish or declare, including reconnects. Minimum: 100 ms. Default: 30 s.
    #[must_use]
    pub fn publish_timeout(self, timeout: Duration) -> Self {
        Self { publish_timeout: timeout, ..self }
    }

    /// Sets how long a publish waits while the broker blocks publishers. Zero fails immediately, and `None`
    /// waits without a limit. Default: 30 s.
    #[must_use]
    pub fn blocked_timeout(self, timeout: impl Into<Option<Duration>>) -> Self {
        Self { blocked_timeout: timeout.into(), ..self }
    }

    /// Sets the backoff for reconnecting and resubscribing. `None` turns both off. Default: an immediate
    /// attempt, then unlimited attempts with a delay that doubles from 500 ms to 30 s.
    #[must_use]
    pub fn reconnect(self, policy: impl Into<Option<BackoffPolicy>>) -> Self {
        let policy = policy.into().map(|policy| Arc::new(policy) as Arc<dyn ReconnectPolicy>);
        Self { reconnect: policy, ..self }
    }

    /// Sets a custom policy in place of the backoff of [`reconnect`](Self::reconnect).
    #[must_use]
    pub fn reconnect_with(self, policy: impl ReconnectPolicy) -> Self {
        Self { reconnect: Some(Arc::new(policy)), ..self }
    }

    /// Sets whether the backend creates its queues. Default: [`TopologyMode::Declare`].
    #[must_use]
    pub fn topology(self, mode: TopologyMode) -> Self {
        Self { topology: mode, ..self }
    }

    /// Treats a broker that is unreachable at the start like a lost connection: creating the backend succeeds,
    /// and the backend reconnects. A refused login or virtual host still fails. Default: `false`.
    ///
    /// `build()` of a worker, `Producer::new` and `Store::start` then wait for the first connection until the
    /// [`reconnect`](Self::reconnect) policy gives up, which by default is never. If the broker appears and refuses the
    /// login, they fail after [`publish_timeout`](Self::publish_timeout). Enqueues keep that timeout too.
    #[must_use]
    pub fn retry_first_connect(self, enabled: bool) -> Self {
        Self { retry_first_connect: enabled, ..self }
    }

    /// Sets the AMQP heartbeat, rounded down to whole seconds and at least 1 s. Default: 30 s.
    ///
    /// Connections whose work another worker must take over soon, such as that of the intake queues, always have 2 s.
    #[must_use]
    pub fn heartbeat(self, interval: Duration) -> Self {
        Self { heartbeat: interval, ..self }
    }

    /// Sets a callback for each [`ConnectionEvent`]. It must not block. Its panics are logged. Default: none.
    #[must_use]
    pub fn on_event(self, hear: impl Fn(ConnectionEvent) + Send + Sync + 'static) -> Self {
        Self { on_event: Some(Arc::new(hear)), ..self }
    }

    /// Adds an observer of connections and delay queues. To observe jobs, add the observer to workers and
    /// producers. Default: none.
    #[must_use]
    pub fn observer(self, observer: impl Observer) -> Self {
        Self { observers: self.observers.with(observer), ..self }
    }

    /// Returns the delay before the next attempt, which is zero before the first failure. `None` if the
    /// policy gives up or reconnecting is off.
    pub(crate) fn reconnect_delay(&self, last: Attempt<'_>) -> Option<Duration> {
        let policy = self.reconnect.as_ref()?;
        if last.failures == 0 { Some(Duration::ZERO) } else { policy.next_delay(last) }
    }

    /// Returns the suffixes of dead-letter and hold queues.
    pub(crate) fn names(&self) -> QueueSuffixes<'_> {
        QueueSuffixes { dead: &self.dead_suffix, hold: &self.deferred_suffix }
    }

    pub(crate) fn heartbeat_seconds(&self) -> u16 {
        u16::try_from(self.heartbeat.as_secs()).unwrap_or(u16::MAX).max(1)
    }

    /// Validates the options, and parses `url` followed by the additional addresses.
    ///
    /// # Errors
    ///
    /// Fails if an address, a granularity, a suffix or the publish timeout is invalid.
    pub(crate) fn all_addresses(&self, url: &str) -> Result<Vec<Address>> {
        let coarsest = self.retry_granularity.max(self.deferred_granularity);
        if coarsest > MAX_DELAY {
            let why =
                format!("a granularity of {coarsest:?} is longer than a hold queue can wait ({MAX_DELAY:?})");
            return Err(failure(why));
        }
        if self.publish_timeout < MIN_PUBLISH_TIMEOUT {
            let given = self.publish_timeout;
            return Err(failure(format!(
                "a publish_timeout of {given:?} is too short to tell a slow broker from a lost one: give it {MIN_PUBLISH_TIMEOUT:?} or more"
            )));
        }
        let suffixes = [&self.dead_suffix, &self.deferred_suffix];
        if suffixes.iter().any(|suffix| suffix.is_empty()) || self.dead_suffix == self.deferred_suffix {
            let name = self.dead_suffix.clone();
            let why =
                "the suffixes of dead-letter and hold queues must be non-empty and different".to_owned();
            return Err(Error::InvalidQueue { name, why });
        }
        let main = Address::parse(url)?;
        let others = self.addresses.iter().map(|url| Ok(Address::parse(url)?.or_parameters_of(&main)));
        std::iter::once(Ok(main.clone())).chain(others).collect()
    }

    /// Returns the options with the settings that the parameters of an address override.
    pub(crate) fn with_parameters(self, Parameters { heartbeat, connect_timeout, .. }: &Parameters) -> Self {
        let connect_timeout = connect_timeout.unwrap_or(self.connect_timeout);
        Self { heartbeat: heartbeat.unwrap_or(self.heartbeat), connect_timeout, ..self }
    }
}

impl fmt::Debug for RabbitMqOptions {
    /// Shows only host and port of each address, because the rest may be secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RabbitMqOptions")
            .field("connection_name", &self.connection_name)
            .field("addresses", &self.addresses.iter().map(|url| display_host(url)).collect::<Vec<_>>())
            .field("credentials", &self.credentials)
            .field("dead_suffix", &self.dead_suffix)
            .field("dead_letters", &self.dead_letters)
            .field("deferred_suffix", &self.deferred_suffix)
            .field("holds", &self.holds)
            .field("punctual_delays", &self.punctual_delays)
            .field("replicated_permits", &self.replicated_permits)
            .field("visible_while_paused", &self.visible_while_paused)
            .field("retry_granularity", &self.retry_granularity)
            .field("deferred_granularity", &self.deferred_granularity)
            .field("publish_channels", &self.publish_channels)
            .field("connect_timeout", &self.connect_timeout)
            .field("publish_timeout", &self.publish_timeout)
            .field("blocked_timeout", &self.blocked_timeout)
            .field("reconnect", &self.reconnect)
            .field("topology", &self.topology)
            .field("heartbeat", &self.heartbeat)
            .field("on_event", &self.on_event.as_ref().map(|_| "a function"))
            .field("observers", &self.observers)
            .finish()
    }
}

fn display_host(url: &str) -> String {
    Address::parse(url)
        .map_or_else(|_| "an address that can't be used".to_owned(), |address| address.display_host())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_password_is_shown() {
        let addresses = ["amqp://user:secret@other", "amqp://user:secret#@third"];
        let shown = format!("{:?}", RabbitMqOptions::default().with_addresses(addresses));
        assert!(!shown.contains("secret") && shown.contains(r#"["other:5672", "an address"#), "{shown}");
        let options = RabbitMqOptions::default().with_addresses(["amqp://user:secret@other"]);
        assert_eq!(options.all_addresses("amqp://h").expect("two").len(), 2);
        assert!(options.all_addresses("amqp://u:secret#@h").is_err());
    }

    #[test]
    fn every_setting_is_shown() {
        let options = RabbitMqOptions::default()
            .connection_name("mailer")
            .dead_suffix(".buried")
            .dead_letters(DeadLetterMode::Publish)
            .deferred_suffix(".later")
            .retry_granularity(Duration::from_secs(2))
            .deferred_granularity(Duration::from_secs(3))
            .publish_channels(4)
            .connect_timeout(Duration::from_secs(5))
            .publish_timeout(Duration::from_secs(6))
            .blocked_timeout(Duration::from_secs(7))
            .reconnect(BackoffPolicy::default().max_attempts(8))
            .topology(TopologyMode::Verify)
            .heartbeat(Duration::from_secs(9))
            .on_event(|_| {});
        let shown = format!("{options:?}");
        for value in [
            "mailer",
            ".buried",
            "Publish",
            ".later",
            "2s",
            "3s",
            "4",
            "5s",
            "6s",
            "7s",
            "Some(8)",
            "Verify",
            "9s",
            "a function",
        ] {
            assert!(shown.contains(value), "{value}: {shown}");
        }
    }

    #[test]
    fn out_of_range_settings_are_clamped() {
        let options = RabbitMqOptions::default().publish_channels(0).heartbeat(Duration::from_millis(5));
        assert_eq!((options.publish_channels, options.heartbeat_seconds()), (1, 1));
        assert_eq!(RabbitMqOptions::default().heartbeat(Duration::MAX).heartbeat_seconds(), u16::MAX);
    }

    #[test]
    fn a_granularity_above_the_maximum_delay_is_refused() {
        for options in [
            RabbitMqOptions::default().retry_granularity(Duration::MAX),
            RabbitMqOptions::default().deferred_granularity(MAX_DELAY + Duration::from_millis(1)),
        ] {
            let error = options.all_addresses("amqp://h").expect_err("taken").to_string();
            assert!(error.contains("granularity"), "{error}");
        }
        assert!(RabbitMqOptions::default().retry_granularity(MAX_DELAY).all_addresses("amqp://h").is_ok());
    }

    #[test]
    fn suffixes_that_make_names_collide_are_refused() {
        for options in
            [RabbitMqOptions::default().dead_suffix(""), RabbitMqOptions::default().deferred_suffix(".dead")]
        {
            assert!(options.all_addresses("amqp://h").is_err());
        }
    }

    #[test]
    #[deny(deprecated)]
    fn declare_dead_letter_queues_selects_a_mode() {
        let mode = |declare| RabbitMqOptions::default().declare_dead_letter_queues(declare).dead_letters;
        assert_eq!([true, false].map(mode), [DeadLetterMode::Declare, DeadLetterMode::Publish]);
    }
}
