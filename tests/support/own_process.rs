//! Isolation for a test that affects or measures its whole process.

use std::{
    env,
    process::{Command, Stdio},
    thread,
};

/// Runs the current test again in a child process, which awaits `test`. Signals and panic hooks affect a whole
/// process, and memory, files and threads are counted per process.
pub fn in_own_process(test: impl Future<Output = ()>) {
    in_own_process_with(&[], test);
}

/// Does the same as [`in_own_process`], with further environment variables.
pub fn in_own_process_with(variables: &[(&str, &str)], test: impl Future<Output = ()>) {
    const ALONE: &str = "QUEUEY_TEST_ALONE";
    if env::var_os(ALONE).is_some() {
        return tokio::runtime::Runtime::new().expect("the runtime starts").block_on(test);
    }
    let mut child = Command::new(env::current_exe().expect("a test has a path"));
    child
        .args([
            "--exact",
            thread::current().name().expect("a test names its thread"),
            "--nocapture",
            "--include-ignored",
        ])
        .envs(variables.iter().copied())
        .env(ALONE, "1");
    let output = child.stderr(Stdio::inherit()).output().expect("the process starts");
    let printed = String::from_utf8_lossy(&output.stdout);
    println!("{printed}");
    assert!(output.status.success() && printed.contains("1 passed"));
}
