//! The routing key of an event: text with the names of fields in braces.

use syn::{Data, DeriveInput, Member, Type, ext::IdentExt};

use crate::value::Value;

/// A routing key such as `order.{region}.shipped`.
#[derive(Default)]
pub(super) struct Template {
    /// The key as a format string, with `{}` for each field.
    pub(super) format: String,
    /// The names between the braces, in order.
    pub(super) fields: Vec<String>,
    /// Length of the key without its fields.
    pub(super) fixed_bytes: usize,
}

impl Template {
    pub(super) fn read(value: &Value<'_>) -> syn::Result<Self> {
        let text =
            value.text("a routing key such as \"order.shipped\" or \"order.{region}.shipped\"", Some)?;
        Template::parse(&text).map_err(|mistake| syn::Error::new(value.span(), format!("`key`: {mistake}")))
    }

    fn parse(mut text: &str) -> Result<Self, &'static str> {
        let mut template = Template::default();
        while let Some(start) = text.find(['{', '}']) {
            let (fixed, rest) = text.split_at(start);
            template.push_fixed(fixed, fixed.len());
            if rest.starts_with("{{") || rest.starts_with("}}") {
                template.push_fixed(&rest[..2], 1);
                text = &rest[2..];
                continue;
            }
            let inside = rest.strip_prefix('{').ok_or("a `}` has no `{`: write `}}` for the character")?;
            let (field, after) = inside
                .split_once('}')
                .filter(|(field, _)| !field.contains('{'))
                .ok_or("a `{` has no `}`: close it, or write `{{` for the character")?;
            if field.is_empty() {
                return Err("`{}` names no field: put one between the braces, as in `{region}`");
            }
            template.format.push_str("{}");
            template.fields.push(field.to_owned());
            text = after;
        }
        template.push_fixed(text, text.len());
        Ok(template)
    }

    fn push_fixed(&mut self, escaped: &str, bytes: usize) {
        self.format.push_str(escaped);
        self.fixed_bytes += bytes;
    }
}

/// Returns the field that a template calls `name`, with its type. `None` if `item` is no struct with that field.
pub(super) fn find_field<'a>(item: &'a DeriveInput, name: &str) -> Option<(Member, &'a Type)> {
    let Data::Struct(data) = &item.data else { return None };
    let name = name.strip_prefix("r#").unwrap_or(name);
    let mut fields = data.fields.members().zip(data.fields.iter().map(|field| &field.ty));
    fields.find(|(member, _)| match member {
        Member::Named(ident) => ident.unraw() == name,
        Member::Unnamed(index) => index.index.to_string() == name,
    })
}
