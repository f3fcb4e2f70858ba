//! Unpacks and decodes bodies, as other clients send them.

use std::{borrow::Cow, io::Read};

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
use flate2::read::{DeflateDecoder, MultiGzDecoder, ZlibDecoder};

use super::{MAX_BODY_BYTES, Message};
use crate::error::truncate_for_log;

const COMPRESSIONS: [&str; 5] = ["gzip", "x-gzip", "deflate", "zlib", "application/x-gzip"];

/// Returns the words of `content-encoding`, in which clients name a compression, a character set, or both. Celery
/// names the compression in a header.
fn encodings(message: &Message) -> impl Iterator<Item = String> {
    let lists = message.content_encoding.as_deref().into_iter().chain(message.header("compression"));
    let words = lists.flat_map(|list| list.split([',', ':'])).map(|word| word.trim().to_ascii_lowercase());
    words.filter(|word| !["", "identity", "binary", "8bit", "7bit", "none"].contains(&word.as_str()))
}

pub(crate) fn is_compressed(message: &Message) -> bool {
    encodings(message).any(|word| COMPRESSIONS.contains(&word.as_str()))
}

/// Returns the body without its gzip, zlib or deflate compression. The error names the cause.
pub(super) fn unpack(message: &Message) -> Result<Cow<'_, [u8]>, String> {
    let body = message.body();
    if !is_compressed(message) {
        return Ok(Cow::Borrowed(body));
    }
    let read = |decoder: &mut dyn Read| {
        let mut unpacked = Vec::new();
        decoder.take(MAX_BODY_BYTES as u64 + 1).read_to_end(&mut unpacked).map(|_| unpacked)
    };
    // Clients confuse the names of these formats.
    let unpacked = match body {
        [0x1f, 0x8b, ..] => read(&mut MultiGzDecoder::new(body)),
        _ => read(&mut ZlibDecoder::new(body)).or_else(|error| {
            let mut raw = DeflateDecoder::new(body);
            // Raw deflate has no checksum, so other bytes may begin like it.
            let is_whole =
                |unpacked: &Vec<u8>, used| unpacked.len() > MAX_BODY_BYTES || used == body.len() as u64;
            read(&mut raw).ok().filter(|unpacked| is_whole(unpacked, raw.total_in())).ok_or(error)
        }),
    };
    match unpacked {
        Ok(unpacked) if unpacked.len() > MAX_BODY_BYTES => {
            Err(format!("it unpacks to more than {MAX_BODY_BYTES} bytes"))
        }
        Ok(unpacked) => Ok(Cow::Owned(unpacked)),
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
    let words = encodings(message).filter(|word| !COMPRESSIONS.contains(&word.as_str()));
    // Clients also put other words in these places, such as the content type.
    let (charsets, unknown): (Vec<_>, Vec<_>) = words.partition(|word| charset_named(word, &body).is_some());
    let name =
        named.map(|name| name.trim_matches('"')).or(charsets.first().map(String::as_str)).unwrap_or("utf-8");
    let is_unknown = |name: &str| {
        let name = truncate_for_log(name);
        format!("its encoding {name:?} is unknown; use UTF-8, UTF-16, ISO-8859-1, gzip or deflate")
    };
    let charset = charset_named(name, &body).ok_or_else(|| is_unknown(name))?;
    // Clients put their system's character set into `content-encoding`, although their JSON library writes UTF-8.
    let is_mislabelled = named.is_none() && charset.is_ascii_compatible() && str::from_utf8(&body).is_ok();
    let (text, charset, is_malformed) = if is_mislabelled { UTF_8 } else { charset }.decode(&body);
    if !is_malformed {
        return Ok(text.into_owned());
    }
    Err(match (&*body, unknown.first()) {
        (_, Some(word)) => is_unknown(word),
        ([0x1f, 0x8b, ..], _) => "it looks like gzip, but has no `content-encoding`".to_owned(),
        _ => format!("it is not {}", charset.name()),
    })
}

/// Returns the character set of a label. The exceptions are those in which other clients differ from browsers.
fn charset_named(label: &str, body: &[u8]) -> Option<&'static Encoding> {
    match label {
        // As Windows-1252, UTF-8 under these labels would be garbled without an error.
        "us-ascii" | "ascii" => Some(UTF_8),
        "latin-1" => Some(WINDOWS_1252),
        // Without a mark, RFC 2781 and .NET use opposite byte orders. JSON begins with an ASCII character.
        "utf-16" | "utf16" => Some(if matches!(body, [_, 0, ..]) { UTF_16LE } else { UTF_16BE }),
        _ => Encoding::for_label_no_replacement(label.as_bytes()),
    }
}
