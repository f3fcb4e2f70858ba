//! Rates: `"100/s"`.

use syn::Lit;

use crate::value::Value;

/// A rate limit of `count` jobs per `unit`, which is `s`, `m` or `h`.
pub(crate) struct Rate {
    pub(crate) count: u32,
    pub(crate) unit: char,
}

/// Reads a rate of at least 1 per second, minute or hour.
pub(crate) fn read(value: &Value<'_>) -> syn::Result<Rate> {
    const EXPECTED: &str = "a rate such as \"100/s\", \"100/m\" or \"10/h\"";
    match value.literal(EXPECTED)? {
        Lit::Str(text) if text.suffix().is_empty() => {
            parse(&text.value()).ok_or_else(|| value.expected_error(EXPECTED))
        }
        _ => Err(value.expected_error(EXPECTED)),
    }
}

fn parse(text: &str) -> Option<Rate> {
    let (count, unit) = text.split_once('/')?;
    let unit = match unit.trim() {
        "s" => 's',
        "m" | "min" => 'm',
        "h" => 'h',
        _ => return None,
    };
    count.trim().parse().ok().filter(|count| *count > 0).map(|count| Rate { count, unit })
}
