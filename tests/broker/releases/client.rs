//! A process that runs each line of its standard input as a command, and records the result after the word `done`.

use queuey_broker_tests::eventually;

use crate::{
    Fleet, Process, Release,
    features::{command, lines},
};

/// The process of one release that enqueues and reads jobs.
pub(crate) struct Client<'a> {
    pub(crate) fleet: &'a Fleet,
    pub(crate) release: Release,
    pub(crate) process: Process,
}

impl<'a> Client<'a> {
    pub(crate) fn spawn(fleet: &'a Fleet, release: Release) -> Self {
        Client { fleet, release, process: fleet.spawn(release, Some(0)) }
    }

    /// Starts a worker of the same release.
    pub(crate) fn start_worker(&self) -> Process {
        self.fleet.spawn(self.release, None)
    }

    /// Runs a command, and returns its result.
    pub(crate) async fn run(&self, line: &str) -> String {
        command(self.fleet, &self.process, line).await;
        lines(self.fleet, &self.process.name, "done").pop().unwrap()
    }

    /// Repeats a command until it has this result.
    pub(crate) async fn expect(&self, line: &str, result: &str) {
        eventually(&format!("`{line}` returns {result}"), async || self.run(line).await == result).await;
    }
}
