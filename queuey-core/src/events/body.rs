//! Unpacks and decodes bodies, as other clients send them.

use std::{borrow::Cow, io::Read};

use flate2::read::{MultiGzDecoder, ZlibDecoder};

use super::Message;
use crate::error::truncate_for_log;

/// Maximum size of a body, before and after unpacking: 8 MiB.
pub const MAX_BODY_BYTES: usize = 8 * 1024 * 1024;

const COMPRESSIONS: [&str; 5] = ["gzip", "x-gzip", "deflate", "zlib", "application/x-gzip"];

/// Returns the words of `content-encoding`, in which clients name a compression, a character set, or both. Celery
/// names the compression in a header.
fn encodings(message: &Message) -> impl Iterator<Item = String> {
    let lists = message.content_encoding.as_deref().into_iter().chain(message.header("compression"));
    let words = lists.flat_map(|list| list.split([',', ':'])).map(|word| word.trim().to_ascii_lowercase());
    words.filter(|word| !["", "identity", "binary", "8bit", "7bit", "none"].contains(&word.as_str()))
}

/// Returns the body without its gzip or zlib compression. The error names the cause.
pub(super) fn unpack(message: &Message) -> Result<Cow<'_, [u8]>, String> {
    let body = message.body();
    if !encodings(message).any(|word| COMPRESSIONS.contains(&word.as_str())) {
        return Ok(Cow::Borrowed(body));
    }
    // Clients confuse the names of both formats.
    let decoder: Box<dyn Read> = match body {
        [0x1f, 0x8b, ..] => Box::new(MultiGzDecoder::new(body)),
        _ => Box::new(ZlibDecoder::new(body)),
    };
    let mut unpacked = Vec::new();
    match decoder.take(MAX_BODY_BYTES as u64 + 1).read_to_end(&mut unpacked) {
        Ok(size) if size > MAX_BODY_BYTES => Err(format!("it unpacks to more than {MAX_BODY_BYTES} bytes")),
        Ok(_) => Ok(Cow::Owned(unpacked)),
        Err(error) => Err(format!("it is marked as compressed, but is neither gzip nor zlib ({error})")),
    }
}

/// Returns a copy of a message with its unpacked `body`, and without the names of compressions.
pub(super) fn without_compression(message: &Message, body: Vec<u8>) -> Message {
    let content_encoding = encodings(message).find(|word| !COMPRESSIONS.contains(&word.as_str()));
    let mut copy = Message { body, content_encoding, ..message.clone() };
    copy.headers.remove("compression");
    copy
}

impl Message {
    /// Returns the body as text, according to its compression, its byte order mark and its `charset`.
    ///
    /// # Errors
    ///
    /// A description of the reason for which the body is no text.
    pub fn text(&self) -> Result<String, String> {
        text(self)
    }

    /// Parses the [text](Self::text) of the body as JSON.
    ///
    /// Integers above 2^53 stay exact if the field's type holds them.
    ///
    /// # Errors
    ///
    /// Fails if the body is no text, or doesn't fit `T`.
    pub fn json<T: serde::de::DeserializeOwned>(&self) -> Result<T, crate::BoxError> {
        Ok(serde_json::from_str(&text(self)?)?)
    }
}

/// Returns the text of a message, without a byte order mark. The error names the cause.
pub(super) fn text(message: &Message) -> Result<String, String> {
    let body = unpack(message)?;
    let content_type = message.content_type.as_deref().unwrap_or_default().to_ascii_lowercase();
    let named = content_type.split(';').find_map(|part| part.trim().strip_prefix("charset="));
    let charset = named.map(|name| name.trim_matches('"').to_owned());
    let charset = charset.or_else(|| encodings(message).find(|word| !COMPRESSIONS.contains(&word.as_str())));
    match (&*body, charset.as_deref().unwrap_or("utf-8")) {
        ([0xff, 0xfe, rest @ ..], _) | (rest, "utf-16le") => utf16(rest, u16::from_le_bytes),
        ([0xfe, 0xff, rest @ ..], _) | (rest, "utf-16be") => utf16(rest, u16::from_be_bytes),
        ([0xef, 0xbb, 0xbf, rest @ ..], _) | (rest, "utf-8" | "utf8" | "us-ascii" | "ascii") => {
            str::from_utf8(rest).map(str::to_owned).map_err(|error| match rest {
                [0x1f, 0x8b, ..] => "it looks like gzip, but has no `content-encoding`".to_owned(),
                _ => format!("it is not UTF-8 ({error})"),
            })
        }
        (bytes, "iso-8859-1" | "latin1" | "latin-1") => Ok(bytes.iter().copied().map(char::from).collect()),
        (_, other) => Err(format!(
            "its encoding {:?} is unknown; use UTF-8, UTF-16, ISO-8859-1, gzip or deflate",
            truncate_for_log(other)
        )),
    }
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, String> {
    let pairs = bytes.chunks_exact(2);
    let is_whole = pairs.remainder().is_empty();
    let units: Vec<u16> = pairs.map(|pair| unit([pair[0], pair[1]])).collect();
    String::from_utf16(&units).ok().filter(|_| is_whole).ok_or_else(|| "it is not UTF-16".to_owned())
}
