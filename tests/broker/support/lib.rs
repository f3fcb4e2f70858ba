//! Support for tests on RabbitMQ: the shared broker, dedicated nodes and clusters, a fault-injecting proxy,
//! and a client that inspects queues. Also re-exports the support for the memory backend.

#![allow(clippy::missing_panics_doc, reason = "a test support library panics where a test fails")]

mod broker;
mod browser;
mod clients;
mod node;
mod network;
mod cluster;
mod data_folder;
mod database_server;
mod database_proxy;
mod port;
mod proxy;
mod admin;
mod dead_letter_queue;
mod conformance_world;

pub use admin::{Admin, Message, QueueState};
pub use broker::{broker_version, require_4_3, shared_broker, with_hold_queues};
pub use browser::{Browser, dashboard_url, http_client};
pub use clients::Client;
pub use cluster::Cluster;
pub use conformance_world::{clean_up, rabbit_world};
pub use data_folder::data_folder;
pub use database_proxy::DatabaseProxy;
pub use database_server::DatabaseServer;
pub use dead_letter_queue::Graveyard;
pub use node::{Node, NodeOptions, node_release};
pub use proxy::{Direction, Fault, Frame, NoFrame, Proxy};
pub use queuey_tests::*;
