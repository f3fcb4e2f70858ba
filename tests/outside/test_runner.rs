//! `scripts/run-suites`, which decides whether `scripts/test` passes, on a small crate with planted failures.

use std::{
    env, fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::Command,
    sync::LazyLock,
};

const TESTS: &str = r#"
#[test]
fn passes() {}

#[test]
fn fails_once() {
    let marker = std::env::var("MARKER").unwrap();
    let is_first = std::fs::File::create_new(marker).is_ok();
    assert!(!is_first, "planted failure");
}

#[test]
fn needs_postgres() {
    std::fs::write(std::env::var("QUEUEY_MISSING_LOG").unwrap(), "needs_postgres\tpostgres\n").unwrap();
    panic!("postgres is missing");
}

#[test]
fn aborts() {
    std::process::abort();
}

#[test]
fn quits() {
    std::process::exit(0);
}

#[test]
fn works_for_long() {
    for _ in 0..64 {
        std::io::Write::write_all(&mut std::io::stderr(), b"working\n").unwrap();
        std::thread::sleep(std::time::Duration::from_millis(250));
    }
}

#[test]
fn starves() {
    std::thread::sleep(std::time::Duration::from_secs(12));
}

#[test]
fn hangs() {
    loop {
        std::thread::park();
    }
}
"#;

static PACKAGE: LazyLock<PathBuf> = LazyLock::new(|| {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("planted");
    fs::create_dir_all(&folder).unwrap();
    let manifest =
        "[package]\nname = \"planted\"\nedition = \"2024\"\n[lib]\npath = \"lib.rs\"\n[workspace]\n";
    fs::write(folder.join("Cargo.toml"), manifest).unwrap();
    fs::write(folder.join("lib.rs"), TESTS).unwrap();
    fs::write(folder.join("excused.txt"), "fails_once It is planted.\naborts It is planted.\n").unwrap();
    let mut build = Command::new(env!("CARGO"));
    build.args(["test", "--quiet", "--no-run", "--target-dir", "target"]).current_dir(&folder);
    assert!(build.status().unwrap().success());
    folder
});

/// Runs the tests that `filters` select, beside a suite that passes.
fn run(filters: &str, variables: &[(&str, &str)]) -> (bool, String) {
    run_suites([&format!("one: 1 -- {filters}"), "other: 1 passes"], variables)
}

/// Returns `true` if the script succeeds, and its output.
fn run_suites(suites: [&str; 2], variables: &[(&str, &str)]) -> (bool, String) {
    let marker = env::temp_dir().join(format!("queuey-planted-{}", uuid::Uuid::now_v7()));
    let output = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../scripts/run-suites"))
        .args(["--lib", "--target-dir", "target", "--"])
        .args(suites)
        .current_dir(&*PACKAGE)
        .env_remove("QUEUEY_EXCUSED")
        .env_remove("QUEUEY_MISSING")
        .env("MARKER", &marker)
        .envs(variables.iter().copied())
        .output()
        .unwrap();
    let _ = fs::remove_file(marker);
    (output.status.success(), String::from_utf8(output.stdout).unwrap())
}

#[track_caller]
fn assert_outcome((passed, printed): (bool, String), should_pass: bool, lines: &[&str]) {
    assert!(passed == should_pass && lines.iter().all(|line| printed.contains(line)), "{passed}: {printed}");
}

#[test]
fn each_suite_reports_its_count() {
    assert_outcome(run("passes", &[]), true, &["one: 1 passed", "other: 1 passed"]);
}

#[test]
fn a_test_that_fails_once_fails_the_run() {
    let lines = ["FAILED one: fails_once\n       at lib.rs:9:5: planted failure\n", "other: 1 passed"];
    assert_outcome(run("fails_once passes", &[]), false, &lines);
}

#[test]
fn an_excuse_covers_only_the_failure_of_its_test() {
    let excused = [("QUEUEY_EXCUSED", "excused.txt")];
    assert_outcome(
        run("fails_once", &excused),
        true,
        &["EXCUSED one: fails_once has failed: It is planted."],
    );
    assert_outcome(run("fails_once needs_postgres", &excused), false, &["FAILED one: needs_postgres"]);
    assert_outcome(run("aborts", &excused), false, &["FAILED one: a program has crashed"]);
}

#[test]
fn a_test_without_its_server_fails_unless_the_machine_lacks_that_server() {
    let lines =
        ["one: 1 passed", "NOT RUN: 1 of the tests in one, for lack of postgres\n       needs_postgres"];
    assert_outcome(run("needs_postgres passes", &[("QUEUEY_MISSING", "mysql\npostgres\n")]), true, &lines);
    assert_outcome(
        run("needs_postgres", &[("QUEUEY_MISSING", "mysql\n")]),
        false,
        &["FAILED one: needs_postgres"],
    );
}

#[test]
fn a_filter_that_selects_no_test_fails_the_run() {
    assert_outcome(run("renamed", &[]), false, &["FAILED one: no test has run"]);
    assert_outcome(
        run("passes renamed --skip other", &[]),
        false,
        &["FAILED one: no test matches renamed\n"],
    );
    assert_outcome(run("passes --skip renamed", &[]), true, &[]);
}

#[test]
fn a_program_that_exits_before_its_result_fails_the_run() {
    assert_outcome(run("quits", &[]), false, &["FAILED one: a program has crashed"]);
}

#[test]
fn a_test_that_hangs_fails_the_run() {
    assert_outcome(
        run("hangs", &[("QUEUEY_TEST_TIMEOUT", "2")]),
        false,
        &["FAILED one: timed out after 2 s"],
    );
}

#[test]
fn the_time_limit_of_an_idle_suite_begins_when_the_others_have_ended() {
    let ran = run_suites(["one: 1 works_for_long", "other: idle starves"], &[("QUEUEY_TEST_TIMEOUT", "4")]);
    assert_outcome(ran, true, &["other: 1 passed"]);
}

#[test]
fn a_silent_build_may_take_longer_than_a_test() {
    let folder = PACKAGE.join("slow");
    let script = format!(
        "#!/bin/sh\ncase $* in *--exact*) echo Compiling; sleep 12; esac\nexec '{}' \"$@\"\n",
        env!("CARGO")
    );
    fs::create_dir_all(&folder).unwrap();
    fs::write(folder.join("cargo"), script).unwrap();
    fs::set_permissions(folder.join("cargo"), fs::Permissions::from_mode(0o755)).unwrap();
    let path = format!("{}:{}", folder.display(), env::var("PATH").unwrap());
    let ran = run("passes --exact", &[("PATH", &path), ("QUEUEY_TEST_TIMEOUT", "4")]);
    assert_outcome(ran, true, &["one: 1 passed"]);
}

#[test]
fn at_most_three_tests_are_excused_and_each_has_a_reason() {
    let lines = Vec::from_iter(include_str!("../excused.txt").lines().filter(|line| !line.starts_with('#')));
    assert!(lines.len() <= 3 && lines.iter().all(|line| line.split(' ').count() > 3), "{lines:?}");
}
