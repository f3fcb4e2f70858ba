//! TLS, logins and permissions.

mod client_certificates;
mod hosted_brokers;
mod permissions;
mod tls;
