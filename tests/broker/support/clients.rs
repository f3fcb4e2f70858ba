//! Runs the AMQP clients of other languages: the programs in `clients/`, and `amqp-publish`.

use std::{env, ffi::OsString, path::Path, process::Command};

use crate::require;

/// A program that talks to the broker without queuey.
#[derive(Debug)]
pub struct Client(Vec<OsString>);

impl Client {
    /// Returns a program in `clients/`, which runs on the interpreter that `QUEUEY_PYTHON` names.
    pub fn python(file: &str, url: &str) -> Self {
        let python = env::var_os("QUEUEY_PYTHON").unwrap_or_default();
        require(!python.is_empty(), "pika and Celery");
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("clients").join(file);
        Client(vec![python, file.into(), url.into()])
    }

    /// Returns `amqp-publish`.
    pub fn amqp_publish(url: &str) -> Self {
        require(Command::new("amqp-publish").arg("--help").output().is_ok(), "amqp-publish");
        Client(vec!["amqp-publish".into(), "--url".into(), url.into()])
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
