use expect_test::expect;
use quote::quote;
use syn::DeriveInput;

use super::parse::Event;
use crate::{errors::Errors, golden, paths::RuntimePath};

fn errors(source: &str) -> Vec<String> {
    let item: DeriveInput = syn::parse_str(source).expect("an item");
    let mut errors = Errors::default();
    Event::parse(&item, &mut errors).check(&mut errors);
    errors.messages()
}

fn with_key(key: &str) -> String {
    format!(r#"#[event(exchange = "e", key = {key:?})] struct E {{ a: u8, r#type: u8 }}"#)
}

#[test]
fn each_mistake_is_one_error() {
    let long = "é".repeat(128);
    for (source, wanted) in [
        (r#"#[event(key = "k")] struct E;"#, "event `E` has no exchange"),
        (r#"#[event(exchange = "e")] struct r#type;"#, "event `type` has no routing key"),
        (r#"#[event(exchang = "e", key = "k")] struct E;"#, "did you mean `exchange`?"),
        (r#"#[event(exchange = "e", routing_key = "k")] struct E;"#, "did you mean `key`?"),
        (r#"#[event(exchange = "e", key = "k", declare = "topic")] struct E;"#, "belongs in `#[job(on(…))]`"),
        (r#"#[event(exchange = e, key = "k")] struct E;"#, "`exchange`: expected an exchange"),
        (
            r#"#[event(exchange = "e", key = a)] struct E { a: u8 }"#,
            "or \"order.{region}.shipped\", found `a`",
        ),
        (r#"#[event(exchange = "e", key = "k", key = "l")] struct E;"#, "duplicate key `key`"),
        (r#"#[event(exchange = "e", key = "k", name = " ")] struct E;"#, "`name` is blank"),
        (r#"#[event(exchange = "e", key = "k", allow_no_subscriber)] struct E;"#, "`true` or `false`"),
        (r#"#[event(exchange = "e", key = "{a}")] enum E { A { a: u8 } }"#, "needs a struct"),
        (r#"#[event(exchange = "e", key = "{1}")] struct E(u8);"#, "has no field `1`"),
        (r#"#[event(exchange = "e", key = "k")] union E { a: u8 }"#, "a struct or an enum"),
        (r#"enum E { #[event(exchange = "e", key = "k")] A }"#, "`#[event(…)]` belongs on the type"),
        (r#"#[event = "e"] struct E;"#, "expected `#[event(key = value)]`"),
        (&format!(r#"#[event(exchange = "{long}", key = "k")] struct E;"#), "`exchange` has 256 bytes"),
        (
            &format!(r#"#[event(exchange = "e", key = "k", name = "{long}")] struct E;"#),
            "`name` has 256 bytes",
        ),
        (&with_key(&format!("{long}{{a}}")), "`key` has 256 bytes"),
        (&with_key("order.*"), "`*` is a wildcard"),
        (&with_key("#.{a}"), "`#` is a wildcard"),
        (&with_key("{b}"), "`E` has no field `b`"),
        (&with_key("{a:?}"), "put only the name of a field"),
        (&with_key("{}"), "names no field"),
        (&with_key("x.{a"), "a `{` has no `}`"),
        (&with_key("{a.{a}"), "a `{` has no `}`"),
        (&with_key("{a}}"), "a `}` has no `{`"),
        (&with_key("{{a}"), "a `}` has no `{`"),
    ] {
        let errors = errors(source);
        assert!(errors.len() == 1 && errors[0].contains(wanted), "{source}: {errors:#?}");
    }
}

#[test]
fn keys_at_the_edge_of_the_rules_are_accepted() {
    let longest = format!("{}{{{{{{a}}", "k".repeat(254));
    for key in ["", "c#.released", "{a}*", "{{{a}}}", "{a}{a}", "{type}.{r#type}", "é{a}é", &longest] {
        assert_eq!(errors(&with_key(key)), [""; 0], "{key}");
    }
    assert_eq!(errors(r#"#[event(exchange = "", key = "{{a}}")] enum E { A }"#), [""; 0]);
}

#[test]
fn only_the_fields_of_a_generic_type_get_a_bound() {
    let source = r#"
        #[event(exchange = "e", key = "{a}.{{x}}.{b}", allow_no_subscriber = true)]
        struct E<'a, T> { a: &'a str, b: Box<T> }
    "#;
    let item: DeriveInput = syn::parse_str(source).expect("an item");
    let expansion = Event::parse(&item, &mut Errors::default()).expand(&RuntimePath::new(quote!(q)));
    expect![[r##"
        #[automatically_derived] impl<'a,
        T>q::__private::Event for E<'a,
        T>where Self: q::__private::Serialize,
        Box<T>: q::__private::KeyField {
            const EVENT_NAME: &'static q::__private::str = "E";
            const EXCHANGE: &'static q::__private::str = "e";
            const ALLOWS_NO_SUBSCRIBER: q::__private::bool = true;
            const KEY_WORDS: q::__private::Option<q::__private::usize> = q::__private::Option::Some(3usize);
            fn routing_key(__event: &Self) -> q::__private::String {
                q::__private::format!("{}.{{x}}.{}", __event.a, __event.b)
            }
        }
    "##]]
    .assert_eq(&golden::lines(&expansion));
}

#[test]
fn an_invalid_item_gets_a_stub_impl() {
    for (source, errors, has_stub) in [
        (r#"#[event(crate = "q")] struct E;"#, 2, true),
        (r#"#[event(exchange = "e", key = "k", crate = "q")] union E { a: u8 }"#, 1, false),
    ] {
        let expansion = super::derive(&syn::parse_str(source).expect("an item")).to_string();
        assert_eq!(expansion.matches("compile_error !").count(), errors, "{expansion}");
        assert_eq!(expansion.contains("impl q :: __private :: Event for E"), has_stub, "{expansion}");
    }
}
