//! The contract of a release, compared with the fate of jobs that an earlier release has left.

use std::{
    fmt::Debug,
    path::{Path, PathBuf},
    sync::Mutex,
    time::Duration,
};

use queuey::{prelude::*, testing::Contract};
use queuey_tests::Running;

/// Declares a release: its queue set `Set`, its job `Work`, and the values of `jobs()`.
macro_rules! release {
    ($name:ident { $(set { $($set:tt)* })? $(job($($keys:tt)*))? [$($job:expr),*] $work:item $($other:item)* }) => {
        #[allow(dead_code, reason = "a release may keep a variant that it never creates")]
        mod $name {
            use queuey::prelude::*;

            release!(@set $($($set)*)?);
            release!(@job ($($($keys)*)?) $work);
            $(#[derive(Debug, Serialize, Deserialize)] $other)*

            pub(super) fn jobs() -> Vec<Work> {
                vec![$($job),*]
            }
        }
    };
    (@set) => { release!(@set Main); };
    (@set $($variants:tt)+) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
        pub enum Set { $($variants)+ }
    };
    (@job () $work:item) => { release!(@job (name = "work") $work); };
    (@job ($($keys:tt)+) $work:item) => {
        #[derive(Debug, Serialize, Deserialize, Job)]
        #[job(queue = Set::Main, $($keys)+)]
        $work
    };
}

/// Declares the test of a change. The error of a harmful change must contain `$words`.
macro_rules! changes {
    ($($name:ident: $verdict:ident $($words:literal)* $(with $sampled:ident)? { $($old:tt)* } => { $($new:tt)* })+) => {$(
        #[allow(unreachable_pub, reason = "the types of both releases are written alike")]
        mod $name {
            release!(old { $($old)* });
            release!(new { $($new)* });

            #[tokio::test(start_paused = true)]
            async fn the_verdict_agrees_with_a_worker() {
                let has_samples = !concat!("", $(stringify!($sampled))?).is_empty();
                let verdict = super::super::verdict(&old::jobs(), &new::jobs(), has_samples);
                let fate = super::super::fate::<_, new::Work>(&old::jobs()).await;
                assert_eq!(verdict.is_ok(), fate.is_ok(), "{verdict:?} {fate:?}");
                assert_eq!(verdict.is_ok(), stringify!($verdict) == "passes", "{verdict:?}");
                $(assert!(verdict.as_ref().is_err_and(|error| error.contains($words)), "{verdict:?}");)*
            }
        }
    )+};
}

mod files;
mod first_format;
mod payload_changes;
mod renames;
mod rules;
mod signals;
mod unknown_fields;

/// A path for a contract. Dropping it removes the file.
struct File(PathBuf);

impl File {
    fn new() -> Self {
        File(Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{}.json", uuid::Uuid::now_v7())))
    }

    /// Runs the test of the release that has `J`.
    fn check<J: Job>(&self, samples: &[J], request: &str) -> Result<(), String> {
        samples.iter().fold(Contract::<J::Queue>::new(&self.0), Contract::sample).check_with(request)
    }

    fn text(&self) -> String {
        std::fs::read_to_string(&self.0).unwrap()
    }
}

impl Drop for File {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.0);
    }
}

#[track_caller]
fn assert_fails(result: Result<(), String>, words: &str) {
    let error = result.unwrap_err();
    assert!(error.contains(words), "{error}");
}

fn yes() -> bool {
    true
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

fn number<const VALUE: u8>() -> u8 {
    VALUE
}

fn is_number<const VALUE: u8>(number: &u8) -> bool {
    *number == VALUE
}

/// Reads a text of at most 16 bytes.
fn short_text<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    let text = String::deserialize(deserializer)?;
    if text.len() <= 16 { Ok(text) } else { Err(serde::de::Error::custom("too long")) }
}

/// Returns the contract's verdict on a change. It knows the values of the jobs only if it `has_samples`.
fn verdict<Old: Job, New: Job>(old: &[Old], new: &[New], has_samples: bool) -> Result<(), String> {
    let (old, new) = if has_samples { (old, new) } else { (&[][..], &[][..]) };
    let file = File::new();
    file.check(old, "update").unwrap();
    let before = file.text();
    let verdict = file.check(new, "update");
    match verdict {
        Ok(()) => file.check(new, "").unwrap(),
        Err(_) => assert_eq!(file.text(), before),
    }
    verdict
}

/// Enqueues jobs, and starts a worker of the new release. Fails unless its handler gets all values of each job.
async fn fate<Old: Job + Debug, New: Job + Debug>(jobs: &[Old]) -> Result<(), String> {
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Old::Queue>::new(backend.clone()).await.unwrap();
    for job in jobs {
        producer.enqueue(job).await.unwrap();
    }
    let runs = Arc::new(Mutex::new(Vec::new()));
    let handler = FnHandler::<New, _>::with(runs.clone(), async |runs: Arc<Mutex<Vec<_>>>, job, _| {
        runs.lock().unwrap().push(format!("{job:?}"));
        Ok(())
    });
    let built = Worker::<New::Queue>::builder(backend).handler(handler).build().await;
    let worker = Running::start_built(built.map_err(|error| error.to_string())?);
    tokio::time::sleep(Duration::from_secs(120)).await;
    worker.stop().await;
    let runs = runs.lock().unwrap();
    let mut texts = jobs.iter().map(|job| format!("{job:?}"));
    texts.find(|job| !runs.iter().any(|run| has_all_words(run, job))).map_or(Ok(()), Err)
}

/// Returns `true` if `run` has the names and values of `job`, in their order. Releases rename only with serde.
fn has_all_words(run: &str, job: &str) -> bool {
    fn words(text: &str) -> impl Iterator<Item = &str> {
        let words = text.split(|c: char| !c.is_alphanumeric() && !".-".contains(c));
        words.filter(|word| !word.is_empty()).map(|word| word.trim_end_matches(".0"))
    }
    let mut found = words(run);
    words(job).all(|word| found.any(|other| other == word))
}
