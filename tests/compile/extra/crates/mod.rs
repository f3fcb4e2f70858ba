//! Tests that run cargo on small generated crates, to cover manifests, lints, features and linking.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Output},
};

mod features;
mod linking;
mod lints;
mod manifests;
mod settings;
mod spans;
mod unique_jobs;

/// The flags that trybuild passes to the compiler, in its order. With any others, cargo compiles all dependencies again.
const TRYBUILD_FLAGS: &str = "--cfg trybuild --verbose --diagnostic-width=140 -A dead_code";

/// A generated crate or workspace. All of them share one target folder.
pub(crate) struct TinyCrate {
    root: PathBuf,
}

impl TinyCrate {
    /// Creates an empty folder with this workspace's lock file, so that cargo resolves the same versions.
    pub(crate) fn new(name: &str) -> Self {
        let root = Path::new(env!("CARGO_TARGET_TMPDIR")).join("crates").join(name);
        if root.exists() {
            fs::remove_dir_all(&root).expect("the old one can be removed");
        }
        fs::create_dir_all(&root).expect("a folder can be made");
        fs::copy(workspace().join("Cargo.lock"), root.join("Cargo.lock")).expect("the lock file is there");
        TinyCrate { root }
    }

    /// Adds a file.
    pub(crate) fn file(self, path: &str, text: &str) -> Self {
        let path = self.root.join(path);
        fs::create_dir_all(path.parent().expect("it is in the crate")).expect("a folder can be made");
        fs::write(path, text).expect("the file can be written");
        self
    }

    /// Writes the manifest of a standalone package, with `rest` appended. All editions get the same resolver, because
    /// the first resolver selects other features of the dependencies.
    pub(crate) fn package(self, name: &str, edition: u16, rest: &str) -> Self {
        let manifest = format!(
            "[package]\nname = \"{name}\"\nversion = \"0.0.0\"\nedition = \"{edition}\"\n\n[workspace]\nresolver = \"3\"\n\n{rest}"
        );
        self.file("Cargo.toml", &manifest)
    }

    /// Runs cargo in this crate.
    ///
    /// Uses trybuild's target folder, target triple, flags and profile, so that the macros are built only once, and
    /// queuey and its dependencies are checked only once.
    pub(crate) fn cargo(&self, arguments: &[&str]) -> Ran {
        let target = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("tests").join("trybuild");
        let output = Command::new(env!("CARGO"))
            .current_dir(&self.root)
            .args(arguments)
            .args(["--offline", "--config", "profile.dev.debug-assertions=false"])
            .env("CARGO_TARGET_DIR", target)
            .env("CARGO_BUILD_TARGET", host())
            .env("CARGO_INCREMENTAL", "0")
            .env("CARGO_PROFILE_DEV_DEBUG", "0")
            .env("RUSTDOCFLAGS", "-D warnings")
            .env("RUSTFLAGS", TRYBUILD_FLAGS)
            .env_remove("CARGO_ENCODED_RUSTFLAGS")
            .output()
            .expect("cargo can be run");
        Ran { what: format!("cargo {} in {}", arguments.join(" "), self.root.display()), output }
    }
}

/// Command line and output of a cargo run.
pub(crate) struct Ran {
    what: String,
    output: Output,
}

impl Ran {
    fn stdout(&self) -> String {
        String::from_utf8_lossy(&self.output.stdout).into_owned()
    }

    fn stderr(&self) -> String {
        String::from_utf8_lossy(&self.output.stderr).into_owned()
    }

    /// Asserts that cargo succeeded without warnings, and returns its stdout.
    #[track_caller]
    pub(crate) fn clean(&self) -> String {
        let stderr = self.stderr();
        let quiet = !stderr.lines().any(|line| line.starts_with("warning"));
        assert!(self.output.status.success() && quiet, "{}:\n{stderr}", self.what);
        self.stdout()
    }

    /// Asserts that cargo failed, and returns the first line of each error.
    #[track_caller]
    fn errors(&self) -> Vec<String> {
        let stderr = self.stderr();
        assert!(!self.output.status.success(), "{} was not refused:\n{stderr}", self.what);
        let errors = stderr.lines().filter(|line| line.starts_with("error"));
        errors.filter(|line| !line.starts_with("error: could not compile")).map(str::to_owned).collect()
    }
}

fn workspace() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("the tests are a folder of the workspace")
}

/// Returns the host's target triple.
fn host() -> String {
    let rustc = Command::new("rustc").args(["--print", "host-tuple"]).output().expect("there is a compiler");
    String::from_utf8(rustc.stdout).expect("a name").trim().to_owned()
}

/// Returns a manifest line for a workspace crate, with `rest` as extra keys. Default features are off,
/// because the RabbitMQ backend is slow to build.
pub(crate) fn dependency(name: &str, package: &str, rest: &str) -> String {
    // The folder of `queuey-jobs-core` is `queuey-core`.
    let path = workspace().join(package.replace("-jobs", ""));
    format!("{name} = {{ package = {package:?}, path = {path:?}, default-features = false{rest} }}\n")
}

/// Manifest line for serde.
pub(crate) const SERDE: &str = "serde = { version = \"1\", features = [\"derive\"] }\n";

/// Returns a program that uses `Queues`, `Job` and `handler`. It imports the runtime from `at` and the macros from
/// `derives`, and passes `key` to each macro.
fn program(at: &str, derives: &str, key: &str) -> String {
    let comma = if key.is_empty() { "" } else { ", " };
    let (queues, handler) = match key {
        "" => (String::new(), String::new()),
        key => (format!("#[queues({key})]"), format!("({key})")),
    };
    format!(
        "
use {derives}::{{Job, Queues, handler}};
use {at}::{{JobContext, QueueSet as _, State}};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
{queues}
enum Set {{
    #[queue(prefetch = 3, message_ttl = \"30s\", retry(max_attempts = 5))]
    Mails,
}}

#[derive(serde::Serialize, serde::Deserialize, Job)]
#[job(queue = Set::Mails, name = \"send_mail\"{comma}{key}, timeout = \"30s\", retry(max_attempts = 3))]
struct SendMail {{
    to: String,
}}

#[handler{handler}]
async fn send_mail(job: SendMail, ctx: JobContext, State(from): State<String>) -> std::io::Result<()> {{
    println!(\"{{}} {{}} {{}}\", job.to, ctx.attempt, from);
    Ok(())
}}

fn main() {{
    let _ = SendMail {{ to: String::new() }};
    assert_eq!(Set::all().len(), 1);
}}
"
    )
}
