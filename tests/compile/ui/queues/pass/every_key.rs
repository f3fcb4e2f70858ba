use std::time::Duration;

use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "myapp", crate = "queuey")]
enum Set {
    Emails,
    #[queue(
        name = "img",
        prefetch = 10,
        durable = false,
        message_ttl = "30s",
        max_priority = 0,
        kind = "classic",
        redelivery_limit = 0,
        dead_letter_expired = true,
        max_deferrals = 50,
        rate = "100/s",
        rate_over = "each worker",
        retry(
            max_attempts = 5,
            backoff = "exponential",
            base = "1s",
            factor = 2.5,
            max = "5m",
            jitter = true,
            give_up_after = "30m"
        )
    )]
    ImageResize,
    #[queue(kind = "quorum", ack_timeout = "2h", redelivery_limit = 3, retry(max_attempts = 3, backoff = "none"))]
    Reports,
    #[queue(retry(backoff = "steps", delays = ["1s", "10s", "1m"], max_attempts = 9, jitter = 0.25))]
    HTTPCalls,
    #[queue(retry(max_attempts = 3))]
    Defaults,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "shop")]
enum Shop {
    Mails,
    #[queue(shards = 4, ack_timeout = "2h", retry_keeps_priority = false, deferral_keeps_priority = true, start_within = "30s")]
    Orders,
    #[queue(kind = "classic", max_priority = 3)]
    Previews,
    #[queue(name = "valves")]
    Control,
}

fn main() {
    let config = |queue: Set| queue.config();
    assert_eq!(config(Set::Emails), QueueConfig::new("myapp.emails"));
    let retry = RetryPolicy::new(
        5,
        Backoff::Exponential { base: Duration::from_secs(1), factor: 2.5, max: Duration::from_secs(300) },
    )
    .give_up_after(Duration::from_secs(1800));
    assert_eq!(
        config(Set::ImageResize),
        QueueConfig::new("myapp.img")
            .kind(QueueKind::Classic)
            .prefetch(10)
            .durable(false)
            .message_ttl(Duration::from_secs(30))
            .max_priority(0)
            .redelivery_limit(0)
            .dead_letter_expired(true)
            .max_deferrals(50)
            .rate("100/s".parse().unwrap())
            .rate_over(queuey::queue_settings::RateOver::EachWorker)
            .retry(retry)
    );
    assert_eq!(
        config(Set::Reports),
        QueueConfig::new("myapp.reports")
            .kind(QueueKind::Quorum)
            .ack_timeout(Duration::from_secs(7200))
            .redelivery_limit(3)
            .retry(RetryPolicy::new(3, Backoff::None))
    );
    assert_eq!(Set::HTTPCalls.name(), "myapp.http_calls");
    assert_eq!(config(Set::HTTPCalls).retry.schedule().len(), 8);
    assert_eq!(config(Set::HTTPCalls).retry.jitter, Jitter::Proportional(0.25));
    assert_eq!(config(Set::Defaults).retry, RetryPolicy::exponential(3));

    assert_eq!(Shop::Mails.config(), QueueConfig::new("shop.mails"));
    assert_eq!(
        Shop::Orders.config(),
        QueueConfig::new("shop.orders")
            .ack_timeout(Duration::from_secs(7200))
            .retry_keeps_priority(false)
            .deferral_keeps_priority(true)
            .start_within(Duration::from_secs(30))
            .shards(4)
    );
    assert_eq!(
        Shop::Previews.config(),
        QueueConfig::new("shop.previews").kind(QueueKind::Classic).max_priority(3)
    );
}
