//! Assembles the router, and adds the checks and headers that all routes share.

use std::sync::Arc;

use axum::{
    Router,
    extract::{NestedPath, Request, State},
    http::{
        HeaderValue, StatusCode,
        header::{ACCEPT, CONTENT_SECURITY_POLICY as POLICY_HEADER, CONTENT_TYPE},
    },
    middleware::{Next, from_fn_with_state},
    response::{Html, IntoResponse, Redirect, Response},
    routing::get,
};

use crate::{
    access::{check_request, require_access},
    api,
    audit::{Operator, log_changes},
    failure::Failure,
    pages,
    params::refuse_query,
    state::Shared,
};

const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'; trusted-types 'none'";

/// Page that opens `queues` below the browser's address. Its script is inline, because no relative address is
/// known to work yet.
const FORWARDING_PAGE: &str = r#"<!doctype html><title>queuey</title>
<script>location.replace(location.origin+location.pathname.replace(/[/]?$/,"/queues"))</script>
<noscript><a href="queues">Queues</a></noscript>"#;

/// Policy that allows only the script of [`FORWARDING_PAGE`], by its hash.
const FORWARDING_POLICY: &str = "default-src 'none'; base-uri 'none'; frame-ancestors 'none'; \
    script-src 'sha256-X1f2gEHTg7Ueel3rCMTLETv/E5mO9BcbUpRTe4ve04k='";

const SECURITY_HEADERS: [(&str, &str); 5] = [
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
        .route("/", get(open_queues))
        .route("/style.css", asset("text/css; charset=utf-8", include_str!("assets/style.css")))
        .route("/script.js", asset("text/javascript; charset=utf-8", include_str!("assets/script.js")))
        .route("/icon.svg", asset("image/svg+xml", include_str!("assets/icon.svg")))
        .route_layer(from_fn_with_state(origin, guard))
        .with_state(shared)
}

/// Forwards to the first page. Only the browser knows if its address ends with a slash, because a proxy or
/// `nest_service` passes both `/jobs` and `/jobs/` as `/`. Other clients get a redirect.
async fn open_queues(request: Request) -> Response {
    let accepted = request.headers().get(ACCEPT).and_then(|types| types.to_str().ok());
    if accepted.is_some_and(|types| types.contains("text/html")) {
        return ([(POLICY_HEADER, FORWARDING_POLICY)], Html(FORWARDING_PAGE)).into_response();
    }
    redirect_to_queues(&request).into_response()
}

/// Redirects `/jobs` to `/jobs/queues`. All links are relative, so they work under any prefix and proxy.
fn redirect_to_queues(request: &Request) -> Redirect {
    match request.extensions().get::<NestedPath>().and_then(|path| path.as_str().rsplit('/').next()) {
        None | Some("") => Redirect::to("queues"),
        Some(folder) => Redirect::to(&format!("./{folder}/queues")),
    }
}

async fn guard(State(origin): State<Option<Arc<str>>>, mut request: Request, next: Next) -> Response {
    let operator = request.extensions_mut().get_or_insert_default::<Operator>().clone();
    let checked = require_access(request.extensions().get())
        .and_then(|access| check_request(request.method(), request.headers(), access, origin.as_deref()))
        .and_then(|()| if request.method().is_safe() { Ok(()) } else { refuse_query(request.uri()) });
    let mut response = match checked {
        Ok(()) => explain_body_limit(log_changes(&operator, request, next).await),
        Err(failure) => failure.into_response(),
    };
    response.headers_mut().entry(POLICY_HEADER).or_insert(HeaderValue::from_static(CONTENT_SECURITY_POLICY));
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
