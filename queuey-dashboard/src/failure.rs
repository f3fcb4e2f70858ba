//! The error of a request, and JSON responses.

use axum::{
    http::{StatusCode, header::CONTENT_TYPE},
    response::{IntoResponse, Response},
};
use queuey_core::{Error, backend::format_error_chain};
use serde::Serialize;
use serde_json::json;

pub(crate) type Result<T, E = Failure> = std::result::Result<T, E>;

/// Status and message of a failed request.
#[derive(Debug, Clone)]
pub(crate) struct Failure {
    pub(crate) status: StatusCode,
    pub(crate) message: String,
    /// The digest of a state that has changed since a dialog has shown it.
    pub(crate) shown: Option<String>,
}

impl Failure {
    pub(crate) fn new(status: StatusCode, message: impl Into<String>) -> Self {
        Failure { status, message: message.into(), shown: None }
    }

    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, message)
    }

    pub(crate) fn forbidden(message: &str) -> Self {
        Self::new(StatusCode::FORBIDDEN, message)
    }

    pub(crate) fn not_found(message: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_FOUND, message)
    }

    pub(crate) fn unavailable(message: impl Into<String>) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, message)
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let message = format_error_chain(&error);
        if matches!(error, Error::NoQueue(_)) { Self::not_found(message) } else { Self::unavailable(message) }
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        let mut body = json!({ "error": self.message });
        if let Some(shown) = &self.shown {
            body["shown"] = json!(shown);
        }
        let body = to_json(&body);
        // The log of changes reads the extension.
        (self.status, axum::Extension(self), body).into_response()
    }
}

pub(crate) fn to_json(view: &impl Serialize) -> Response {
    let body =
        serde_json::to_vec(view).unwrap_or_else(|error| unreachable!("a view is always JSON: {error}"));
    ([(CONTENT_TYPE, "application/json")], body).into_response()
}
