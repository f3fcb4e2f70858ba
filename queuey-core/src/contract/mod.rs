//! A test that this release runs the waiting jobs of earlier releases.
//!
//! A committed file has the queues, the job names and examples of each payload. The real `Deserialize` of the
//! release reads those examples.

use std::{
    any::TypeId,
    collections::{BTreeMap, BTreeSet},
    fmt, io,
    marker::PhantomData,
    path::{Path, PathBuf},
};

use crate::{
    Envelope, Job, QueueConfig, QueueSet, SameSet, Signalled,
    backend::Intake,
    control::SetNames,
    job::{NamedQueue, binding::Binding, named_queues, payload_type::PayloadType},
    queue::arguments::fixed_arguments,
    registration::JobRegistration,
};

mod json;
mod file;
mod refusal;
mod reader;
mod reading;
mod earlier;
mod coverage;
mod shape;
mod judge;

use file::{Format, JobEntry, QueueEntry, Release, SignalEntry, Subscription};
use json::Json;
use judge::{Break, Readers, judge, judge_log, name_changes};
use reader::Reader;
use shape::{find_key, find_shape, find_unique};

const VARIABLE: &str = "QUEUEY_CONTRACT";

/// Checks that this release runs the waiting jobs of the releases in a contract file. Commit that file.
///
/// The test fails for a change that would strand, reject or misread a waiting job. It also fails for a harmless
/// change until the file has it. The environment variable `QUEUEY_CONTRACT` lets the test write the file:
///
/// | value | writes |
/// |---|---|
/// | `update` | a new file, or harmless changes |
/// | `accept:NAME,NAME` | also the breaking changes of these jobs and queues; use it once no such job waits |
///
/// A relative `path` starts at the folder of the package. For a payload that needs a sample, use [`Contract`].
///
/// The test generates payloads with each variant, the extremes of each number, texts of up to 300 bytes and lists
/// with a duplicate. It knows UUIDs, dates, decimals and URLs. It finds the default of an omitted field if that is
/// an empty value, a `bool`, a unit variant or a whole number from 0 to 100.
///
/// Adding or removing a job's order key is harmless. The file may have CRLF line ends or a byte order mark. A file
/// of format 1 has fewer payloads and checks, and passes until the program changes; `update` converts it.
///
/// These changes fail, also in nested types:
///
/// | Change | Passes if |
/// |---|---|
/// | rename or remove a queue | another queue `drains` it, and it has no `shards` |
/// | rename or remove a job | a job has that name as its `alias` |
/// | add a field | it is an `Option` or has `#[serde(default)]` |
/// | rename a field or variant | it has `#[serde(alias)]` |
/// | move a job with a `key`, or shorten its list of queues | its new queue `drains` the old one |
/// | remove a field | the job `ignores` it |
/// | remove a variant, alias, `signal` or `drains`, narrow a type, or change an omitted field's default | never |
/// | change a queue's fixed key or a job's order key | never |
/// | change the key of a job with `unique` | it is `"until_started"` |
/// | remove a binding, or rename or move a job with `on` | its new queue `drains` the old one, and it keeps its name and bindings |
/// | change the name of the control log | workers still find the old log, as with `drains` |
///
/// # Panics
///
/// Panics with the affected jobs and fields, and the safe way for each.
#[track_caller]
pub fn check_contract<Q: QueueSet>(path: impl AsRef<Path>) {
    Contract::<Q>::new(path).check();
}

/// The test of [`check_contract`], with samples.
///
/// It asks for samples of a job with flattened fields, with an internally tagged or untagged enum, or with a value
/// that it can't guess.
#[must_use = "a contract is checked by `check()`"]
pub struct Contract<Q> {
    path: PathBuf,
    jobs: BTreeMap<&'static str, KnownJob>,
    set: PhantomData<fn() -> Q>,
}

struct KnownJob {
    aliases: &'static [&'static str],
    bindings: &'static [Binding],
    queues: fn() -> Vec<NamedQueue>,
    payload: PayloadType,
    samples: Vec<Json>,
    signal_samples: Vec<Json>,
}

impl<Q: QueueSet> Contract<Q> {
    /// Creates the test for all jobs of the set with `#[derive(Job)]`.
    pub fn new(path: impl AsRef<Path>) -> Self {
        Contract { path: path.as_ref().to_owned(), jobs: derived_jobs(TypeId::of::<Q>()), set: PhantomData }
    }

    /// Adds an example of a job, with fixed values; only UUIDs and the order of a set may be random. Give one for
    /// each variant, with all optional fields set. A sample also adds a type that implements [`Job`] by hand.
    ///
    /// # Panics
    ///
    /// Panics if the job can't be enqueued.
    #[track_caller]
    pub fn sample<J: Job<Queue: SameSet<Q>>>(mut self, job: &J) -> Self {
        let envelope = Envelope::new(job).unwrap_or_else(|error| panic!("{error:?}"));
        self.known::<J>().samples.extend(Json::parse(envelope.payload.get()));
        self
    }

    /// Adds an example of the signal of `J`, like [`sample`](Self::sample).
    ///
    /// # Panics
    ///
    /// Panics if the signal can't be serialized.
    #[track_caller]
    pub fn signal_sample<J: Signalled<Queue: SameSet<Q>>>(mut self, signal: &J::Signal) -> Self {
        let json = serde_json::to_string(signal).unwrap_or_else(|error| panic!("{error}"));
        self.known::<J>().signal_samples.extend(Json::parse(&json));
        self
    }

    fn known<J: Job>(&mut self) -> &mut KnownJob {
        self.jobs.entry(J::NAME).or_insert_with(|| KnownJob {
            aliases: J::ALIASES,
            bindings: J::BINDINGS,
            queues: named_queues::<J>,
            payload: PayloadType::of::<J>(),
            samples: Vec::new(),
            signal_samples: Vec::new(),
        })
    }

    /// Runs the test.
    ///
    /// # Panics
    ///
    /// See [`check_contract`].
    #[track_caller]
    pub fn check(self) {
        if let Err(message) = self.check_with(&std::env::var(VARIABLE).unwrap_or_default()) {
            panic!("{message}");
        }
    }

    /// Runs the test with `request` as the value of `QUEUEY_CONTRACT`.
    ///
    /// # Errors
    ///
    /// The message with which [`check`](Self::check) would panic.
    pub fn check_with(&self, request: &str) -> Result<(), String> {
        // A `collect` here would compile a sort for each queue set.
        let mut queues = BTreeMap::new();
        for queue in Q::all() {
            queues.insert(
                queue.name().to_owned(),
                describe_queue(queue.config(), Q::default_job_priority(queue)),
            );
        }
        check(&self.path, (&SetNames::of::<Q>(), &queues), &self.jobs, request)
            .map_err(|why| format!("{}: {why}", self.path.display()))
    }
}

/// Returns the derived jobs of the queue set `set`, by name.
fn derived_jobs(set: TypeId) -> BTreeMap<&'static str, KnownJob> {
    let known = |&JobRegistration { name, aliases, bindings, queues, payload, .. }| {
        (
            name,
            KnownJob { aliases, bindings, queues, payload, samples: Vec::new(), signal_samples: Vec::new() },
        )
    };
    JobRegistration::all(set).map(known).collect()
}

impl<Q> fmt::Debug for Contract<Q> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Contract").field("path", &self.path).finish_non_exhaustive()
    }
}

fn check(
    path: &Path,
    (set, queues): (&SetNames, &BTreeMap<String, QueueEntry>),
    jobs: &BTreeMap<&'static str, KnownJob>,
    request: &str,
) -> Result<(), String> {
    let accepted = parse_request(request)?;
    let bytes = match std::fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        read => Some(read.map_err(|error| format!("cannot read the file: {error}"))?),
    };
    let old = bytes.as_deref().map(Release::parse).transpose()?;
    let first = old.as_ref().filter(|old| old.format() == Format::First && accepted.is_none());
    let unchanged = first.and_then(|old| {
        describe(queues, jobs, Format::First).ok().filter(|new| *new == old.without_earlier())
    });
    let mut new = unchanged.map_or_else(|| describe(queues, jobs, Format::Current), Ok)?;
    let mut breaks = old.as_ref().map(|old| judge(old, &mut new, &readers(jobs))).unwrap_or_default();
    let is_accepted = |found: &Break| accepted.iter().flatten().any(|name| *name == found.name);
    // The loss of a queue has its own advice, which also keeps the log.
    let keeps_queues = breaks.iter().all(|found| found.kind != "queue" || is_accepted(found));
    breaks.extend(old.as_ref().filter(|_| keeps_queues).and_then(|old| judge_log(old, set)));
    // A file without the name needs no update for it.
    if accepted.is_some() || old.as_ref().is_some_and(|old| old.control_log.is_some()) {
        new.control_log = Some(set.new_log());
    }
    breaks.retain(|found| !is_accepted(found));
    if !breaks.is_empty() {
        return Err(describe_breaks(&breaks));
    }
    match (old, accepted) {
        (Some(old), _) if old == new || new.format() == Format::First => Ok(()),
        (None, None) => {
            Err(format!("the file is missing; run this test with `{VARIABLE}=update`, and commit it"))
        }
        (Some(old), None) => Err(format!(
            "these have changed, without harm to waiting jobs: {}; run this test with `{VARIABLE}=update`, and commit the file; if a sample has a random value or the time, give it a fixed value first",
            name_changes(&old, &new).join(", ")
        )),
        (_, Some(_)) => {
            let ending = if bytes.is_some_and(|bytes| bytes.contains(&b'\r')) { "\r\n" } else { "\n" };
            std::fs::write(path, new.to_text().replace('\n', ending))
                .map_err(|error| format!("cannot write the file: {error}"))
        }
    }
}

/// Returns the names whose breaks are accepted, or `None` if the file must stay unchanged.
fn parse_request(request: &str) -> Result<Option<Vec<&str>>, String> {
    match (request.trim(), request.trim().strip_prefix("accept:")) {
        ("", _) => Ok(None),
        ("update", _) => Ok(Some(Vec::new())),
        (_, Some(names)) => Ok(Some(names.split(',').map(str::trim).chain([names]).collect())),
        (other, None) => Err(format!("`{VARIABLE}` is {other:?}; set it to `update` or `accept:NAME,NAME`")),
    }
}

/// Describes this release. The error lists the jobs that need a sample.
fn describe(
    queues: &BTreeMap<String, QueueEntry>,
    jobs: &BTreeMap<&'static str, KnownJob>,
    format: Format,
) -> Result<Release, String> {
    if jobs.is_empty() {
        return Err("the queue set has no job in this test; refer to the crate of its jobs, as in `use my_jobs as _;`".to_owned());
    }
    let mut entries = BTreeMap::new();
    let mut gaps = String::new();
    for (name, job) in jobs {
        let reader = Reader { payload: job.payload, format };
        match find_shape(reader, &job.samples).and_then(|payload| Ok((payload, describe_signal(job)?))) {
            Ok((payload, signal)) => {
                let entry = JobEntry {
                    queues: (job.queues)().into_iter().map(|(queue, _)| queue.to_owned()).collect(),
                    aliases: job.aliases.iter().map(ToString::to_string).collect(),
                    key: find_key(reader, &payload.example),
                    subscription: describe_subscription(name, job),
                    priority: job.payload.priority,
                    unique: find_unique(reader, &payload.example),
                    payload,
                    earlier: Vec::new(),
                    signal,
                };
                entries.insert((*name).to_owned(), entry);
            }
            Err(gap) => gaps += &format!("\n- job `{name}`: {gap}"),
        }
    }
    if !gaps.is_empty() {
        return Err(format!(
            "these jobs need a sample for each variant, with all optional fields set:{gaps}\nWrite `Contract::<…>::new(path).sample(&job).check()`."
        ));
    }
    Ok(Release::new(format, queues.clone(), entries))
}

fn describe_signal(job: &KnownJob) -> Result<Option<SignalEntry>, String> {
    let Some(payload) = job.payload.signal() else { return Ok(None) };
    match find_shape(Reader { payload, format: Format::Current }, &job.signal_samples) {
        Ok(value) => Ok(Some(SignalEntry { value, earlier: Vec::new() })),
        Err(gap) => Err(format!("its signal needs a `signal_sample`: {gap}")),
    }
}

fn describe_queue(config: QueueConfig, default_priority: u8) -> QueueEntry {
    let arguments = fixed_arguments(&config).into_iter().filter(|(_, value)| value != "none");
    let arguments = arguments.map(|(argument, value)| (argument.to_owned(), value)).collect();
    let priority = Some(default_priority).filter(|priority| *priority > 0);
    QueueEntry { arguments, shards: config.shards, drains: config.drains, priority }
}

fn describe_subscription(name: &str, job: &KnownJob) -> Option<Subscription> {
    let mut bindings: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for Binding { exchange, key, .. } in job.bindings {
        bindings.entry(exchange.to_string()).or_default().insert(key.to_string());
    }
    let intake = Intake::of_job(name, (job.queues)().swap_remove(0).1, &[]).name;
    (!bindings.is_empty()).then_some(Subscription { intake, bindings })
}

fn readers(jobs: &BTreeMap<&'static str, KnownJob>) -> Readers {
    let of_job = |(name, job): (&&'static str, &KnownJob)| {
        let reader = (*name, job.payload);
        job.aliases.iter().copied().chain([*name]).map(move |known| (known, reader))
    };
    jobs.iter().flat_map(of_job).collect()
}

fn describe_breaks(breaks: &[Break]) -> String {
    let lines: String =
        breaks.iter().map(|Break { kind, name, detail }| format!("\n- {kind} `{name}`: {detail}")).collect();
    let mut names: Vec<&str> = breaks.iter().map(|found| &*found.name).collect();
    names.dedup();
    format!(
        "this release would harm the waiting jobs of an earlier release:{lines}\nOnce no such job waits, also as a retry, a dead letter, a held job or another row of the outbox, run this test with `{VARIABLE}=accept:{}`.",
        names.join(",")
    )
}
