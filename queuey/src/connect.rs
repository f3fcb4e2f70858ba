//! Connects to a backend by URL.

use std::{
    collections::HashMap,
    sync::{Arc, LazyLock},
};

use parking_lot::Mutex;
use queuey_core::backend::trim_address;
use tracing::warn;

use crate::{Backend, Error, MemoryBackend, Result};

/// Memory backends by name. They live as long as the process, so that a worker finds the jobs of a producer
/// that connected earlier.
static MEMORY_BACKENDS: LazyLock<Mutex<HashMap<String, MemoryBackend>>> = LazyLock::new(Mutex::default);

/// Connects to the backend at `url`.
///
/// - `memory://name`: an in-process backend, one per name. Connecting after `close` creates a new backend.
///   It logs a warning, because a deployed program may have fallen back to it. A store on it refuses the tables of a broker.
/// - `amqp://user:password@host:port/vhost` or `amqps://…`: RabbitMQ with the default `RabbitMqOptions`
///   (feature `rabbitmq`, on by default). Special characters must be percent-encoded. For other options, call
///   `RabbitMqBackend::with_options`.
///
/// # Errors
///
/// Returns [`Error::InvalidAddress`] for a malformed URL or an unsupported scheme. The error omits the URL,
/// because it may contain a password. Also fails if connecting to RabbitMQ fails. The initial connection
/// isn't retried.
///
/// # Examples
///
/// ```
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> queuey::Result<()> {
/// let backend = queuey::connect("memory://docs").await?;
/// assert!(backend.health().await.connected);
/// # Ok(())
/// # }
/// ```
pub async fn connect(url: &str) -> Result<Arc<dyn Backend>> {
    let invalid = |why: &str| Error::InvalidAddress { why: why.to_owned() };
    let url = trim_address(url).map_err(invalid)?;
    match url.split_once("://") {
        Some(("memory", name)) => {
            warn!(
                "the backend is in memory: other processes don't see its jobs, and they are lost when this process ends"
            );
            Ok(Arc::new(memory_backend(name)))
        }
        #[cfg(feature = "rabbitmq")]
        Some(("amqp" | "amqps", _)) => Ok(Arc::new(queuey_rabbitmq::RabbitMqBackend::connect(url).await?)),
        #[cfg(not(feature = "rabbitmq"))]
        Some(("amqp" | "amqps", _)) => Err(invalid(
            "this build has no RabbitMQ backend; enable the feature `rabbitmq`, or use `memory://`",
        )),
        _ => Err(invalid("it must begin with `memory://`, `amqp://` or `amqps://`")),
    }
}

/// Returns the backend called `name`, creating it if it is missing or closed.
fn memory_backend(name: &str) -> MemoryBackend {
    let mut backends = MEMORY_BACKENDS.lock();
    let backend = backends.entry(name.to_owned()).or_insert_with(MemoryBackend::for_address);
    if backend.is_closed() {
        *backend = MemoryBackend::for_address();
    }
    backend.clone()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Envelope, QueueConfig};

    fn refusal(result: Result<Arc<dyn Backend>>) -> String {
        result.err().expect("connected").to_string()
    }

    #[tokio::test]
    async fn one_name_is_one_backend_until_it_is_closed() {
        let (first, second) = (connect("memory://a").await.unwrap(), connect("memory://a").await.unwrap());
        first.declare(&[QueueConfig::new("q")]).await.unwrap();
        second.publish(&Envelope::raw("job", "q", Default::default()), None).await.unwrap();
        assert!(connect("memory://b").await.unwrap().consume(&QueueConfig::new("q")).await.is_err());
        first.close().await.unwrap();
        assert!(!second.health().await.connected);
        assert!(connect("memory://a").await.unwrap().health().await.connected);
    }

    #[cfg(feature = "ops")]
    #[tokio::test]
    async fn operators_use_what_connect_returns() {
        use crate::{operate::Operable, ops::DeadLetters};

        let backend = connect("memory://operators").await.unwrap();
        backend.declare(&[QueueConfig::new("q")]).await.unwrap();
        let letters = DeadLetters::open(&backend, "q").await.unwrap();
        assert_eq!(letters.count().await.unwrap(), 0);
        // Other shared backends are accepted, too.
        DeadLetters::open(&backend.operate().unwrap(), "q").await.unwrap();
        let memory = Arc::new(memory_backend("operators"));
        DeadLetters::open::<MemoryBackend>(&memory, "q").await.unwrap();
    }

    #[tokio::test]
    async fn errors_omit_the_invalid_address() {
        assert!(connect(" memory://spaced\n").await.is_ok());
        assert!(refusal(connect("'memory://quoted'").await).contains("quotes"));
        for url in ["", "memory", "redis://secret"] {
            let why = refusal(connect(url).await);
            assert!(why.contains("memory://") && !why.contains("secret"), "{why}");
        }
        let why = refusal(connect("amqp://user:secret#@host").await);
        assert!(!why.contains("secret"), "{why}");
    }
}
