use expect_test::{Expect, expect};
use proc_macro2::{Delimiter, Group};
use quote::{ToTokens, quote};
use syn::DeriveInput;

use super::parse::Job;
use crate::{errors::Errors, golden, paths::RuntimePath};

fn errors(source: &str) -> Vec<String> {
    let item: DeriveInput = syn::parse_str(source).expect("an item");
    let mut errors = Errors::default();
    Job::parse(&item, &mut errors).check(&mut errors);
    errors.messages()
}

fn assert_expands(source: &str, expected: &Expect) {
    let item: DeriveInput = syn::parse_str(source).expect("an item");
    let mut errors = Errors::default();
    let job = Job::parse(&item, &mut errors);
    job.check(&mut errors);
    assert_eq!(errors.messages(), [""; 0]);
    expected.assert_eq(&golden::lines(&job.expand(&RuntimePath::new(quote!(q)))));
}

#[test]
fn the_table_of_combinations_has_the_compile_errors() {
    let page = std::fs::read_to_string("../docs/reference/macros.md").expect("the manual");
    let section = page.split("\n## ").find(|text| text.starts_with("Which features combine")).unwrap();
    let keys = |title: &str| match title.split("](").next().unwrap_or_default().trim_matches([' ', '[', '`'])
    {
        "key" => "key = id",
        "rate" => r#"rate = "1/s""#,
        "concurrency" => "concurrency = 1",
        "tracked" => "tracked",
        "priority" => "priority = 1",
        "unique" => "unique",
        "answer" => "answer = u8",
        "signal" => "signal = u8",
        "on" => r#"on(exchange = "events", key = "a", declare = "topic")"#,
        "schedule" => r#"every = "1h""#,
        "several queues" => "queue = [Q::A, Q::B]",
        "batch handler" | "breaker" => r#"timeout = "1s""#,
        other => panic!("no keys for {other}"),
    };
    let rows = Vec::from_iter(
        section.lines().filter_map(|line| Some(Vec::from_iter(line.strip_prefix("| ")?.split('|')))),
    );
    assert!(rows.len() > 8);
    for row in &rows[1..] {
        for (cell, column) in row.iter().zip(&rows[0]).skip(1).filter(|(cell, _)| !cell.trim().is_empty()) {
            let pair = format!("{}, {}", keys(row[0]), keys(column));
            let queue = if pair.contains("queue =") { "" } else { "queue = Q::A," };
            let errors = errors(&format!(r#"#[job(name = "j", {queue} {pair})] struct J {{ id: u8 }}"#));
            assert_eq!(!errors.is_empty(), cell.trim() == "compile error", "{pair}: {errors:?}");
        }
    }
}

#[test]
fn each_mistake_is_one_error() {
    for (source, wanted) in [
        ("struct J;", "job `J` has no queue: add `#[job(queue = AppQueues::Emails)]`"),
        ("#[job] struct J;", "job `J` has no queue"),
        ("#[job(queue = Q::A, rate = 5)] struct J;", "a rate such as"),
        ("#[job(queue = Q::A, rate_by = a)] struct J { a: u8 }", "`rate_by` needs a rate"),
        ("#[job(queue = Q::A, breaker_by = b)] struct J { a: u8 }", "has no such field"),
        ("#[job(queue = Q::A, rate = \"1/s\", rate_by = b)] struct J { a: u8 }", "has no such field"),
        ("#[job(queue = Q::A, concurrency = 0)] struct J;", "from 1 to 10000"),
        ("#[job(queue = Q::A, concurrency = 10001)] struct J;", "from 1 to 10000"),
        ("#[job(queue = Q::A, concurrency_by = a)] struct J { a: u8 }", "needs a limit"),
        ("#[job(queue = Q::A, concurrency_group = \"g\")] struct J;", "needs a limit"),
        ("#[job(queue = Q::A, concurrency = 1, concurrency_group = \" \")] struct J;", "a name such as"),
        ("#[job(queue = Q::A, concurrency = 1, concurrency_by = b)] struct J { a: u8 }", "has no such field"),
        ("#[job(queue = Q::A, concurrency = 1, key = a)] struct J { a: u8 }", "has no order"),
        ("#[job(queue = Q::A, concurrency = 1, tracked = false)] struct J;", "always tracked"),
        ("#[job(queue = Q::A, signal = u8, tracked = false)] struct J;", "always tracked"),
        ("#[job(queue = Q::A, concurrency = 1, alias = \"old\")] struct J;", "add `concurrency_group"),
        ("#[job(name = \"j\")] struct r#type;", "job `type` has no queue"),
        ("#[job(que = Q::A)] struct J;", "unknown key `que`: did you mean `queue`?"),
        ("#[job(\"mails\")] struct J;", "expected a key"),
        ("#[job = Q::A] struct J;", "expected `#[job(key = value)]`"),
        ("#[job(queue)] struct J;", "`queue`: expected a queue set and its variant"),
        ("#[job(queue = )] struct J;", "expected a value after `=`"),
        (
            "#[job(queue = \"mails\")] struct J;",
            "`queue`: expected a queue set and its variant such as `AppQueues::Emails`",
        ),
        ("#[job(queue = Q::A())] struct J;", "`queue`: expected a queue set and its variant"),
        ("#[job(queue = <Q>::A)] struct J;", "`queue`: expected a queue set and its variant"),
        ("#[job(queue = Mails)] struct J;", "the queue set before the variant"),
        ("#[job(queue = ::Mails)] struct J;", "the queue set before the variant"),
        ("#[job(queue = crate::Mails)] struct J;", "the queue set before the variant"),
        ("#[job(queue = super::super::Mails)] struct J;", "the queue set before the variant"),
        ("#[job(queue = Q::A, queue = Q::B)] struct J;", "duplicate key `queue`"),
        ("#[job(queue = Q::A)] #[job(queue = Q::A)] struct J;", "duplicate key `queue`"),
        ("#[job(queue = Q::A, name = \"\")] struct J;", "`name` is blank"),
        ("#[job(queue = Q::A, key = b)] struct J { a: u8 }", "`J` has no such field"),
        ("#[job(queue = Q::A, key = a.b)] struct J { a: A }", "expected a field"),
        ("#[job(queue = Q::A, key = a)] enum J { A }", "`key` needs a struct"),
        ("#[job(queue = Q::A, name = \"a\\n\")] struct J;", "control character '\\n'"),
        ("#[job(queue = Q::A, timeout = \"0s\")] struct J;", "`timeout`: expected a duration above zero"),
        (
            "#[job(queue = Q::A, prefetch = 1)] struct J;",
            "unknown key `prefetch`: it belongs in `#[queue(…)]`",
        ),
        ("#[job(queue = Q::A)] union J { a: u8 }", "a job must be a struct or an enum"),
        ("#[job(queue = Q::A)] struct J<T: Serialize>(T);", "no generic parameters"),
        ("#[job(queue = Q::A)] struct J<const N: usize = 1>;", "no generic parameters"),
        ("#[job(queue = Q::A)] struct J<'a, T> { s: &'a T }", "no lifetimes"),
        (
            "#[job(queue = Q::A, cron = \"61 * * * *\")] struct J;",
            "`cron`: `61` is not a valid minute: it must be from 0 to 59",
        ),
        ("#[job(queue = Q::A, cron = \"0 0 31 2 *\")] struct J;", "`cron`: there is no such day: `31 2`"),
        (
            "#[job(queue = Q::A, cron = \"0 0 * * *\", zone = \"Europe/Berlln\")] struct J;",
            "`zone`: expected a time zone (did you mean \"Europe/Berlin\"?), found",
        ),
        (
            "#[job(queue = Q::A, every = \"1h\", zone = \"UTC\")] struct J;",
            "`every` is the same in all zones",
        ),
        ("#[job(queue = Q::A, every = \"1h\", cron = \"0 0 * * *\")] struct J;", "are two schedules"),
        ("#[job(queue = Q::A, every = \"1h\", every = \"2h\")] struct J;", "duplicate key `every`"),
        ("#[job(queue = Q::A, every = \"0s\")] struct J;", "`every`: expected a duration above zero"),
        ("#[job(queue = Q::A, schedule = \"0 3 * * *\")] struct J;", "there is no schedule here"),
        ("#[job(queue = Q::A, every = \"1h\", schedule = \" \")] struct J;", "`schedule`: expected a name"),
        ("#[job(queue = Q::A, missed = \"all\")] struct J;", "there is no schedule here"),
        (
            "#[job(queue = Q::A, every = \"1h\", missed = \"none\")] struct J;",
            "`missed`: expected \"skip\" or",
        ),
        (
            "#[job(queue = Q::A, every = \"1h\", missed = \"skip\", catch_up = \"1h\")] struct J;",
            "skipped runs are never caught up",
        ),
        ("#[job(queue = Q::A, every = \"1h\", overlap = \"no\")] struct J;", "`overlap`: expected `true` or"),
        (
            "#[job(queue = Q::A, overlap = false)] #[job(every = \"1h\")] struct J;",
            "there is no schedule here",
        ),
        (
            "#[job(queue = Q::A, every = \"1h\", missed = \"all\", overlap = false)] struct J;",
            "would skip the runs",
        ),
        ("#[job(queue = Q::A, expires_after = 0)] struct J;", "above zero (leave it out for no limit)"),
        ("#[job(queue = Q::A, expires = \"1m\")] struct J;", "did you mean `expires_after`?"),
        ("#[job(queue = Q::A, retry_keeps_priority = true)] struct J;", "it belongs in `#[queue(…)]`"),
        ("#[job(queue = Q::A, deferral_keeps_priority = true)] struct J;", "it belongs in `#[queue(…)]`"),
        ("#[job(queue = Q::A, unique_for = \"1h\", unique_by = 0)] struct J(u8);", ".for_(period)"),
        ("#[job(queue = Q::A, unique, debounce = \"1s\")] struct J(u8);", ".debounce(quiet, at_most)"),
        ("#[job(queue = Q::A, unique = \"debounce\")] struct J(u8);", ".debounce(quiet, at_most)"),
        ("#[job(queue = Q::A, unique = \"replace\")] struct J(u8);", "Unique::key(…).replace()"),
        ("#[job(queue = Q::A, key = ())] struct J(u8);", "or a tuple such as"),
        ("#[job(queue = Q::A, unique, unique_by = (0, 0))] struct J(u8);", "each field only once"),
        ("#[job(queue = Q::A, unique, unique_by = (0, 1))] struct J(u8);", "has no such field"),
        ("#[job(queue = Q::A, unique, unique_by = (0, a.b))] struct J(u8);", "expected a field"),
        ("#[job(queue = Q::A, priority = 256)] struct J(u8);", "10 by default, at most 255"),
        ("#[job(queue = Q::A, priority = Level::High)] struct J(u8);", "a `u8` constant"),
        ("#[job(queue = Q::A, start_within = 30)] struct J;", "it belongs in `#[queue(…)]`"),
        ("#[job(queue = Q::A, rate = \"1/2d\")] struct J;", "a period of at most a day"),
        ("#[job(queue = Q::A, key = [a, b])] struct J { a: u8, b: u8 }", "or a tuple such as"),
        ("#[job(queue = Q::A, alias = Old)] struct J;", "`alias`: expected a former name"),
        ("#[job(queue = Q::A, alias)] struct J;", "given as `alias = …`"),
        ("#[job(queue = Q::A, alias = [])] struct J;", "or a list of them, found `[]`"),
        ("#[job(queue = Q::A, alias = [\"a\", 1])] struct J;", "found `1`"),
        ("#[job(queue = Q::A, alias = \" \")] struct J;", "`alias` is blank"),
        ("#[job(queue = Q::A, alias = \"a\\n\")] struct J;", "has a control character"),
        ("#[job(queue = Q::A, name = \"a\", alias = \"a\")] struct J;", "`alias` equals `name`"),
        ("#[job(queue = Q::A, alias = [\"a\", \"b\", \"a\"])] struct J;", "this name is listed twice"),
        ("#[job(queue = Q::A, alias = \"a\", alias = \"b\")] struct J;", "with a list for several"),
        ("#[job(queue = [])] struct J;", "`queue`: expected a list of queues"),
        ("#[job(queue = (Q::A, Q::B))] struct J;", "`queue`: expected a list of queues"),
        ("#[job(queues = [Q::A, Q::B])] struct J;", "did you mean `queue`?"),
        ("#[job(queue = [Q::A, Q::B, Q::A])] struct J;", "this queue is listed twice"),
        ("#[job(queue = [Q::A, Q::r#A])] struct J;", "this queue is listed twice"),
        (
            "#[job(queue = [a::Q::A, R::B])] struct J;",
            "a variant of `a::Q` (a job has one queue set), found `R::B`",
        ),
        ("#[job(queue = [Q::A, B])] struct J;", "the queue set before the variant"),
        ("#[job(queue = [JQueue::A, JQueue::B])] struct J;", "rename the set or the job"),
        ("#[job(queue = [A, B])] struct J;", "the queue set before the variant"),
        ("#[job(queue = [\"a\", Q::B])] struct J;", "expected a queue set and its variant"),
        ("struct J { #[job(queue = Q::A)] a: u8 }", "belongs on the type"),
        ("#[job(queue = Q::A)] enum J { #[job(name = \"x\")] A }", "belongs on the type"),
        ("#[job(queue = Q::A)] enum J { A(#[job(name = \"x\")] u8) }", "belongs on the type"),
    ] {
        let errors = errors(source);
        assert!(errors.len() == 1 && errors[0].contains(wanted), "{source}: {errors:#?}");
    }
}

#[test]
fn all_errors_of_an_item_are_reported_at_once() {
    let found = errors(
        "#[job(queue = A, name = \" \", timeout = \"5x\", retry(max_attempts = 0, delay = 1))] struct J<T>(T);",
    );
    for word in ["`queue`", "`name`", "`timeout`", "`max_attempts`", "`delay`", "generic"] {
        assert_eq!(found.iter().filter(|error| error.contains(word)).count(), 1, "{word}: {found:#?}");
    }
    assert_eq!(found.len(), 6, "{found:#?}");
}

#[test]
fn queue_paths_of_every_shape_are_accepted() {
    for path in [
        "Q::A",
        "JQueue::A",
        "[a::JQueue::A]",
        "a::Q::A",
        "::a::Q::A",
        "crate::Q::A",
        "self::r#type::r#match",
        "Q::<u8, u16>::A",
        "Self::A",
    ] {
        assert_eq!(
            errors(&format!("#[job(queue = {path}, timeout = 1)] struct J where u8: Copy;")),
            [""; 0],
            "{path}"
        );
    }
}

#[test]
fn the_expansion_contains_only_the_given_keys() {
    assert_expands(
        "#[job(queue = a::Q::A)] #[allow(deprecated)] #[repr(C)] struct r#type;",
        &expect![[r##"
            #[automatically_derived]#[allow(deprecated)] impl q::__private::Job for r#type {
                type Queue = a::Q;
                const QUEUE: a::Q = <a::Q>::A;
                const NAME: &'static q::__private::str = q::__private::path!("type");
            }
            const _: () = {
                q::__private::inventory::submit! {
                    q::__private::JobRegistration::of::<r#type>(q::__private::file!(), q::__private::line!())
                }
                q::__private::panic!("{}", q::__private::missing_name_error(<r#type as q::__private::Job>::NAME).as_str());
            };
        "##]],
    );
    assert_expands(
        "#[job(queue = Q::A, name = \"n\", retry(max_attempts = 3), timeout = \"1m\", max_deferrals = 2)] enum J { Queue }",
        &expect![[r##"
            #[automatically_derived] impl q::__private::Job for J {
                type Queue = Q;
                const QUEUE: Q = <Q>::A;
                const NAME: &'static q::__private::str = "n";
                fn retry_policy() -> q::__private::Option<q::__private::RetryPolicy> {
                    q::__private::Option::Some(q::__private::RetryKeys::new().max_attempts(3u32).policy())
                }
                fn timeout() -> q::__private::Option<q::__private::Duration> {
                    q::__private::Option::Some(q::__private::ms(60000u64))
                }
                fn max_deferrals() -> q::__private::Option<q::__private::u32> {
                    q::__private::Option::Some(2u32)
                }
            }
            const _: () = {
                q::__private::inventory::submit! {
                    q::__private::JobRegistration::of::<J>(q::__private::file!(), q::__private::line!())
                }
            };
        "##]],
    );
}

#[test]
fn each_attribute_may_hold_a_schedule() {
    assert_expands(
        r#"#[job(queue = Q::A, name = "n")]
        #[job(every = "15m")]
        #[job(cron = "30 2 * * mon-fri", zone = "Europe/Berlin", missed = "all", catch_up = "1h")]
        struct J;"#,
        &expect![[r##"
            #[automatically_derived] impl q::__private::Job for J {
                type Queue = Q;
                const QUEUE: Q = <Q>::A;
                const NAME: &'static q::__private::str = "n";
            }
            const _: () = {
                q::__private::inventory::submit! {
                    q::__private::JobRegistration::of::<J>(q::__private::file!(), q::__private::line!())
                }
                q::__private::inventory::submit! {
                    q::__private::ScheduleRegistration::of::<J>(q::__private::file!(), q::__private::line!(), ||q::__private::schedules([q::__private::Schedule::every(q::__private::ms(900000u64)), q::__private::Schedule::written("30 2 * * mon-fri").zone("Europe/Berlin").missed(q::__private::Missed::All).catch_up(q::__private::ms(3600000u64))]))
                }
            };
        "##]],
    );
}

#[test]
fn a_list_of_queues_adds_an_enum_and_the_method_on() {
    assert_expands(
        r#"#[job(queue = [Q::A, Q::B], name = "n", alias = ["a", "b"], expires_after = "1m", key = 0)]
        #[job(every = "1h", overlap = false, schedule = "former")]
        pub struct J(u8);"#,
        &expect![[r##"
            #[automatically_derived] impl q::__private::Job for J {
                type Queue = Q;
                const QUEUE: Q = <Q>::A;
                const OTHER_QUEUES: &'static[Q] = &[<Q>::B];
                const NAME: &'static q::__private::str = "n";
                const ALIASES: &'static[&'static q::__private::str] = &["a", "b"];
                fn expires_after() -> q::__private::Option<q::__private::Duration> {
                    q::__private::Option::Some(q::__private::ms(60000u64))
                }
                const HAS_ORDER_KEY: q::__private::bool = true;
                fn order_key(__job: &Self) -> q::__private::Option<q::__private::String> {
                    q::__private::order_key(&__job.0)
                }
            }
            #[doc = "The queues of the job `J`."]#[derive(q::__private::Debug, q::__private::Clone, q::__private::Copy, q::__private::PartialEq, q::__private::Eq, q::__private::Hash)] pub enum JQueue {
                #[doc = "The queue of the same name."] A,
                #[doc = "The queue of the same name."] B,
            }
            impl J {
                #[doc = r" Chooses the queue of this job, for any way to enqueue."]#[must_use] pub fn on(self, __queue: JQueue) -> q::__private::OnQueue<Self> {
                    q::__private::on_queue(self, match __queue {
                        JQueue::A => <Self as q::__private::Job>::QUEUE,
                        JQueue::B => <Self as q::__private::Job>::OTHER_QUEUES[0usize],
                    })
                }
            }
            const _: () = {
                q::__private::inventory::submit! {
                    q::__private::JobRegistration::of::<J>(q::__private::file!(), q::__private::line!())
                }
                q::__private::inventory::submit! {
                    q::__private::ScheduleRegistration::of::<J>(q::__private::file!(), q::__private::line!(), ||q::__private::schedules([q::__private::Schedule::every(q::__private::ms(3600000u64)).overlap(false).named("former")]))
                }
            };
        "##]],
    );
}

#[test]
fn every_mistake_in_a_list_of_queues_is_reported_and_the_enum_remains() {
    let item =
        syn::parse_str("#[job(queue = [A, Q::B, R::C, Q::B], crate = \"q\")] struct J;").expect("an item");
    let expansion = super::derive(&item).to_string();
    assert_eq!(expansion.matches("compile_error !").count(), 3, "{expansion}");
    for variant in ["A", "B", "C"] {
        assert_eq!(expansion.matches(&format!("JQueue :: {variant} =>")).count(), 1, "{expansion}");
    }
}

#[test]
fn an_invalid_item_gets_a_stub_impl() {
    let stubs = [
        ("#[job(queue = Q::A, crate = \"q\", timeout = 0, name = \"\")] struct J;", 2, true),
        ("#[job(queue = A, crate = \"q\")] struct J;", 1, true),
        ("#[job(queue = Q::A, crate = \"q\")] struct J<T>(T);", 1, false),
    ];
    for (source, errors, has_stub) in stubs {
        let item = syn::parse_str(source).expect("an item");
        let expansion = super::derive(&item).to_string();
        assert_eq!(expansion.matches("compile_error !").count(), errors, "{expansion}");
        assert_eq!(expansion.contains("impl q :: __private :: Job for J"), has_stub, "{expansion}");
        assert!(!expansion.contains("submit"), "{expansion}");
    }
}

#[test]
fn macro_rules_fragments_are_accepted_as_values() {
    let path = invisible(quote!(Q::A));
    let (set, number) = (invisible(quote!(a::Q)), invisible(quote!(5)));
    let list = invisible(invisible(quote!([#number, "1s"])));
    for item in [
        quote!(
            #[job(queue = #path, timeout = #number)]
            struct J;
        ),
        quote!(
            #[job(queue = [#path, Q::B])]
            struct J;
        ),
        quote!(
            #[job(queue = #set::A, retry(max_attempts = 3, backoff = "steps", delays = #list))]
            struct J;
        ),
    ] {
        let item: DeriveInput = syn::parse2(item).expect("an item");
        let mut errors = Errors::default();
        Job::parse(&item, &mut errors).check(&mut errors);
        assert_eq!(errors.messages(), [""; 0]);
    }
}

/// Wraps `tokens` in an invisible group, as `macro_rules!` does with fragments.
fn invisible(tokens: impl ToTokens) -> Group {
    Group::new(Delimiter::None, tokens.into_token_stream())
}

fn with_events(keys: &str) -> String {
    format!(r#"#[job(queue = Q::A, name = "j", {keys})] struct J {{ a: u8 }}"#)
}

#[test]
fn each_mistake_in_on_is_one_error() {
    let long = "é".repeat(128);
    for (keys, wanted) in [
        ("on", "`on`: expected `on(exchange = \"events\", key = \"user.created\")`"),
        (r#"on = "events""#, "`on`: expected `on(exchange"),
        (r#"exchange = "e""#, "it belongs in `#[job(on(…))]`"),
        ("version = 2", "expected one of queue, name"),
        (r#"on(key = "k")"#, "has no exchange"),
        (r#"on(exchange = "", key = "k")"#, "read the queue with `Source::queue`"),
        (r#"on(exchange = "e")"#, "`key = \"#\"` for all topics, or `key = \"\"` for a fanout exchange"),
        (r#"on(exchange = "e", declare = "topic")"#, "has no routing key"),
        (r#"on(exchange = "e", declare = "fan")"#, "`declare`: expected \"topic\" or"),
        (r#"on(exchange = "e", routing_key = "k")"#, "did you mean `key`?"),
        (r#"on(exchange = "e", key = "k", kind = "topic")"#, "did you mean `declare`?"),
        (r#"on(exchange = "e", key = [])"#, "or a list of them, found `[]`"),
        (r#"on(exchange = "e", key = ["k", a])"#, "`key`: expected a routing key"),
        (r#"on(exchange = "e", key = "k", key = "l")"#, "duplicate key `key`"),
        (&format!(r#"on(exchange = "{long}", key = "k")"#), "`exchange` has 256 bytes"),
        (&format!(r#"on(exchange = "e", key = "{long}")"#), "`key` has 256 bytes"),
        (r#"on(exchange = "e", key = ["k", "k"])"#, "bound twice"),
        (r#"on(exchange = "e", key = ""), on(exchange = "e", declare = "fanout")"#, "bound twice"),
        (
            r#"on(exchange = "e", key = "k", declare = "topic"), on(exchange = "e", declare = "fanout")"#,
            "`e` is already declared as \"topic\"",
        ),
        (r#"on(exchange = "amq.topic", key = "k", declare = "topic")"#, "leave out `declare`"),
        (r#"on(exchange = "e", key = "a.*", declare = "direct")"#, "a direct exchange has no wildcards"),
        (
            r#"on(exchange = "e", key = "a.#"), on(exchange = "e", key = "k", declare = "direct")"#,
            "a direct exchange has no wildcards",
        ),
        (r#"on(exchange = "e", key = "*.user*")"#, "`user*` is no pattern"),
        (r#"on(exchange = "e", key = "k", id = b)"#, "`id`: `J` has no such field"),
        (
            r#"on(exchange = "e", key = "k", id = a), on(exchange = "f", key = "k", id = a)"#,
            "a job has one `id`",
        ),
        (r#"on(exchange = "e", key = "k"), answer = u8"#, "leave out `answer`"),
    ] {
        let errors = errors(&with_events(keys));
        assert!(errors.len() == 1 && errors[0].contains(wanted), "{keys}: {errors:#?}");
    }
}

#[test]
fn each_key_of_each_on_is_one_binding() {
    let keys = r#"on(exchange = "e", key = ["a.*", "b.#"], id = a), on(exchange = "f", declare = "fanout")"#;
    assert_expands(
        &with_events(keys),
        &expect![[r##"
        #[automatically_derived] impl q::__private::Job for J {
            type Queue = Q;
            const QUEUE: Q = <Q>::A;
            const NAME: &'static q::__private::str = "j";
            const BINDINGS: &'static[q::__private::Binding] = &[q::__private::Binding::constant("e", "a.*", q::__private::Option::None), q::__private::Binding::constant("e", "b.#", q::__private::Option::None), q::__private::Binding::constant("f", "", q::__private::Option::Some(q::__private::ExchangeKind::Fanout))];
            fn job_event_id(__job: &Self) -> q::__private::Option<q::__private::String> {
                q::__private::order_key(&__job.a)
            }
        }
        const _: () = {
            q::__private::inventory::submit! {
                q::__private::JobRegistration::of::<J>(q::__private::file!(), q::__private::line!())
            }
        };
    "##]],
    );
}
