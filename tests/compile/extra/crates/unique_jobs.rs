//! The error for a unique job in a call that takes no key. It arises in a build, so the snapshots of `cargo check` miss it.

use std::fmt::Write as _;

use super::{SERDE, TinyCrate, dependency};

const START: &str = "
use queuey::{Chain, events::Source, outbox::OutboxRow, prelude::*};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum Set { Work }

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = \"plain\")]
struct Plain;

fn main() {
    let producer = Producer::<Set>::new_undeclared(Arc::new(MemoryBackend::new()));
    let time = std::time::Duration::from_secs(1);
    let options = EnqueueOptions::now;
";

/// The attributes of the types. Each call has its own type, because the compiler reports one call for each type.
const UNIQUE_JOB: &str =
    "#[derive(Serialize, Deserialize, Job)] #[job(queue = Set::Work, unique, answer = u8)]";

const CALLS: &[&str] = &[
    "producer.enqueue(&Index)",
    "producer.enqueue_after(&Index, time)",
    "producer.defer(&Index, time)",
    "producer.enqueue_with(&Index, options())",
    "producer.enqueue_many(&[Index])",
    "producer.enqueue_many_with(&[Index], options())",
    "producer.try_enqueue_many(&[Index])",
    "producer.try_enqueue_many_with(&[Index], options())",
    "producer.ask(&Index, time)",
    "producer.ask_with(&Index, time, options())",
    "producer.batch().job(&Index)",
    "producer.batch().job_with(&Index, options())",
    "Chain::of(&Index)",
    "Chain::of_with(&Index, options())",
    "Chain::of(&Plain).then(&Index)",
    "Chain::of(&Plain).then_with(&Index, options())",
    "Schedule::every(time).job(|_| Index)",
    "Schedule::every(time).job_with(|_| Index, options())",
    "Source::queue(\"a\").json::<Index>()",
    "Source::queue(\"a\").map(|_| Ok::<_, String>(Index))",
    "Source::queue(\"a\").filter_map(|_| Ok::<_, String>(Some(Index)))",
    "OutboxRow::new(&Index, options())",
    "options().into_envelope(&Index)",
];

#[test]
fn each_call_that_refuses_a_unique_job_is_one_error_with_its_line_and_the_remedy() {
    let mut program = START.to_owned();
    for (number, call) in CALLS.iter().enumerate() {
        writeln!(program, "{UNIQUE_JOB} #[job(name = \"job{number}\")] struct Job{number};").expect("a text");
        writeln!(program, "{{ use Job{number} as Index; let _ = {call}; }}").expect("a text");
    }
    program.push('}');
    let dependencies = format!("[dependencies]\n{}{SERDE}", dependency("queuey", "queuey", ""));
    let tiny = TinyCrate::new("unique_jobs").package("unique_jobs", 2024, &dependencies);
    let built = tiny.file("src/main.rs", &program).cargo(&["build", "--quiet"]);

    let shown = built.stderr();
    for call in CALLS {
        assert!(shown.contains(&format!("let _ = {call};")), "{call} is missing in:\n{shown}");
    }
    let errors = built.errors();
    assert_eq!(errors.len(), CALLS.len(), "{shown}");
    assert!(errors.iter().all(|error| error.contains("`store.enqueue(&job)`")), "{shown}");
}
