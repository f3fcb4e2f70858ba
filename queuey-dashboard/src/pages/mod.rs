//! The HTML pages. Each renders a view of the JSON routes.

use std::sync::Arc;

use axum::{Extension, Router, http::Uri, response::Response, routing::get};
use maud::{Html, html};
use queuey_core::backend::now_ms;

mod widgets;
mod navigation;
mod layout;
mod charts;
mod key_tables;
mod type_table;
mod queue_table;
mod worker_table;
mod group_table;
mod wait_table;
mod job_details;
mod job_list;
mod job_table;
mod schedule_table;
mod outbox_tables;
mod check_table;
mod delayed_list;
mod dead_filter;
mod dead_entry;
mod dead_listing;

use crate::{
    access::Access,
    dead::scans::MAX_AGE_MS,
    failure::Result,
    params::Params,
    state::{App, Shared},
};
use layout::respond;

pub(crate) fn routes() -> Router<Arc<Shared>> {
    Router::new()
        .route("/queues", get(queues))
        .route("/jobs", get(jobs))
        .route("/groups", get(groups))
        .route("/delayed", get(delayed))
        .route("/dead", get(dead_letters))
        .route("/workers", get(workers))
        .route("/schedules", get(schedules))
        .route("/outbox", get(outbox))
        .route("/health", get(health))
}

async fn queues(app: App, Extension(access): Extension<Access>, uri: Uri) -> Response {
    let params = Params::of_query(&uri);
    let content = match params.get("queue") {
        "" => app.overview().await.map(|view| queue_table::render(&view, access)),
        name => one_queue(&app, name, access).await,
    };
    respond(&app, "queues", access, content)
}

async fn one_queue(app: &App, name: &str, access: Access) -> Result<Html> {
    let overview = app.overview().await?;
    let queue = overview.queue(name)?;
    let (activity, backlog) = tokio::join!(app.activity(), app.backlog(queue));
    let runs = match &activity {
        Ok(_) if queue.types.is_none() => Err("no worker reports them"),
        Ok(view) => Ok(view.history.get(name).map_or(&[][..], Vec::as_slice)),
        Err(failure) => Err(&*failure.message),
    };
    let backlog = backlog.as_ref().map(|minutes| &minutes[..]).map_err(|failure| &*failure.message);
    Ok(queue_table::render_one(
        &overview,
        queue,
        &charts::of_queue(runs, backlog, queue.figures.ready),
        access,
    ))
}

async fn jobs(app: App, Extension(access): Extension<Access>, uri: Uri) -> Response {
    let params = Params::of_query(&uri);
    let content = match params.get("id") {
        "" => all_jobs(&app, &params.replacing("newer_than", ""), access).await,
        text => match app.job(params.clone()).await {
            Err(failure) if failure.status.is_client_error() => {
                Ok(job_details::render_mistake(text, &failure.message, app.outbox().is_ok()))
            }
            view => view.map(|view| job_details::render(&view, access)),
        },
    };
    respond(&app, "jobs", access, content)
}

/// Renders the tracked jobs. Without a filter, the list is short, and the running jobs follow it.
async fn all_jobs(app: &App, params: &Params, access: Access) -> Result<Html> {
    let Ok(outbox) = app.outbox() else {
        let hint = html! { p .muted { "With a database, this page also lists the jobs that are " code { "tracked" } "." } };
        return app
            .activity()
            .await
            .map(|view| html! { (job_table::render(&view, &html! {}, access)) (hint) });
    };
    let is_filtered = !params.0.is_empty();
    let listing = outbox.jobs(if is_filtered { params.clone() } else { params.with("limit", "10") });
    let (list, overview, counts) = tokio::join!(listing, app.overview(), outbox.counts());
    let tracked =
        job_list::render(params, &list, &counts, overview.as_deref().ok().map(|view| &**view), access);
    let missing = match is_filtered {
        true => None,
        false => match app.activity().await {
            Ok(view) => return Ok(job_table::render(&view, &tracked, access)),
            Err(failure) if list.is_err() => return Err(failure),
            Err(failure) => Some(format!("The running jobs are missing: {}", failure.message)),
        },
    };
    Ok(html! { (widgets::heading("Jobs", &[], missing.as_slice())) (tracked) })
}

async fn groups(app: App, Extension(access): Extension<Access>, uri: Uri) -> Response {
    let params = Params::of_query(&uri);
    let content = async {
        match params.get("id") {
            "" => app.outbox()?.groups().await.map(|view| group_table::render(&view.groups)),
            _ => app
                .outbox()?
                .group(params.clone())
                .await
                .map(|view| group_table::render_one(&view.group, &view.follow_ups)),
        }
    };
    respond(&app, "groups", access, content.await)
}

async fn delayed(app: App, Extension(access): Extension<Access>, uri: Uri) -> Response {
    let params = Params::of_query(&uri);
    let content = match params.get("queue") {
        "" => app.overview().await.map(|view| delayed_list::render_queues(&view)),
        queue => {
            // An open page passes its own limit, and so keeps its scan.
            let mut recent = params.clone();
            if params.get("newer_than").is_empty() {
                recent = params.with("newer_than", &now_ms().saturating_sub(MAX_AGE_MS).to_string());
            }
            let view = app.delayed_view(recent.clone()).await;
            let pause = app.glance().overview.and_then(|overview| overview.describe_pause(queue));
            let page = delayed_list::render(&params, &view, pause.as_deref(), app.outbox().is_ok(), access);
            Ok(html! { (page) div data-newer-than=(recent.get("newer_than")) hidden {} })
        }
    };
    respond(&app, "delayed", access, content)
}

async fn dead_letters(app: App, Extension(access): Extension<Access>, uri: Uri) -> Response {
    let content = async {
        let request = app.page_request(&uri).await?;
        // The operations are read first, so that a finished operation never appears beside older counts.
        let operations = app.dead.list();
        if request.params.get("queue").is_empty() {
            let open = dead_listing::render_open(&operations, access);
            return Ok(queue_table::render_dead(&*app.overview().await?, &open));
        }
        match app.dead_letters(&request).await {
            Ok(listing) => Ok(dead_listing::render(&request, &listing, &operations, access)),
            Err(failure) if failure.status.is_client_error() => {
                Ok(dead_listing::render_mistake(&request.params, &failure.message))
            }
            Err(failure) => Err(failure),
        }
    };
    respond(&app, "dead", access, content.await)
}

async fn workers(app: App, Extension(access): Extension<Access>) -> Response {
    respond(&app, "workers", access, app.overview().await.map(|view| worker_table::render(&view, access)))
}

async fn schedules(app: App, Extension(access): Extension<Access>) -> Response {
    respond(
        &app,
        "schedules",
        access,
        app.schedules().await.map(|view| schedule_table::render(&view, access)),
    )
}

async fn outbox(app: App, Extension(access): Extension<Access>, uri: Uri) -> Response {
    let params = Params::of_query(&uri);
    let view = async { app.outbox()?.view(&params).await }.await;
    respond(&app, "outbox", access, view.map(|view| outbox_tables::render(&view, params.get("key"), access)))
}

async fn health(app: App, Extension(access): Extension<Access>) -> Response {
    respond(&app, "health", access, app.health().await.map(|view| check_table::render(&view)))
}
