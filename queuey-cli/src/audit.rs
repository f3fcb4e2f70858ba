//! Logs one event for each command that changes something.
//!
//! Every change needs a confirmation, so the confirmation starts the record. The command's report becomes the
//! result.

use std::{
    fs::File,
    io,
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use clap::{ArgMatches, Command, parser::ValueSource};
use queuey_core::{__private::hostname, backend::shell_word};
use queuey_ops::{AUDIT_TARGET, OperationProgress, log_change};
use tracing::{Level, Metadata, Subscriber};
use tracing_subscriber::{
    field::MakeExt,
    filter::Targets,
    fmt::{
        MakeWriter,
        format::debug_fn,
        writer::{BoxMakeWriter, MakeWriterExt},
    },
    layer::SubscriberExt,
};

use crate::{Exit, Failure, Result, options::GlobalOptions};

/// Maximum number of a report's lines in an event.
const MAX_OUTCOMES: usize = 20;

/// The record of one command. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct Audit {
    /// The command, such as `dead replay`.
    action: String,
    /// The arguments of the command.
    subject: String,
    /// The file of `--audit-log`.
    path: Option<PathBuf>,
    /// `None` before the confirmation, and after the event.
    change: Arc<Mutex<Option<Change>>>,
}

/// A confirmed change.
#[derive(Debug, Default)]
struct Change {
    file: Option<Arc<File>>,
    outcomes: Vec<String>,
    /// Number of outcomes beyond [`MAX_OUTCOMES`].
    omitted: u64,
    /// The latest long operation, and its count at the start.
    progress: Option<(OperationProgress, u64)>,
}

impl Audit {
    /// Creates the record of the command that `matches` selects in `program`.
    pub(crate) fn new(program: &Command, matches: &ArgMatches, options: &GlobalOptions) -> Self {
        let (action, mut words) = describe_command(program, matches);
        words.extend(options.scope.iter().map(|scope| format!("--scope {}", shell_word(scope))));
        let variable = || std::env::var_os("QUEUEY_AUDIT_LOG").filter(|path| !path.is_empty());
        let path = options.audit_log.clone().or_else(|| variable().map(PathBuf::from));
        Audit { action, subject: words.join(" "), path, change: Arc::default() }
    }

    /// Records that the change is confirmed. Further calls have no effect.
    ///
    /// # Errors
    ///
    /// [`Exit::Usage`] if the file of `--audit-log` can't be opened.
    pub(crate) fn begin(&self) -> Result<()> {
        let mut change = self.change();
        if change.is_none() {
            *change = Some(Change { file: self.open_file()?, ..Change::default() });
        }
        Ok(())
    }

    /// Adds a line of the report to the result of a confirmed change.
    pub(crate) fn record(&self, outcome: &str) {
        match &mut *self.change() {
            Some(change) if change.outcomes.len() < MAX_OUTCOMES => change.outcomes.push(outcome.to_owned()),
            Some(change) => change.omitted += 1,
            None => {}
        }
    }

    /// Remembers an operation that is about to start. Its count replaces a missing report.
    pub(crate) fn watch(&self, progress: &OperationProgress) {
        if let Some(change) = &mut *self.change() {
            change.progress = Some((progress.clone(), progress.done()));
        }
    }

    /// Logs the event if a change was confirmed. `why` is the message of a failure, and may be empty.
    pub(crate) fn finish(&self, exit: Exit, why: &str) {
        let Some(change) = self.change().take() else { return };
        let result = change.describe(exit, why);
        let result = if exit == Exit::Done { Ok(&*result) } else { Err(&*result) };
        let log = || log_change(&operator_name(), &self.action, &self.subject, result);
        log();
        if let Some(file) = change.file {
            tracing::subscriber::with_default(subscriber(file), log);
        }
    }

    /// Prints all later changes and warnings of this process to standard error, and appends the changes to the
    /// file of `--audit-log`. An embedding program with its own subscriber keeps that subscriber.
    ///
    /// # Errors
    ///
    /// [`Exit::Usage`] if the file can't be opened, or would stay empty because of such a subscriber.
    pub(crate) fn install_subscriber(&self) -> Result<()> {
        let is_change = |event: &Metadata<'_>| event.target() == AUDIT_TARGET;
        let writer = match self.open_file()? {
            Some(file) => BoxMakeWriter::new(io::stderr.and(file.with_filter(is_change))),
            None => BoxMakeWriter::new(io::stderr),
        };
        if tracing::subscriber::set_global_default(subscriber(writer)).is_err() && self.path.is_some() {
            let why = "this program has its own log, which receives the changes: run it without `--audit-log` and $QUEUEY_AUDIT_LOG";
            return Err(Failure::new(Exit::Usage, why));
        }
        Ok(())
    }

    fn open_file(&self) -> Result<Option<Arc<File>>> {
        let Some(path) = &self.path else { return Ok(None) };
        let file = File::options().create(true).append(true).open(path);
        Ok(Some(Arc::new(file.map_err(|error| Failure::of_file(path, error))?)))
    }

    fn change(&self) -> MutexGuard<'_, Option<Change>> {
        self.change.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Change {
    fn describe(&self, exit: Exit, why: &str) -> String {
        let mut parts = self.outcomes.clone();
        if let Some((progress, before)) = self.progress.as_ref().filter(|_| parts.is_empty()) {
            parts.push(format!("at least {} done", progress.done() - before));
        }
        parts.extend((self.omitted > 0).then(|| format!("{} more", self.omitted)));
        parts.extend((!why.is_empty()).then(|| why.to_owned()));
        parts.extend((exit == Exit::Interrupted).then(|| "interrupted".to_owned()));
        parts.extend((exit != Exit::Done).then(|| format!("exit code {}", exit as u8)));
        parts.join("; ")
    }
}

/// Returns `user@host`, which is recorded as the author of changes.
pub(crate) fn operator_name() -> String {
    let user = ["USER", "LOGNAME", "USERNAME"].into_iter().find_map(|name| std::env::var(name).ok());
    format!("{}@{}", user.unwrap_or_else(|| "somebody".to_owned()), hostname())
}

/// Returns the name of the selected command, and its typed arguments. Global options are left out, because
/// their URLs have passwords.
fn describe_command(mut command: &Command, mut matches: &ArgMatches) -> (String, Vec<String>) {
    let (mut names, mut words) = (Vec::new(), Vec::new());
    while let Some((name, inner)) = matches.subcommand()
        && let Some(subcommand) = command.find_subcommand(name)
    {
        names.push(name);
        (command, matches) = (subcommand, inner);
    }
    for argument in command.get_arguments().filter(|argument| !argument.is_global_set()) {
        let id = argument.get_id().as_str();
        // A payload may have sensitive data.
        let is_payload = argument.is_positional() && id == "new_payload";
        if !is_payload && matches.value_source(id) == Some(ValueSource::CommandLine) {
            words.extend(argument.get_long().map(|long| format!("--{long}")));
            let values = matches.get_raw(id).filter(|_| argument.get_action().takes_values());
            words.extend(values.into_iter().flatten().map(|value| shell_word(&value.to_string_lossy())));
        }
    }
    (names.join(" "), words)
}

/// Creates a subscriber that writes one line for each change and each warning of queuey.
fn subscriber(writer: impl for<'a> MakeWriter<'a> + Send + Sync + 'static) -> impl Subscriber + Send + Sync {
    let fields = debug_fn(|line, field, value| {
        let text = escape_controls(&format!("{value:?}"));
        if field.name() == "message" { write!(line, "{text}") } else { write!(line, "{field}={text}") }
    });
    let lines =
        tracing_subscriber::fmt().with_ansi(false).with_writer(writer).fmt_fields(fields.delimited(" "));
    lines
        .finish()
        .with(Targets::new().with_target("queuey", Level::WARN).with_target(AUDIT_TARGET, Level::INFO))
}

/// Escapes line breaks, control characters and the characters that would reverse the text around them.
fn escape_controls(text: &str) -> String {
    let mut escaped = String::new();
    for character in text.chars() {
        match character {
            '"' | '\'' | '\\' => escaped.push(character),
            other => escaped.extend(other.escape_debug()),
        }
    }
    escaped
}
