//! Turns events into metric values. The crates `queuey` and `queuey-otel` each add a recorder, which writes
//! the values to a metrics library.

mod metric;
mod table;
mod observer;

pub use metric::{ATTEMPTS, BATCH_SIZES, Instrument, Kind, Metric, NO_QUEUE_LABEL, SECONDS};
pub use observer::{Labels, MetricsObserver, Series};
pub use table::ALL;
