//! Assembles the router, and adds the checks and headers that all routes share.

use std::sync::Arc;

use axum::{
    Router,
    extract::{NestedPath, Request, State},
    http::{StatusCode, header::CONTENT_TYPE},
    middleware::{Next, from_fn_with_state},
    response::{IntoResponse, Redirect, Response},
    routing::get,
};

use crate::{
    access::{Access, check_request},
    api,
    failure::Failure,
    pages,
    params::refuse_query,
    state::Shared,
};

const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'; trusted-types 'none'";

const SECURITY_HEADERS: [(&str, &str); 6] = [
    ("content-security-policy", CONTENT_SECURITY_POLICY),
    ("x-content-type-options", "nosniff"),
    ("referrer-policy", "same-origin"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("cache-control", "no-store"),
];

pub(crate) fn router<S>(shared: Arc<Shared>, origin: Option<Arc<str>>) -> Router<S> {
    let asset = |kind: &'static str, text: &'static str| get(([(CONTENT_TYPE, kind)], text));
    pages::routes()
        .nest("/api", api::routes())
        .route("/", get(redirect_to_queues))
        .route("/style.css", asset("text/css; charset=utf-8", include_str!("assets/style.css")))
        .route("/script.js", asset("text/javascript; charset=utf-8", include_str!("assets/script.js")))
        .route("/icon.svg", asset("image/svg+xml", include_str!("assets/icon.svg")))
        .route_layer(from_fn_with_state(origin, guard))
        .with_state(shared)
}

/// Redirects `/jobs` to `/jobs/queues`. All links are relative, so they work under any prefix and proxy.
async fn redirect_to_queues(request: Request) -> Redirect {
    match request.extensions().get::<NestedPath>().and_then(|path| path.as_str().rsplit('/').next()) {
        None | Some("") => Redirect::to("queues"),
        Some(folder) => Redirect::to(&format!("./{folder}/queues")),
    }
}

async fn guard(State(origin): State<Option<Arc<str>>>, mut request: Request, next: Next) -> Response {
    let access: Access = *request.extensions_mut().get_or_insert_default();
    let checked = check_request(request.method(), request.headers(), access, origin.as_deref())
        .and_then(|()| if request.method().is_safe() { Ok(()) } else { refuse_query(request.uri()) });
    let response = match checked {
        Ok(()) => explain_body_limit(next.run(request).await),
        Err(failure) => failure.into_response(),
    };
    (SECURITY_HEADERS, response).into_response()
}

/// Replaces axum's plain-text response to a large body with a JSON failure.
fn explain_body_limit(response: Response) -> Response {
    match response.status() {
        status @ StatusCode::PAYLOAD_TOO_LARGE => {
            Failure::new(status, "the form is too large").into_response()
        }
        _ => response,
    }
}
