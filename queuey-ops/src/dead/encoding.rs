//! Reads text files.

use std::io::{self, BufRead, Read};

use encoding_rs_io::DecodeReaderBytesBuilder;

/// Removes a byte-order mark, and converts the text to UTF-8 if the mark is that of UTF-16. Other bytes stay unchanged.
pub fn as_utf8(reader: impl Read) -> impl Read {
    DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(reader)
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
    fn an_endless_line_is_refused() {
        let mut lines = lines(io::BufReader::new(b"short\r\n".chain(io::repeat(b'x'))), 1 << 20);
        assert_eq!(lines.next().unwrap().unwrap(), "short");
        assert_eq!(lines.next().unwrap().unwrap_err().to_string(), "it has more than 1 MiB");
    }
}
