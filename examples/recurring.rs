//! Recurring jobs: one worker enqueues the scheduled runs, and another takes over when it stops.

use std::time::Duration;

use queuey::{
    observe::{Observation, Observer},
    prelude::*,
};

#[derive(Clone, Copy, Queues)]
#[queues(prefix = "recurring")]
enum Reports {
    Hourly,
}

/// `Report::default()` is enqueued every second. An hourly report would use `cron = "0 * * * *"`.
#[derive(Serialize, Deserialize, Default, Job)]
#[job(queue = Reports::Hourly, name = "report", every = "1s", missed = "all")]
struct Report {
    in_detail: bool,
}

/// Observer that prints when its worker gains or loses leadership of the schedule.
struct Named(&'static str);

impl Observer for Named {
    fn observe(&self, observation: &Observation<'_>) {
        if let Observation::Leading { leads, .. } = observation {
            println!("{} {}", self.0, if *leads { "fires" } else { "has stopped" });
        }
    }
}

/// Runs a worker until `reports` jobs have succeeded.
async fn work(backend: Arc<dyn Backend>, name: &'static str, reports: u64) -> queuey::Result<()> {
    let worker = Worker::<Reports>::builder(backend)
        .handler(FnHandler::<Report, _>::new(async |_, _| Ok(())))
        .observer(Named(name))
        .build()
        .await?;
    let handle = worker.handle();
    let written = async {
        while handle.stats().succeeded < reports {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    worker.run_until(written).await?;
    println!("{name} has written {reports} reports");
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("AMQP_URL").unwrap_or_else(|_| "memory://recurring".to_owned());
    let backend = queuey::connect(&url).await?;
    work(backend.clone(), "ada", 2).await?;
    work(backend, "grace", 1).await?;
    Ok(())
}
