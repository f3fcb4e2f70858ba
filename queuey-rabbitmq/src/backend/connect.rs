//! Opens a backend: its addresses, its first connection and its shared state.

use std::sync::{Arc, Once};

use parking_lot::Mutex;
#[cfg(doc)]
use queuey_core::Error;
use queuey_core::{
    __private::{Spill, watch_early_signals},
    Result,
};
use tokio::sync::OnceCell;
use tokio_util::sync::CancellationToken;
use tracing::info;

use super::{RabbitMqBackend, Shared, server};
use crate::{
    address::Address,
    amqp::{
        channel_limit::ChannelLimit,
        connection::{
            ConnectionHandle, Dialler, EventReporter, FailedAddresses, LastAddress, OpenConnections,
            SideConnection, Unresponsive,
        },
    },
    context::BackendContext,
    delivery::SettleServices,
    error::is_refused_vhost,
    options::RabbitMqOptions,
    replies::Replies,
    topology::Topology,
};

impl RabbitMqBackend {
    /// Connects to the broker at `url` with the default options.
    ///
    /// # Errors
    ///
    /// See [`with_options`](Self::with_options).
    pub async fn connect(url: &str) -> Result<Self> {
        Self::with_options(url, RabbitMqOptions::default()).await
    }

    /// Connects to the broker at `amqp://user:password@host:port/vhost`. Use `amqps://` for TLS.
    ///
    /// User and password default to `guest`, the port to 5672 (5671 with TLS) and the virtual host to `/`.
    /// Special characters must be percent-encoded.
    ///
    /// The address may end in parameters, as in `?heartbeat=30&connection_timeout=5000`. They override the options.
    /// `certfile`, `keyfile` and `cacertfile` name PEM files, which are read for each connect. With
    /// `auth_mechanism=external`, the certificate replaces user and password.
    ///
    /// The first connect is retried only with [`RabbitMqOptions::retry_first_connect`]. The backend reconnects
    /// if it loses a connection later.
    ///
    /// An IPv6 host stands in brackets. Surrounding white space is ignored, but quotes are errors.
    /// A trailing `/` selects the virtual host `/` only after the broker has refused the virtual host with an
    /// empty name. The parameter `verify=verify_peer` is accepted. If the features `rustls` and `native-tls`
    /// are both on, the backend uses rustls.
    ///
    /// # Errors
    ///
    /// - `Error::InvalidAddress` if an address can't be parsed, or needs a TLS feature that is off.
    /// - `Error::InvalidQueue` if a queue suffix in `options` is empty, or both suffixes are equal.
    /// - `Error::AccessRefused` if the broker refuses the login.
    /// - `Error::Backend` for other invalid options and connection failures.
    pub async fn with_options(url: &str, options: RabbitMqOptions) -> Result<Self> {
        watch_early_signals();
        let mut addresses = options.all_addresses(url)?;
        match Self::open(addresses.clone(), options.clone()).await {
            // A trailing `/` names the virtual host with an empty name, but nearly always means the default one.
            Err(error)
                if is_refused_vhost(&error) && addresses.iter().any(|address| address.vhost.is_empty()) =>
            {
                for address in &mut addresses {
                    if address.vhost.is_empty() {
                        address.vhost.push('/');
                    }
                }
                Self::open(addresses, options).await
            }
            opened => opened,
        }
    }

    /// Opens a further backend with the same addresses and options, which [`close`](queuey_core::Backend::close) closes too.
    pub(super) async fn open_dependent(&self, purpose: &str) -> Result<Self> {
        self.0.ensure_open()?;
        let mut options = RabbitMqOptions::clone(&self.0.context.options);
        options.connection_name = format!("{} {purpose}", options.connection_name);
        // An observer would take the state of these connections for that of the application's.
        options.on_event = None;
        options.observers = Default::default();
        let dependent = Self::open(self.0.dialler.addresses.to_vec(), options).await?;
        let mut dependents = self.0.dependents.lock();
        dependents.retain(|other| other.strong_count() > 0);
        dependents.push(Arc::downgrade(&dependent.0));
        Ok(dependent)
    }

    async fn open(addresses: Vec<Address>, options: RabbitMqOptions) -> Result<Self> {
        let options = options.with_parameters(&addresses[0].parameters);
        let dialler = Dialler {
            addresses: addresses.into(),
            credentials: options.credentials.clone(),
            name: options.connection_name.clone(),
            timeout: options.connect_timeout,
            heartbeat: options.heartbeat_seconds(),
            last: LastAddress::default(),
            failed: FailedAddresses::default(),
            unresponsive: Unresponsive::default(),
            open: OpenConnections::default(),
            channel_limit: ChannelLimit::default(),
            new_queues: Default::default(),
            closers: Default::default(),
        };
        let options = Arc::new(options);
        let closed = CancellationToken::new();
        let context = BackendContext {
            topology: Arc::new(Topology::new(options.clone())),
            reporter: EventReporter::new(options.clone()),
            closed: closed.clone(),
            options,
        };
        let close_guard = closed.drop_guard();
        let retries = context.options.retry_first_connect && context.options.reconnect.is_some();
        let publishing = dialler.named("publish");
        let connection =
            ConnectionHandle::open("publish", context.for_connection(), publishing, retries).await?;
        info!(broker = dialler.display_host(), vhost = dialler.addresses[0].vhost, "the backend is RabbitMQ");
        let services = Arc::new(SettleServices::new(context.clone(), connection, &dialler));
        Ok(RabbitMqBackend(Arc::new(Shared {
            rates: SideConnection::new("rates", &dialler, &context.closed),
            intakes: SideConnection::new("sources", &dialler, &context.closed),
            plain_sources: SideConnection::with_configured_heartbeat(
                "plain sources",
                &dialler,
                &context.closed,
            ),
            intake_bodies: Arc::new(Spill::new(super::intakes::BODY_BUDGET)),
            other_node: SideConnection::new("streams", &dialler, &context.closed),
            context,
            dialler,
            replies: Replies::new(services.connection.clone(), services.publisher.clone()),
            services,
            was_connected: OnceCell::new(),
            consuming: OnceCell::new(),
            consume_connect_failure: Mutex::default(),
            consumers: Arc::default(),
            reserving: Once::new(),
            shard_counts: Default::default(),
            found_queues: Default::default(),
            renewals: Default::default(),
            locks: Arc::default(),
            server: server::Server::default(),
            watched_queues: Arc::default(),
            dependents: Mutex::default(),
            _close_guard: close_guard,
        })))
    }
}
