//! The HTML pages. Each renders a view of the JSON routes.

use std::sync::Arc;

use axum::{Extension, Router, http::Uri, response::Response, routing::get};

mod widgets;
mod layout;
mod queue_table;
mod worker_table;
mod group_table;
mod job_details;
mod job_table;
mod schedule_table;
mod outbox_tables;
mod check_table;
mod dead_filter;
mod dead_entry;
mod dead_listing;

use crate::{
    access::Access,
    params::Params,
    state::{App, Shared},
};
use layout::respond;

pub(crate) fn routes() -> Router<Arc<Shared>> {
    Router::new()
        .route("/queues", get(queues))
        .route("/jobs", get(jobs))
        .route("/groups", get(groups))
        .route("/dead", get(dead_letters))
        .route("/workers", get(workers))
        .route("/schedules", get(schedules))
        .route("/outbox", get(outbox))
        .route("/health", get(health))
}

async fn queues(app: App, Extension(access): Extension<Access>) -> Response {
    respond(&app, "queues", access, app.overview().await.map(|view| queue_table::render(&view, access)))
}

async fn jobs(app: App, Extension(access): Extension<Access>, uri: Uri) -> Response {
    let params = Params::of_query(&uri);
    let content = match params.get("id") {
        "" => app.activity().await.map(|view| job_table::render(&view, access)),
        text => match app.job(params.clone()).await {
            Err(failure) if failure.status.is_client_error() => {
                Ok(job_details::render_mistake(text, &failure.message))
            }
            view => view.map(|view| job_details::render(&view, access)),
        },
    };
    respond(&app, "jobs", access, content)
}

async fn groups(app: App, Extension(access): Extension<Access>, uri: Uri) -> Response {
    let params = Params::of_query(&uri);
    let content = async {
        match params.get("id") {
            "" => app.outbox()?.groups().await.map(|view| group_table::render(&view.groups)),
            _ => app.outbox()?.group(params.clone()).await.map(|group| group_table::render_one(&group)),
        }
    };
    respond(&app, "groups", access, content.await)
}

async fn dead_letters(app: App, Extension(access): Extension<Access>, uri: Uri) -> Response {
    let content = async {
        let request = app.page_request(&uri).await?;
        if request.params.get("queue").is_empty() {
            return Ok(queue_table::render_dead(&*app.overview().await?));
        }
        // The operations are read first, so that a finished operation never appears beside older counts.
        let operations = app.dead.list();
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
    respond(
        &app,
        "workers",
        access,
        app.overview().await.map(|view| worker_table::render(&view.workers, access)),
    )
}

async fn schedules(app: App, Extension(access): Extension<Access>) -> Response {
    respond(&app, "schedules", access, app.schedules().await.map(|view| schedule_table::render(&view)))
}

async fn outbox(app: App, Extension(access): Extension<Access>, uri: Uri) -> Response {
    let params = Params::of_query(&uri);
    let view = async { app.outbox()?.view(&params).await }.await;
    respond(&app, "outbox", access, view.map(|view| outbox_tables::render(&view, params.get("key"), access)))
}

async fn health(app: App, Extension(access): Extension<Access>) -> Response {
    respond(&app, "health", access, app.health().await.map(|view| check_table::render(&view)))
}
