//! The author of a request, and the log event of each change.
//!
//! [`log_changes`] wraps all routes, so a new `POST` route is logged without any code of its own.

use std::net::SocketAddr;

use axum::{
    extract::{FromRequest, Request},
    http::StatusCode,
    middleware::Next,
    response::{IntoResponse, Response},
};
use queuey_ops::log_change;
use tracing::Instrument;

use crate::{failure::Failure, format::truncate, params::Params, shown::SHOWN};

const MAX_NAME_CHARS: usize = 100;
const MAX_SUBJECT_CHARS: usize = 4_000;

/// The user behind one request to the dashboard. Your middleware inserts it into the request's extensions,
/// beside [`Access`](crate::Access).
///
/// The name is in the log event of each change, and all readers see it on pauses and running operations.
/// Default: "the dashboard".
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Operator {
    name: String,
    /// Address of the client, which only the log shows.
    peer: Option<SocketAddr>,
}

/// Response extension with the result of a change, for the log. Default: "done".
#[derive(Clone)]
pub(crate) struct Outcome(pub(crate) String);

/// Response extension of a route whose change continues in the background with a [`Change`] of its own.
#[derive(Clone)]
pub(crate) struct LoggedLater;

/// A change that has started. It logs one event, at the latest when it is dropped.
pub(crate) struct Change {
    user: String,
    action: String,
    subject: String,
    /// `None` if no event is due.
    result: Option<Result<String, String>>,
}

impl Operator {
    /// Names a user whom your login has verified. The name is cut after 100 characters.
    pub fn new(name: impl AsRef<str>) -> Self {
        Operator { name: truncate(name.as_ref(), MAX_NAME_CHARS), peer: None }
    }

    /// Describes a client of the standalone server. Each holder of the token can claim any name.
    pub(crate) fn of_client(claimed_name: &str, peer: SocketAddr) -> Self {
        let name = match claimed_name {
            "" => Self::default().name,
            name => format!("{} (unverified)", truncate(name, MAX_NAME_CHARS)),
        };
        Operator { name, peer: Some(peer) }
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }
}

impl Default for Operator {
    fn default() -> Self {
        Self::new("the dashboard")
    }
}

/// Runs a `POST` in a task, which outlives a closed page. Logs its change, with the route as the action and the form as the
/// subject. An invalid request has changed nothing, and isn't logged.
pub(crate) async fn log_changes(operator: &Operator, request: Request, next: Next) -> Response {
    if request.method().is_safe() {
        return next.run(request).await;
    }
    let (parts, body) = request.into_parts();
    let form = match String::from_request(Request::from_parts(parts.clone(), body), &()).await {
        Ok(form) => form,
        Err(rejection) => return rejection.into_response(),
    };
    let action = parts.uri.path().rsplit("/api/").next().unwrap_or_default().replace('/', " ");
    let change = Change::new(operator, &action, &describe_form(&form));
    let changing = async move {
        let response = next.run(Request::from_parts(parts, form.into())).await;
        change.end(result_of(&response));
        response
    };
    match tokio::spawn(changing.in_current_span()).await {
        Ok(response) => response,
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        Err(_) => Failure::unavailable("the dashboard was shut down").into_response(),
    }
}

/// Lists the parameters of a form, without the text of a payload or of a signal.
fn describe_form(form: &str) -> String {
    let describe = |(name, value): (String, String)| match &*name {
        "new_payload" => "with a new payload".to_owned(),
        "value" => "with a value".to_owned(),
        "new_order_key" => "with an order key".to_owned(),
        _ => format!("{name}: {value}"),
    };
    Params::parse(form)
        .0
        .into_iter()
        .filter(|(name, _)| name != SHOWN)
        .map(describe)
        .collect::<Vec<_>>()
        .join("; ")
}

fn result_of(response: &Response) -> Option<Result<String, String>> {
    let (status, extensions) = (response.status(), response.extensions());
    match status {
        StatusCode::BAD_REQUEST | StatusCode::METHOD_NOT_ALLOWED => None,
        _ if extensions.get::<LoggedLater>().is_some() => None,
        _ if status.is_success() => {
            Some(Ok(extensions.get::<Outcome>().map_or("done", |outcome| &outcome.0).to_owned()))
        }
        _ => Some(Err(extensions
            .get::<Failure>()
            .map_or(status.as_str(), |failure| &failure.message)
            .to_owned())),
    }
}

impl Change {
    pub(crate) fn new(Operator { name, peer }: &Operator, action: &str, subject: &str) -> Self {
        Change {
            user: peer.map_or_else(|| name.clone(), |peer| format!("{name} from {peer}")),
            action: action.to_owned(),
            subject: truncate(subject, MAX_SUBJECT_CHARS),
            result: Some(Err("the request was interrupted, and may have taken effect".to_owned())),
        }
    }

    /// Logs `result`. `None` logs nothing.
    pub(crate) fn end(mut self, result: Option<Result<String, String>>) {
        self.result = result;
    }
}

impl Drop for Change {
    fn drop(&mut self) {
        if let Some(result) = &self.result {
            log_change(&self.user, &self.action, &self.subject, result.as_deref().map_err(String::as_str));
        }
    }
}
