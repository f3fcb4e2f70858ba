//! The checks with which `scripts/test` and `.ci/run` begin.

use std::{env, fs, os::unix::fs::PermissionsExt, path::Path, process::Command};

use queuey_tests::ClosedPort;

/// Runs the script with some programs replaced by shell commands, and returns its error. The script must not reach cargo.
fn refusal(name: &str, programs: &[(&str, &str)], variables: &[(&str, &str)]) -> String {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("test-script").join(name);
    fs::create_dir_all(&folder).unwrap();
    for (program, command) in programs.iter().chain(&[("cargo", "exit 1")]) {
        fs::write(folder.join(program), format!("#!/bin/sh\n{command}\n")).unwrap();
        fs::set_permissions(folder.join(program), fs::Permissions::from_mode(0o755)).unwrap();
    }
    let output = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../scripts/test"))
        .arg("quick")
        .env("PATH", format!("{}:{}", folder.display(), env::var("PATH").unwrap()))
        .env_remove("AMQP_URL")
        .envs(variables.iter().copied())
        .output()
        .unwrap();
    assert!(!output.status.success() && output.stdout.is_empty(), "{output:?}");
    String::from_utf8(output.stderr).unwrap()
}

#[test]
fn another_platform_is_refused_before_the_build() {
    assert!(refusal("mac", &[("uname", "echo Darwin")], &[]).contains("Linux only"));
}

#[test]
fn a_missing_broker_is_reported_before_the_build() {
    let variables = [("QUEUEY_BROKER_VERSION", "4.3"), ("FORKY_ROOT", "/nonexistent")];
    let error = refusal("user", &[("id", "echo 1000"), ("docker", "exit 1")], &variables);
    assert!(error.contains("no broker: install micromamba") && error.contains("set AMQP_URL"), "{error}");
}

#[test]
fn an_unreachable_broker_is_reported_before_the_build_and_without_its_password() {
    let closed = ClosedPort::new();
    let url = format!("amqp://ada:secret@{}/%2f", closed.address());
    let error = refusal("closed", &[], &[("AMQP_URL", &url)]);
    assert!(error.contains(&format!("no broker answers at {}", closed.address())), "{error}");
    assert!(!error.contains("secret"), "{error}");
}

#[test]
fn an_unknown_step_or_part_is_refused_with_the_names_of_all() {
    for (script, arguments) in [(".ci/run", ["format", "nothing"]), ("scripts/test", ["--all", "nothing"])] {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(script);
        let listed = String::from_utf8(Command::new(&path).arg("--list").output().unwrap().stdout).unwrap();
        let refused = Command::new(&path).args(arguments).output().unwrap();
        assert!(refused.status.code() == Some(2) && refused.stdout.is_empty(), "{refused:?}");
        let error = String::from_utf8(refused.stderr).unwrap();
        assert!(listed.lines().count() > 10 && listed.lines().all(|name| error.contains(name)), "{error}");
    }
}
