//! Queue sets with unique names, so that tests can share a broker.

use std::sync::LazyLock;

use queuey::QueueConfig;
use uuid::Uuid;

/// Unique id of this test process.
static RUN: LazyLock<String> = LazyLock::new(|| Uuid::now_v7().simple().to_string());

/// Returns a queue name unique to this process, `place` and `queue`.
pub fn unique(place: &str, queue: &str) -> String {
    format!("test.{}.{}.{queue}", *RUN, place.replace("::", "."))
}

/// Applies `with` to `config`. Lets closures in `queue_set!` omit type annotations.
pub fn configure(config: QueueConfig, with: impl FnOnce(QueueConfig) -> QueueConfig) -> QueueConfig {
    with(config)
}

/// Declares a queue set within a test: `queue_set!(Set { Work: |queue| queue.prefetch(1), Other });`.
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
                        static NAME: std::sync::LazyLock<String> = std::sync::LazyLock::new(|| {
                            // The type name includes the path of the enclosing test.
                            let place = std::any::type_name::<$set>().split("::");
                            let place: Vec<_> = place.filter(|part| !part.starts_with('{')).collect();
                            $crate::unique(&place.join("."), stringify!($queue))
                        });
                        &NAME
                    })+
                }
            }

            fn config(&self) -> queuey::QueueConfig {
                match self {
                    $(Self::$queue => {
                        let config = queuey::QueueConfig::new(self.name());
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
