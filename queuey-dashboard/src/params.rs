//! The parameters of a query string or a form.

use std::{collections::HashSet, fmt, str::FromStr};

use axum::http::Uri;
use url::form_urlencoded::{Serializer, parse};

use crate::failure::{Failure, Result};

/// Names and values in their order. `Display` percent-encodes them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Params(pub(crate) Vec<(String, String)>);

impl Params {
    pub(crate) fn parse(encoded: &str) -> Self {
        Params(parse(encoded.as_bytes()).into_owned().collect())
    }

    /// Parses a query string, without the empty fields that a form submits.
    pub(crate) fn of_query(uri: &Uri) -> Self {
        let mut params = Self::parse(uri.query().unwrap_or_default());
        params.0.retain(|(_, value)| !value.is_empty());
        params
    }

    /// Parses a form with `read`, and refuses the parameters that `read` hasn't taken.
    pub(crate) fn read<T>(form: &str, read: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let mut params = Self::parse(form);
        let values = read(&mut params)?;
        match params.0.first() {
            Some((name, _)) => Err(Failure::invalid(format!("the parameter `{name}` is unknown"))),
            None => Ok(values),
        }
    }

    /// Parses a form that has exactly one parameter.
    pub(crate) fn only<T: FromStr<Err: fmt::Display>>(form: &str, name: &str) -> Result<T> {
        Self::read(form, |params| params.require(name))
    }

    pub(crate) fn of_queue(queue: &str) -> Self {
        Self::default().with("queue", queue)
    }

    /// Returns the first value of `name`, or an empty string.
    pub(crate) fn get(&self, name: &str) -> &str {
        self.0.iter().find(|(own, _)| own == name).map_or("", |(_, value)| value)
    }

    /// Removes and parses the value of `name`. Returns `None` if the parameter is missing, and fails if it is
    /// repeated.
    pub(crate) fn take<T: FromStr<Err: fmt::Display>>(&mut self, name: &str) -> Result<Option<T>> {
        self.refuse_repeats(|own| own == name)?;
        let index = self.0.iter().position(|(own, _)| own == name);
        index.map(|index| parse_value(name, &self.0.remove(index).1)).transpose()
    }

    /// Removes and parses all values of `name`.
    pub(crate) fn take_all<T: FromStr<Err: fmt::Display>>(&mut self, name: &str) -> Result<Vec<T>> {
        self.0.extract_if(.., |(own, _)| own == name).map(|(_, value)| parse_value(name, &value)).collect()
    }

    /// Removes and parses a parameter that must be present.
    pub(crate) fn require<T: FromStr<Err: fmt::Display>>(&mut self, name: &str) -> Result<T> {
        self.take(name)?.ok_or_else(|| Failure::invalid(format!("the parameter `{name}` is missing")))
    }

    /// Fails if a name for which `is_single` returns `true` has several values.
    pub(crate) fn refuse_repeats(&self, is_single: impl Fn(&str) -> bool) -> Result<()> {
        let mut seen = HashSet::new();
        match self.0.iter().find(|(name, _)| is_single(name) && !seen.insert(name.as_str())) {
            Some((name, _)) => Err(Failure::invalid(format!("the parameter `{name}` is repeated"))),
            None => Ok(()),
        }
    }

    /// Returns a copy in which `value` replaces the value of `name`.
    pub(crate) fn replacing(&self, name: &str, value: &str) -> Self {
        self.without(name, self.get(name)).with(name, value)
    }

    /// Returns a copy that has this pair exactly once. An empty value is left out.
    pub(crate) fn with(&self, name: &str, value: &str) -> Self {
        let mut params = self.without(name, value);
        params.0.extend((!value.is_empty()).then(|| (name.to_owned(), value.to_owned())));
        params
    }

    /// Returns a copy without this pair.
    pub(crate) fn without(&self, name: &str, value: &str) -> Self {
        Params(self.0.iter().filter(|pair| pair.0 != name || pair.1 != value).cloned().collect())
    }
}

/// Refuses a query string, for a route that reads only its form.
pub(crate) fn refuse_query(uri: &Uri) -> Result<()> {
    match Params::parse(uri.query().unwrap_or_default()).0.first() {
        Some((name, _)) => Err(Failure::invalid(format!(
            "the parameter `{name}` is in the URL, but a change needs it in the form"
        ))),
        None => Ok(()),
    }
}

/// Parses the value of the parameter `name`.
pub(crate) fn parse_value<T: FromStr<Err: fmt::Display>>(name: &str, value: &str) -> Result<T> {
    value.parse().map_err(|error| Failure::invalid(format!("the value of `{name}` is invalid: {error}")))
}

impl maud::ToHtml for Params {
    fn append_html_to(&self, output: &mut maud::Output) {
        output.push(maud::display(self));
    }
}

impl fmt::Display for Params {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&Serializer::new(String::new()).extend_pairs(&self.0).finish())
    }
}
