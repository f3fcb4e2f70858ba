//! Cuts or stalls the connection at each AMQP frame, and checks that every job finishes and none runs early.
//!
//! A scenario runs once to record its frames, then once per point (a frame and a fault). By default each AMQP
//! method gets one fault. `QUEUEY_SWEEP_SAMPLE` adds that many random points, by default 400 in a long run. With
//! 100000, every frame gets every fault.
//!
//! `QUEUEY_SWEEP="retry 1>basic.publish#2 CutAfter"` selects one point, and `QUEUEY_SWEEP=events` the
//! scenarios whose names start so.
//! `QUEUEY_SWEEP_DONE` names a file that records passed points, which later runs skip.

mod point;
mod scenario;
mod events;

use std::{collections::HashSet, env, fs, io::Write, panic::AssertUnwindSafe, path::PathBuf, time::Instant};

use futures_util::{FutureExt, StreamExt, stream};
use queuey_broker_tests::{Node, is_long};
use tokio::time::sleep;

use crate::sweep::{
    point::{Point, points},
    scenario::{SCENARIOS, Scenario, WAIT},
};

/// Number of concurrent runs. They mostly wait.
const AT_ONCE: usize = 24;

/// Maximum number of runs for a point whose frame does not occur.
const TRIES: u32 = 3;

/// A point that long runs repeat, and the number of its runs. In a few of them, lapin leaves a request unanswered.
const RACE: (&str, usize) = ("replay 3>channel.close-ok#1 CutBefore", 500);

#[tokio::test(flavor = "multi_thread")]
async fn every_job_finishes_despite_a_fault_at_any_frame() {
    let (calm, alarmed) = (Node::start().await, Node::start().await);
    let brokers = Brokers { calm: calm.url(), alarmed: alarmed.url() };
    tokio::select! {
        () = sweep(brokers) => {}
        () = alarm_again_and_again(&alarmed) => {}
    }
}

#[derive(Clone, Copy)]
struct Brokers<'a> {
    calm: &'a str,
    alarmed: &'a str,
}

impl<'a> Brokers<'a> {
    fn of(self, scenario: &Scenario) -> &'a str {
        if scenario.has_alarms() { self.alarmed } else { self.calm }
    }
}

async fn alarm_again_and_again(node: &Node) {
    loop {
        node.memory_alarm(true).await;
        sleep(WAIT * 2).await;
        node.memory_alarm(false).await;
        sleep(WAIT * 2).await;
    }
}

async fn sweep(brokers: Brokers<'_>) {
    let start = Instant::now();
    let only = env::var("QUEUEY_SWEEP").unwrap_or_default();
    let done = Done::read();
    let scenarios = SCENARIOS
        .iter()
        .filter(|scenario| scenario.name.starts_with(only.split(' ').next().unwrap_or_default()));
    let record =
        async |scenario: &'static Scenario| (scenario, scenario.run(brokers.of(scenario), None).await.frames);
    let recorded: Vec<_> = stream::iter(scenarios).map(record).buffered(AT_ONCE / 4).collect().await;
    let mut all = points(&recorded, sample());
    if is_long() && RACE.0.starts_with(&only) {
        all.extend((0..RACE.1).map(|_| RACE.0.parse::<Point>().unwrap()));
    }
    let all = only.parse().map_or(all, |point| vec![point]);
    let left: Vec<_> = all.iter().filter(|point| !done.has(point)).collect();
    let run = |point| AssertUnwindSafe(meet(brokers, point)).catch_unwind();
    let runs = stream::iter(left.iter().copied()).map(async |point| (point, run(point).await));
    let mut runs = std::pin::pin!(runs.buffer_unordered(AT_ONCE));
    let (mut missed, mut failed, mut twice) = (Vec::new(), Vec::new(), 0);
    while let Some((point, ended)) = runs.next().await {
        match ended {
            Ok(Some(repeated)) => {
                twice += repeated;
                done.add(point);
            }
            Ok(None) => missed.push(point.to_string()),
            Err(_) => failed.push(point.to_string()),
        }
    }
    println!(
        "{} of {} points in {:.0?}: {} failed, {} never met, {twice} jobs done twice",
        left.len(),
        all.len(),
        start.elapsed(),
        failed.len(),
        missed.len(),
    );
    assert!(failed.is_empty(), "run one again with QUEUEY_SWEEP=…: {failed:#?}");
    assert!(missed.len() * 20 <= left.len(), "their frames never came: {missed:#?}");
}

/// Returns the number of random points.
fn sample() -> usize {
    env::var("QUEUEY_SWEEP_SAMPLE").map_or(if is_long() { 400 } else { 0 }, |count| count.parse().unwrap())
}

/// Runs a point until its fault is injected. Returns the number of jobs that finished more than once, or
/// `None` if the frame never occurred.
async fn meet(brokers: Brokers<'_>, point: &Point) -> Option<usize> {
    let scenario: &Scenario = SCENARIOS.iter().find(|scenario| scenario.name == point.scenario).unwrap();
    for _ in 0..TRIES {
        let run = scenario.run(brokers.of(scenario), Some((point.frame, point.fault))).await;
        if run.struck {
            return Some(run.twice);
        }
    }
    None
}

/// The points that passed in an earlier run.
struct Done(Option<PathBuf>, HashSet<String>);

impl Done {
    fn read() -> Self {
        let path = env::var_os("QUEUEY_SWEEP_DONE").map(PathBuf::from);
        let known = path.as_ref().and_then(|path| fs::read_to_string(path).ok()).unwrap_or_default();
        Done(path, known.lines().map(str::to_owned).collect())
    }

    fn has(&self, point: &Point) -> bool {
        self.1.contains(&point.to_string())
    }

    fn add(&self, point: &Point) {
        if let Some(path) = &self.0 {
            let file = fs::OpenOptions::new().create(true).append(true).open(path);
            writeln!(file.unwrap(), "{point}").unwrap();
        }
    }
}
