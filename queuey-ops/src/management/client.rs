//! The HTTP client of the management API. Like the AMQP connections, it trusts the certificates of the system
//! and uses no proxy by default.

use std::time::Duration;

use rustls_native_certs::load_native_certs;
use ureq::{
    Agent, Proxy,
    tls::{Certificate, RootCerts, TlsConfig},
};

/// Time limit for a request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Creates a client. `proxy` is used for all requests. The proxies of the environment are ignored, because
/// they are meant for other hosts and the requests contain the login of the broker.
pub(crate) fn build_client(has_tls: bool, proxy: Option<Proxy>) -> Agent {
    let config = Agent::config_builder()
        .timeout_global(Some(REQUEST_TIMEOUT))
        .http_status_as_error(false)
        // The client would drop the login on a redirect, and the broker would then refuse the request.
        .max_redirects(0)
        .proxy(proxy);
    let config = match has_tls {
        true => config.tls_config(TlsConfig::builder().root_certs(root_certificates()).build()),
        false => config,
    };
    config.build().into()
}

/// Returns the root certificates of the system, or those in `$SSL_CERT_FILE` and `$SSL_CERT_DIR`. Falls back
/// to the bundled WebPKI roots if there are none.
fn root_certificates() -> RootCerts {
    let found = load_native_certs().certs;
    if found.is_empty() {
        return RootCerts::WebPki;
    }
    let trusted = found.iter().map(|found| Certificate::from_der(found).to_owned());
    RootCerts::new_with_certs(&trusted.collect::<Vec<_>>())
}
