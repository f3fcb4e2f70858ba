//! Queue sets with unique names, so that tests can share a broker.

use std::{cell::Cell, sync::LazyLock};

use queuey::{
    RetryPolicy,
    queue_settings::{QueueConfig, QueueKind, RateOver},
};
use uuid::Uuid;

/// Unique id of this test process.
static RUN: LazyLock<String> = LazyLock::new(|| Uuid::now_v7().simple().to_string());

thread_local! {
    static DEFAULT_KIND: Cell<QueueKind> = const { Cell::new(QueueKind::Classic) };
}

/// Sets the default kind of test queues on this thread. A test calls it on each thread of its runtime.
pub fn set_default_kind(kind: QueueKind) {
    DEFAULT_KIND.set(kind);
}

/// Returns the default kind of test queues on this thread: classic, except after [`set_default_kind`].
pub fn default_kind() -> QueueKind {
    DEFAULT_KIND.get()
}

/// Returns a queue name unique to this process, the default kind, `place` and `queue`.
pub fn unique(place: &str, queue: &str) -> String {
    let prefix = if default_kind() == QueueKind::Quorum { "test-quorum" } else { "test" };
    format!("{prefix}.{}.{}.{queue}", *RUN, place.replace("::", "."))
}

/// Returns a classic queue with one attempt, a prefetch of 16 and unlimited deferrals, on which a test can count
/// runs and deliveries.
pub fn simple_queue(name: impl Into<String>) -> QueueConfig {
    let config = QueueConfig::new(name).kind(QueueKind::Classic).prefetch(16);
    let mut config =
        config.retry(RetryPolicy::none()).retry_keeps_priority(false).rate_over(RateOver::EachWorker);
    config.max_deferrals = None;
    config
}

/// Applies `with` to `config`. Lets closures in `queue_set!` omit type annotations.
pub fn configure(config: QueueConfig, with: impl FnOnce(QueueConfig) -> QueueConfig) -> QueueConfig {
    with(config)
}

/// Declares a queue set within a test: `queue_set!(Set { Work: |queue| queue.prefetch(1), Other });`.
/// Each queue starts from [`simple_queue`], with the [default kind](default_kind).
#[macro_export]
macro_rules! queue_set {
    ($set:ident { $($queue:ident $(: $with:expr)?),+ $(,)? }) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        #[allow(dead_code, reason = "not every test enqueues to every queue")]
        enum $set { $($queue),+ }

        impl queuey::QueueSet for $set {
            fn all() -> &'static [Self] {
                &[$(Self::$queue),+]
            }

            fn name(&self) -> &'static str {
                match self {
                    $(Self::$queue => {
                        static NAMES: [std::sync::OnceLock<String>; 2] = [const { std::sync::OnceLock::new() }; 2];
                        NAMES[usize::from($crate::default_kind() == queuey::queue_settings::QueueKind::Quorum)].get_or_init(|| {
                            // The type name includes the path of the enclosing test.
                            let place = std::any::type_name::<$set>().split("::");
                            let place: Vec<_> = place.filter(|part| !part.starts_with('{')).collect();
                            $crate::unique(&place.join("."), stringify!($queue))
                        })
                    })+
                }
            }

            fn config(&self) -> queuey::queue_settings::QueueConfig {
                match self {
                    $(Self::$queue => {
                        let config = $crate::simple_queue(self.name()).kind($crate::default_kind());
                        $(let config = $crate::configure(config, $with);)?
                        config
                    })+
                }
            }

            fn from_name(name: &str) -> Option<Self> {
                Self::all().iter().copied().find(|queue| queue.name() == name)
            }
        }
    };
}
