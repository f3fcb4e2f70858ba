//! `queuey delayed`.

use std::sync::Arc;

use queuey_ops::{DelayKind, DelayedJob, DelayedJobs, DelayedMatches, Filter, Gap};
use serde_json::{Value, json};
use uuid::Uuid;

pub(crate) mod arguments;

use crate::{
    Context, Exit, Failure, Result,
    dead::{format_details, letter_to_json},
    outbox::ensure_one_scope,
    output::{format_count, sanitize_line},
    time::format_epoch_ms,
};
use arguments::{DelayedCommand, FilterArgs, RunArgs};

const COLUMNS: [&str; 6] = ["id", "type", "kind", "attempt", "due_at", "reason"];

/// A finished scan.
struct Scanned {
    jobs: DelayedJobs,
    /// Sentences about what is left out. They are already printed.
    gaps: Vec<String>,
    exit: Exit,
}

pub(crate) async fn run(command: DelayedCommand, context: &Context) -> Result<Exit> {
    match command {
        DelayedCommand::Ls { queue, limit, payload, filters } => {
            list(&queue, &filters, limit, payload, context).await
        }
        DelayedCommand::Show { queue, id, payload } => show(&queue, id, payload, context).await,
        DelayedCommand::Run(args) => run_now(&args, context).await,
    }
}

async fn list(
    queue: &str,
    filters: &FilterArgs,
    limit: u32,
    payload: bool,
    context: &Context,
) -> Result<Exit> {
    let mut matches = DelayedMatches::new(limit as usize);
    let scanned = Scanned::of(queue, &filters.filter(), context, |job| {
        if filters.allow(job.kind) {
            matches.add(&job, |job| to_json(job, payload));
        }
    })
    .await?;
    let mut columns = COLUMNS.to_vec();
    columns.extend(payload.then_some("payload"));
    context.output.list(&columns, matches.first().map(|(_, object)| object.clone()))?;
    if matches.total() == 0 {
        message!("found no such delayed jobs");
    } else if matches.total() > u64::from(limit) {
        message!("showing the first {limit} of {}; `--limit` shows more", describe(&matches));
    }
    Ok(scanned.exit)
}

async fn show(queue: &str, id: Uuid, payload: bool, context: &Context) -> Result<Exit> {
    let mut found = None;
    Scanned::of(queue, &Filter::new().id(id), context, |job| found = Some(job)).await?;
    let missing = || {
        Failure::new(Exit::Failed, format!("found no delayed job {id} of `{queue}`; try `queuey job {id}`"))
    };
    let job = found.ok_or_else(missing)?;
    let mut object = to_json(&job, payload);
    let mut details = letter_to_json(&job.letter, payload);
    for field in ["enqueued_at", "job", "earlier_errors", "chain"] {
        object[field] = details[field].take();
    }
    context.output.report(&format_details(&object), &object)?;
    Ok(Exit::Done)
}

async fn run_now(args: &RunArgs, context: &Context) -> Result<Exit> {
    let (mut scanned, mut matches) = select(args, context).await?;
    let mut released = matches.total();
    let mut missed = 0;
    let mut sentence = format!("{} would run now", describe(&matches));
    if !args.dry_run {
        if released > 0 {
            context.confirm(&format!("Run {} of {} now?", describe(&matches), args.queue)).await?;
        }
        let tickets = matches.take(|_, _| true);
        let report =
            context.with_progress(scanned.jobs.progress(), scanned.jobs.run(&tickets, args.rate)).await;
        released = report.released;
        missed = report.missed;
        sentence =
            format!("{} of {} released to run now", format_count(released), format_count(released + missed));
        if missed > 0 && report.gaps.is_empty() && !scanned.jobs.progress().is_stopped() {
            sentence += "; the others have become due meanwhile, or a transaction has locked them";
        }
        scanned.note(report.gaps);
    }
    let object =
        json!({ "dry_run": args.dry_run, "released": released, "missed": missed, "gaps": scanned.gaps });
    context.output.report(&sentence, &object)?;
    Ok(if scanned.jobs.progress().is_stopped() { Exit::Interrupted } else { scanned.exit })
}

/// Finds the jobs of a run. Only these run, so a job that fails again keeps its new delay.
async fn select(args: &RunArgs, context: &Context) -> Result<(Scanned, DelayedMatches<()>)> {
    let filter = args.ids.iter().copied().fold(args.filters.filter(), Filter::id);
    if filter.is_empty() && args.limit.is_none() && !args.all {
        return Err(Failure::new(
            Exit::Usage,
            "no jobs selected: pass an id, a filter, `--limit N`, or `--all`",
        ));
    }
    context.ensure_confirmable_unless(args.dry_run, "running delayed jobs")?;
    let has_ids = !args.ids.is_empty() || !args.filters.id.is_empty();
    let mut matches = DelayedMatches::new(0);
    let mut spared = 0;
    let mut deferred_retries = 0;
    let scanned = Scanned::of(&args.queue, &filter, context, |job| match job.kind {
        DelayKind::Deferral if args.filters.retries && !args.filters.allow(job.kind) => {
            deferred_retries += u64::from(job.letter.envelope.is_some_and(|job| job.attempt > 1));
        }
        kind if !args.filters.allow(kind) => {}
        DelayKind::Scheduled if !has_ids && !args.filters.scheduled => spared += 1,
        _ => matches.add(&job, |_| ()),
    })
    .await?;
    if spared > 0 {
        let noun = DelayKind::Scheduled.noun(spared);
        message!("leaving out {} {noun}; `--scheduled` selects them", format_count(spared));
    }
    if deferred_retries > 0 {
        message!(
            "leaving out retries that were deferred (jobs: {}); `--deferrals` selects them",
            format_count(deferred_retries)
        );
    }
    if has_ids && matches.total() == 0 {
        return Err(Failure::new(Exit::Failed, "found no such delayed jobs"));
    }
    ensure_one_scope(&matches.scopes)?;
    matches.truncate(args.limit.map_or(usize::MAX, |limit| limit as usize));
    Ok((scanned, matches))
}

impl Scanned {
    /// Visits the matching jobs. A failure of the database leaves out only its rows.
    async fn of(
        queue: &str,
        filter: &Filter,
        context: &Context,
        mut visit: impl FnMut(DelayedJob),
    ) -> Result<Self> {
        let database = context.optional_database()?;
        let backend = Arc::new(context.connect_to_publish().await?);
        let jobs = DelayedJobs::open(&backend, queue).await?.management(context.management()?);
        let mut scanned = Scanned { jobs, gaps: Vec::new(), exit: Exit::Done };
        match async { Some(database?.tables().await) }.await {
            Some(Ok(tables)) => scanned.jobs = scanned.jobs.outbox(Some(tables)),
            Some(Err(failure)) => {
                scanned.add_gap(format!("jobs in the outbox are left out: {}", failure.why), true);
            }
            None => scanned.add_gap("jobs in an outbox are left out without `--database`".to_owned(), false),
        }
        let scanning = scanned.jobs.scan(|job| {
            if filter.matches(&job.letter) {
                visit(job);
            }
        });
        let gaps = context.with_progress(scanned.jobs.progress(), scanning).await;
        if scanned.jobs.progress().is_stopped() {
            return Err(Failure::interrupted());
        }
        scanned.note(gaps);
        Ok(scanned)
    }

    fn note(&mut self, gaps: Vec<Gap>) {
        gaps.into_iter().for_each(|gap| self.add_gap(gap.text, gap.misses_jobs));
    }

    fn add_gap(&mut self, text: String, misses_jobs: bool) {
        if misses_jobs {
            self.exit = Exit::PartlyDone;
        }
        if !self.gaps.contains(&text) {
            message!("queuey: {}", sanitize_line(&text));
            self.gaps.push(text);
        }
    }
}

/// Formats the numbers of all kinds, such as `1,000 retries and 1 deferral`.
fn describe<T>(matches: &DelayedMatches<T>) -> String {
    let parts = matches
        .counts()
        .into_iter()
        .map(|(kind, count)| format!("{} {}", format_count(count), kind.noun(count)));
    parts.reduce(|list, next| format!("{list} and {next}")).unwrap_or_else(|| "no job".to_owned())
}

fn to_json(job: &DelayedJob, payload: bool) -> Value {
    let info = &job.letter.info;
    let mut object = json!({
        "id": info.id, "type": info.job_type, "kind": job.kind.as_str(), "attempt": info.attempts,
        "due_at": job.due_ms.and_then(format_epoch_ms), "place": job.place,
        "reason": (!info.reason.is_empty()).then_some(&info.reason),
    });
    if payload {
        // Keep the payload as a string, because parsing it could round large numbers.
        object["payload"] = job.letter.envelope.as_ref().map(|job| job.payload.get()).into();
    }
    object
}
