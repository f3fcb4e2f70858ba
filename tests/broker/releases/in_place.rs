//! A worker of 0.1.1 with the option `retry_in_place` declares a queue, and leaves jobs that wait inside it. This checkout
//! runs them, first in place of that worker and then beside it.

use std::{env, ops::Range};

use queuey::{Envelope, prelude::*};
use queuey_broker_tests::{Admin, Node, eventually, require_4_3, until};
use queuey_rabbitmq::topology::delay_level_name;

use crate::{
    Fleet, Process, Program,
    Release::{New, Old},
    features::lines,
    in_place_program::{self, DELAY, Mail, Shop},
    with_fleet_of,
};

/// The program of the earlier release, with the module that it imports.
const CODE: &str =
    concat!(include_str!("in_place_program.rs"), "mod program {\n", include_str!("program.rs"), "}");

static PROGRAM: Program = Program::new("in_place_program", CODE, "in_place::child_process");

const JOBS_PER_STAGE: usize = 40;

/// The attempt and the number of deferrals in each run of a job.
const TURNS: [(u64, u64); 4] = [(1, 0), (1, 1), (2, 1), (3, 1)];

/// Runs the program of this checkout. Does nothing unless [`Fleet::spawn`] started the process.
#[test]
#[ignore = "other tests run this as a process"]
fn child_process() {
    if env::var_os(crate::program::PROCESS).is_some() {
        in_place_program::main();
    }
}

#[tokio::test]
async fn retries_in_place_of_0_1_1_run_on_time_with_their_counters() {
    with_fleet_of(&PROGRAM, "in-place", async |fleet| {
        let node = Node::start().await;
        require_4_3(node.url());
        fleet.url.replace(node.url().to_owned());
        let admin = Admin::new(node.url());
        let queue = Shop::Mails.name();

        let old = fleet.spawn(Old, None);
        until_it_consumes(&admin, 1).await;
        let producer = Producer::<Shop>::new(queuey::connect(node.url()).await.unwrap()).await.unwrap();
        let first = 0..JOBS_PER_STAGE;
        enqueue(&producer, first.clone()).await;
        until("each job has deferred and failed", || runs(fleet, "").len() >= 2 * JOBS_PER_STAGE).await;
        fleet.stop(old).await;
        assert!(!admin.exists(&delay_level_name(queue, 1)).await, "the jobs wait inside their queue");

        let new = fleet.spawn(New, None);
        assert_all_runs(fleet, &admin, first).await;
        assert!(!runs(fleet, &new.name).is_empty());

        let old = fleet.spawn(Old, None);
        until_it_consumes(&admin, 2).await;
        let second = JOBS_PER_STAGE..2 * JOBS_PER_STAGE;
        enqueue(&producer, second.clone()).await;
        assert_all_runs(fleet, &admin, second).await;
        assert!(has_taken_over(fleet, &old, &new) && has_taken_over(fleet, &new, &old));
        fleet.stop(old).await;
        fleet.stop(new).await;
    })
    .await;
}

/// One run of a job.
struct Run {
    job: usize,
    turn: (u64, u64),
    micros: u64,
}

async fn until_it_consumes(admin: &Admin, workers: u32) {
    let consumers = async || admin.queue(Shop::Mails.name()).await.map(|queue| queue.consumers);
    eventually("the worker consumes", async || consumers().await == Some(workers)).await;
}

async fn enqueue(producer: &Producer<Shop>, jobs: Range<usize>) {
    for job in jobs {
        producer.enqueue(&Mail(job)).await.unwrap();
    }
}

/// Waits until the jobs are dead letters. Asserts that each had all its runs once and on time, and has kept its errors.
async fn assert_all_runs(fleet: &Fleet, admin: &Admin, jobs: Range<usize>) {
    let dead = format!("{}.dead", Shop::Mails.name());
    eventually("all jobs are dead letters", async || admin.ready(&dead).await as usize == jobs.len()).await;
    for letter in admin.take_all(&dead).await {
        let job = Envelope::from_bytes(&letter.body).unwrap();
        assert_eq!((job.attempt, job.deferrals, job.redeliveries), (3, 1, 0));
        let errors = Vec::from_iter(job.attempt_errors().into_iter().map(|error| error.message));
        assert!(errors.starts_with(&["attempt 1".to_owned(), "attempt 2".to_owned()]), "{errors:?}");
    }
    let all = runs(fleet, "");
    for job in jobs {
        let own = Vec::from_iter(all.iter().filter(|run| run.job == job));
        assert_eq!(Vec::from_iter(own.iter().map(|run| run.turn)), TURNS, "job {job}");
        for [earlier, later] in own.array_windows() {
            // A due time has whole milliseconds.
            let wait = u128::from(later.micros - earlier.micros) + 1_000;
            assert!(wait >= DELAY.as_micros(), "job {job} ran early in turn {:?}", later.turn);
        }
    }
}

/// Returns `true` if `to` has run a job after `from` has.
fn has_taken_over(fleet: &Fleet, from: &Process, to: &Process) -> bool {
    let earlier = runs(fleet, &from.name);
    runs(fleet, &to.name).iter().any(|run| earlier.iter().any(|it| it.job == run.job && it.turn < run.turn))
}

/// Returns the runs of a process, or of all processes if its name is empty.
fn runs(fleet: &Fleet, process: &str) -> Vec<Run> {
    let parse = |line: &String| {
        let numbers = Vec::from_iter(line.split(' ').map(|number| number.parse::<u64>().unwrap()));
        let [job, attempt, deferrals, micros] = numbers[..] else { panic!("{line}") };
        Run { job: job as usize, turn: (attempt, deferrals), micros }
    };
    lines(fleet, process, "ran").iter().map(parse).collect()
}
