//! Ends a test that needs something that the machine lacks.

use std::{env, fs::File, io::Write, thread};

/// Fails the current test unless `is_present`. `what` names the server or program that the test needs.
///
/// The test harness can't ignore a test once it runs, and a return would count as a pass. So the test panics,
/// after it has added its name and `what` to the file that `QUEUEY_MISSING_LOG` names. `scripts/test` lists
/// the test as not run if the script could not set up `what`, and otherwise as failed.
#[track_caller]
pub fn require(is_present: bool, what: &str) {
    if is_present {
        return;
    }
    if let Some(path) = env::var_os("QUEUEY_MISSING_LOG") {
        let line = format!("{}\t{what}\n", thread::current().name().unwrap_or_default());
        let file = File::options().create(true).append(true).open(path);
        file.and_then(|mut file| file.write_all(line.as_bytes())).expect("the log is writable");
    }
    panic!("this test needs {what}, which is missing; scripts/test installs what this machine can get");
}
