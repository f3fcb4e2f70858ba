//! Detects text files that are not plain UTF-8.

use std::io::{self, BufRead, Read};

/// Editors and shells on Windows put this mark before a text in UTF-8.
const BYTE_ORDER_MARK: char = '\u{feff}';

/// Detects UTF-16, gzip or zstd from the `first` bytes of a file, and returns an error message with advice.
/// Returns `None` for any other content.
pub fn other_format(first: &[u8]) -> Option<&'static str> {
    match first {
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [0, _, ..] | [_, 0, ..] => {
            Some("it is UTF-16, as `>` writes it in Windows PowerShell: save it as UTF-8")
        }
        [0x1f, 0x8b, ..] => Some("it is compressed with gzip: unpack it first"),
        [0x28, 0xb5, 0x2f, 0xfd, ..] => Some("it is compressed with zstd: unpack it first"),
        _ => None,
    }
}

/// Removes the byte-order mark before a text.
pub fn without_mark(text: &str) -> &str {
    text.trim_start_matches(BYTE_ORDER_MARK)
}

/// Reads lines like [`BufRead::lines`], but fails for one of `max_bytes` or more before it can fill the memory.
pub(crate) fn lines(mut reader: impl BufRead, max_bytes: u64) -> impl Iterator<Item = io::Result<String>> {
    std::iter::from_fn(move || {
        let mut limited = reader.by_ref().take(max_bytes);
        let line = limited.by_ref().lines().next()?;
        let too_long = || io::Error::other(format!("it has more than {} MiB", max_bytes >> 20));
        Some(if limited.limit() == 0 { Err(too_long()) } else { line })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn utf_16_and_compressed_files_are_detected() {
        for text in ["", "{", "{\"v\":1}", "\u{feff}{}", "é"] {
            assert_eq!(other_format(text.as_bytes()), None, "{text}");
        }
        for (bytes, name) in [
            (&b"\xff\xfe{\0"[..], "UTF-16"),
            (b"\xfe\xff\0{", "UTF-16"),
            (b"{\0\"\0", "UTF-16"),
            (b"\x1f\x8b\x08", "gzip"),
            (b"\x28\xb5\x2f\xfd\0", "zstd"),
        ] {
            assert!(other_format(bytes).unwrap().contains(name), "{bytes:?}");
        }
    }

    #[test]
    fn an_endless_line_is_refused() {
        let mut lines = lines(io::BufReader::new(b"short\r\n".chain(io::repeat(b'x'))), 1 << 20);
        assert_eq!(lines.next().unwrap().unwrap(), "short");
        assert_eq!(lines.next().unwrap().unwrap_err().to_string(), "it has more than 1 MiB");
    }
}
