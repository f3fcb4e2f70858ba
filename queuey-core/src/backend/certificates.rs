//! The files of a TLS connection, as the parameters of an address name them.

use std::path::{Path, PathBuf};

/// PEM files for TLS. They are read for each connect, so that a renewed certificate needs no restart.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CertificateFiles {
    certificate: Option<PathBuf>,
    key: Option<PathBuf>,
    authority: Option<PathBuf>,
}

/// The whole contents of [`CertificateFiles`], from which the TLS library selects its blocks.
#[derive(Default)]
#[non_exhaustive]
pub struct Certificates {
    /// The client's chain of certificates, and its private key.
    pub identity: Option<(String, String)>,
    /// Authorities to trust besides those of the system.
    pub authority: Option<String>,
}

impl CertificateFiles {
    /// Takes the parameter `certfile`, `keyfile` or `cacertfile`. Returns `false` for any other name.
    pub fn set(&mut self, parameter: &str, path: &str) -> bool {
        let file = match parameter {
            "certfile" => &mut self.certificate,
            "keyfile" => &mut self.key,
            "cacertfile" => &mut self.authority,
            _ => return false,
        };
        *file = Some(path.into());
        true
    }

    /// Returns `true` if no file is named.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns `true` if the client has a certificate.
    pub fn has_identity(&self) -> bool {
        self.certificate.is_some()
    }

    /// Reads the files, which blocks. Without a `keyfile`, the key is in the `certfile`.
    ///
    /// # Errors
    ///
    /// A message that names the file and the problem.
    pub fn read(&self) -> Result<Certificates, String> {
        let identity = match (&self.certificate, &self.key) {
            (Some(certificate), key) => Some((
                read_pem("certfile", certificate, "CERTIFICATE")?,
                read_pem("keyfile", key.as_ref().unwrap_or(certificate), "PRIVATE KEY")?,
            )),
            (None, Some(_)) => return Err("`keyfile` needs a `certfile`".to_owned()),
            (None, None) => None,
        };
        let authority = self.authority.as_ref().map(|path| read_pem("cacertfile", path, "CERTIFICATE"));
        Ok(Certificates { identity, authority: authority.transpose()? })
    }
}

impl std::fmt::Debug for Certificates {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Certificates").finish_non_exhaustive()
    }
}

fn read_pem(parameter: &str, path: &Path, label: &str) -> Result<String, String> {
    let unusable = |why: String| format!("cannot use the `{parameter}` {}: {why}", path.display());
    let bytes = std::fs::read(path).map_err(|error| unusable(error.to_string()))?;
    // rustls skips a block after a byte-order mark, or after a joined file that lacks its last line break.
    let text = String::from_utf8_lossy(&bytes).replace("-----BEGIN ", "\n-----BEGIN ");
    require_block(&text, label).map_err(unusable)?;
    Ok(text)
}

/// Fails unless a block has a label that ends in `label`, because the TLS libraries would ignore such a file, or not name it.
fn require_block(text: &str, label: &str) -> Result<(), String> {
    if !text.contains(&format!("{label}-----")) {
        return Err(format!("it has no line `-----BEGIN {label}-----`; convert it to PEM"));
    }
    if label == "PRIVATE KEY" && text.contains("ENCRYPTED") {
        return Err("its key has a password; remove that with `openssl pkey`".to_owned());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const CERTIFICATE: &str = "-----BEGIN CERTIFICATE-----\nQQ==\n-----END CERTIFICATE-----\n";
    const KEY: &str = "-----BEGIN EC PRIVATE KEY-----\nQg==\n-----END EC PRIVATE KEY-----\n";

    #[test]
    fn the_error_names_the_cause() {
        for (text, cause) in [
            (CERTIFICATE, "has no line `-----BEGIN PRIVATE KEY-----`"),
            (&KEY.replace("EC", "ENCRYPTED"), "has a password"),
        ] {
            let error = require_block(text, "PRIVATE KEY").unwrap_err();
            assert!(error.contains(cause), "{error}");
        }
    }
}
