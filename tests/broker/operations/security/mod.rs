//! TLS, logins and permissions.

mod tls;

mod each_version {
    mod client_certificates;
    mod hosted_brokers;
    mod permissions;
}
