//! The JSON routes. A change takes its parameters as a form, and is logged by [`crate::audit`].

use std::{collections::BTreeMap, io, sync::Arc};

use axum::{
    Extension, Router,
    body::Body,
    http::{
        StatusCode, Uri, Version,
        header::{CONTENT_DISPOSITION, CONTENT_TYPE},
    },
    response::{IntoResponse, Response},
    routing::{get, post},
};
use futures_util::stream;
use queuey_core::{Pause, backend::now_ms, cancel::cancel_jobs};
use queuey_ops::{Fleet, RemovalMeans, check_edit, describe_receipt, describe_time};
use queuey_syntax::auxiliary::DEAD_SUFFIX;
use serde_json::{json, value::RawValue};
use tokio::sync::mpsc;
use uuid::Uuid;

use crate::{
    access::check_streaming,
    audit::{LoggedLater, Operator, Outcome},
    broker::in_time,
    dead::{
        operations::Operation,
        task::{Action, Task},
    },
    delayed::{Effect, RunRequest},
    failure::{Failure, Result, to_json},
    format::{capitalize, truncate},
    params::Params,
    payload::compact,
    schedules::ManualRun,
    shown::ShownState,
    state::{App, Shared},
};

/// Maximum number of export lines that wait for the client.
const MAX_BUFFERED_LINES: usize = 16;

/// Maximum length of a pause's reason, which every later control message repeats.
const MAX_REASON_CHARS: usize = 200;

/// The extractor of the request's author.
type Author = Extension<Operator>;

pub(crate) fn routes() -> Router<Arc<Shared>> {
    Router::new()
        .route("/queues", get(async |app: App| app.overview().await.map(|view| to_json(&*view))))
        .route(
            "/workers",
            get(async |app: App| app.overview().await.map(|view| to_json(&view.with(&view.workers)))),
        )
        .route("/running", get(async |app: App| app.activity().await.map(|view| to_json(&*view))))
        .route(
            "/job",
            get(async |app: App, uri: Uri| app.job(Params::of_query(&uri)).await.map(|view| to_json(&view))),
        )
        .route("/jobs", get(jobs))
        .route("/groups", get(groups))
        .route("/group", get(group))
        .route("/schedules", get(async |app: App| app.schedules().await.map(|view| to_json(&*view))))
        .route("/schedules/run", post(run_schedule))
        .route("/health", get(async |app: App| app.health().await.map(|view| to_json(&*view))))
        .route("/operations", get(async |app: App| to_json(&json!({ "operations": app.dead.list() }))))
        .route("/dead", get(dead_letters))
        .route("/export", get(export))
        .route("/replay", post(replay))
        .route("/delete", post(delete))
        .route("/stop", post(stop))
        .route("/cancel", post(cancel))
        .route("/signal", post(signal))
        .route("/waive", post(waive))
        .route("/pause", post(pause))
        .route("/resume", post(resume))
        .route("/drain", post(drain))
        .route("/rate-keys/resume", post(resume_key))
        .route("/delayed", get(delayed))
        .route("/delayed/run", post(|app, author, form| change_delayed(app, author, form, Effect::Release)))
        .route("/delayed/rm", post(|app, author, form| change_delayed(app, author, form, Effect::Remove)))
        .route("/delayed/stop", post(stop_delayed))
        .route("/jobs/counts", get(job_counts))
        .route("/outbox/limit", post(set_limit))
        .route("/outbox/resume", post(resume_stored_key))
        .route("/outbox", get(outbox))
        .route("/outbox/put-back", post(put_row_back))
        .route("/outbox/delete", post(delete_row))
        .route("/outbox/release", post(release_key))
}

async fn dead_letters(app: App, uri: Uri) -> Result<Response> {
    Ok(to_json(&app.dead_letters(&app.page_request(&uri).await?).await?))
}

async fn export(app: App, author: Author, version: Version, uri: Uri) -> Result<Response> {
    check_streaming(version)?;
    let (sender, mut lines) = mpsc::channel(MAX_BUFFERED_LINES);
    let task = parse_task(&app, Params::of_query(&uri), Action::Export(sender)).await?;
    let queue = app.dead.start(&app.broker, &author, task).await?.queue;
    // An error aborts the download, so that a partial file can't pass as complete.
    let incomplete = || io::Error::other("the export is incomplete");
    let body = stream::poll_fn(move |context| {
        lines.poll_recv(context).map(|line| line.ok_or_else(incomplete).transpose())
    });
    let name = queue.replace(|c: char| !c.is_ascii_alphanumeric() && !"._-".contains(c), "_");
    let mark = if app.hidden.is_empty() { "" } else { ".redacted" };
    let disposition = format!("attachment; filename=\"{name}{DEAD_SUFFIX}{mark}.jsonl\"");
    let headers = [(CONTENT_TYPE, "application/x-ndjson"), (CONTENT_DISPOSITION, &disposition)];
    Ok((headers, Body::from_stream(body)).into_response())
}

async fn replay(app: App, author: Author, form: String) -> Result<Response> {
    let mut params = Params::parse(&form);
    let (rate, payload) = (params.take("rate")?, params.take("new_payload")?.map(parse_payload).transpose()?);
    let (order_key, warns) = (params.take::<String>("new_order_key")?, params.take("warn")?.unwrap_or(false));
    if let Some(payload) = payload.as_deref().filter(|_| warns) {
        warn_of_mistakes(&app, params.get("fingerprint"), payload, order_key.as_deref())?;
    }
    let is_edit = payload.is_some() || order_key.is_some();
    let task = parse_task(&app, params, Action::Replay { rate, payload, order_key }).await?;
    if is_edit && (task.limit != 1 || task.selection.fixed.get("id").is_empty()) {
        return Err(Failure::invalid("`new_payload` and `new_order_key` need an `id` and `limit=1`"));
    }
    app.broker.ensure_unblocked().await?;
    Ok(accepted(&app.dead.start(&app.broker, &author, task).await?))
}

async fn delete(app: App, author: Author, form: String) -> Result<Response> {
    let task = parse_task(&app, Params::parse(&form), Action::Delete).await?;
    Ok(accepted(&app.dead.start(&app.broker, &author, task).await?))
}

/// Refuses an edit with a probable mistake. Accepts any edit of a dead letter that no recent scan has listed.
fn warn_of_mistakes(app: &App, fingerprint: &str, payload: &RawValue, order_key: Option<&str>) -> Result<()> {
    let Some(entry) = app.dead.scans.entry(fingerprint) else { return Ok(()) };
    let Ok(old) = serde_json::from_str::<&RawValue>(&entry.payload) else { return Ok(()) };
    let kept_key = entry.order_key.as_deref().filter(|key| order_key.is_none_or(|new| new == *key));
    let warnings = Vec::from_iter(
        check_edit(old, payload, kept_key).iter().map(|warning| capitalize(&warning.to_string())),
    );
    match warnings.is_empty() {
        true => Ok(()),
        false => {
            Err(Failure::invalid(format!("{}. Confirm again to replay the job anyway.", warnings.join(". "))))
        }
    }
}

fn parse_payload(text: String) -> Result<Box<RawValue>> {
    let payload = RawValue::from_string(text).and_then(|valid| RawValue::from_string(compact(valid.get())));
    payload.map_err(|error| Failure::invalid(format!("the payload is not valid JSON: {error}")))
}

async fn parse_task(app: &App, mut params: Params, action: Action) -> Result<Task> {
    let (limit, only) = (params.require("limit")?, app.dead.scans.snapshots.take_confirmed(&mut params)?);
    Ok(Task { action, selection: app.selection(params).await?, limit, only })
}

fn accepted(operation: &impl serde::Serialize) -> Response {
    (StatusCode::ACCEPTED, Extension(LoggedLater), to_json(operation)).into_response()
}

/// Returns an empty response, with `result` for the log.
fn changed(result: String) -> Response {
    (Extension(Outcome(result)), StatusCode::NO_CONTENT).into_response()
}

async fn stop(app: App, form: String) -> Result<Response> {
    let Operation { queue, by, finished_ms, .. } = app.dead.stop(Params::only(&form, "id")?)?;
    let effect = if finished_ms.is_some() { "had already ended" } else { "ends after its current batch" };
    Ok(changed(format!("the operation of {by} on {queue} {effect}")))
}

async fn cancel(app: App, form: String) -> Result<StatusCode> {
    let (id, log): (Uuid, String) =
        Params::read(&form, |params| Ok((params.require("id")?, params.require("log")?)))?;
    app.broker.ensure_unblocked().await?;
    if !app.overview().await?.workers.logs.contains(&log) {
        return Err(Failure::not_found(format!("there is no control log `{log}`")));
    }
    in_time(cancel_jobs(&*app.broker.backend, &log, &[id], &[])).await?;
    app.forget_job(id).await;
    Ok(StatusCode::NO_CONTENT)
}

async fn pause(app: App, author: Author, form: String) -> Result<StatusCode> {
    let (queue, minutes, why, shown): (String, Option<u32>, Option<String>, _) =
        Params::read(&form, |params| {
            Ok((
                params.require("queue")?,
                params.take("minutes")?,
                params.take("why")?,
                ShownState::take(params)?,
            ))
        })?;
    let mut pause = Pause::new(author.name(), truncate(&why.unwrap_or_default(), MAX_REASON_CHARS));
    pause.until_ms = minutes.map(|minutes| now_ms() + u64::from(minutes) * 60_000);
    join_for_pause(&app, &queue, &author, &shown).await?.pause(vec![queue], pause).await?;
    app.forget_overview().await;
    Ok(StatusCode::NO_CONTENT)
}

async fn resume(app: App, author: Author, form: String) -> Result<StatusCode> {
    let (queue, shown): (String, _) =
        Params::read(&form, |params| Ok((params.require("queue")?, ShownState::take(params)?)))?;
    join_for_pause(&app, &queue, &author, &shown).await?.resume(vec![queue]).await?;
    app.forget_overview().await;
    Ok(StatusCode::NO_CONTENT)
}

async fn run_schedule(app: App, author: Author, form: String) -> Result<Response> {
    let (key, shown): ((String, String), _) = Params::read(&form, |params| {
        Ok(((params.require("queue")?, params.require("name")?), ShownState::take(params)?))
    })?;
    let (queue, name) = &key;
    app.broker.ensure_unblocked().await?;
    let log = app.overview().await?.own_log(queue).ok_or_else(|| unknown_log(queue))?;
    let mut fleet = join(&app, &log, &author).await?;
    let mut runs = app.manual_runs.lock().await;
    let last = runs.get(&key);
    shown.ensure(&last.map(|run| run.id), || match last {
        Some(run) => format!("{} has run this schedule, {}", run.by, describe_time(run.at_ms, now_ms())),
        None => "the dashboard has restarted".to_owned(),
    })?;
    let unknown = || Failure::not_found(format!("no worker knows the schedule `{name}` of `{queue}`"));
    let id = fleet.run_schedule(&*app.broker.backend, queue, name).await?.ok_or_else(unknown)?;
    runs.insert(key, ManualRun { id, by: author.name().to_owned(), at_ms: now_ms() });
    drop(runs);
    app.forget_schedules().await;
    Ok((Extension(Outcome(format!("enqueued as {id}"))), to_json(&json!({ "id": id }))).into_response())
}

async fn drain(app: App, author: Author, form: String) -> Result<Response> {
    let (id, overview): (String, _) = (Params::only(&form, "id")?, app.overview().await?);
    let worker = overview.workers.workers.iter().find(|worker| worker.report.id == id);
    let worker = worker.ok_or_else(|| Failure::not_found(format!("there is no worker {id}")))?;
    join(&app, &worker.log, &author).await?.drain(&id).await?;
    app.forget_overview().await;
    Ok(changed(format!("process {} on {} was asked to drain", worker.report.pid, worker.report.host)))
}

async fn resume_key(app: App, author: Author, form: String) -> Result<Response> {
    let (queue, name, shown): (String, String, _) = Params::read(&form, |params| {
        Ok((params.require("queue")?, params.require("name")?, ShownState::take(params)?))
    })?;
    app.forget_overview().await;
    let overview = app.overview().await?;
    let key = overview.paused_keys.iter().find(|key| key.queue == queue && key.name == name);
    let key = key.ok_or_else(|| {
        Failure::not_found(
            "this key is no longer paused, or no listed key of a rate or a breaker has this `name`",
        )
    })?;
    shown.ensure(&key.shown_state(), || format!("the key was paused again: {}", key.reason))?;
    let is_resumed =
        in_time(join_for_queue(&app, &queue, &author).await?.resume_key(&queue, &key.pause)).await?;
    tokio::join!(app.forget_overview(), app.forget_health());
    if !is_resumed {
        return Err(Failure::unavailable("the workers have not confirmed that the key is resumed"));
    }
    Ok(changed(format!("resumed the key '{}' of {}", key.key, key.job_type)))
}

async fn delayed(app: App, uri: Uri) -> Result<Response> {
    Ok(to_json(&app.delayed_view(Params::of_query(&uri)).await?))
}

async fn change_delayed(app: App, author: Author, form: String, effect: Effect) -> Result<Response> {
    let request = RunRequest::parse(&form, effect)?;
    app.broker.ensure_unblocked().await?;
    let jobs = app.delayed_jobs(&request.queue).await?;
    let means = if effect == Effect::Remove { Some(RemovalMeans::find(&jobs).await) } else { None };
    Ok(accepted(&app.delayed.start_run(request, jobs, means.as_ref(), &author)?))
}

async fn stop_delayed(app: App, form: String) -> Result<StatusCode> {
    let (queue, shown): (String, _) =
        Params::read(&form, |params| Ok((params.require("queue")?, ShownState::take(params)?)))?;
    app.delayed.stop_run(&queue, &shown).map(|()| StatusCode::NO_CONTENT)
}

async fn set_limit(app: App, form: String) -> Result<Response> {
    let result = app.outbox()?.set_limit(&form).await?;
    app.forget_health().await;
    Ok(changed(result))
}

async fn resume_stored_key(app: App, form: String) -> Result<Response> {
    let result = app.outbox()?.resume_key(&form).await;
    tokio::join!(app.forget_overview(), app.forget_health());
    result.map(changed)
}

async fn signal(app: App, form: String) -> Result<Response> {
    let receipt = app.outbox()?.signal(&form).await?;
    Ok((Extension(Outcome(describe_receipt(receipt))), to_json(&json!({ "receipt": receipt })))
        .into_response())
}

async fn job_counts(app: App) -> Result<Response> {
    let counts = app.outbox()?.counts().await?;
    let by_state = Option::as_deref(&counts)
        .map(|counts| BTreeMap::from_iter(counts.iter().map(|(state, jobs)| (state.as_str(), jobs))));
    Ok(to_json(&json!({ "counts": by_state, "read_ms": counts.read_ms })))
}

async fn jobs(app: App, uri: Uri) -> Result<Response> {
    Ok(to_json(&app.outbox()?.jobs(Params::of_query(&uri)).await?))
}

async fn waive(app: App, form: String) -> Result<StatusCode> {
    app.outbox()?.waive(Params::only(&form, "id")?).await.map(|()| StatusCode::NO_CONTENT)
}

async fn groups(app: App) -> Result<Response> {
    Ok(to_json(&app.outbox()?.groups().await?))
}

async fn group(app: App, uri: Uri) -> Result<Response> {
    Ok(to_json(&app.outbox()?.group(Params::of_query(&uri)).await?))
}

async fn outbox(app: App, uri: Uri) -> Result<Response> {
    Ok(to_json(&app.outbox()?.view(&Params::of_query(&uri)).await?))
}

async fn put_row_back(app: App, form: String) -> Result<StatusCode> {
    app.outbox()?.put_back(Params::only(&form, "row")?).await?;
    app.forget_health().await;
    Ok(StatusCode::NO_CONTENT)
}

async fn delete_row(app: App, form: String) -> Result<StatusCode> {
    app.outbox()?.delete(Params::only(&form, "row")?).await?;
    app.forget_health().await;
    Ok(StatusCode::NO_CONTENT)
}

async fn release_key(app: App, form: String) -> Result<StatusCode> {
    app.outbox()?.release(&form).await.map(|()| StatusCode::NO_CONTENT)
}

/// Joins the control log of a queue, and fails unless the queue still has the pause that a dialog has shown.
async fn join_for_pause(app: &App, queue: &str, author: &Operator, shown: &ShownState) -> Result<Fleet> {
    let fleet = join_for_queue(app, queue, author).await?;
    let pause = fleet.pause_of(queue);
    shown.ensure(&pause, || match pause {
        Some(pause) => format!("the queue was {}", pause.told(now_ms())),
        None => "the pause has ended".to_owned(),
    })?;
    Ok(fleet)
}

async fn join_for_queue(app: &App, name: &str, author: &Operator) -> Result<Fleet> {
    app.broker.ensure_unblocked().await?;
    let overview = app.overview().await?;
    let log = overview.queues.iter().find(|queue| queue.name == name).and_then(|queue| queue.log.as_ref());
    join(app, log.ok_or_else(|| unknown_log(name))?, author).await
}

fn unknown_log(queue: &str) -> Failure {
    Failure::not_found(format!("there is no queue `{queue}` with a control log"))
}

async fn join(app: &App, log: &str, author: &Operator) -> Result<Fleet> {
    in_time(Fleet::join(&app.broker.backend, log, author.name())).await
}
