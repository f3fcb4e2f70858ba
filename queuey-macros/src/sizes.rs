//! Tests that limit the size of expansions, which affects users' compile times.

use proc_macro2::{TokenStream, TokenTree};
use quote::quote;

/// Counts the tokens in `stream`, including nested tokens and delimiters.
fn tokens(stream: TokenStream) -> usize {
    let size = |token| match token {
        TokenTree::Group(group) => 2 + tokens(group.stream()),
        _ => 1,
    };
    stream.into_iter().map(size).sum()
}

#[test]
fn expansions_stay_small() {
    let set = quote! {
        #[queues(prefix = "myapp", crate = "::queuey")]
        enum AppQueues {
            #[queue(prefetch = 10)]
            Emails,
            #[queue(name = "img", message_ttl = "30s", max_priority = 0, dead_letter_expired = true, retry(
                max_attempts = 5, backoff = "exponential", base = "1s", factor = 2.0, max = "5m", jitter = true,
            ))]
            ImageResize,
            #[queue(kind = "quorum", ack_timeout = "2h", redelivery_limit = 5, max_deferrals = 50, retry(
                backoff = "steps", delays = ["1s", "10s", "1m"], give_up_after = "30m",
            ))]
            Reports,
        }
    };
    let job = quote! {
        #[job(queue = AppQueues::Emails, timeout = "30s", max_deferrals = 10, retry(max_attempts = 3), crate = "::queuey")]
        struct SendEmail { to: String }
    };
    let set = tokens(crate::queues::derive(&syn::parse2(set).expect("an enum")));
    let job = tokens(crate::job::derive(&syn::parse2(job).expect("a struct")));
    let function = quote! {
        async fn send_email(job: SendEmail, ctx: JobContext, State(mailer): State<Mailer>) -> Result<(), JobError> {}
    };
    let keys = quote!(concurrency = 4, timeout = "30s", crate = "::queuey");
    let handler = tokens(crate::handler::attribute(keys, &function)) - tokens(function);

    assert!(set <= 1_230, "a set of three queues has {set} tokens");
    assert!(job <= 470, "a job has {job} tokens");
    assert!(handler <= 360, "a handler adds {handler} tokens to its function");
}
