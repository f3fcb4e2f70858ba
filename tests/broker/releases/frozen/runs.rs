//! The runs of this checkout's handlers, compared with the notes of a snapshot.

use std::{
    collections::BTreeMap,
    sync::Mutex,
    time::{Duration, Instant, SystemTime},
};

use queuey::{
    ops::{DeadLetters, Filter, Replay},
    prelude::*,
};

use super::{
    application::{Case, Plan, unix_ms},
    snapshot::Note,
};

/// Longest wait for the expected runs.
const RUN_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Clone, Default)]
pub(crate) struct Runs(Arc<Mutex<Vec<Run>>>);

#[derive(Clone)]
pub(crate) struct Run {
    pub(crate) name: String,
    pub(crate) ctx: JobContext,
    /// The result of `begin_once`, the cursor or the outcome of a wait, if the job has found one.
    found: Option<String>,
    at_ms: u64,
}

/// A part of a test.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Stage {
    /// The dead and the held jobs still wait, and so do those that need a signal.
    BeforeOperator,
    AfterOperator,
}

impl Runs {
    pub(crate) fn record(&self, case: Case, ctx: JobContext, found: Option<String>) {
        self.0.lock().unwrap().push(Run { name: case.name, ctx, found, at_ms: unix_ms(SystemTime::now()) });
    }

    /// Returns a handler that records each run, and succeeds.
    pub(crate) fn handler<J: Job>(&self, case: fn(J) -> Case) -> impl JobHandler<Job = J> + use<J> {
        let runs = self.clone();
        FnHandler::<J, _>::new(move |job, ctx| {
            runs.record(case(job), ctx, None);
            async { Ok(()) }
        })
    }

    /// Returns the runs in the order of their starts.
    pub(crate) fn all(&self) -> Vec<Run> {
        self.0.lock().unwrap().clone()
    }

    /// Waits for as many runs as the stage has, and asserts that they are the right ones and that none was early.
    pub(crate) async fn expect(&self, notes: &[Note], stage: Stage) {
        let expected = notes.iter().map(|note| (note.name.clone(), expected_runs(note.plan, stage)));
        let expected = BTreeMap::from_iter(expected.filter(|(_, runs)| !runs.is_empty()));
        let start = Instant::now();
        while self.all().len() < expected.values().map(Vec::len).sum() && start.elapsed() < RUN_TIMEOUT {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        let mut actual = BTreeMap::<_, Vec<_>>::new();
        for run in self.all() {
            let note = notes.iter().find(|note| note.name == run.name).unwrap();
            assert!(run.at_ms >= note.due_ms.unwrap_or(0), "`{}` runs early", run.name);
            assert!(note.id.is_none_or(|id| id == run.ctx.job_id), "`{}` has another id", run.name);
            actual.entry(run.name.clone()).or_default().push(run.describe());
        }
        assert_eq!(actual, expected);
    }
}

impl Run {
    fn describe(&self) -> String {
        let mut text = format!("attempt {}", self.ctx.attempt);
        text += &", deferred".repeat(self.ctx.deferrals as usize);
        text += &", replayed".repeat(self.ctx.replays as usize);
        text.extend(self.found.iter().map(|found| format!(", {found}")));
        text
    }
}

fn expected_runs(plan: Plan, stage: Stage) -> Vec<String> {
    let runs: &[&str] = match plan {
        Plan::Dead | Plan::AppliedAndDead | Plan::Held | Plan::Refused | Plan::Asleep
            if stage == Stage::BeforeOperator =>
        {
            &[]
        }
        Plan::Waiting | Plan::Behind | Plan::Held | Plan::Running => &["attempt 1"],
        Plan::Deferred | Plan::Refused => &["attempt 1, deferred"],
        Plan::Retried => &["attempt 2"],
        Plan::Applied => &["attempt 2, already done"],
        Plan::Saved => &["attempt 2, page 2"],
        Plan::Shared => &["attempt 2", "attempt 2"],
        Plan::Dead => &["attempt 1, replayed"],
        Plan::AppliedAndDead => &["attempt 1, replayed, already done"],
        Plan::Asleep => &["attempt 1, signal opened"],
        Plan::TimingOut => &["attempt 1, deadline"],
        Plan::Signalled => &["attempt 1, signal frozen"],
        Plan::Woken => &["attempt 2, signal frozen"],
        Plan::TimedOut => &["attempt 2, deadline"],
        Plan::Unreadable => &["attempt 2, signal opened"],
        Plan::Cancelled | Plan::Outdated | Plan::Done | Plan::Parent | Plan::Locked => &[],
    };
    runs.iter().map(|&run| run.to_owned()).collect()
}

/// Asserts that each dead letter lists its cause and its reason, and replays them all.
pub(crate) async fn list_and_replay(letters: DeadLetters) {
    let mut scan = letters.scan(Filter::new(), 100).await.unwrap();
    let mut listed = 0;
    while let Some(letter) = scan.next().await.unwrap() {
        assert_eq!((&*letter.cause, letter.attempts), ("fatal", Some(1)));
        assert!(letter.reason.contains("as planned"), "{}", letter.reason);
        listed += 1;
    }
    scan.end().await;
    let report = letters.replay(Replay::of(Filter::new())).await.unwrap();
    assert_eq!((report.replayed, report.remaining), (listed, 0));
}
