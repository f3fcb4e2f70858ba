//! Messages with names and numbers for compile errors, because a constant can't call `format!`.

const MAX_TEXT_BYTES: usize = 512;

/// A text that is built at compile time.
#[derive(Debug)]
pub struct ConstText {
    bytes: [u8; MAX_TEXT_BYTES],
    len: usize,
}

impl ConstText {
    pub(crate) const EMPTY: Self = ConstText { bytes: [0; MAX_TEXT_BYTES], len: 0 };

    /// Returns the text.
    pub const fn as_str(&self) -> &str {
        match str::from_utf8(self.bytes.split_at(self.len).0) {
            Ok(text) => text,
            Err(_) => panic!("only whole texts and digits are appended"),
        }
    }

    pub(crate) const fn text(self, text: &str) -> Self {
        self.append(text.as_bytes())
    }

    pub(super) const fn number(self, number: u8) -> Self {
        let start = if number >= 10 { self.number(number / 10) } else { self };
        start.append(&[b'0' + number % 10])
    }

    /// Appends `bytes` if all of them fit, and otherwise leaves them out.
    const fn append(mut self, bytes: &[u8]) -> Self {
        let (_, free) = self.bytes.split_at_mut(self.len);
        if let Some((target, _)) = free.split_at_mut_checked(bytes.len()) {
            target.copy_from_slice(bytes);
            self.len += bytes.len();
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_number_is_written_and_an_oversized_part_is_left_out() {
        for number in 0..=u8::MAX {
            let text = ConstText::EMPTY.text("é").text(&"é".repeat(MAX_TEXT_BYTES)).number(number);
            assert_eq!(text.as_str(), format!("é{number}"));
        }
    }
}
