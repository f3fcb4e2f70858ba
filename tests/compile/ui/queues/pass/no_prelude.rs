// Generated code compiles without the standard prelude.
#![no_implicit_prelude]
#![deny(warnings)]

#[derive(
    ::std::fmt::Debug,
    ::std::clone::Clone,
    ::std::marker::Copy,
    ::std::cmp::PartialEq,
    ::std::cmp::Eq,
    ::std::hash::Hash,
    ::queuey::Queues,
)]
#[queues(prefix = "bare")]
enum Set {
    #[queue(
        name = "mails",
        prefetch = 5,
        durable = false,
        message_ttl = "30s",
        max_priority = 7,
        kind = "classic",
        redelivery_limit = 9,
        dead_letter_expired = true,
        max_deferrals = 3,
        retry(max_attempts = 4, base = "2s", factor = 3.0, max = "1m", jitter = 0.5, give_up_after = "1h")
    )]
    Mails,
    #[queue(kind = "quorum", ack_timeout = "2h", retry(max_attempts = 3, backoff = "fixed", delay = "1s", jitter = true))]
    Reports,
    #[queue(retry(max_attempts = 3, backoff = "steps", delays = ["1s", "2m"]))]
    Images,
}

#[derive(::serde::Serialize, ::serde::Deserialize, ::queuey::Job)]
#[job(queue = Set::Mails, name = "mails.send", timeout = "9s", max_deferrals = 2, retry(max_attempts = 3, backoff = "none"))]
struct Send;

#[derive(::serde::Serialize, ::serde::Deserialize, ::queuey::Job)]
#[job(queue = Set::Images, name = "image")]
enum Image {
    Resize,
}

#[derive(::std::default::Default, ::serde::Serialize, ::serde::Deserialize, ::queuey::Job)]
#[job(queue = Set::Images, name = "tidy", every = "15m")]
#[job(cron = "30 2 * * mon-fri", zone = "Europe/Berlin", missed = "all", catch_up = "1h")]
struct Tidy;

#[derive(
    ::std::fmt::Debug,
    ::std::clone::Clone,
    ::std::marker::Copy,
    ::std::cmp::PartialEq,
    ::std::cmp::Eq,
    ::std::hash::Hash,
    ::queuey::Queues,
)]
#[queues(prefix = "farm")]
enum Farm {
    #[queue(shards = 2, retry_keeps_priority = false)]
    Arm,
    #[queue(shards = 2)]
    X86,
}

#[derive(::std::default::Default, ::serde::Serialize, ::serde::Deserialize, ::queuey::Job)]
#[job(queue = [Farm::Arm, Farm::X86], name = "build", alias = ["make", "compile"], expires_after = "1m")]
#[job(key = project, every = "1h", overlap = false)]
#[job(on(exchange = "git", key = "pushed", id = project), on(exchange = "all", declare = "fanout"))]
struct Build {
    project: u32,
}

#[derive(::serde::Serialize, ::queuey::Event)]
#[event(exchange = "farm", key = "built.{project}", allow_no_subscriber = true)]
struct Built<T> {
    project: T,
}

#[::queuey::handler(concurrency = 3, timeout = "5s")]
async fn send(_: Send, ctx: ::queuey::JobContext, number: ::queuey::State<u8>) -> ::std::io::Result<()> {
    ::std::assert_eq!((ctx.attempt, number.0), (1, 5));
    ::std::result::Result::Ok(())
}

#[::queuey::handler]
async fn resize(job: Image) {
    match job {
        Image::Resize => {}
    }
}

fn main() {
    let all = <Set as ::queuey::QueueSet>::all();
    ::std::assert_eq!(all, [Set::Mails, Set::Reports, Set::Images]);
    ::std::assert_eq!(<Send as ::queuey::Job>::NAME, "mails.send");
    ::std::assert_eq!(<Build as ::queuey::Job>::ALIASES, ["make", "compile"]);
    ::std::assert_eq!(::queuey::Job::queue_of(&Build { project: 1 }.on(BuildQueue::X86)), Farm::X86);
    ::std::assert_eq!(::queuey::Event::routing_key(&Built { project: 1 }), "built.1");
    let _ = (Send, Image::Resize, Tidy);
}
