//! `queuey queue wait`.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use queuey_core::operate::{Level, Operate};
use queuey_ops::{Fleet, Management};
use serde_json::json;
use tokio::task::JoinHandle;

use crate::{
    context::Access,
    exit::{Exit, Failure},
    fleet::{Of, of_queue},
    output::{Output, count},
    signal::asked_to_end,
};

/// How often the queue is looked at.
const LOOK: Duration = Duration::from_millis(500);

/// Number of checks in a row that find jobs and no consumer before a warning is shown.
const LOOKS_UNTIL_TOLD: u32 = 4;

/// Who knows what is in the hands of workers.
enum Knowing {
    Workers(Fleet),
    Management(Management),
    Nobody,
}

pub(crate) async fn run(
    queue: &str,
    timeout: Duration,
    of: &Of,
    access: &Access,
    output: &Output,
) -> Result<Exit, Failure> {
    let backend = Arc::new(access.connect().await?);
    let mut knowing = Knowing::find(&backend, queue, of, access).await?;
    let latest = Instant::now() + timeout;
    // Heard from the beginning, for a signal may come at any moment.
    let ended = asked_to_end();
    tokio::pin!(ended);
    let (mut refresh, mut looks_without_consumer) = (None, 0);
    loop {
        let Level { ready, consumers, .. } = backend.level(queue).await?;
        looks_without_consumer = if ready > 0 && consumers == 0 { looks_without_consumer + 1 } else { 0 };
        // A worker that has just lost its connection has reconnected by then.
        if looks_without_consumer == LOOKS_UNTIL_TOLD {
            let jobs = count(ready);
            output.say(&format!(
                "no worker consumes {queue}, so its {jobs} jobs stay: the queue is paused, or no worker runs; check `queuey workers`"
            ));
        }
        if ready == 0 && matches!(knowing, Knowing::Nobody) {
            let why = "nothing is ready, and nobody tells what workers have in hand: that takes `WorkerBuilder::control(true)` or the management API";
            return Err(Failure::new(Exit::NoAccess, why));
        }
        // What is ready may have been taken a moment ago.
        let in_hand = if ready == 0 { knowing.in_hand(queue, consumers).await } else { None };
        let seems_empty = ready == 0 && in_hand == Some(0);
        refresh = refresh.filter(|_| seems_empty).or_else(|| seems_empty.then(|| knowing.refresh()));
        let is_empty = refresh.as_ref().is_some_and(JoinHandle::is_finished);
        if is_empty || Instant::now() >= latest {
            let object = json!({ "queue": queue, "empty": is_empty, "ready": ready, "in_hand": in_hand });
            let in_hand = in_hand.map_or_else(|| "an unknown number".to_owned(), count);
            let sentence = match (is_empty, seems_empty) {
                (true, _) => format!("{queue} is empty"),
                (_, true) => format!(
                    "{queue} seems empty, but the broker's figures are some seconds late: wait longer"
                ),
                _ => format!("{queue} still has {} ready, {in_hand} in hand", count(ready)),
            };
            output.report(&sentence, &object)?;
            return Ok(if is_empty { Exit::Done } else { Exit::Found });
        }
        tokio::select! {
            () = tokio::time::sleep(LOOK) => {}
            () = &mut ended => return Ok(Exit::Interrupted),
        }
    }
}

impl Knowing {
    async fn find(
        backend: &Arc<queuey_rabbitmq::RabbitMqBackend>,
        queue: &str,
        of: &Of,
        access: &Access,
    ) -> Result<Self, Failure> {
        // It counts what is received and does not run yet as well.
        let management = access.management()?;
        if management.queues().await.is_ok() {
            return Ok(Knowing::Management(management));
        }
        Ok(of_queue(backend, queue, of).await.map_or(Knowing::Nobody, Knowing::Workers))
    }

    /// Starts a task that ends when the number of unacknowledged jobs is newer than this call. Workers always report
    /// the current number. The management API reports it with a delay.
    fn refresh(&self) -> JoinHandle<()> {
        let management = match self {
            Knowing::Management(management) => Some(management.clone()),
            Knowing::Workers(_) | Knowing::Nobody => None,
        };
        tokio::spawn(async move {
            if let Some(management) = management
                && management.refreshed().await.is_err()
            {
                std::future::pending::<()>().await;
            }
        })
    }

    /// How many jobs of the queue its consumers have, where that can be told.
    async fn in_hand(&mut self, queue: &str, consumers: u64) -> Option<u64> {
        match self {
            Knowing::Workers(fleet) => {
                let workers = fleet.workers().await.ok()?;
                let theirs: Vec<_> = workers.iter().filter(|one| one.queues.contains_key(queue)).collect();
                // A worker tells what runs. One that is busy may have more in hand, and so may one that does not answer.
                let is_busy = theirs.iter().any(|worker| worker.running >= worker.slots as u64);
                (!is_busy && consumers <= theirs.len() as u64)
                    .then(|| theirs.iter().map(|worker| worker.queues[queue].running).sum())
            }
            Knowing::Management(management) => {
                let queues = management.queues().await.ok()?;
                queues.iter().find(|seen| seen.name == queue)?.messages_unacknowledged
            }
            Knowing::Nobody => None,
        }
    }
}
