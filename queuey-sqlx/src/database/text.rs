//! Texts and JSON that a database of any encoding can store. No I/O.

use std::fmt::Write;

use crate::Result;

/// Returns a text that every database accepts. PostgreSQL refuses a zero byte.
pub(crate) fn storable(text: &str, max_characters: usize) -> String {
    text.chars()
        .take(max_characters)
        .map(|character| if character == '\0' { ' ' } else { character })
        .collect()
}

/// Escapes each character of a JSON text that is not ASCII.
pub(crate) fn to_ascii(json: String) -> String {
    if json.is_ascii() {
        return json;
    }
    let mut ascii = String::with_capacity(json.len() * 2);
    for character in json.chars() {
        if character.is_ascii() {
            ascii.push(character);
            continue;
        }
        for unit in character.encode_utf16(&mut [0; 2]) {
            let _ = write!(ascii, "\\u{unit:04x}");
        }
    }
    ascii
}

/// Undoes [`to_ascii`].
pub(crate) fn from_ascii(mut ascii: &str) -> String {
    let unit = |text: &str| u16::from_str_radix(text.strip_prefix("\\u")?.get(..4)?, 16).ok();
    let mut json = String::with_capacity(ascii.len());
    while let Some(start) = ascii.find('\\') {
        json += &ascii[..start];
        ascii = &ascii[start..];
        let units = [0, 6].into_iter().map_while(|at| unit(ascii.get(at..)?));
        let decoded = char::decode_utf16(units).next().and_then(Result::ok).filter(|it| !it.is_ascii());
        let length = match decoded {
            Some(character) => {
                json.push(character);
                6 * character.len_utf16()
            }
            None => {
                let length = if ascii.starts_with("\\\\") { 2 } else { 1 };
                json += &ascii[..length];
                length
            }
        };
        ascii = &ascii[length..];
    }
    json + ascii
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_text_survives_as_ascii() {
        for text in ["", "5 € ä 🦀🦀", "\\u20ac \\€", "\0\n\"ß", "€\\"] {
            let json = serde_json::to_string(text).unwrap();
            let ascii = to_ascii(json.clone());
            assert!(ascii.is_ascii());
            assert_eq!(
                (serde_json::from_str::<String>(&ascii).unwrap().as_str(), from_ascii(&ascii)),
                (text, json)
            );
        }
        assert_eq!(from_ascii(r#""\ud800 \u12"#), r#""\ud800 \u12"#);
    }
}
