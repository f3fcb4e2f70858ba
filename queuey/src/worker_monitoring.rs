//! The statistics and the health of workers and of their connections.
//!
//! A [`WorkerHandle`](crate::WorkerHandle) returns both for its worker. To receive each event instead, see [`observe`](crate::observe).
//!
//! | topic | items |
//! |---|---|
//! | statistics | [`Stats`], [`Counts`] |
//! | the health of a worker | [`WorkerHealth`], [`Check`], [`CheckState`], [`HealthCheck`] |
//! | the health of a backend | [`BackendProbe`], [`Health`], [`Reconnecting`] |
//! | the trace that a [`propagator`](crate::propagator) stores in a job | [`TraceContext`] |

pub use queuey_core::{
    BackendProbe, Check, CheckState, Counts, Health, Reconnecting, Stats, TraceContext, WorkerHealth,
    store::HealthCheck,
};
