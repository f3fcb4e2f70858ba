//! Unpacks and decodes bodies, as other clients send them.

use std::{borrow::Cow, io::Read};

use flate2::read::{DeflateDecoder, MultiGzDecoder, ZlibDecoder};

use super::{MAX_BODY_BYTES, Message};
use crate::error::truncate_for_log;

const COMPRESSIONS: [&str; 5] = ["gzip", "x-gzip", "deflate", "zlib", "application/x-gzip"];

const CHARSETS: [&str; 11] = [
    "utf-8",
    "utf8",
    "us-ascii",
    "ascii",
    "utf-16",
    "utf16",
    "utf-16le",
    "utf-16be",
    "iso-8859-1",
    "latin1",
    "latin-1",
];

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
    let named = named.map(|name| name.trim_matches('"').to_owned());
    let words = Vec::from_iter(encodings(message).filter(|word| !COMPRESSIONS.contains(&word.as_str())));
    let (charsets, unknown): (Vec<_>, Vec<_>) =
        words.iter().partition(|word| CHARSETS.contains(&word.as_str()));
    let is_unknown = |name: &str| {
        let name = truncate_for_log(name);
        format!("its encoding {name:?} is unknown; use UTF-8, UTF-16, ISO-8859-1, gzip or deflate")
    };
    let not_utf16 = |_| "it is not UTF-16".to_owned();
    match (&*body, named.as_ref().or(charsets.first().copied()).map_or("utf-8", String::as_str)) {
        ([0xff, 0xfe, rest @ ..], _) | (rest, "utf-16le") => String::from_utf16le(rest).map_err(not_utf16),
        ([0xfe, 0xff, rest @ ..], _) | (rest, "utf-16be") => String::from_utf16be(rest).map_err(not_utf16),
        // JSON begins with an ASCII character.
        (bytes @ [_, 0, ..], "utf-16" | "utf16") => String::from_utf16le(bytes).map_err(not_utf16),
        (bytes, "utf-16" | "utf16") => String::from_utf16be(bytes).map_err(not_utf16),
        // Clients also put other words in these places, such as the content type.
        ([0xef, 0xbb, 0xbf, rest @ ..], _) | (rest, "utf-8" | "utf8" | "us-ascii" | "ascii") => {
            str::from_utf8(rest).map(str::to_owned).map_err(|error| match (rest, unknown.first()) {
                (_, Some(word)) => is_unknown(word),
                ([0x1f, 0x8b, ..], _) => "it looks like gzip, but has no `content-encoding`".to_owned(),
                _ => format!("it is not UTF-8 ({error})"),
            })
        }
        (bytes, "iso-8859-1" | "latin1" | "latin-1") => Ok(bytes.iter().copied().map(char::from).collect()),
        (bytes, name)
            if bytes.is_ascii()
                && ["windows-", "iso-8859-"].iter().any(|family| name.starts_with(family)) =>
        {
            Ok(bytes.iter().copied().map(char::from).collect())
        }
        (_, other) => Err(is_unknown(other)),
    }
}
