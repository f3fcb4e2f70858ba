//! Parsing of `#[name(key = value, key(…), …)]`. After an error, parsing continues with the next key.

use proc_macro2::{Ident, Span, TokenTree};
use syn::{
    Attribute, Data, DeriveInput, Expr, Fields, MacroDelimiter, Meta, MetaList, Token,
    ext::IdentExt,
    parse::{ParseStream, discouraged::Speculative},
};

use crate::{errors::Errors, value::Value};

/// The result of reading one key.
pub(crate) enum Key<T> {
    Absent,
    /// The key is present with an invalid value. The error is already reported.
    Invalid(Span),
    Given(Given<T>),
}

/// A valid value, with the spans of the key (`key`) and the value (`span`).
#[derive(Clone, Copy)]
pub(crate) struct Given<T> {
    pub(crate) key: Span,
    pub(crate) span: Span,
    pub(crate) value: T,
}

impl<T> Key<T> {
    pub(crate) fn is_absent(&self) -> bool {
        matches!(self, Key::Absent)
    }

    pub(crate) fn given(&self) -> Option<&Given<T>> {
        match self {
            Key::Given(given) => Some(given),
            Key::Absent | Key::Invalid(_) => None,
        }
    }

    /// Returns the span of the key's name, or `None` if the key is absent.
    pub(crate) fn key_span(&self) -> Option<Span> {
        match self {
            Key::Absent => None,
            Key::Invalid(key) => Some(*key),
            Key::Given(given) => Some(given.key),
        }
    }

    /// Returns the span of the value if the value is valid and `matches`, otherwise `None`.
    pub(crate) fn span_if(&self, matches: impl FnOnce(&T) -> bool) -> Option<Span> {
        self.given().filter(|given| matches(&given.value)).map(|given| given.span)
    }

    /// Returns the value, or `None` if the key is absent or invalid.
    pub(crate) fn value(&self) -> Option<&T> {
        self.given().map(|given| &given.value)
    }
}

/// Reports `message` at each `#[name]` in `attributes`. Returns `true` if there was any.
pub(crate) fn reject_attribute(
    attributes: &[Attribute],
    name: &str,
    message: &str,
    errors: &mut Errors,
) -> bool {
    let mut misplaced = attributes.iter().filter(|attribute| attribute.path().is_ident(name)).peekable();
    let any = misplaced.peek().is_some();
    for attribute in misplaced {
        errors.push_spanned(attribute, message);
    }
    any
}

/// Reports each `#[name]` on a field or variant of `item`. Returns `true` if there was any.
pub(crate) fn reject_inner_attributes(item: &DeriveInput, name: &str, errors: &mut Errors) -> bool {
    let in_fields = |fields: &Fields| fields.iter().flat_map(|field| field.attrs.clone()).collect::<Vec<_>>();
    let inner: Vec<Attribute> = match &item.data {
        Data::Struct(data) => in_fields(&data.fields),
        Data::Enum(data) => {
            let variants = data.variants.iter();
            variants
                .flat_map(|variant| [variant.attrs.clone(), in_fields(&variant.fields)].concat())
                .collect()
        }
        Data::Union(_) => Vec::new(),
    };
    let message = format!("`#[{name}(…)]` belongs on the type, above `struct` or `enum`");
    reject_attribute(&inner, name, &message, errors)
}

/// One comma-separated element of an attribute.
struct Entry {
    key: Ident,
    body: EntryBody,
    /// Number of the attribute that contains the entry, starting at 1.
    attribute: usize,
}

/// The syntax after a key: nothing, `= expr`, `(…)` or an already reported syntax error.
enum EntryBody {
    Bare,
    Expr(Expr),
    List(MetaList),
    Invalid,
}

/// The unread keys of one attribute, or of all same-named attributes on an item.
pub(crate) struct Keys<'e> {
    pub(crate) errors: &'e mut Errors,
    entries: Vec<Entry>,
    /// Keys requested so far, used for suggestions.
    known_keys: Vec<&'static str>,
    /// Keys that may appear once per attribute instead of once per item.
    repeated: &'static [&'static str],
    attribute_count: usize,
    has_syntax_error: bool,
}

impl<'e> Keys<'e> {
    /// Parses the keys of every `#[name(…)]`, allowing the `repeated` keys once per attribute. Read the
    /// repeated keys with [`take_repeated`](Self::take_repeated). A bare `#[name]` has no keys.
    pub(crate) fn from_attributes(
        attributes: &[Attribute],
        name: &str,
        repeated: &'static [&'static str],
        errors: &'e mut Errors,
    ) -> Self {
        let mut keys = Keys { repeated, ..Keys::new(errors) };
        for attribute in attributes.iter().filter(|attribute| attribute.path().is_ident(name)) {
            match &attribute.meta {
                Meta::List(list) => keys.add(list),
                Meta::NameValue(_) => {
                    keys.has_syntax_error = true;
                    keys.errors.push_spanned(
                        &attribute.meta,
                        format!("`{name}`: expected `#[{name}(key = value)]`"),
                    );
                }
                Meta::Path(_) => {}
            }
        }
        keys
    }

    /// Parses the keys between the parentheses of `list`.
    pub(crate) fn from_list(list: &MetaList, errors: &'e mut Errors) -> Self {
        let mut keys = Keys::new(errors);
        keys.add(list);
        keys
    }

    fn new(errors: &'e mut Errors) -> Self {
        Keys {
            errors,
            entries: Vec::new(),
            known_keys: Vec::new(),
            repeated: &[],
            attribute_count: 0,
            has_syntax_error: false,
        }
    }

    /// Parses and appends the entries of one attribute.
    fn add(&mut self, list: &MetaList) {
        self.attribute_count += 1;
        let parsed = list.parse_args_with(|input: ParseStream<'_>| {
            while !input.is_empty() {
                self.parse_entry(input);
                // After a syntax error, skip to the next comma.
                while !at_entry_end(input) {
                    input.parse::<TokenTree>()?;
                }
                input.parse::<Option<Token![,]>>()?;
            }
            Ok(())
        });
        self.errors.ok_or_push(parsed);
    }

    fn parse_entry(&mut self, input: ParseStream<'_>) {
        let Ok(key) = input.call(Ident::parse_any) else {
            self.has_syntax_error = true;
            self.errors.ok_or_push::<()>(Err(input.error("expected a key, as in `key = value`")));
            return;
        };
        let body = self.errors.ok_or_push(parse_body(&key, input)).unwrap_or(EntryBody::Invalid);
        let attribute = self.attribute_count;
        let may_repeat = self.repeated.iter().any(|name| key.unraw() == name);
        let is_same =
            |entry: &Entry| entry.key.unraw() == key.unraw() && (entry.attribute == attribute || !may_repeat);
        if key.unraw() != "on" && self.entries.iter().any(is_same) {
            let name = key.unraw();
            let list = if name == "alias" || name == "queue" {
                format!(", with a list for several: `{name} = […, …]`")
            } else {
                String::new()
            };
            self.errors.push_at(key.span(), format!("duplicate key `{name}`: give it once{list}"));
        } else {
            self.entries.push(Entry { key, body, attribute });
        }
    }

    /// Removes the key `name` and parses its value with `read`, reporting any error.
    pub(crate) fn take<T>(
        &mut self,
        name: &'static str,
        read: impl FnOnce(&Value<'_>) -> syn::Result<T>,
    ) -> Key<T> {
        let Some(Entry { key, body, .. }) = self.remove(name) else { return Key::Absent };
        let value = match &body {
            EntryBody::Invalid => return Key::Invalid(key.span()),
            EntryBody::Expr(expr) => Value::new(&key, Some(expr)),
            EntryBody::Bare | EntryBody::List(_) => Value::new(&key, None),
        };
        match self.errors.ok_or_push(read(&value)) {
            Some(read) => Key::Given(Given { key: key.span(), span: value.span(), value: read }),
            None => Key::Invalid(key.span()),
        }
    }

    /// Removes the key `name(…)` and parses its list with `read`. Reports an error for any other syntax.
    pub(crate) fn take_list<T>(
        &mut self,
        name: &'static str,
        read: impl FnOnce(&MetaList, &mut Errors) -> T,
    ) -> Key<T> {
        match self.remove(name) {
            None => Key::Absent,
            Some(Entry { key, body: EntryBody::Invalid, .. }) => Key::Invalid(key.span()),
            Some(Entry { key, body: EntryBody::List(list), .. }) => {
                Key::Given(Given { key: key.span(), span: key.span(), value: read(&list, self.errors) })
            }
            Some(Entry { key, body, .. }) => {
                let message =
                    format!("`{name}`: expected `{name}(key = value, …)`; `{name}()` takes all defaults");
                match body {
                    EntryBody::Expr(expr) => self.errors.push_spanned(expr, message),
                    _ => self.errors.push_at(key.span(), message),
                }
                Key::Invalid(key.span())
            }
        }
    }

    /// Works like [`take_list`](Self::take_list), and reads a bare `name` as `name()`.
    pub(crate) fn take_optional_list<T>(
        &mut self,
        name: &'static str,
        read: impl FnOnce(&MetaList, &mut Errors) -> T,
    ) -> Key<T> {
        for Entry { key, body, .. } in self.entries.iter_mut().filter(|entry| entry.key.unraw() == name) {
            match body {
                EntryBody::Bare => *body = EntryBody::List(syn::parse_quote!(#key())),
                EntryBody::Expr(expr) => {
                    self.errors.push_spanned(
                        expr,
                        format!("`{name}`: expected `{name}` or `{name}(key = value, …)`"),
                    );
                    *body = EntryBody::Invalid;
                }
                EntryBody::List(_) | EntryBody::Invalid => {}
            }
        }
        self.take_list(name, read)
    }

    /// Removes each `name(…)` and parses its list with `read`, which also gets the span of the key. Reports any
    /// other syntax, with `example` as the content of the list.
    pub(crate) fn take_lists<T>(
        &mut self,
        name: &'static str,
        example: &str,
        read: impl Fn(Span, &MetaList, &mut Errors) -> T,
    ) -> Vec<T> {
        self.known_keys.push(name);
        let mut all = Vec::new();
        for Entry { key, body, .. } in self.entries.extract_if(.., |entry| entry.key.unraw() == name) {
            match body {
                EntryBody::List(list) => all.push(read(key.span(), &list, self.errors)),
                EntryBody::Invalid => {}
                EntryBody::Bare | EntryBody::Expr(_) => {
                    self.errors.push_at(key.span(), format!("`{name}`: expected `{name}({example})`"));
                }
            }
        }
        all
    }

    /// Removes the keys listed in `self.repeated`, even if they occur only once. Groups the keys by
    /// attribute, and calls `read` on each group.
    pub(crate) fn take_repeated<T>(&mut self, mut read: impl FnMut(&mut Keys<'_>) -> T) -> Vec<T> {
        self.known_keys.extend(self.repeated);
        let mut all = Vec::new();
        for attribute in 1..=self.attribute_count {
            let is_of = |entry: &mut Entry| {
                entry.attribute == attribute && self.repeated.iter().any(|name| entry.key.unraw() == name)
            };
            let entries: Vec<Entry> = self.entries.extract_if(.., is_of).collect();
            if !entries.is_empty() {
                all.push(read(&mut Keys { entries, ..Keys::new(self.errors) }));
            }
        }
        all
    }

    /// Removes the key `name` and reports `message` at it. Returns `false` if the key is absent.
    pub(crate) fn reject(&mut self, name: &str, message: &str) -> bool {
        let entry = self.entries.extract_if(.., |entry| entry.key.unraw() == name).next();
        self.errors.push_if(entry.as_ref().map(|entry| entry.key.span()), message);
        entry.is_some()
    }

    /// Marks `name` as a known key and removes its entry, if present.
    fn remove(&mut self, name: &'static str) -> Option<Entry> {
        self.known_keys.push(name);
        let position = self.entries.iter().position(|entry| entry.key.unraw() == name)?;
        Some(self.entries.remove(position))
    }

    /// Reports all remaining keys as unknown.
    pub(crate) fn finish(self) -> UnknownKeys {
        let mut unknown = UnknownKeys { suggestions: Vec::new(), has_syntax_error: self.has_syntax_error };
        for Entry { key, .. } in &self.entries {
            let word = key.unraw().to_string();
            let synonym = synonym(&word).filter(|name| self.known_keys.contains(name));
            let home = if synonym.is_none() { owning_attribute(&word) } else { None };
            let message = match (home, synonym.or_else(|| closest_key(&word, &self.known_keys))) {
                (Some(home), _) => format!("unknown key `{word}`: it belongs in {home}"),
                (None, Some(name)) => {
                    unknown.suggestions.push(name);
                    format!("unknown key `{word}`: did you mean `{name}`?")
                }
                (None, None) => {
                    format!("unknown key `{word}`: expected one of {}", self.known_keys.join(", "))
                }
            };
            self.errors.push_at(key.span(), message);
        }
        unknown
    }
}

/// Summary of the unknown keys, used to avoid also reporting a misspelled key as missing.
pub(crate) struct UnknownKeys {
    suggestions: Vec<&'static str>,
    has_syntax_error: bool,
}

impl UnknownKeys {
    /// Returns `true` if the user may have tried to write the key `name`: an unknown key resembles `name`, or
    /// the attribute has a syntax error.
    pub(crate) fn may_be_misspelled(&self, name: &str) -> bool {
        self.has_syntax_error || self.suggestions.contains(&name)
    }
}

/// Parses the tokens after `key`, up to the next comma or the end.
fn parse_body(key: &Ident, input: ParseStream<'_>) -> syn::Result<EntryBody> {
    if at_entry_end(input) {
        return Ok(EntryBody::Bare);
    }
    // Parse on a fork: leftover tokens in the original stream would make syn reject the whole list.
    let ahead = input.fork();
    let body = if let Some(equals) = ahead.parse::<Option<Token![=]>>()? {
        if at_entry_end(&ahead) {
            return Err(syn::Error::new(equals.span, "expected a value after `=`"));
        }
        // A type such as `Vec<u8>` is not an expression.
        EntryBody::Expr(if key == "answer" || key == "signal" {
            let ty: syn::Type = ahead.parse().map_err(|error| {
                syn::Error::new(error.span(), format!("`{key}`: expected a type such as `Quote`"))
            })?;
            Expr::Verbatim(quote::quote!(#ty))
        } else {
            ahead.parse()?
        })
    } else if ahead.peek(syn::token::Paren) {
        let content;
        let paren = syn::parenthesized!(content in ahead);
        EntryBody::List(MetaList {
            path: key.clone().into(),
            delimiter: MacroDelimiter::Paren(paren),
            tokens: content.parse()?,
        })
    } else {
        return Err(ahead.error("expected `= value`, `(…)` or `,` after the key"));
    };
    if !at_entry_end(&ahead) {
        return Err(ahead.error("expected `,` after the value"));
    }
    input.advance_to(&ahead);
    Ok(body)
}

fn at_entry_end(input: ParseStream<'_>) -> bool {
    input.is_empty() || input.peek(Token![,])
}

/// Returns the attributes that accept the key `word`, for error messages. `None` if there is no such hint.
fn owning_attribute(word: &str) -> Option<&'static str> {
    Some(match word {
        "prefix" | "drains_prefix" | "defaults" => "`#[queues(…)]`",
        "prefetch"
        | "durable"
        | "message_ttl"
        | "max_priority"
        | "kind"
        | "redelivery_limit"
        | "dead_letter_expired"
        | "ack_timeout"
        | "rate_over"
        | "deferral_keeps_priority"
        | "start_within"
        | "drains" => "`#[queue(…)]`",
        "retry_keeps_priority" => "`#[queue(…)]`, beside `retry(…)`",
        "retry" | "max_deferrals" | "rate" | "priority" => "`#[job(…)]` or `#[queue(…)]`",
        "max_attempts" | "backoff" | "delay" | "delays" | "base" | "factor" | "jitter" | "give_up_after" => {
            "`retry(…)`"
        }
        "timeout" => "`#[job(…)]` or `#[handler(…)]`",
        "concurrency" => "`#[job(…)]`, `#[handler(…)]` or `#[queue(…)]`",
        "batch" | "within" => "`#[handler(…)]`",
        "queue" | "alias" | "ignores" | "expires_after" | "overlap" | "every" | "cron" | "zone"
        | "missed" | "catch_up" | "schedule" | "rate_by" | "concurrency_by" | "concurrency_group" | "on"
        | "tracked" | "signal" | "unique" | "unique_by" | "breaker_by" => "`#[job(…)]`",
        "exchange" => "`#[job(on(…))]` or `#[event(…)]`",
        "declare" | "any_key" => "`#[job(on(…))]`",
        "allow_no_subscriber" => "`#[event(…)]`",
        _ => return None,
    })
}

/// Returns the key for which other AMQP clients use `word`, or `None` if there is none.
fn synonym(word: &str) -> Option<&'static str> {
    matches!(word, "kind" | "type" | "exchange_type").then_some("declare")
}

/// Returns the best suggestion for `word` by similarity or substring match, or `None` if no name is close.
fn closest_key(word: &str, names: &[&'static str]) -> Option<&'static str> {
    const MIN_SIMILARITY: f64 = 0.85;
    let word = heck::AsSnakeCase(word).to_string();
    let similarity = |name: &str| strsim::jaro_winkler(&word, name);
    let shares = |name: &str| word.len().min(name.len()) > 2 && (name.contains(&word) || word.contains(name));
    let likely = names.iter().filter(|name| shares(name) || similarity(name) > MIN_SIMILARITY);
    likely.max_by(|a, b| similarity(a).total_cmp(&similarity(b))).copied()
}
