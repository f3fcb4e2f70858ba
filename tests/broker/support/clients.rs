//! Runs the AMQP clients of other languages: the programs in `clients/`, and `amqp-publish`.

use std::{env, ffi::OsString, path::Path, process::Command};

use crate::broker::skip;

/// A program that talks to the broker without queuey.
#[derive(Debug)]
pub struct Client(Vec<OsString>);

impl Client {
    /// Returns a program in `clients/`, which runs on the interpreter that `QUEUEY_PYTHON` names. Without that variable,
    /// reports the test as skipped and returns `None`, or panics if `QUEUEY_PYTHON_REQUIRED` is set.
    pub fn python(file: &str, url: &str) -> Option<Self> {
        let Some(python) = env::var_os("QUEUEY_PYTHON") else {
            skip("QUEUEY_PYTHON_REQUIRED", "QUEUEY_PYTHON names no Python with pika and Celery");
            return None;
        };
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("clients").join(file);
        Some(Client(vec![python, file.into(), url.into()]))
    }

    /// Returns `amqp-publish`. If it is missing, reports the test as skipped and returns `None`, or panics if
    /// `QUEUEY_AMQP_TOOLS_REQUIRED` is set.
    pub fn amqp_publish(url: &str) -> Option<Self> {
        if Command::new("amqp-publish").arg("--help").output().is_err() {
            skip("QUEUEY_AMQP_TOOLS_REQUIRED", "amqp-publish is not installed");
            return None;
        }
        Some(Client(vec!["amqp-publish".into(), "--url".into(), url.into()]))
    }

    /// Runs the program to its end, and returns its output.
    pub async fn run(&self, arguments: &[&str]) -> String {
        let mut command = Command::new(&self.0[0]);
        command.args(&self.0[1..]).args(arguments);
        let ran = tokio::task::spawn_blocking(move || command.output()).await;
        let output = ran.expect("the thread ends").expect("the client starts");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).expect("it prints text")
    }
}
