//! Generated code passes the strictest lint settings.

use super::{SERDE, TinyCrate, dependency};

const LIBRARY: &str = r#"
//! A library of jobs.
#![deny(
    warnings,
    dead_code,
    missing_docs,
    unused_qualifications,
    unreachable_pub,
    missing_debug_implementations,
    clippy::all,
    clippy::pedantic,
    clippy::nursery,
    clippy::unwrap_used,
    clippy::panic,
    clippy::indexing_slicing
)]
#![forbid(unsafe_code)]

use queuey::prelude::*;

/// The queues of an application.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "strict")]
pub enum AppQueues {
    /// Mails.
    Mails,
    /// Images.
    #[queue(
        name = "img", prefetch = 10, durable = false, message_ttl = "30s", max_priority = 0, kind = "classic",
        redelivery_limit = 5, dead_letter_expired = true, max_deferrals = 50,
        retry(max_attempts = 5, backoff = "exponential", base = "1s", factor = 3.14, max = "5m", jitter = 0.318,
              give_up_after = "30m")
    )]
    Images,
    /// Reports.
    #[queue(kind = "quorum", ack_timeout = "2h", retry(max_attempts = 3, backoff = "steps", delays = ["1s", "1m"]))]
    Reports,
    /// Calls.
    #[queue(retry(max_attempts = 3, backoff = "fixed", delay = 5, jitter = true))]
    Calls,
    /// Old.
    #[deprecated(note = "use `Mails`")]
    OldMails,
}

/// Sends a mail.
#[derive(Debug, Serialize, Deserialize, Job)]
#[job(queue = AppQueues::Mails, name = "mails.send", timeout = "30s", max_deferrals = 3, retry(max_attempts = 9))]
pub struct SendMail {
    /// The recipient.
    pub to: String,
}

/// Makes an image smaller.
#[derive(Debug, Serialize, Deserialize, Job)]
#[job(queue = AppQueues::Images, name = "image")]
pub enum Image {
    /// To a width.
    Width(u32),
    /// No change.
    Nothing,
}

/// A crate-private job.
#[derive(Debug, Serialize, Deserialize, Job)]
#[job(queue = AppQueues::Calls, name = "call")]
pub(crate) struct Call;

/// A job on a deprecated queue.
#[derive(Debug, Serialize, Deserialize, Job)]
#[allow(deprecated)]
#[job(queue = AppQueues::OldMails, name = "old_mail")]
pub struct OldMail;

/// Queues with the defaults.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "farm")]
pub enum Farm {
    /// Builds for ARM.
    #[queue(shards = 2, retry_keeps_priority = false)]
    Arm,
    /// Builds for x86.
    #[queue(shards = 2)]
    X86,
}

/// A job with several queues.
#[derive(Debug, Default, Serialize, Deserialize, Job)]
#[job(queue = [Farm::Arm, Farm::X86], name = "build", alias = ["make", "compile"], key = project)]
#[job(expires_after = "1m", every = "1h", overlap = false)]
pub struct Build {
    /// The project.
    pub project: u32,
}

/// A job for events.
#[derive(Debug, Serialize, Deserialize, Job)]
#[job(queue = AppQueues::Mails, name = "welcome", on(exchange = "all", declare = "fanout"))]
#[job(on(exchange = "events", key = ["user.*", "guest.*"], id = event))]
pub struct Welcome {
    /// The id of the event.
    pub event: u64,
}

/// An event with a fixed key.
#[derive(Debug, Serialize, queuey::Event)]
#[event(exchange = "events", key = "cache.cleared", allow_no_subscriber = true)]
pub struct Cleared;

/// An event with fields in its key.
#[derive(Debug, Serialize, queuey::Event)]
#[event(exchange = "events", key = "{table}.{id}")]
pub struct Changed<'a, T> {
    /// The table.
    pub table: &'a str,
    /// The row.
    pub id: T,
}

/// A crate-private job whose queue is never chosen.
#[derive(Debug, Serialize, Deserialize, Job)]
#[job(queue = [Farm::X86], name = "clean", alias = "tidy")]
pub(crate) struct Clean;

/// Sends.
///
/// # Errors
///
/// Never.
#[handler(concurrency = 4, timeout = "10s")]
pub async fn send_mail(job: SendMail, ctx: JobContext, State(from): State<String>) -> Result<(), JobError> {
    ctx.cancelled().await;
    println!("{from} to {}", job.to);
    drop((job, from));
    Ok(())
}

/// Resizes.
#[handler]
async fn resize(image: Image, State(widest): State<u32>) -> std::io::Result<()> {
    std::future::ready(()).await;
    match image {
        Image::Width(width) if width > widest => Err(std::io::Error::other("too wide")),
        Image::Width(_) | Image::Nothing => Ok(()),
    }
}

#[handler]
async fn call(_: Call) {
    std::future::ready(()).await;
}

/// The handlers of a module.
pub mod deep {
    use queuey::handler;

    use super::OldMail;

    /// Does nothing.
    #[handler]
    pub async fn old_mail(_: OldMail) {
        std::future::ready(()).await;
    }
}
"#;

/// A crate in which no `allow` may be generated.
const FORBIDDING: &str = r#"
#![forbid(deprecated)]

use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
pub enum AppQueues {
    Mails,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = AppQueues::Mails, name = "send_mail")]
pub struct SendMail;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = [AppQueues::Mails], name = "with_alist")]
pub struct WithAList;

#[handler]
async fn send_mail(_: SendMail) {}
"#;

#[test]
fn generated_code_compiles_with_forbid_deprecated() {
    let dependencies = format!("[dependencies]\n{}{SERDE}", dependency("queuey", "queuey", ""));
    let tiny = TinyCrate::new("forbidding").package("forbidding", 2024, &dependencies);
    tiny.file("src/lib.rs", FORBIDDING).cargo(&["check", "--quiet"]).clean();
}

#[test]
fn no_lint_of_a_strict_crate_is_set_off_by_generated_code() {
    let dependencies = format!("[dependencies]\n{}{SERDE}", dependency("queuey", "queuey", ""));
    let tiny = TinyCrate::new("strict").package("strict", 2024, &dependencies).file("src/lib.rs", LIBRARY);
    tiny.cargo(&["check", "--quiet"]).clean();
    tiny.cargo(&["clippy", "--quiet", "--all-targets"]).clean();
    tiny.cargo(&["doc", "--quiet", "--no-deps", "--document-private-items"]).clean();
}
