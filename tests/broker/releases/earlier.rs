//! Builds a program against the commit of the last release.

use std::{
    env, fs,
    path::{Path, PathBuf},
    process::Command,
    sync::{Mutex, PoisonError},
};

const MANIFEST: &str = r#"
[package]
name = "release-program"
version.workspace = true
edition.workspace = true

[dependencies]
queuey.workspace = true
queuey-sqlx = { workspace = true, features = ["mysql", "postgres", "sqlite"] }
serde.workspace = true
sqlx.workspace = true
tokio.workspace = true
tracing-subscriber.workspace = true
"#;

/// Ends the test as not run unless the clone has the commit.
pub(crate) fn require_commit(commit: &str) {
    let has_commit =
        git().args(["cat-file", "-e", commit]).output().is_ok_and(|output| output.status.success());
    queuey_broker_tests::require(has_commit, "the git history");
}

/// Returns the path of the program.
///
/// The build shares this checkout's target folder and lock file, so it reuses the dependencies that both have.
pub(crate) fn build_against(commit: &str, name: &str, code: &str) -> PathBuf {
    // All programs share the unpacked commit.
    static BUILD: Mutex<()> = Mutex::new(());
    let _guard = BUILD.lock().unwrap_or_else(PoisonError::into_inner);
    let scratch = Path::new(env!("CARGO_TARGET_TMPDIR"));
    let (sources, target) = (scratch.join(format!("release-{commit}")), scratch.parent().unwrap());
    if !sources.exists() {
        unpack(commit, &sources);
    }
    // With equal versions, the crates of both checkouts would overwrite each other in the target folder.
    for manifest in ["Cargo.toml", "queuey-sqlx/Cargo.toml"] {
        add_to_version(&sources.join(manifest), commit);
    }
    let name = format!("{name}_{commit}");
    write_if_changed(&sources.join("program/Cargo.toml"), MANIFEST);
    write_if_changed(&sources.join(format!("program/examples/{name}.rs")), code);
    // With these options, an example has the same dependencies and features as the tests of `scripts/test`.
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["build", "--workspace", "--profile", "test", "--example", &name]);
    cargo.args(["--config", "profile.dev.package.'*'.debug-assertions=false"]);
    // Cargo sets these variables for a test. Build scripts that watch them would run again.
    let is_of_test = |name: &String| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_");
    for variable in env::vars_os().filter_map(|(name, _)| name.into_string().ok()).filter(is_of_test) {
        cargo.env_remove(variable);
    }
    run(cargo.arg("--target-dir").arg(target).current_dir(sources));
    target.join("debug/examples").join(name)
}

/// Writes the files of a commit to `sources`, and adds the package of the program to their workspace.
fn unpack(commit: &str, sources: &Path) {
    let (partial, archive) = (sources.with_extension("partial"), sources.with_extension("tar"));
    fs::create_dir_all(partial.join("program/examples")).unwrap();
    run(git().args(["archive", commit, "--output"]).arg(&archive));
    run(Command::new("tar").arg("-xf").arg(&archive).current_dir(&partial));
    fs::remove_file(archive).unwrap();
    let manifest = fs::read_to_string(partial.join("Cargo.toml")).unwrap();
    let manifest = manifest.replace("\nmembers = [", "\nmembers = [\"program\", ");
    fs::write(partial.join("Cargo.toml"), manifest).unwrap();
    fs::copy(concat!(env!("CARGO_MANIFEST_DIR"), "/../../Cargo.lock"), partial.join("Cargo.lock")).unwrap();
    fs::rename(partial, sources).unwrap();
}

/// Appends the commit to the version of a manifest and to its exact requirements, unless the version has it.
fn add_to_version(path: &Path, commit: &str) {
    let manifest = fs::read_to_string(path).unwrap();
    let version = manifest.split("\nversion = \"").nth(1).and_then(|rest| rest.split('"').next()).unwrap();
    if !version.ends_with(commit) {
        let manifest = manifest
            .replace(&format!("\nversion = \"{version}\""), &format!("\nversion = \"{version}-{commit}\""))
            .replace(&format!("\"={version}\""), &format!("\"={version}-{commit}\""));
        fs::write(path, manifest).unwrap();
    }
}

/// Keeps the time of an unchanged file, so that cargo doesn't compile it again.
fn write_if_changed(path: &Path, text: &str) {
    if fs::read_to_string(path).ok().as_deref() != Some(text) {
        fs::write(path, text).unwrap();
    }
}

fn git() -> Command {
    let mut git = Command::new("git");
    git.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."));
    git
}

fn run(command: &mut Command) {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
}
