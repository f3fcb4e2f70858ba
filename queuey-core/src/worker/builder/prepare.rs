//! Broker setup before a worker starts.

use crate::{
    Backend, Error, QueueConfig, Result,
    backend::SCHEDULE_QUEUE_SUFFIX,
    worker::{
        builder::rates::prepare_rates, former::Former, handlers::registry::Registry,
        schedules::table::QueueSchedules, settings::ConsumedQueue,
    },
};

/// Declares the queues, and prepares the broker for their schedules and delayed jobs.
pub(super) async fn prepare_broker(
    backend: &dyn Backend,
    queues: &mut [ConsumedQueue],
    registry: &Registry,
    schedules: &[QueueSchedules],
) -> Result<()> {
    for queue in &*queues {
        queue.config.check_name_matches(queue.name)?;
    }
    let mut configs: Vec<QueueConfig> = queues.iter().map(|queue| queue.config.clone()).collect();
    for config in configs.iter().filter(|config| config.shards.is_none()) {
        if let Some(keyed) =
            registry.iter().find(|handler| handler.has_order_key && handler.queue == config.name)
        {
            let why = format!(
                "job `{}` has a `key`, so its queue needs `shards`; add them, or remove the key",
                keyed.job
            );
            return Err(Error::InvalidQueue { name: config.name.clone(), why });
        }
    }
    backend.declare(&configs).await?;
    prepare_rates(backend, queues, registry).await?;
    prepare_schedules(backend, queues, schedules).await?;
    for one in schedules {
        if one.scheduled.iter().any(|entry| !entry.schedule.may_overlap()) {
            // Checks the permission, with a name that no run has.
            backend.try_lock(queues[one.queue].name, &uuid::Uuid::now_v7().to_string()).await?;
        }
    }
    // Any handler can delay its job, whatever the retry policy. A queue without handlers needs no delays.
    configs.retain(|config| registry.iter().any(|handler| handler.queue == config.name));
    backend.prepare_holds(&configs).await
}

/// Declares the schedule queues, except where a renamed queue uses its former one.
async fn prepare_schedules(
    backend: &dyn Backend,
    queues: &mut [ConsumedQueue],
    schedules: &[QueueSchedules],
) -> Result<()> {
    let mut scheduled = Vec::new();
    for one in schedules {
        let queue = &mut queues[one.queue];
        queue.former_schedules = Former::find(backend, &queue.config, SCHEDULE_QUEUE_SUFFIX).await?;
        if queue.schedule_owner() == queue.name {
            scheduled.push(queue.config.clone());
        }
    }
    if scheduled.is_empty() {
        return Ok(());
    }
    backend.prepare_schedules(&scheduled).await
}
