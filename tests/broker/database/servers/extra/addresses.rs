//! The check of an address's TLS parameters, in a store and in the command line.

use crate::{DB, all::extra::addresses::open, command_line::Cli, test_database::Store};

/// Checks parameters that demand TLS, that are unknown, and that demand nothing.
pub(crate) async fn check(demanding: &[&str], unknown: &[&str], harmless: &[&str]) {
    let database = Store::<DB>::shared().await;
    // A server either lacks TLS, or has a certificate that no authority has signed.
    let untrusted = ["TLS", "invalid peer certificate"];
    for (parameters, code, causes) in
        [(demanding, 6, &untrusted[..]), (unknown, 2, &["the TLS parameter `"]), (harmless, 0, &[""])]
    {
        let names_cause = |text: &str| causes.iter().any(|cause| text.contains(cause));
        for parameter in parameters {
            let url = format!("{}&{parameter}", database.url);
            let refusal = open(&url).await.err().map(|error| error.to_string());
            assert_eq!(refusal.is_none(), code == 0, "{parameter}: {refusal:?}");
            assert!(refusal.iter().all(|text| names_cause(text)), "{parameter}: {refusal:?}");
            let printed = Cli::new(&url).run("outbox", code).await.err;
            assert!(names_cause(&printed), "{parameter}: {printed}");
        }
    }
}
