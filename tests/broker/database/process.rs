//! A relay and a worker in a process that tests kill. The process is this test program.

use std::{
    env,
    io::{BufRead, BufReader, Write, stdin},
    process::{Child, Command, Stdio, exit},
    thread,
    time::Duration,
};

use queuey::prelude::*;
use queuey_sqlx::{Once, Relay};
use tokio::{task::spawn_blocking, time::timeout};

use crate::{
    gate::Gate,
    jobs::{MOMENT, Work, rabbit, worker},
    orders::Orders,
    test_database::{Db, connect},
};

/// The steps of a job from the outbox to its ack.
pub(crate) const STEPS: [&str; 7] =
    ["taken", "half-published", "confirmed", "claimed", "written", "committed", "marked"];

/// A running process. Dropping it sends SIGKILL.
pub(crate) struct Process(Child);

impl Process {
    pub(crate) fn start(database: &str, broker: &str, step: &str) -> Self {
        Self::of_test(
            "process::child_process",
            &[("CHILD_DATABASE", database), ("AMQP_URL", broker), ("CHILD_STEP", step)],
        )
    }

    /// Runs an ignored test of this program, on the queue of the calling test.
    pub(crate) fn of_test(test: &str, variables: &[(&str, &str)]) -> Self {
        let child = Command::new(env::current_exe().unwrap())
            .args(["--exact", test, "--ignored", "--nocapture"])
            .envs(variables.iter().copied())
            .env("CHILD_QUEUE", Work.name())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn();
        Process(child.unwrap())
    }

    /// Waits until a batch or a job has stopped at the step.
    pub(crate) async fn reached(&mut self) {
        let mut lines = BufReader::new(self.0.stdout.take().unwrap()).lines();
        let reached = spawn_blocking(move || lines.any(|line| line.unwrap().ends_with("reached")));
        assert!(timeout(Duration::from_secs(120), reached).await.unwrap().unwrap(), "the process has ended");
    }

    pub(crate) fn resume(&mut self) {
        writeln!(self.0.stdin.as_mut().unwrap()).unwrap();
    }

    /// Sends a signal, such as `-STOP`.
    pub(crate) fn signal(&self, signal: &str) {
        assert!(Command::new("kill").args([signal, &self.0.id().to_string()]).status().unwrap().success());
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = (self.0.kill(), self.0.wait());
    }
}

#[tokio::test]
#[ignore = "other tests run this as a process"]
async fn child_process() {
    let Ok(url) = env::var("CHILD_DATABASE") else { return };
    let gate = gate_of_child(&env::var("CHILD_STEP").unwrap());
    tokio::spawn(async move {
        gate.reached().await;
        println!("reached");
    });
    match url.split(':').next().unwrap() {
        "postgres" => serve::<sqlx::Postgres>(&url, gate).await,
        "sqlite" => serve::<sqlx::Sqlite>(&url, gate).await,
        _ => serve::<sqlx::MySql>(&url, gate).await,
    }
}

/// Returns a gate that [`Process::resume`] opens. The calling process then also ends with its parent.
pub(crate) fn gate_of_child(step: &str) -> &'static Gate {
    let gate = Gate::at(step);
    thread::spawn(move || {
        stdin().lines().for_each(|_| gate.open());
        exit(0);
    });
    gate
}

async fn serve<DB: Db>(url: &str, gate: &'static Gate) {
    let pool = connect::<DB>(url);
    let backend = rabbit(&env::var("AMQP_URL").unwrap()).await;
    let relay = Relay::new(pool.clone(), gate.around(backend.clone()))
        .poll_interval(MOMENT * 5)
        .retry_pause(MOMENT * 5);
    let layer = Once::new(pool.clone()).lease(Duration::from_millis(500));
    let shop = Arc::new(Orders::open(&pool, url).await);
    let worker = worker(backend, move |order, ctx| {
        let shop = shop.clone();
        async move {
            gate.pass("claimed").await;
            shop.fulfil(order.0, &ctx, gate).await?;
            gate.pass("committed").await;
            Ok(())
        }
    });
    let outer = move |ctx: JobContext, next: Next| async move {
        let result = next.run(ctx).await;
        gate.pass("marked").await;
        // A broker crash can lose a retry of a classic queue, so database errors cause a requeue.
        result.map_err(
            |error| if error.kind() == JobErrorKind::Retryable { JobError::requeue() } else { error },
        )
    };
    let worker = worker.layer(outer).layer(layer).build().await.unwrap();
    // The relay starts last, because a fault at its first step would fail the build.
    relay.spawn();
    worker.run().await.unwrap();
}
