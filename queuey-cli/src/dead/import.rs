//! `queuey dead import`.

use std::{
    fs::File,
    io::{self, BufRead, BufReader},
    path::Path,
};

use queuey_ops::{Import, ImportReport, Progress, import};
use serde_json::json;

use super::arguments;
use crate::{
    context::Access,
    exit::{Exit, Failure, shown},
    output::{Output, count},
    progress::watch,
    prompt,
};

pub(super) async fn run(wish: &arguments::Import, access: &Access, output: &Output) -> Result<Exit, Failure> {
    let is_input = wish.file == Path::new("-");
    if !wish.dry_run {
        prompt::check(access, "an import")?;
        if is_input && !access.yes {
            let why =
                "an import from standard input needs `--yes`, because the answer would be read from there";
            return Err(Failure::new(Exit::Refused, why));
        }
    }
    let mut reader = open(&wish.file)?;
    let backend = access.connect_to_publish().await?;
    let read = async |reader, how: Import| {
        let progress = Progress::default();
        let importing = import(&backend, reader, how.progress(&progress));
        // A read of standard input can't be cancelled, so no signal is handled here.
        let report = if is_input { importing.await } else { watch(output, &progress, importing).await };
        (report, progress.is_stopped())
    };
    if !wish.dry_run && !access.yes {
        let (tried, is_stopped) = read(reader, how(wish).dry_run()).await;
        if is_stopped {
            return Ok(Exit::Interrupted);
        }
        if tried.imported == 0 {
            return tell(&tried, false, true, output);
        }
        let what = if wish.to_dead { "dead letters" } else { "jobs" };
        prompt::confirm(
            access,
            &format!("Import {} {what} of {}?", count(tried.imported), wish.file.display()),
        )
        .await?;
        reader = open(&wish.file)?;
    }
    let how = if wish.dry_run { how(wish).dry_run() } else { how(wish) };
    let (report, is_stopped) = read(reader, how).await;
    tell(&report, is_stopped, wish.dry_run, output)
}

fn open(file: &Path) -> Result<Box<dyn BufRead + Send>, Failure> {
    if file == Path::new("-") {
        return Ok(Box::new(BufReader::new(io::stdin())));
    }
    let opened = File::open(file).map(BufReader::new).and_then(|mut reader| {
        // Opening a folder succeeds, and reading it fails.
        reader.fill_buf()?;
        Ok(reader)
    });
    let reader = opened.map_err(|error| Failure::new(Exit::Usage, format!("{}: {error}", shown(file))))?;
    Ok(Box::new(reader))
}

fn how(wish: &arguments::Import) -> Import {
    let mut how = if wish.to_dead { Import::to_dead() } else { Import::as_jobs() }.from_line(wish.from_line);
    if let Some(rate) = wish.rate {
        how = how.rate(rate);
    }
    if let Some(to) = &wish.to {
        how = how.to(to);
    }
    if wish.edited { how.edited() } else { how }
}

fn tell(report: &ImportReport, is_stopped: bool, is_dry_run: bool, output: &Output) -> Result<Exit, Failure> {
    let ImportReport { imported, repeated, unconfirmed, last_line, .. } = report;
    let stopped = report.stopped.as_ref().map(|(line, why)| json!({ "line": line, "why": why }));
    let verb = if is_dry_run { "would be imported" } else { "imported" };
    let mut sentence = format!("{} {verb}, all up to line {last_line}", count(*imported));
    if *repeated > 0 {
        sentence += &format!("; {} left out, because they are in the file twice", count(*repeated));
    }
    output.report(
        &sentence,
        &json!({
            "dry_run": is_dry_run, "imported": imported, "repeated": repeated, "unconfirmed": unconfirmed,
            "last_line": last_line, "stopped": stopped,
        }),
    )?;
    if *unconfirmed > 0 {
        let jobs = count(*unconfirmed);
        output.say(&format!("{jobs} from line {} on were sent and not confirmed: they may be there, and come twice if you go on", last_line + 1));
    }
    if let Some((line, why)) = &report.stopped {
        output.say(&format!("stopped at line {line}: {why}{}", way_on(report, *line)));
        return Ok(if *imported + unconfirmed == 0 { Exit::Failed } else { Exit::Partly });
    }
    if is_stopped {
        output.say(&format!("go on with `--from-line {}`", last_line + 1));
        return Ok(Exit::Interrupted);
    }
    Ok(Exit::Done)
}

/// Describes how to continue after the line that stopped an import.
fn way_on(report: &ImportReport, line: u64) -> String {
    let behind = match report.behind {
        0 => String::new(),
        behind => format!("; {} behind it are there already, and will come twice", count(behind)),
    };
    match report.last_line + 1 {
        _ if report.is_cut_off => format!("; leave it out with `--from-line {}`", line + 1),
        // Nothing was imported, so the whole file can be imported again.
        1 => behind,
        next => format!("; go on with `--from-line {next}`{behind}"),
    }
}
