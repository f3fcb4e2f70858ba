//! `queuey dead import`.

use std::{
    fs::File,
    io::{self, BufRead, BufReader, Read},
    path::Path,
};

use queuey_ops::{Import, ImportReport, OperationProgress, import};
use serde_json::json;

use super::arguments::ImportArgs;
use crate::{Context, Exit, Failure, Result, output::format_count};

pub(super) async fn run(args: &ImportArgs, context: &Context) -> Result<Exit> {
    let is_stdin = args.file == Path::new("-");
    if !args.dry_run {
        context.ensure_confirmable("an import")?;
        if is_stdin && !context.assume_yes {
            let why =
                "an import from standard input needs `--yes`, because the answer would be read from there";
            return Err(Failure::new(Exit::Refused, why));
        }
        if !context.assume_yes && args.file.metadata().is_ok_and(|file| !file.is_file() && !file.is_dir()) {
            let why = "an import from a pipe needs `--yes`, because the count for the prompt would empty it";
            return Err(Failure::new(Exit::Refused, why));
        }
    }
    let mut reader = open(&args.file)?;
    let backend = context.connect_to_publish().await?;
    let read = async |reader, options: Import| {
        let progress = OperationProgress::default();
        let importing = import(&backend, reader, options.progress(&progress));
        let report = match is_stdin {
            // A read of standard input can't be cancelled.
            true => context.abort_on_signal(&progress, importing).await,
            false => context.with_progress(&progress, importing).await,
        };
        (report, progress.is_stopped())
    };
    if !args.dry_run && !context.assume_yes {
        let version = || args.file.metadata().ok().map(|file| (file.len(), file.modified().ok()));
        let counted = version();
        let (preview, is_stopped) = read(reader, import_options(args).dry_run()).await;
        if is_stopped {
            return Ok(Exit::Interrupted);
        }
        if preview.imported == 0 {
            return print_report(&preview, false, true, context);
        }
        let what = if args.to_dead { "dead letters" } else { "jobs" };
        let count = format_count(preview.imported);
        context.confirm(&format!("Import {count} {what} of {}?", args.file.display())).await?;
        reader = Box::new(open(&args.file)?.take(counted.map_or(u64::MAX, |(length, _)| length)));
        if version() != counted {
            return Err(Failure::new(
                Exit::Refused,
                "the file has changed since the count, so nothing was imported",
            ));
        }
    }
    let options = if args.dry_run { import_options(args).dry_run() } else { import_options(args) };
    let (report, is_stopped) = read(reader, options).await;
    print_report(&report, is_stopped, args.dry_run, context)
}

fn open(file: &Path) -> Result<Box<dyn BufRead + Send>> {
    if file == Path::new("-") {
        return Ok(Box::new(BufReader::new(io::stdin())));
    }
    let opened = File::open(file).map(BufReader::new).and_then(|mut reader| {
        // Opening a folder succeeds, and reading it fails.
        reader.fill_buf()?;
        Ok(reader)
    });
    Ok(Box::new(opened.map_err(|error| Failure::of_file(file, error))?))
}

fn import_options(args: &ImportArgs) -> Import {
    let mut options =
        if args.to_dead { Import::to_dead() } else { Import::as_jobs() }.from_line(args.from_line);
    if let Some(rate) = args.rate {
        options = options.rate(rate);
    }
    if let Some(to) = &args.to {
        options = options.to(to);
    }
    if args.edited { options.edited() } else { options }
}

fn print_report(
    report: &ImportReport,
    is_stopped: bool,
    is_dry_run: bool,
    context: &Context,
) -> Result<Exit> {
    let ImportReport { imported, repeated, unconfirmed, last_line, .. } = report;
    let stopped = report.stopped.as_ref().map(|(line, why)| json!({ "line": line, "why": why }));
    let verb = if is_dry_run { "would be imported" } else { "imported" };
    let mut sentence = format!("{} {verb}, all up to line {last_line}", format_count(*imported));
    if *repeated > 0 {
        sentence += &format!("; {} left out, because they are in the file twice", format_count(*repeated));
    }
    context.output.report(
        &sentence,
        &json!({
            "dry_run": is_dry_run, "imported": imported, "repeated": repeated, "unconfirmed": unconfirmed,
            "last_line": last_line, "stopped": stopped,
        }),
    )?;
    if let Some(line) = report.large_line
        && is_dry_run
    {
        message!(
            "line {line} has more than 16 MiB, which RabbitMQ 4 refuses unless its `max_message_size` is raised"
        );
    }
    if *unconfirmed > 0 {
        let jobs = format_count(*unconfirmed);
        message!(
            "{jobs} from line {} on were sent and not confirmed: they may have arrived, so resuming may duplicate them",
            last_line + 1
        );
    }
    if let Some((line, why)) = &report.stopped {
        message!("stopped at line {line}: {why}{}", resume_hint(report, *line));
        return Ok(if *imported + unconfirmed == 0 { Exit::Failed } else { Exit::PartlyDone });
    }
    if is_stopped {
        message!("resume with `--from-line {}`", last_line + 1);
        return Ok(Exit::Interrupted);
    }
    Ok(Exit::Done)
}

/// Describes how to continue after the line that stopped an import.
fn resume_hint(report: &ImportReport, line: u64) -> String {
    let behind = match report.behind {
        0 => String::new(),
        behind => {
            format!("; {} later lines are already imported and will be duplicated", format_count(behind))
        }
    };
    match report.last_line + 1 {
        _ if report.is_cut_off => format!("; leave it out with `--from-line {}`", line + 1),
        // Nothing was imported, so the whole file can be imported again.
        1 => behind,
        next => format!("; resume with `--from-line {next}`{behind}"),
    }
}
