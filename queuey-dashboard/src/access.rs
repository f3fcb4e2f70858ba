//! Decides which requests are allowed. No I/O.

use std::net::IpAddr;

use axum::http::{HeaderMap, Method, StatusCode, Version, uri::Authority};
use base64::{Engine, engine::general_purpose::STANDARD};

use crate::failure::{Failure, Result};

/// Permission of one request to the dashboard. Your middleware inserts it into the request's extensions. The
/// dashboard refuses a request without this extension.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Access {
    /// Allows all pages and exports, including the payloads of dead letters.
    Read,
    /// Also allows pausing, resuming, draining, cancelling, replaying, editing and deleting, and changing the
    /// outbox.
    Write,
}

/// Refuses a request to which the application has given no permission.
pub(crate) fn require_access(access: Option<&Access>) -> Result<Access> {
    access.copied().ok_or_else(|| {
        Failure::forbidden(
            "the dashboard shows payloads, so the application must say who may read it: after your login, call `request.extensions_mut().insert(queuey::ops::Access::Read)`",
        )
    })
}

/// Refuses changes without [`Access::Write`], and all requests from other sites except links. `own_origin`
/// is the dashboard's address in the browser, if a proxy rewrites the header `Host`.
pub(crate) fn check_request(
    method: &Method,
    headers: &HeaderMap,
    access: Access,
    own_origin: Option<&str>,
) -> Result<()> {
    let is_same_origin = match (header(headers, "sec-fetch-site"), header(headers, "origin")) {
        (Some(site), _) => matches!(site, "same-origin" | "none"),
        (None, Some(origin)) => {
            own_origin.is_some_and(|own| own.trim_end_matches('/').eq_ignore_ascii_case(origin))
                || origin.split_once("://").is_some_and(|(_, host)| Some(host) == header(headers, "host"))
        }
        (None, None) => true,
    };
    let is_link = method.is_safe() && header(headers, "sec-fetch-dest") == Some("document");
    if !is_same_origin && !is_link {
        Err(Failure::forbidden(
            "the request comes from another site; if a proxy rewrites `Host`, set `--origin` or `Dashboard::origin`",
        ))
    } else if method.is_safe() {
        Ok(())
    } else if access != Access::Write {
        Err(Failure::forbidden(
            "the dashboard is read-only: start it with `--write`, or grant `Access::Write`",
        ))
    } else if !headers.contains_key("x-queuey-dashboard") {
        // A form can't set a header, and a script of another site needs a CORS permission for it.
        Err(Failure::forbidden("a change needs the header `X-Queuey-Dashboard: 1`"))
    } else {
        Ok(())
    }
}

/// Refuses a download over HTTP/1.0, where an aborted body looks like a complete body.
pub(crate) fn check_streaming(version: Version) -> Result<()> {
    if version >= Version::HTTP_11 {
        return Ok(());
    }
    let why = "an export needs HTTP/1.1, because HTTP/1.0 hides an incomplete file: in nginx, set `proxy_http_version 1.1`";
    Err(Failure::new(StatusCode::HTTP_VERSION_NOT_SUPPORTED, why))
}

/// Refuses every host name except `localhost` and loopback addresses. Any site can point its own name to
/// 127.0.0.1 (DNS rebinding), and the browser then treats the dashboard as part of that site.
pub(crate) fn check_loopback_host(headers: &HeaderMap) -> Result<()> {
    let authority = header(headers, "host").and_then(|host| host.parse::<Authority>().ok());
    let host = authority.as_ref().map_or("", Authority::host).trim_matches(['[', ']']);
    if host.eq_ignore_ascii_case("localhost") || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback()) {
        return Ok(());
    }
    Err(Failure::forbidden("open the dashboard as `localhost`, or start it with a token to use another name"))
}

/// Requires `token` as a bearer token, or as the password of any user. Returns the user's name, which is empty
/// for a bearer token.
pub(crate) fn check_token(headers: &HeaderMap, token: &str) -> Result<String> {
    let (user, given) = credentials(headers).unwrap_or_default();
    // All bytes are compared, so that the response time doesn't reveal a correct prefix.
    let difference = given
        .bytes()
        .zip(token.bytes())
        .fold(0, |sum, (one, other)| std::hint::black_box(sum | (one ^ other)));
    if difference == 0 && given.len() == token.len() {
        return Ok(user);
    }
    Err(Failure::new(StatusCode::UNAUTHORIZED, "log in with any user name, and the token as the password"))
}

fn credentials(headers: &HeaderMap) -> Option<(String, String)> {
    let (scheme, value) = header(headers, "authorization")?.split_once(' ')?;
    match &*scheme.to_ascii_lowercase() {
        "bearer" => Some((String::new(), value.to_owned())),
        "basic" => {
            let text = String::from_utf8(STANDARD.decode(value).ok()?).ok()?;
            text.split_once(':').map(|(user, password)| (user.to_owned(), password.to_owned()))
        }
        _ => None,
    }
}

fn header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name).map(|value| value.to_str().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(text: &str) -> HeaderMap {
        let pairs = text.split(", ").filter_map(|line| line.split_once(": "));
        pairs.map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect()
    }

    #[test]
    fn other_sites_can_only_link() {
        for (text, may_read, may_change) in [
            ("", true, false),
            ("x-queuey-dashboard: 1", true, true),
            ("x-queuey-dashboard: 1, origin: http://a:1, host: a:1", true, true),
            ("x-queuey-dashboard: 1, origin: http://a:2, host: a:1", false, false),
            ("x-queuey-dashboard: 1, origin: null", false, false),
            (
                "x-queuey-dashboard: 1, sec-fetch-site: same-origin, origin: https://proxy, host: a",
                true,
                true,
            ),
            ("x-queuey-dashboard: 1, sec-fetch-site: same-site", false, false),
            ("x-queuey-dashboard: 1, sec-fetch-site: cross-site, sec-fetch-dest: document", true, false),
        ] {
            let allows = |method, access| check_request(&method, &headers(text), access, None).is_ok();
            assert_eq!(allows(Method::GET, Access::Read), may_read, "{text}");
            assert_eq!(allows(Method::POST, Access::Write), may_change, "{text}");
            assert!(!allows(Method::POST, Access::Read), "{text}");
        }
    }

    #[test]
    fn the_configured_origin_passes_behind_a_proxy() {
        let passes = |origin| {
            let headers = headers(&format!("x-queuey-dashboard: 1, origin: {origin}, host: inner:1"));
            check_request(&Method::POST, &headers, Access::Write, Some("http://jobs/")).is_ok()
        };
        assert_eq!(
            ["http://jobs", "http://jobs:1", "https://jobs", "null"].map(passes),
            [true, false, false, false]
        );
    }

    #[test]
    fn an_export_needs_a_protocol_that_shows_an_abort() {
        let versions = [Version::HTTP_10, Version::HTTP_11, Version::HTTP_2];
        assert_eq!(versions.map(|version| check_streaming(version).is_ok()), [false, true, true]);
    }

    #[test]
    fn only_loopback_names_pass() {
        let passes = |host| check_loopback_host(&headers(&format!("host: {host}"))).is_ok();
        assert_eq!(["localhost", "127.0.0.1:80", "[::1]:80"].map(passes), [true; 3]);
        assert_eq!(["", "localhost.test", "127.0.0.1.test:80", "0.0.0.0"].map(passes), [false; 4]);
    }

    #[test]
    fn only_the_whole_token_passes() {
        let passes = |value| check_token(&headers(&format!("authorization: {value}")), "abcd").is_ok();
        assert_eq!(["Bearer abcd", "Basic dTphYmNk"].map(passes), [true; 2]);
        assert_eq!(["", "Bearer abc", "Bearer abcde", "Bearer abce", "Basic abcd"].map(passes), [false; 5]);
    }
}
