//! HTML that is escaped by construction. Markup comes only from string literals.

use std::fmt;

/// Formats markup like `format!`, and escapes each argument that isn't [`Html`]. Attribute values need quotes.
macro_rules! html {
    ($markup:literal $(, $argument:expr)* $(,)?) => {
        // `concat!` turns off captures such as `{name}`, which would skip the escaping.
        $crate::html::Html::from_markup(format_args!(concat!($markup) $(, $crate::html::ToHtml::to_html(&$argument))*))
    };
}

/// A piece of markup in which all text is escaped.
#[derive(Debug, Clone, Default)]
pub(crate) struct Html(String);

/// A value that can appear in markup.
pub(crate) trait ToHtml {
    fn to_html(&self) -> Html;
}

impl Html {
    /// Wraps markup unchanged. Only `html!` calls this function.
    pub(crate) fn from_markup(markup: fmt::Arguments<'_>) -> Self {
        Html(markup.to_string())
    }
}

/// Renders each item, and joins the results.
pub(crate) fn each<T>(items: impl IntoIterator<Item = T>, render: impl FnMut(T) -> Html) -> Html {
    Html(items.into_iter().map(render).map(|html| html.0).collect())
}

impl fmt::Display for Html {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl ToHtml for Html {
    fn to_html(&self) -> Html {
        self.clone()
    }
}

impl ToHtml for str {
    fn to_html(&self) -> Html {
        let mut escaped = String::with_capacity(self.len());
        for character in self.chars() {
            match character {
                '&' => escaped.push_str("&amp;"),
                '<' => escaped.push_str("&lt;"),
                '>' => escaped.push_str("&gt;"),
                '"' => escaped.push_str("&quot;"),
                '\'' => escaped.push_str("&#39;"),
                // These characters would reverse the text around them. In JSON, the escape has the same value.
                '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => {
                    escaped += &format!("\\u{:04x}", u32::from(character));
                }
                other => escaped.push(other),
            }
        }
        Html(escaped)
    }
}

impl ToHtml for String {
    fn to_html(&self) -> Html {
        self.as_str().to_html()
    }
}

impl ToHtml for u64 {
    fn to_html(&self) -> Html {
        Html(self.to_string())
    }
}

impl<T: ToHtml> ToHtml for Option<T> {
    fn to_html(&self) -> Html {
        self.as_ref().map(T::to_html).unwrap_or_default()
    }
}

impl<T: ToHtml + ?Sized> ToHtml for &T {
    fn to_html(&self) -> Html {
        (**self).to_html()
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn text_is_escaped_exactly_once() {
        let html = html!("<p>{}</p>", html!("<b>{}</b>", "<'&\">\u{202e}"));
        assert_eq!(html.to_string(), r"<p><b>&lt;&#39;&amp;&quot;&gt;\u202e</b></p>");
    }
}
