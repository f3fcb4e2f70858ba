//! The web dashboard of queuey: queues, jobs, groups, delayed jobs, dead letters, workers, schedules and health.
//!
//! Run it with `queuey dashboard`, or nest [`dashboard`] in an axum application. The dashboard stores nothing,
//! and reads from the broker only on request.
//!
//! Each topic has a serializable view. A route under `/api` returns the view as JSON, and a page renders the
//! same view as HTML. The script reloads the page in place and posts actions to `/api`.

mod format;
mod failure;
mod params;
mod shown;
mod cache;
mod payload;
mod rule_words;
mod access;
mod audit;
mod hidden;
mod broker;
mod workers;
mod queues;
mod schedules;
mod outbox;
mod health;
mod dead;
mod delayed;
mod jobs;
mod state;
mod pages;
mod api;
mod routes;
mod server;

pub use access::Access;
pub use audit::Operator;
pub use server::{Dashboard, DashboardAccess, Server, dashboard};
