use expect_test::{Expect, expect};
use quote::quote;
use syn::DeriveInput;

use super::parse::QueueSet;
use crate::{errors::Errors, golden, paths::RuntimePath};

fn errors(source: &str) -> Vec<String> {
    let item: DeriveInput = syn::parse_str(source).expect("an item");
    let mut errors = Errors::default();
    QueueSet::parse(&item, &mut errors).check(&mut errors);
    errors.messages()
}

/// Returns the errors of a set whose only variant has `#[queue(keys)]`.
fn errors_of_queue(keys: &str) -> Vec<String> {
    errors(&format!("enum Set {{ #[queue({keys})] Mails }}"))
}

fn expand(source: &str) -> String {
    let item: DeriveInput = syn::parse_str(source).expect("an item");
    let mut errors = Errors::default();
    let set = QueueSet::parse(&item, &mut errors);
    set.check(&mut errors);
    assert_eq!(errors.messages(), [""; 0]);
    golden::lines(&set.expand(&RuntimePath::new(quote!(q))))
}

#[test]
fn each_mistake_is_one_error() {
    for (keys, wanted) in [
        ("prefech = 5", "unknown key `prefech`: did you mean `prefetch`?"),
        ("max_prioritty = 3", "unknown key `max_prioritty`: did you mean `max_priority`?"),
        ("ttl = 3", "unknown key `ttl`: did you mean `message_ttl`?"),
        ("deadLetterExpired = true", "did you mean `dead_letter_expired`?"),
        ("dead_letter_exchange = \"dlx\"", "add `dead_letter_queue = \"…\"`"),
        ("dead_letter_queue = \"dlq\", dead_letter_key = \"k\"", "add `dead_letter_exchange = \"…\"`"),
        ("timeout = 30", "unknown key `timeout`: it belongs in `#[job(…)]` or `#[handler(…)]`"),
        ("max_attempts = 3", "unknown key `max_attempts`: it belongs in `retry(…)`"),
        ("colour = 1", "unknown key `colour`: expected one of name, prefetch, concurrency,"),
        ("prefetch = 1, prefetch = 2", "duplicate key `prefetch`"),
        (
            "prefetch = 0",
            "without a suffix (0 means unlimited in AMQP, and one worker would take the whole queue)",
        ),
        ("prefetch = 0x0", "0 means unlimited in AMQP"),
        ("prefetch = 65536", "from 1 to 65535"),
        ("prefetch = 99999999999999999999999", "from 1 to 65535"),
        ("prefetch = \"10\"", "found `\"10\"`"),
        ("prefetch = \"automatic\"", "expected \"auto\", or a number"),
        ("prefetch = auto", "expected \"auto\", or a number"),
        ("prefetch = 10u16", "found `10u16`"),
        ("prefetch = -1", "found `-1`"),
        ("prefetch = 1.0", "found `1.0`"),
        ("prefetch = (1)", "`prefetch`: expected"),
        ("prefetch = #[cfg(x)] 1", "`prefetch`: expected"),
        ("prefetch", "`prefetch`: expected a whole number"),
        ("prefetch(1)", "`prefetch`: expected a whole number"),
        ("prefetch = ", "expected a value after `=`"),
        ("prefetch == 1", "expected an expression"),
        ("prefetch: 1", "expected `= value`"),
        ("prefetch = 1 2", "expected `,` after the value"),
        ("\"prefetch\" = 1", "expected a key"),
        ("durable = \"false\"", "`durable`: expected `true` or `false`, found `\"false\"`"),
        ("max_priority = 256", "from 0 to 255"),
        ("kind = \"Quorum\"", "`kind`: expected \"classic\" or \"quorum\", found `\"Quorum\"`"),
        ("kind = quorum", "`kind`: expected \"classic\" or \"quorum\", found `quorum`"),
        ("knd = \"quorum\", ack_timeout = 5", "did you mean `kind`?"),
        ("message_ttl = \"50d\"", "`message_ttl`: expected at most 49d 17h 2m 47s 295ms, found 50d"),
        ("message_ttl = \"5S\"", "unit of ms, s, m, h or d"),
        ("message_ttl = \"\"", "unit of ms, s, m, h or d"),
        ("message_ttl = \"0s\"", "a duration above zero (every job would expire immediately), found"),
        ("message_ttl = 0", "a duration above zero"),
        ("message_ttl = 1.5", "unit of ms, s, m, h or d"),
        ("message_ttl = 5s", "in quotes, \"5s\""),
        ("kind = \"classic\", ack_timeout = \"1h\"", "`ack_timeout` is for quorum queues only"),
        ("kind = \"quorum\", ack_timeout = 18446744073709552", "at most 18446744073709551615 ms"),
        ("kind = \"quorum\", durable = false", "always durable"),
        ("kind = \"quorum\", max_priority = 11", "a `max_priority` from 1 to 10"),
        ("kind = \"quorum\", redelivery_limit = 0", "at least 1"),
        ("kind = \"classic\", shards = 8", "`shards` is for quorum queues only"),
        ("kind = \"quorum\", shards = 257", "from 1 to 256"),
        ("kind = \"quorum\", shards = 2, drains_shards = 2", "equals `shards`"),
        ("kind = \"quorum\", shards = 2, message_ttl = 5", "no `message_ttl`"),
        ("kind = \"classic\", drains_shards = 2", "`drains_shards` is for quorum queues only"),
        ("on_retry = \"overtake\"", "for ordered queues only"),
        ("max_deferrals = 4294967296", "from 0 to 4294967295"),
        ("rate = \"100\"", "a rate such as"),
        ("rate = \"0/s\"", "a rate such as"),
        ("rate = 100", "a rate such as"),
        ("rate_over = \"all workers\"", "needs a rate"),
        ("rate = \"1/s\"", "needs its workers"),
        ("retry(base = \"2s\")", "needs a limit"),
        ("rate = \"1/s\", rate_over = \"all\"", "\"each worker\" or \"all workers\""),
        ("name = \"\"", "`name` is blank"),
        ("name = \" \\t\"", "`name` is blank"),
        ("name = \"a\\r\"", "control character '\\r'"),
        ("name = \"amq.x\"", "begins with `amq.`"),
        ("name = b\"x\"", "`name`: expected a string"),
        ("drains = \"\"", "`drains` is blank"),
        ("drains = \"mails\"", "\"mails\" is the queue of `Mails` now"),
        ("drains = [\"a\"]", "`drains`: expected a string"),
        ("rate = \"1/25h\"", "a period of at most a day"),
        ("defaults = \"production\"", "unknown key `defaults`: it belongs in `#[queues(…)]`"),
        ("expires_after = \"1m\"", "unknown key `expires_after`: it belongs in `#[job(…)]`"),
        ("concurrency = 0", "`concurrency`: expected a whole number from 1"),
        ("retry_keeps_priority = 1", "`retry_keeps_priority`: expected `true` or `false`"),
        ("retry(max_attempts = 1, retry_keeps_priority = true)", "it belongs in `#[queue(…)]`"),
        ("deferral_keeps_priority = 1", "`deferral_keeps_priority`: expected `true` or `false`"),
        ("deferrals_keep_priority = true", "did you mean `deferral_keeps_priority`?"),
        ("start_within = \"0s\"", "above zero (leave it out for no target)"),
        ("start_within = \"soon\"", "`start_within`: expected integers with a unit"),
        ("starts_within = \"30s\"", "did you mean `start_within`?"),
        ("retry", "expected `retry(key = value, …)`"),
        ("retry = 3", "expected `retry(key = value, …)`"),
    ] {
        let errors = errors_of_queue(keys);
        assert!(errors.len() == 1 && errors[0].contains(wanted), "{keys}: {errors:#?}");
    }
}

#[test]
fn valid_input_is_accepted() {
    for keys in [
        "",
        "prefetch = 0x10, max_priority = 0b1, redelivery_limit = 1_000,",
        "name = \"ümlaut and blank\"",
        "message_ttl = \"45\", kind = \"classic\"",
        "kind = \"classic\", message_ttl = 4294967, max_priority = 0, redelivery_limit = 0, max_deferrals = 0",
        "kind = \"quorum\", ack_timeout = \"2h\", durable = true, redelivery_limit = 1",
        "rate = \"10000/d\", rate_over = \"each worker\", retry_keeps_priority = true",
        "r#name = \"x\"",
    ] {
        assert_eq!(errors_of_queue(keys), [""; 0], "{keys}");
    }
    assert_eq!(
        errors("enum Set { #[queue] A, #[queue()] B, #[queue(prefetch = 1)] #[queue(name = \"c\")] C }"),
        [""; 0]
    );
}

#[test]
fn all_errors_of_an_item_are_reported_at_once() {
    let found = errors(
        "#[queues(prefix = \"p.\", prefx = 1)] #[queue(durable = false)]
        enum Set<T> {
            #[queue(prefetch = 0, durable = 1, retry(backof = 1, max_attempts = 0))] A,
            #[queue(name = \"a\", = , kind = \"quorum\", durable = false)] #[queues] B { x: u8 },
        }",
    );
    let parsed =
        ["`prefetch`", "`durable`: expected", "`max_attempts`", "`backof`", "expected a key", "`prefx`"];
    let checked = [
        "generic",
        "`#[queue(…)]` belongs",
        "`prefix` ends",
        "without fields",
        "`#[queues(…)]` belongs",
        "always durable",
    ];
    for word in parsed.iter().chain(&checked) {
        assert_eq!(found.iter().filter(|error| error.contains(word)).count(), 1, "{word}: {found:#?}");
    }
    // A name collision is reported at both variants.
    assert_eq!(
        found.iter().filter(|error| error.contains("queue name \"p..a\" is used by")).count(),
        2,
        "{found:#?}"
    );
    assert_eq!(found.len(), parsed.len() + checked.len() + 2, "{found:#?}");
}

#[test]
fn the_item_must_be_an_enum_of_plain_variants() {
    for (source, wanted) in [
        ("struct Set;", "an enum with a variant for each queue"),
        ("union Set { a: u8 }", "an enum with a variant for each queue"),
        ("enum Set {}", "`Set` has no variants"),
        ("enum Set<'a> { A }", "no generic parameters"),
        ("enum Set<const N: usize = 1> { A }", "no generic parameters"),
        ("enum Set { A() }", "without fields: write `A`"),
        ("enum Set { A {} }", "without fields: write `A`"),
        ("#[queues = \"p\"] enum Set { A }", "`queues`: expected `#[queues(key = value)]`"),
        ("#[queues(crate = \"a b\")] enum Set { A }", "`crate`: expected a path in quotes"),
        ("#[queues(crate = queuey)] enum Set { A }", "`crate`: expected a path in quotes"),
    ] {
        let errors = errors(source);
        assert!(errors.len() == 1 && errors[0].contains(wanted), "{source}: {errors:#?}");
    }
}

#[test]
fn names_are_checked_as_the_broker_will_see_them() {
    let fits = "q".repeat(233);
    for (prefix, variants, wanted) in [
        ("", "A", vec!["`prefix` is blank"]),
        (" ", "A", vec!["`prefix` is blank"]),
        ("p.", "A", vec!["`prefix` ends in `.`"]),
        ("amq", "A, B", vec!["`prefix` makes names that begin with `amq.`"]),
        ("amq.p", "A", vec!["`prefix` makes names that begin with `amq.`"]),
        ("p\0", "A", vec!["`prefix` has the control character"]),
        (&fits, "A, #[queue(name = \"bc\")] B", vec!["queue name of 236 bytes, expected at most 235"]),
        (&fits[..232], "A, #[queue(name = \"öä\")] B", vec!["of 237 bytes"]),
        (&"q".repeat(234), "A, B", vec!["queue name of 236 bytes"]),
        ("p", "#[queue(name = \".a\")] A", vec!["`name` begins with `.`"]),
        ("p", "__", vec!["cannot derive a queue name"]),
        (
            "p",
            "#[queue(name = \"b\")] A, B, C",
            vec!["\"p.b\" is used by `B` too", "\"p.b\" is used by `A` too"],
        ),
        ("p", "r#type, Type", vec!["\"p.type\" is used by `Type` too", "\"p.type\" is used by `type` too"]),
        ("p", "#[queue(name = \"b.dead\")] A, B", vec!["a dead letter queue of `B`"]),
        ("p", "A, #[queue(name = \"a.deferred.1000\")] B", vec!["a hold queue of `A`"]),
        (
            "p",
            "#[queue(name = \"a.dead\")] A, #[queue(name = \"x.deferred.1s\")] X, #[queue(name = \"a.deferred.\")] B",
            vec![],
        ),
    ] {
        let errors = errors(&format!("#[queues(prefix = {prefix:?})] enum Set {{ {variants} }}"));
        let as_wanted = errors.iter().zip(&wanted).all(|(error, wanted)| error.contains(wanted));
        assert!(errors.len() == wanted.len() && as_wanted, "{prefix} {variants}: {errors:#?}");
    }
}

#[test]
fn a_queue_without_a_kind_has_the_rules_of_a_quorum_queue() {
    for (set, variant, wanted) in [
        ("", "#[queue(shards = 2, ack_timeout = 60)] A", None),
        ("", "#[queue(kind = \"classic\", max_priority = 5, durable = false)] A", None),
        ("", "#[queue(durable = false)] A", Some("is a quorum queue, which is always durable")),
        ("", "#[queue(max_priority = 5)] A", None),
        ("", "#[queue(max_priority = 11)] A", Some("which has a `max_priority` from 1 to 10")),
        ("", "#[queue(max_priority = 5, shards = 2)] A", Some("has no `max_priority`")),
        ("", "#[queue(redelivery_limit = 0)] A", Some("is a quorum queue, which needs")),
        ("", "#[queue(kind = \"classic\", shards = 2)] A", Some("for quorum queues only")),
        ("", "Control", Some("\"p.control\" is used by the control log")),
        ("", "#[queue(name = \"control\")] A", Some("\"p.control\" is used by the control log")),
        ("", "#[queue(name = \"valves\")] Control", None),
        ("defaults = \"production\"", "A", None),
        ("defaults = \"prod\"", "#[queue(shards = 2)] A", Some("`defaults`: expected \"production\"")),
        ("defaults", "#[queue(max_priority = 2)] A", Some("given as `defaults = …`")),
        ("default = \"production\"", "#[queue(shards = 2)] A", Some("did you mean `defaults`?")),
    ] {
        let errors = errors(&format!("#[queues(prefix = \"p\", {set})] enum Set {{ {variant} }}"));
        let as_wanted = errors.iter().zip(wanted).all(|(error, wanted)| error.contains(wanted));
        assert!(errors.len() == wanted.iter().count() && as_wanted, "{set} {variant}: {errors:#?}");
    }
}

#[test]
fn a_drained_name_defaults_to_the_current_prefix_and_name() {
    for (set, queue, old) in [
        ("prefix = \"p\"", "", None),
        ("prefix = \"p\"", "drains = \"old\"", Some("p.old")),
        ("", "name = \"a.v2\", drains = \"a\"", Some("a")),
        ("prefix = \"p\", drains_prefix = \"o\"", "", Some("o.a")),
        ("prefix = \"p\", drains_prefix = \"o\"", "drains = \"old\"", Some("o.old")),
        ("prefix = \"p\", drains_prefix = \"\"", "", Some("a")),
        ("drains_prefix = \"o\"", "name = \"n\"", Some("o.n")),
    ] {
        let expansion = expand(&format!("#[queues({set})] enum Set {{ #[queue({queue})] A }}"));
        let drained =
            expansion.split(".drains(\"").nth(1).map(|rest| rest.split('"').next().unwrap_or_default());
        assert_eq!(drained, old, "{set} {queue}");
    }
    for (prefix, wanted) in [("o.", "`drains_prefix` ends in `.`"), ("p", "\"p.a\" is the queue of `A` now")]
    {
        let errors =
            errors(&format!("#[queues(prefix = \"p\", drains_prefix = \"{prefix}\")] enum Set {{ A }}"));
        assert!(errors.len() == 1 && errors[0].contains(wanted), "{prefix}: {errors:#?}");
    }
}

fn assert_expands(source: &str, expected: &Expect) {
    expected.assert_eq(&expand(source));
}

#[test]
fn the_expansion_contains_only_the_given_keys() {
    assert_expands(
        "enum Set { Mails, #[deprecated] #[queue(durable = true)] r#type }",
        &expect![[r##"
            #[automatically_derived] impl q::__private::QueueSet for Set {
                const HIGHEST_PRIORITIES: &'static[(&'static q::__private::str, q::__private::u8)] = &[("Mails", 10u8), ("type", 10u8)];
                fn all() -> &'static[Self] {
                    &[Self::Mails, Self::r#type]
                }
                fn name(&self) -> &'static q::__private::str {
                    match self {
                        Self::Mails => "mails",
                        Self::r#type => "type",
                    }
                }
                fn config(&self) -> q::__private::QueueConfig {
                    match self {
                        Self::Mails => q::__private::QueueConfig::new("mails"),
                        Self::r#type => q::__private::QueueConfig::new("type").durable(true),
                    }
                }
                fn from_name(__name: &q::__private::str) -> q::__private::Option<Self> {
                    q::__private::by_name(__name)
                }
            }
        "##]],
    );
    assert_expands(
        "#[queues(prefix = \"p\", crate = \"x\")] enum Set { #[queue(
            prefetch = 1, durable = true, message_ttl = 30, redelivery_limit = 2, kind = \"quorum\",
            dead_letter_expired = true, ack_timeout = \"1h\", max_deferrals = 3, rate = \"9/min\", rate_over = \"each worker\", name = \"n\",
            retry(max_attempts = 4, backoff = \"steps\", delays = [\"1s\", 2], jitter = 0.5),
        )] A }",
        &expect![[r##"
            #[automatically_derived] impl q::__private::QueueSet for Set {
                const QUEUE_PREFIX: &'static q::__private::str = "p";
                const HIGHEST_PRIORITIES: &'static[(&'static q::__private::str, q::__private::u8)] = &[("A", 10u8)];
                fn all() -> &'static[Self] {
                    &[Self::A]
                }
                fn name(&self) -> &'static q::__private::str {
                    match self {
                        Self::A => "p.n",
                    }
                }
                fn config(&self) -> q::__private::QueueConfig {
                    match self {
                        Self::A => q::__private::QueueConfig::new("p.n").kind(q::__private::QueueKind::Quorum).prefetch(1u16).durable(true).message_ttl(q::__private::ms(30000u64)).redelivery_limit(2u32).dead_letter_expired(true).ack_timeout(q::__private::ms(3600000u64)).max_deferrals(3u32).rate(q::__private::rate("9/min")).rate_over(q::__private::RateOver::EachWorker).retry(q::__private::RetryKeys::new().max_attempts(4u32).backoff("steps").delays(&[q::__private::ms(1000u64), q::__private::ms(2000u64)]).jitter(q::__private::f64::from_bits(4602678819172646912u64)).policy()),
                    }
                }
                fn from_name(__name: &q::__private::str) -> q::__private::Option<Self> {
                    q::__private::by_name(__name)
                }
            }
        "##]],
    );
}

#[test]
fn an_invalid_item_gets_a_stub_impl() {
    let stubs = [
        ("#[queues(crate = \"q\")] enum Set { #[queue(prefetch = 0, durable = 0)] A }", 2, true),
        ("#[queues(crate = \"q\")] enum Set<T> { A }", 1, false),
        ("#[queues(crate = \"q\")] struct Set;", 1, false),
    ];
    for (source, errors, has_stub) in stubs {
        let item = syn::parse_str(source).expect("an item");
        let expansion = super::derive(&item).to_string();
        assert_eq!(expansion.matches("compile_error !").count(), errors, "{expansion}");
        assert_eq!(expansion.contains("impl q :: __private :: QueueSet for Set"), has_stub, "{expansion}");
    }
}
