//! Compile-time removal of `r#` from the paths of handlers and job types.

/// A path of at most `N` bytes, without the `r#` of raw identifiers.
#[derive(Debug)]
pub struct Unraw<const N: usize> {
    bytes: [u8; N],
    len: usize,
}

impl<const N: usize> Unraw<N> {
    /// Copies `path` and removes each `r#`. In a path, only raw identifiers contain `#`.
    pub const fn of(path: &str) -> Self {
        let from = path.as_bytes();
        let mut bytes = [0; N];
        let mut len = 0;
        let mut at = 0;
        while at < from.len() {
            if from[at] == b'r' && at + 1 < from.len() && from[at + 1] == b'#' {
                at += 2;
            } else {
                bytes[len] = from[at];
                len += 1;
                at += 1;
            }
        }
        Unraw { bytes, len }
    }

    /// Returns the path without `r#`.
    pub const fn as_str(&self) -> &str {
        match str::from_utf8(self.bytes.split_at(self.len).0) {
            Ok(path) => path,
            Err(_) => panic!("a path is still UTF-8 after removing ASCII characters"),
        }
    }
}

/// Expands to the path of `$ident` in the calling module.
#[doc(hidden)]
#[macro_export]
macro_rules! __path {
    ($ident:literal) => {{
        const PATH: &$crate::__private::str =
            $crate::__private::concat!($crate::__private::module_path!(), "::", $ident);
        const UNRAW: $crate::__private::Unraw<{ PATH.len() }> = $crate::__private::Unraw::of(PATH);
        UNRAW.as_str()
    }};
}

#[cfg(test)]
mod tests {
    use super::Unraw;

    #[test]
    fn the_raw_prefix_is_removed_from_every_segment() {
        for (path, clean) in [
            ("r#crate_a::r#match::r#type", "crate_a::match::type"),
            ("a::br::r", "a::br::r"),
            ("größe::r#für", "größe::für"),
            ("", ""),
        ] {
            assert_eq!(Unraw::<32>::of(path).as_str(), clean);
        }
    }
}
