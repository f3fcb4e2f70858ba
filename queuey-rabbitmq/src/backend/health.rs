//! The state of the backend for probes.

use queuey_core::Health;

use super::Shared;
use crate::amqp::connection::ConnectionStatus;

impl Shared {
    /// Returns the state of both connections and of all queues.
    pub(super) fn health(&self) -> Health {
        let mut health = Health::default();
        if self.context.closed.is_cancelled() {
            return health;
        }
        let mut states = vec![self.services.connection.state()];
        if let Some(consuming) = self.consuming.get() {
            states.push(consuming.state());
        }
        let consume_connect_failure = self.consume_connect_failure.lock().clone();
        let answers = |state: &ConnectionStatus| state.live.is_some() && state.unresponsive.is_none();
        health.connected = states.iter().all(answers) && consume_connect_failure.is_none();
        health.blocked = states.iter().find_map(|state| state.blocked.clone());
        health.reconnecting = states.iter().find_map(ConnectionStatus::outage).or(consume_connect_failure);
        health.given_up = states.iter().find_map(|state| state.given_up.as_ref().map(ToString::to_string));
        health.publishes_wait = states[0].outage().is_some() && health.given_up.is_none();
        health.consuming = self.consumers.consuming();
        health.stopped_consumers = self.consumers.stopped();
        health.suspended = self.consumers.suspended();
        health.suspended.extend(self.context.topology.suspended_queues());
        health.held_up = self.services.blocked_settlements.all();
        health.late_delays = self.services.delay_queues.refusals();
        health.late_delays.extend(self.services.late_delays.all());
        health.channel_limit = self.dialler.channel_limit.report();
        health.failed_renewal = self.renewals.report();
        health.suspended.sort_unstable();
        health.suspended.dedup_by(|one, other| one.0 == other.0);
        health
    }
}
