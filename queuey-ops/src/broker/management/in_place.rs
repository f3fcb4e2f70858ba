//! Finds out if a broker supports `retry_in_place`, and which queues are consumed with that option.

use std::collections::BTreeSet;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;

use super::{Management, ManagementError};
use crate::broker::version::supports_retry_in_place;

/// End of the name of a connection that consumes with `retry_in_place`.
const CONNECTION_SUFFIX: &str = "(in place)";

impl Management {
    /// Returns `true` if every node is known to run RabbitMQ 4.3 or later. A stopped node has no version.
    pub(crate) async fn all_nodes_retry_in_place(&self) -> Result<bool, ManagementError> {
        let nodes: Vec<Value> = self.get("nodes", "the nodes").await?;
        Ok(!nodes.is_empty()
            && nodes.iter().all(|node| version_of(node).is_some_and(supports_retry_in_place)))
    }

    /// Returns the queues that at least one worker consumes with `retry_in_place`.
    pub(crate) async fn consumed_in_place(&self) -> Result<BTreeSet<String>, ManagementError> {
        let path = format!("vhosts/{}/connections", self.encoded_vhost());
        let connections: Vec<Value> = self.get(&path, "the connections").await?;
        let mut queues = BTreeSet::new();
        for name in connections.iter().filter(|one| is_in_place(one)).filter_map(|one| one["name"].as_str()) {
            let path = format!("connections/{}/sessions", utf8_percent_encode(name, NON_ALPHANUMERIC));
            let sessions: Value = match self.get(&path, "the sessions of a connection").await {
                // The connection may have closed in the meantime.
                Err(ManagementError::Missing { .. }) => continue,
                sessions => sessions?,
            };
            let links = items(&sessions).flat_map(|session| items(&session["outgoing_links"]));
            queues.extend(links.filter_map(|link| link["queue_name"].as_str()).map(str::to_owned));
        }
        Ok(queues)
    }
}

fn version_of(node: &Value) -> Option<&str> {
    let of_application =
        || items(&node["applications"]).find(|one| one["name"] == "rabbit")?["version"].as_str();
    node["rabbitmq_version"].as_str().or_else(of_application)
}

fn is_in_place(connection: &Value) -> bool {
    let names = [&connection["client_properties"]["connection_name"], &connection["container_id"]];
    names.into_iter().filter_map(Value::as_str).any(|name| name.ends_with(CONNECTION_SUFFIX))
}

/// Returns the elements of an array, and nothing for any other value.
fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
