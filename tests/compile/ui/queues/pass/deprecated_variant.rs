// Deprecated items cause no warnings in generated code.
#![deny(warnings)]

use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum Set {
    #[deprecated = "use Mails"]
    OldMails,
    Mails,
}

#[derive(Serialize, Deserialize, Job)]
#[allow(deprecated)]
#[job(queue = Set::OldMails, name = "old_send")]
struct OldSend;

#[allow(deprecated)]
#[deprecated]
#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::OldMails, name = "older_send")]
struct OlderSend;

#[handler]
async fn send(_: OldSend) {}

/// A deprecated handler for a deprecated job.
#[handler]
#[deprecated]
#[allow(deprecated)]
async fn send_older(_: OlderSend) {}

fn main() {
    let _ = OldSend;
    assert_eq!(Set::all().len(), 2);
    assert_eq!(Set::from_name("old_mails").map(|queue| queue.name()), Some("old_mails"));
}
