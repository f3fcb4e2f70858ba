//! Typed readers for the value of a key.
//!
//! The readers ignore the invisible groups that wrap `macro_rules!` fragments.

use std::{fmt::Display, ops::RangeInclusive, str::FromStr};

use proc_macro2::{Ident, Span};
use quote::ToTokens;
use syn::{Expr, ExprArray, ExprLit, ExprPath, ExprUnary, Lit, UnOp, ext::IdentExt};

/// A value with its key, so that error messages can name both.
#[derive(Clone, Copy)]
pub(crate) struct Value<'a> {
    key: &'a Ident,
    /// The expression after `=`. `None` for a bare `key` and for `key(…)`.
    expr: Option<&'a Expr>,
}

impl<'a> Value<'a> {
    pub(crate) fn new(key: &'a Ident, expr: Option<&'a Expr>) -> Self {
        Value { key, expr: expr.map(ungrouped) }
    }

    /// Returns the span of the value, or of the key if the value is missing.
    pub(crate) fn span(&self) -> Span {
        self.expr.map_or_else(|| self.key.span(), syn::spanned::Spanned::span)
    }

    /// Creates an "expected …" error for this value.
    pub(crate) fn expected_error(&self, expected: impl Display) -> syn::Error {
        let key = self.key.unraw();
        let start = format!("`{key}`: expected {expected}");
        match self.expr {
            Some(expr) => syn::Error::new_spanned(expr, format!("{start}, found {}", describe(expr))),
            None => syn::Error::new(self.key.span(), format!("{start}, given as `{key} = …`")),
        }
    }

    /// Creates an "expected …" error for a zero, with a hint if the key has one.
    pub(crate) fn zero_error(&self, expected: impl Display) -> syn::Error {
        let hint = match self.key.unraw().to_string().as_str() {
            "prefetch" => "0 means unlimited in AMQP, and one worker would take the whole queue",
            "max_attempts" => "1 means no retries",
            "delay" | "delays" | "base" => "`backoff = \"none\"` retries at once",
            "message_ttl" => "every job would expire immediately",
            "start_within" => "leave it out for no target",
            "ack_timeout" => "leave it out to use the default",
            "timeout" | "expires_after" | "give_up_after" | "concurrency" => "leave it out for no limit",
            _ => return self.expected_error(expected),
        };
        self.expected_error(format!("{expected} ({hint})"))
    }

    pub(crate) fn string(&self) -> syn::Result<String> {
        self.text("a string such as \"mails\"", Some)
    }

    /// Reads a part of a queue's name.
    pub(crate) fn queue_name(&self) -> syn::Result<String> {
        self.string().map_err(|error| {
            self.advise_if_computed(error, "names are fixed; use one virtual host for each environment")
        })
    }

    /// Adds advice to the error for a constant or a macro such as `env!`.
    pub(crate) fn advise_if_computed(&self, error: syn::Error, advice: &str) -> syn::Error {
        if self.constant().is_none() && !matches!(self.expr, Some(Expr::Macro(_))) {
            return error;
        }
        syn::Error::new_spanned(self.expr, format!("{error}: {advice}"))
    }

    /// Reads a string that is one of `words`.
    pub(crate) fn one_of(&self, words: &[&'static str]) -> syn::Result<&'static str> {
        let expected = format!("\"{}\"", words.join("\" or \""));
        self.text(&expected, |text| words.iter().copied().find(|word| *word == text))
    }

    /// Reads a string and converts it with `parse`, which returns `None` for an invalid text.
    pub(crate) fn text<T>(&self, expected: &str, parse: impl FnOnce(String) -> Option<T>) -> syn::Result<T> {
        self.convert(expected, |literal| match literal {
            Lit::Str(text) => parse(text.value()),
            _ => None,
        })
    }

    /// Returns the path of a constant, whose name has no lowercase letter. `None` for any other value.
    pub(crate) fn constant(&self) -> Option<proc_macro2::TokenStream> {
        let Some(Expr::Path(path)) = self.expr else { return None };
        let name = path.path.segments.last()?.ident.to_string();
        (!name.contains(char::is_lowercase)).then(|| path.to_token_stream())
    }

    /// Returns `true` if the key has a value, and that is no literal.
    pub(crate) fn is_expression(&self) -> bool {
        self.expr.is_some_and(|expr| !matches!(expr, Expr::Lit(_)))
    }

    /// Reads the text of a valid rate.
    pub(crate) fn rate(&self) -> syn::Result<String> {
        let expected = "a rate such as \"100/s\" or \"100/15m\", with a period of at most a day";
        self.text(expected, |text| queuey_syntax::rate::parse(&text).and(Some(text)))
    }

    /// Reads a boolean. A key without a value is `true`.
    pub(crate) fn flag(&self) -> syn::Result<bool> {
        if self.expr.is_none() { Ok(true) } else { self.boolean() }
    }

    pub(crate) fn boolean(&self) -> syn::Result<bool> {
        self.convert("`true` or `false`", |literal| match literal {
            Lit::Bool(flag) => Some(flag.value),
            _ => None,
        })
    }

    /// Reads a literal without a suffix and converts it with `read`, which returns `None` for an invalid one.
    pub(crate) fn convert<T>(&self, expected: &str, read: impl FnOnce(&Lit) -> Option<T>) -> syn::Result<T> {
        let literal = Some(self.literal(expected)?).filter(|literal| literal.suffix().is_empty());
        literal.and_then(read).ok_or_else(|| self.expected_error(expected))
    }

    /// Reads an integer within `range`. Any base and underscores are allowed.
    ///
    /// A type suffix is rejected, because it is redundant and may contradict the range.
    pub(crate) fn integer_in<T>(&self, range: RangeInclusive<T>) -> syn::Result<T>
    where
        T: Display + FromStr + PartialOrd,
    {
        let expected = format!("a whole number from {} to {}, without a suffix", range.start(), range.end());
        let number = match self.literal(&expected)? {
            Lit::Int(int) if int.suffix().is_empty() => int.base10_digits(),
            _ => return Err(self.expected_error(expected)),
        };
        match number.parse() {
            Ok(number) if range.contains(&number) => Ok(number),
            _ if number == "0" => Err(self.zero_error(expected)),
            _ => Err(self.expected_error(expected)),
        }
    }

    /// Reads a finite number above zero.
    pub(crate) fn positive_number(&self) -> syn::Result<f64> {
        let parse = |digits: &str| digits.parse().ok().filter(|n: &f64| n.is_finite() && *n > 0.0);
        self.convert("a number above 0 such as 2.0, without a suffix", |literal| match literal {
            Lit::Float(float) => parse(float.base10_digits()),
            Lit::Int(int) => parse(int.base10_digits()),
            _ => None,
        })
    }

    /// Reads a path. Qualified paths such as `<T>::A` are rejected.
    pub(crate) fn path(&self, expected: impl Display) -> syn::Result<&'a ExprPath> {
        match self.expr {
            Some(Expr::Path(path)) if path.attrs.is_empty() && path.qself.is_none() => Ok(path),
            _ => Err(self.expected_error(expected)),
        }
    }

    /// Reads the name of a field, or the index of a tuple field.
    pub(crate) fn member(&self) -> syn::Result<syn::Member> {
        let expected = "a field such as `customer`, or a tuple such as `(tenant, customer)`";
        syn::parse2(self.expr.to_token_stream()).map_err(|_| self.expected_error(expected))
    }

    /// Reads the tokens of a type.
    pub(crate) fn type_tokens(&self) -> syn::Result<proc_macro2::TokenStream> {
        self.expr.map(ToTokens::to_token_stream).ok_or_else(|| self.expected_error("a type such as `Quote`"))
    }

    /// Reads a non-empty array. Each element keeps the array's key.
    pub(crate) fn elements(&self, expected: impl Display) -> syn::Result<Vec<Value<'a>>> {
        match self.expr {
            Some(Expr::Array(ExprArray { attrs, elems, .. })) if attrs.is_empty() && !elems.is_empty() => {
                Ok(elems.iter().map(|element| Value::new(self.key, Some(element))).collect())
            }
            _ => Err(self.expected_error(expected)),
        }
    }

    /// Returns the parts of a non-empty tuple, or any other value as the only part.
    pub(crate) fn tuple_parts(&self) -> Vec<Value<'a>> {
        match self.expr {
            Some(Expr::Tuple(tuple)) if tuple.attrs.is_empty() && !tuple.elems.is_empty() => {
                tuple.elems.iter().map(|part| Value::new(self.key, Some(part))).collect()
            }
            _ => vec![*self],
        }
    }

    pub(crate) fn is_tuple(&self) -> bool {
        matches!(self.expr, Some(Expr::Tuple(_)))
    }

    pub(crate) fn is_list(&self) -> bool {
        matches!(self.expr, Some(Expr::Array(_)))
    }

    /// Reads a non-empty array like [`elements`](Self::elements), or any other value as an array of one.
    pub(crate) fn one_or_more(&self, expected: impl Display) -> syn::Result<Vec<Value<'a>>> {
        if self.is_list() { self.elements(expected) } else { Ok(vec![*self]) }
    }

    /// Reads a literal of any type.
    pub(crate) fn literal(&self, expected: impl Display) -> syn::Result<&'a Lit> {
        match self.expr {
            Some(Expr::Lit(ExprLit { attrs, lit })) if attrs.is_empty() => Ok(lit),
            _ => Err(self.expected_error(expected)),
        }
    }
}

/// Strips the invisible groups of `macro_rules!` fragments.
fn ungrouped(mut expr: &Expr) -> &Expr {
    while let Expr::Group(group) = expr {
        expr = &group.expr;
    }
    expr
}

/// Formats an expression for an error message. A long expression is "something else".
fn describe(expr: &Expr) -> String {
    const MAX_DISPLAY_CHARS: usize = 60;
    let text = match expr {
        // Token streams would print `-1` as `- 1`, and `A::B` as `A :: B`.
        Expr::Unary(ExprUnary { op: UnOp::Neg(_), expr, .. }) => format!("-{}", expr.to_token_stream()),
        Expr::Lit(literal) => literal.to_token_stream().to_string(),
        other => other.to_token_stream().to_string().replace(" :: ", "::"),
    };
    if text.chars().count() <= MAX_DISPLAY_CHARS { format!("`{text}`") } else { "something else".to_owned() }
}
