//! A worker with a schedule, for tests that kill it. Its handler blocks on the first job, so that later jobs
//! stay on the queue and can be counted. It prints each change of its leadership.
//!
//! `schedule-worker ADDRESS QUEUE KIND EVERY POINT` enqueues a job every `EVERY` milliseconds until it gets a signal.
//! `POINT` selects when it aborts: `never`; `leading`, on becoming leader; `firing`, at random within 3 ms of
//! creating a job; `fired`, at random after a job is confirmed.

use std::{env, process::abort, sync::LazyLock, time::Duration};

use queuey::{
    observe::{Observation, Observer},
    prelude::*,
};
use queuey_tests::simple_queue;

/// One queue, named by an argument.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Mine {
    Only,
}

static ARGUMENTS: LazyLock<Vec<String>> = LazyLock::new(|| env::args().collect());

impl QueueSet for Mine {
    fn all() -> &'static [Self] {
        &[Self::Only]
    }

    fn name(&self) -> &'static str {
        &ARGUMENTS[2]
    }

    fn config(&self) -> QueueConfig {
        let config = simple_queue(self.name()).prefetch(1);
        match ARGUMENTS[3].as_str() {
            "quorum" => config.kind(QueueKind::Quorum).redelivery_limit(100_000),
            // Without a redelivery limit, the worker does not republish redelivered jobs.
            _ => config.max_priority(0).redelivery_limit(0),
        }
    }

    fn from_name(name: &str) -> Option<Self> {
        (name == Self::Only.name()).then_some(Self::Only)
    }
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Mine::Only, name = "tick")]
struct Tick {
    at: u64,
}

/// Prints leadership changes, and aborts the process at the points `leading` and `fired`.
struct Aborts;

impl Observer for Aborts {
    fn observe(&self, observation: &Observation<'_>) {
        let point = ARGUMENTS[5].as_str();
        match observation {
            Observation::Leading { leads, .. } => {
                println!("leads {leads}");
                if point == "leading" {
                    abort();
                }
            }
            Observation::Fired { .. } if point == "fired" && fastrand::u8(..) < 6 => abort(),
            _ => {}
        }
    }
}

#[tokio::main]
async fn main() -> queuey::Result<()> {
    let every = Duration::from_millis(ARGUMENTS[4].parse().expect("a number of milliseconds"));
    let options = RabbitMqOptions::default().heartbeat(Duration::from_secs(2));
    let backend = RabbitMqBackend::with_options(&ARGUMENTS[1], options).await?;
    let schedule = Schedule::every(every).missed(Missed::All).job(|tick| {
        if ARGUMENTS[5] == "firing" && fastrand::u8(..) < 6 {
            std::thread::spawn(|| {
                std::thread::sleep(Duration::from_micros(fastrand::u64(0..3_000)));
                abort();
            });
        }
        Tick { at: tick.at_ms() }
    });
    let worker = Worker::<Mine>::builder(Arc::new(backend))
        .handler(FnHandler::<Tick, _>::new(async |_, _| std::future::pending().await))
        .schedule(schedule)
        .observer(Aborts)
        .shutdown_timeout(Duration::from_millis(100))
        .build()
        .await?;
    worker.run_until_signal().await?;
    Ok(())
}
