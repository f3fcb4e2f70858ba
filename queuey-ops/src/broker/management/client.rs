//! The HTTP client of the management API. Like the AMQP connections, it trusts the certificates of the system
//! and uses no proxy by default.

use std::time::Duration;

use queuey_core::backend::Certificates;
use rustls_native_certs::load_native_certs;
use ureq::{
    Agent, Proxy,
    tls::{Certificate, ClientCert, PemItem, PrivateKey, RootCerts, TlsConfig, parse_pem},
};

/// Time limit for a request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Creates a client. `proxy` is used for all requests. The proxies of the environment are ignored, because
/// they are meant for other hosts and the requests contain the login of the broker.
pub(crate) fn build_client(tls: Option<&Certificates>, proxy: Option<Proxy>) -> Agent {
    if tls.is_some() || proxy.is_some() {
        // This fails if the program has installed its own provider, which the client then uses.
        #[allow(deprecated, reason = "the AMQP connections use ring too")]
        let _ = rustls::crypto::ring::default_provider().install_default();
    }
    let config = Agent::config_builder()
        .timeout_global(Some(REQUEST_TIMEOUT))
        .http_status_as_error(false)
        // The client would drop the login on a redirect, and the broker would then refuse the request.
        .max_redirects(0)
        .proxy(proxy);
    let config = match tls {
        Some(own) => {
            let tls =
                TlsConfig::builder().root_certs(root_certificates(own)).client_cert(client_certificate(own));
            config.tls_config(tls.build())
        }
        None => config,
    };
    config.build().into()
}

/// Returns the root certificates of the system, or those in `$SSL_CERT_FILE` and `$SSL_CERT_DIR`, and those of the
/// address. Falls back to the bundled WebPKI roots if there are none.
fn root_certificates(own: &Certificates) -> RootCerts {
    let found = load_native_certs().certs;
    let mut trusted: Vec<_> = found.iter().map(|found| Certificate::from_der(found).to_owned()).collect();
    trusted.extend(own.authority.iter().flat_map(|pem| parse_certificates(pem)));
    if trusted.is_empty() { RootCerts::WebPki } else { RootCerts::new_with_certs(&trusted) }
}

fn client_certificate(own: &Certificates) -> Option<ClientCert> {
    let (chain, key) = own.identity.as_ref()?;
    Some(ClientCert::new_with_certs(&parse_certificates(chain), PrivateKey::from_pem(key.as_bytes()).ok()?))
}

fn parse_certificates(pem: &str) -> Vec<Certificate<'static>> {
    let certificate = |item| if let Ok(PemItem::Certificate(found)) = item { Some(found) } else { None };
    parse_pem(pem.as_bytes()).filter_map(certificate).collect()
}
