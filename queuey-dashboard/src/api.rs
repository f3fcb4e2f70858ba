//! The JSON routes. A change takes its parameters as a form.

use std::{io, sync::Arc};

use axum::{
    Router,
    body::Body,
    http::{
        StatusCode, Uri, Version,
        header::{CONTENT_DISPOSITION, CONTENT_TYPE},
    },
    response::{IntoResponse, Response},
    routing::{get, post},
};
use futures_util::stream;
use queuey_core::{Pause, backend::now_ms};
use queuey_ops::{Fingerprint, Fleet, Replay};
use serde_json::{json, value::RawValue};
use tokio::sync::mpsc;

use crate::{
    access::check_streaming,
    broker::in_time,
    dead::{
        operations::{Bounds, Task},
        scans::PageRequest,
        selection::Selection,
    },
    failure::{Failure, Result, to_json},
    fleets::AUTHOR,
    format::truncate,
    params::Params,
    payload::compact,
    state::{App, Shared},
};

/// Maximum number of export lines that wait for the client.
const MAX_BUFFERED_LINES: usize = 16;

/// Maximum length of a pause's reason, which every later control message repeats.
const MAX_REASON_CHARS: usize = 200;

pub(crate) fn routes() -> Router<Arc<Shared>> {
    Router::new()
        .route("/queues", get(async |app: App| app.overview().await.map(|view| to_json(&*view))))
        .route("/workers", get(async |app: App| app.overview().await.map(|view| to_json(&view.workers))))
        .route("/schedules", get(async |app: App| app.schedules().await.map(|view| to_json(&*view))))
        .route("/health", get(async |app: App| app.health().await.map(|view| to_json(&*view))))
        .route("/operations", get(async |app: App| to_json(&json!({ "operations": app.dead.list() }))))
        .route("/dead", get(dead_letters))
        .route("/export", get(export))
        .route("/replay", post(replay))
        .route("/delete", post(delete))
        .route("/stop", post(stop))
        .route("/pause", post(pause))
        .route("/resume", post(resume))
        .route("/drain", post(drain))
        .route("/outbox", get(outbox))
        .route("/outbox/put-back", post(put_row_back))
        .route("/outbox/delete", post(delete_row))
        .route("/outbox/release", post(release_key))
}

async fn dead_letters(app: App, uri: Uri) -> Result<Response> {
    Ok(to_json(&app.dead_letters(&PageRequest::parse(Params::of_query(&uri))?).await?))
}

async fn export(app: App, version: Version, uri: Uri) -> Result<Response> {
    check_streaming(version)?;
    let mut params = Params::of_query(&uri);
    let (limit, selection) = (params.require("limit")?, Selection::parse(params)?);
    let (sender, mut lines) = mpsc::channel(MAX_BUFFERED_LINES);
    app.dead
        .start(
            &app.broker,
            &selection.queue,
            Task::Export(selection.filter, sender),
            Bounds { limit, only: None },
        )
        .await?;
    // An error aborts the download, so that a partial file can't pass as complete.
    let incomplete = || io::Error::other("the export is incomplete");
    let body = stream::poll_fn(move |context| {
        lines.poll_recv(context).map(|line| line.ok_or_else(incomplete).transpose())
    });
    let name = selection.queue.replace(|c: char| !c.is_ascii_alphanumeric() && !"._-".contains(c), "_");
    let disposition = format!("attachment; filename=\"{name}.dead.jsonl\"");
    let headers = [(CONTENT_TYPE, "application/x-ndjson"), (CONTENT_DISPOSITION, &disposition)];
    Ok((headers, Body::from_stream(body)).into_response())
}

async fn replay(app: App, form: String) -> Result<Response> {
    let mut params = Params::parse(&form);
    let (limit, rate, edited) =
        (params.require("limit")?, params.take("rate")?, params.take::<String>("new_payload")?);
    let only = app.dead.scans.snapshots.take_confirmed(&mut params)?;
    let selection = Selection::parse(params)?;
    let mut replay = rate.into_iter().fold(Replay::of(selection.filter), Replay::rate);
    if let Some(text) = edited {
        if limit != 1 || selection.fixed.get("id").is_empty() {
            return Err(Failure::invalid("`new_payload` needs an `id` and `limit=1`"));
        }
        let payload =
            RawValue::from_string(text).and_then(|valid| RawValue::from_string(compact(valid.get())));
        replay = replay.payload(
            payload.map_err(|error| Failure::invalid(format!("the payload is not valid JSON: {error}")))?,
        );
    }
    app.broker.ensure_unblocked().await?;
    start(&app, &selection.queue, Task::Replay(replay), limit, only).await
}

async fn delete(app: App, form: String) -> Result<Response> {
    let mut params = Params::parse(&form);
    let only = app.dead.scans.snapshots.take_confirmed(&mut params)?;
    let (limit, selection) = (params.require("limit")?, Selection::parse(params)?);
    start(&app, &selection.queue, Task::Delete(selection.filter), limit, only).await
}

async fn start(
    app: &App,
    queue: &str,
    task: Task,
    limit: u64,
    only: Option<Vec<Fingerprint>>,
) -> Result<Response> {
    let operation = app.dead.start(&app.broker, queue, task, Bounds { limit, only }).await?;
    Ok((StatusCode::ACCEPTED, to_json(&operation)).into_response())
}

async fn stop(app: App, form: String) -> Result<StatusCode> {
    app.dead.stop(Params::only(&form, "id")?).map(|()| StatusCode::NO_CONTENT)
}

async fn pause(app: App, form: String) -> Result<StatusCode> {
    let (queue, minutes, why): (String, Option<u32>, Option<String>) = Params::read(&form, |params| {
        Ok((params.require("queue")?, params.take("minutes")?, params.take("why")?))
    })?;
    let mut pause = Pause::new(AUTHOR, truncate(&why.unwrap_or_default(), MAX_REASON_CHARS));
    pause.until_ms = minutes.map(|minutes| now_ms() + u64::from(minutes) * 60_000);
    join_for_queue(&app, &queue).await?.pause(vec![queue], pause).await?;
    app.forget_overview().await;
    Ok(StatusCode::NO_CONTENT)
}

async fn resume(app: App, form: String) -> Result<StatusCode> {
    let queue: String = Params::only(&form, "queue")?;
    join_for_queue(&app, &queue).await?.resume(vec![queue]).await?;
    app.forget_overview().await;
    Ok(StatusCode::NO_CONTENT)
}

async fn drain(app: App, form: String) -> Result<StatusCode> {
    let (id, overview): (String, _) = (Params::only(&form, "id")?, app.overview().await?);
    let worker = overview.workers.workers.iter().find(|worker| worker.report.id == id);
    let worker = worker.ok_or_else(|| Failure::not_found(format!("there is no worker {id}")))?;
    join(&app, &worker.log).await?.drain(&id).await?;
    app.forget_overview().await;
    Ok(StatusCode::NO_CONTENT)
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

async fn join_for_queue(app: &App, name: &str) -> Result<Fleet> {
    app.broker.ensure_unblocked().await?;
    let overview = app.overview().await?;
    let log = overview.queues.iter().find(|queue| queue.name == name).and_then(|queue| queue.log.as_ref());
    let unknown = || Failure::not_found(format!("there is no queue `{name}` with a control log"));
    join(app, log.ok_or_else(unknown)?).await
}

async fn join(app: &App, log: &str) -> Result<Fleet> {
    in_time(Fleet::join(&app.broker.backend, log, AUTHOR)).await
}
