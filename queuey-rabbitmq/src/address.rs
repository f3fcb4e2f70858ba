//! The broker's address: `amqp://user:password@host:port/vhost?parameters`.

use std::{fmt, time::Duration};

use lapin::{
    tcp::{OwnedIdentity, OwnedTLSConfig},
    uri::{AMQPAuthority, AMQPQueryString, AMQPScheme, AMQPUri, AMQPUserInfo, SASLMechanism},
};
use percent_encoding::percent_decode_str;
use queuey_core::{
    Error, Result,
    backend::{CertificateFiles, trim_address},
};
use url::{Host, Url};

use crate::{credentials::Credentials, error::failure};

/// Description of the address format, appended to every parse error.
const FORMAT_HINT: &str = "it must look like `amqp://user:password@host:5672/vhost`, with special characters in user, password and virtual host percent-encoded (`@` is `%40`, `/` is `%2f`)";

/// Parsed broker address, including the login.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Address {
    tls: bool,
    user: String,
    password: String,
    host: String,
    port: u16,
    pub(crate) vhost: String,
    pub(crate) parameters: Parameters,
}

/// The settings after the `?`, with the names that RabbitMQ documents.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Parameters {
    pub(crate) heartbeat: Option<Duration>,
    pub(crate) connect_timeout: Option<Duration>,
    /// True if the client's certificate replaces user and password.
    pub(crate) is_external: bool,
    files: CertificateFiles,
}

impl fmt::Debug for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.display_host())
    }
}

impl Address {
    /// Parses an address.
    ///
    /// # Errors
    ///
    /// [`Error::InvalidAddress`], which never shows the address: it may hold a password.
    pub(crate) fn parse(text: &str) -> Result<Self> {
        let invalid = |why: &str| Error::InvalidAddress { why: format!("{why}; {FORMAT_HINT}") };
        let url =
            Url::parse(trim_address(text).map_err(invalid)?).map_err(|error| invalid(&error.to_string()))?;
        let address = Self::of(&url).map_err(invalid)?;
        if address.tls && !cfg!(any(feature = "rustls-no-provider", feature = "native-tls")) {
            let why =
                "`amqps://` needs the feature `rustls` or `native-tls`; the connection is never downgraded";
            return Err(Error::InvalidAddress { why: why.to_owned() });
        }
        Ok(address)
    }

    /// Decodes and validates the components, and fills in the defaults.
    fn of(url: &Url) -> Result<Self, &'static str> {
        let (tls, default_port) = match url.scheme() {
            "amqp" => (false, 5672),
            "amqps" => (true, 5671),
            _ => return Err("it must begin with `amqp://` or `amqps://`"),
        };
        if url.fragment().is_some() {
            return Err("`#` is not allowed unless encoded");
        }
        let (user, password) = match (url.username(), url.password()) {
            ("", None) => ("guest".to_owned(), "guest".to_owned()),
            (user, password) => (decode(user)?, decode(password.unwrap_or_default())?),
        };
        let host = match url.host().ok_or("its host is missing")? {
            Host::Ipv6(address) => address.to_string(),
            name => decode(&name.to_string())?,
        };
        let port = url.port().unwrap_or(default_port);
        if port == 0 {
            return Err("invalid port number");
        }
        Ok(Address {
            tls,
            user,
            password,
            host,
            port,
            vhost: vhost_of(url)?,
            parameters: Parameters::of(url)?,
        })
    }

    /// Returns `host:port` for errors and logs.
    pub(crate) fn display_host(&self) -> String {
        let host = if self.host.contains(':') { format!("[{}]", self.host) } else { self.host.clone() };
        format!("{host}:{}", self.port)
    }

    /// Returns the address with the login of `credentials`. `None` keeps the login.
    pub(crate) fn with_credentials(&self, credentials: Option<&Credentials>) -> Self {
        match credentials.cloned() {
            Some(Credentials { user, password, .. }) => Address { user, password, ..self.clone() },
            None => self.clone(),
        }
    }

    pub(crate) fn uses_tls(&self) -> bool {
        self.tls
    }

    /// Returns the address with the parameters of `main`, unless it has its own.
    pub(crate) fn or_parameters_of(self, main: &Address) -> Self {
        let inherits = self.parameters == Parameters::default() && self.tls == main.tls;
        if inherits { Address { parameters: main.parameters.clone(), ..self } } else { self }
    }

    /// Reads the files of the certificates, if the address names any.
    pub(crate) async fn read_tls_config(&self) -> Result<OwnedTLSConfig> {
        if self.parameters.files.is_empty() {
            return Ok(OwnedTLSConfig::default());
        }
        let files = self.parameters.files.clone();
        let read = tokio::task::spawn_blocking(move || files.read()).await;
        let read = read.unwrap_or_else(|error| Err(error.to_string())).map_err(failure)?;
        if cfg!(not(feature = "rustls-no-provider"))
            && let Some((_, key)) = &read.identity
        {
            require_pkcs8(key).map_err(failure)?;
        }
        let identity =
            read.identity.map(|(pem, key)| OwnedIdentity::PKCS8 { pem: pem.into(), key: key.into() });
        Ok(OwnedTLSConfig { identity, cert_chain: read.authority })
    }

    /// Returns the host and the port for name resolution.
    pub(crate) fn host_and_port(&self) -> (&str, u16) {
        (&self.host, self.port)
    }

    /// Converts the address to a lapin URI. `heartbeat` is in seconds.
    pub(crate) fn uri(&self, heartbeat: u16) -> AMQPUri {
        AMQPUri {
            scheme: if self.tls { AMQPScheme::AMQPS } else { AMQPScheme::AMQP },
            authority: AMQPAuthority {
                userinfo: AMQPUserInfo { username: self.user.clone(), password: self.password.clone() },
                host: self.host.clone(),
                port: self.port,
            },
            vhost: self.vhost.clone(),
            query: AMQPQueryString {
                heartbeat: Some(heartbeat),
                auth_mechanism: self.parameters.is_external.then_some(SASLMechanism::External),
                ..AMQPQueryString::default()
            },
        }
    }
}

/// Refuses the formats of keys that the system's TLS library can't read.
fn require_pkcs8(key: &str) -> Result<(), String> {
    let advice = "cannot use the `keyfile`: `native-tls` needs a key in PKCS#8; convert it with `openssl pkey -in old.key -out new.key`";
    if key.contains("-----BEGIN PRIVATE KEY-----") { Ok(()) } else { Err(advice.to_owned()) }
}

impl Parameters {
    fn of(url: &Url) -> Result<Self, &'static str> {
        const UNKNOWN: &str = "`?` is not allowed unless encoded, or before the parameters `heartbeat`, `connection_timeout`, `certfile`, `keyfile`, `cacertfile`, `verify=verify_peer` and `auth_mechanism=external`";
        let mut read = Parameters::default();
        // `query_pairs` would read the `+` of a path as a space.
        for parameter in url.query().unwrap_or_default().split('&').filter(|parameter| !parameter.is_empty())
        {
            let (name, value) = parameter.split_once('=').ok_or(UNKNOWN)?;
            let value = decode(value)?;
            let number = value.parse().ok().filter(|number| *number > 0);
            match (name, &*value.to_ascii_lowercase()) {
                ("heartbeat", _) => {
                    read.heartbeat = Some(Duration::from_secs(
                        number.ok_or("its `heartbeat` is not a number of seconds above zero")?,
                    ));
                }
                ("connection_timeout", _) => {
                    let millis = number
                        .ok_or("its `connection_timeout` is not a number of milliseconds above zero")?;
                    read.connect_timeout = Some(Duration::from_millis(millis));
                }
                ("auth_mechanism", "external") => read.is_external = true,
                ("auth_mechanism", "plain") | ("verify", "verify_peer") => {}
                _ if read.files.set(name, &value) => {}
                _ => return Err(UNKNOWN),
            }
        }
        if !read.files.is_empty() && url.scheme() != "amqps" {
            return Err("its certificates need `amqps://`");
        }
        if read.is_external && !read.files.has_identity() {
            return Err("`auth_mechanism=external` needs a `certfile`");
        }
        Ok(read)
    }
}

fn vhost_of(url: &Url) -> Result<String, &'static str> {
    let vhost = match url.path().strip_prefix('/') {
        // Celery writes the default virtual host as `//`.
        None | Some("/") => "/".to_owned(),
        // After a password with `/`, a part of the login would be the host and the port.
        Some(path) if path.contains(['/', '@']) => {
            return Err("`/` or `@` is not allowed in this position unless encoded");
        }
        Some(path) => decode(path)?,
    };
    if vhost.len() > u8::MAX.into() {
        return Err("its virtual host has more than 255 bytes");
    }
    Ok(vhost)
}

fn decode(text: &str) -> Result<String, &'static str> {
    percent_decode_str(text).decode_utf8().map(String::from).map_err(|_| "its percent-encoding is not UTF-8")
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn parse(text: &str) -> (String, String, String, u16, String) {
        let Address { user, password, host, port, vhost, .. } = Address::parse(text).expect(text);
        (user, password, host, port, vhost)
    }

    #[test]
    fn encoded_addresses_are_read() {
        let own = |user: &str, password: &str, host: &str, port, vhost: &str| {
            (user.to_owned(), password.to_owned(), host.to_owned(), port, vhost.to_owned())
        };
        let table = [
            ("amqp://localhost", own("guest", "guest", "localhost", 5672, "/")),
            ("amqp://localhost/", own("guest", "guest", "localhost", 5672, "")),
            ("amqp://u:p@h:1//", own("u", "p", "h", 1, "/")),
            ("amqp://h/v?heartbeat=30&", own("guest", "guest", "h", 5672, "v")),
            ("AMQP://h:1/%2f", own("guest", "guest", "h", 1, "/")),
            ("amqp://u@h/a%2Fb", own("u", "", "h", 5672, "a/b")),
            ("amqp://u:p@[::1]:7/%C3%BC", own("u", "p", "::1", 7, "ü")),
            ("amqp://u:p@[::1]", own("u", "p", "::1", 5672, "/")),
            (" amqp://h:1\n", own("guest", "guest", "h", 1, "/")),
            ("amqp://a%40b:p%40ss%23%2F%3A%25%24%3F%C3%A9@h", own("a@b", "p@ss#/:%$?é", "h", 5672, "/")),
            ("amqp://:token@h", own("", "token", "h", 5672, "/")),
            ("amqp://a@b:p@ss:é%@h/ü", own("a@b", "p@ss:é%", "h", 5672, "ü")),
        ];
        for (text, expected) in table {
            assert_eq!(parse(text), expected, "{text}");
        }
    }

    #[test]
    fn an_invalid_address_fails_with_a_hint_and_hides_the_secret() {
        for text in [
            "",
            "localhost",
            "http://secret@h",
            "amqp://",
            "amqp://u:p@secret#/:%$?é@h",
            "amqp://u:secret#@h",
            "amqp://u:secret/@h",
            "amqp://u:secret?@h",
            "amqp://u:1#secret@h",
            "amqp://u:1/secret@h",
            "amqp://u:1?secret@h",
            "amqp://u:p@secret/x@h",
            "amqp://u:secret%ff@h",
            "amqp:secret",
            "amqp://h/secret/b",
            "amqp://h:secret",
            "amqp://h:99999",
            "amqp://[secret]",
            "amqp://[::1",
            "amqp://h?heartbeat=secret",
            "amqp://h?secret=1",
            "amqp://h?heartbeat=0",
            "amqp://h?certfile=secret",
            "amqps://h?auth_mechanism=external",
            "amqps://h?verify=verify_none",
        ] {
            let error = Address::parse(text).expect_err(text).to_string();
            assert!(error.contains("percent-encoded") && !error.contains("secret"), "{text}: {error}");
        }
    }

    #[test]
    fn further_addresses_inherit_the_parameters_of_the_first() {
        let main = Address::parse("amqp://a/?heartbeat=5&connection_timeout=1500").expect("an address");
        let other = Address::parse("amqp://b").expect("an address").or_parameters_of(&main).parameters;
        assert_eq!(other.heartbeat, Some(Duration::from_secs(5)));
        assert_eq!(other.connect_timeout, Some(Duration::from_millis(1_500)));
    }

    #[test]
    fn the_path_of_a_certificate_keeps_its_plus() {
        let mut files = CertificateFiles::default();
        files.set("certfile", "/a+b c.pem");
        let read =
            Url::parse("amqps://h?certfile=/a+b%20c.pem").map(|url| Parameters::of(&url).map(|it| it.files));
        assert_eq!(read, Ok(Ok(files)));
    }

    #[test]
    fn an_invalid_port_is_refused() {
        for port in ["0", "+5672", "-1", "65536", "56 72", "0x10"] {
            for host in ["h", "[::1]"] {
                let error = Address::parse(&format!("amqp://{host}:{port}")).expect_err(port).to_string();
                assert!(error.contains("invalid port number"), "{host}:{port}: {error}");
            }
        }
        let error = Address::parse("amqp://[::1]5672").expect_err("taken").to_string();
        assert!(error.contains("invalid IPv6 address"), "{error}");
        assert_eq!(parse("amqp://h:05672").3, 5672);
    }

    #[test]
    fn debug_shows_host_and_port_only() {
        let address = Address::parse("amqp://user:secret@[::1]/vhost").expect("an address");
        assert_eq!(format!("{address:?}"), "[::1]:5672");
    }

    #[test]
    fn an_encrypted_address_has_its_own_port_or_is_refused() {
        let address = Address::parse("amqps://h");
        if cfg!(any(feature = "rustls-no-provider", feature = "native-tls")) {
            assert_eq!(address.expect("there is TLS").display_host(), "h:5671");
        } else {
            let error = address.expect_err("there is no TLS").to_string();
            assert!(error.contains("never downgraded"), "{error}");
        }
    }

    proptest! {
        #[test]
        fn no_text_makes_it_panic(text in "(amqp://)?.{0,60}") {
            let _ = Address::parse(&text);
        }

        #[test]
        fn every_login_survives_its_encoding(user in ".{1,20}", password in ".{0,20}") {
            let encode = |text: &str| text.bytes().map(|byte| format!("%{byte:02x}")).collect::<String>();
            let address = Address::parse(&format!("amqp://{}:{}@h", encode(&user), encode(&password)));
            let address = address.expect("an address");
            prop_assert_eq!((address.user, address.password), (user, password));
        }
    }

    #[test]
    fn a_key_that_native_tls_refuses_gets_the_command_that_converts_it() {
        assert_eq!(require_pkcs8("-----END CERTIFICATE-----\n-----BEGIN PRIVATE KEY-----\n"), Ok(()));
        assert!(require_pkcs8("-----BEGIN RSA PRIVATE KEY-----\n").unwrap_err().contains("openssl pkey"));
    }
}
