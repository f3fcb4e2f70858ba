//! Translates the documented TLS parameters of a database's URL into those of sqlx. Refuses all others, because sqlx would
//! ignore them, and might connect in plain text.

use std::env;

use url::{Url, form_urlencoded};

use crate::database::dialect::Dialect;

/// The protection of a connection, from the weakest to the strongest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Protection {
    Disabled,
    Optional,
    Encrypted,
    KnownAuthority,
    KnownHost,
}

/// The meaning of one parameter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Meaning {
    /// The parameter doesn't concern TLS, or sqlx follows it.
    Unchanged,
    Mode(Protection),
    /// The connection needs at least this protection.
    Demand(Protection),
    /// The parameter names the file of an authority.
    Authority,
}

/// The TLS settings of an address.
struct Settings {
    dialect: Dialect,
    mode: Option<Protection>,
    demand: Protection,
    has_authority: bool,
}

/// Returns the URL with which sqlx gets the TLS that an address demands, or fails to connect.
///
/// # Errors
///
/// A sentence that names the parameter which sqlx can't follow. It repeats no value.
#[doc(hidden)]
pub fn with_demanded_tls(address: &str) -> Result<String, String> {
    translate(address, |name| env::var(name).ok())
}

fn translate(address: &str, variable: impl Fn(&str) -> Option<String>) -> Result<String, String> {
    // sqlx reports a malformed URL.
    let Ok(mut url) = Url::parse(address) else { return Ok(address.to_owned()) };
    let dialect = match url.scheme() {
        "postgres" | "postgresql" => Dialect::Postgres,
        "mysql" | "mariadb" => Dialect::MySql,
        _ => return Ok(address.to_owned()),
    };
    let mut settings = Settings { dialect, mode: None, demand: Protection::Disabled, has_authority: false };
    let mut kept = Vec::new();
    for parameter in url.query().unwrap_or_default().split('&').filter(|text| !text.is_empty()) {
        if settings.add(parameter)? {
            kept.push(parameter.to_owned());
        }
    }
    if settings.mode == Some(Protection::Disabled) && settings.demand >= Protection::Encrypted {
        return Err(
            "the database's URL both disables TLS and demands it: remove one of its parameters".to_owned()
        );
    }
    if dialect == Dialect::Postgres {
        settings.mode = settings.mode.or_else(|| mode_named(&variable("PGSSLMODE")?));
        settings.has_authority |= variable("PGSSLROOTCERT").is_some();
    }
    kept.extend(settings.demanded_mode().map(|mode| format!("sslmode={mode}")));
    url.set_query(Some(kept.join("&")).filter(|query| !query.is_empty()).as_deref());
    Ok(url.into())
}

impl Settings {
    /// Notes a parameter. Returns `true` if sqlx gets it too.
    fn add(&mut self, parameter: &str) -> Result<bool, String> {
        let (name, value) = form_urlencoded::parse(parameter.as_bytes()).next().unwrap_or_default();
        let Some(meaning) = meaning_of(self.dialect, &name, &value) else {
            return Err(format!(
                "the TLS parameter `{}` of the database's URL is not supported with this value: use `sslmode` with a value from \
                 docs/operating/database.md",
                name.escape_debug()
            ));
        };
        Ok(match meaning {
            Meaning::Unchanged => true,
            Meaning::Mode(mode) => {
                self.mode = Some(mode);
                mode <= Protection::Optional
            }
            Meaning::Demand(demand) => {
                self.demand = self.demand.max(demand);
                false
            }
            Meaning::Authority => {
                self.has_authority = true;
                true
            }
        })
    }

    /// Returns the value of `sslmode`, or `None` if the address allows plain text.
    fn demanded_mode(&self) -> Option<&'static str> {
        let is_postgres = self.dialect == Dialect::Postgres;
        let mut protection = self.demand.max(self.mode.unwrap_or(Protection::Optional));
        // The servers' own clients check a given authority in these cases.
        let checks_authority =
            if is_postgres { protection >= Protection::Encrypted } else { self.mode.is_none() };
        if self.has_authority && checks_authority {
            protection = protection.max(Protection::KnownAuthority);
        }
        let (on_postgres, on_mysql) = match protection {
            Protection::Disabled | Protection::Optional => return None,
            Protection::Encrypted => ("require", "required"),
            Protection::KnownAuthority => ("verify-ca", "verify_ca"),
            Protection::KnownHost => ("verify-full", "verify_identity"),
        };
        Some(if is_postgres { on_postgres } else { on_mysql })
    }
}

/// Returns `None` if a parameter concerns TLS, and neither sqlx nor the manual has it.
fn meaning_of(dialect: Dialect, name: &str, value: &str) -> Option<Meaning> {
    use Dialect::{MySql, Postgres};
    Some(match (dialect, name, value) {
        (_, "sslmode" | "ssl-mode", _) => Meaning::Mode(mode_named(value)?),
        (_, "ssl", "true") => Meaning::Demand(Protection::Encrypted),
        // sqlx has no channel binding. A checked host keeps out the same attacker.
        (Postgres, "channel_binding", "require")
        | (Postgres, "sslrootcert", "system")
        | (MySql, "require_ssl", "true")
        | (MySql, "ssl", r#"{"rejectUnauthorized":true}"#) => Meaning::Demand(Protection::KnownHost),
        (_, _, "") if concerns_tls(name) => return None,
        (Postgres, "sslrootcert" | "ssl-root-cert" | "ssl-ca", _) | (MySql, "sslca" | "ssl-ca", _) => {
            Meaning::Authority
        }
        (_, "sslcert" | "ssl-cert" | "sslkey" | "ssl-key", _) | (MySql, "tls-sni-servername", _) => {
            Meaning::Unchanged
        }
        _ if concerns_tls(name) => return None,
        _ => Meaning::Unchanged,
    })
}

fn concerns_tls(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    // sqlx passes `options[…]` on to the server.
    !name.starts_with("options[")
        && ["ssl", "tls", "cert", "verify", "binding"].iter().any(|word| name.contains(word))
}

fn mode_named(name: &str) -> Option<Protection> {
    Some(match &*name.to_ascii_lowercase() {
        "disable" | "disabled" => Protection::Disabled,
        "allow" | "prefer" | "preferred" => Protection::Optional,
        "require" | "required" => Protection::Encrypted,
        "verify-ca" | "verify_ca" => Protection::KnownAuthority,
        "verify-full" | "verify_identity" => Protection::KnownHost,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_never_checked_less_than_it_demands() {
        for (scheme, parameters, translated) in [
            ("postgres", "", ""),
            (
                "postgres",
                "?options[search_path]=a%20b&sslmode=allow",
                "?options[search_path]=a%20b&sslmode=allow",
            ),
            ("postgres", "?ssl=true", "?sslmode=require"),
            ("postgres", "?sslrootcert=ca.crt", "?sslrootcert=ca.crt"),
            ("postgres", "?sslmode=require&sslrootcert=ca.crt", "?sslrootcert=ca.crt&sslmode=verify-ca"),
            ("postgres", "?ssl-mode=REQUIRE&ssl-root-cert=ca.crt", "?ssl-root-cert=ca.crt&sslmode=verify-ca"),
            ("postgres", "?sslmode=verify-full&ssl=true", "?sslmode=verify-full"),
            ("postgresql", "?sslmode=verify-full&sslrootcert=system", "?sslmode=verify-full"),
            ("postgres", "?sslmode=require&channel_binding=require", "?sslmode=verify-full"),
            ("mysql", "?require_ssl=true", "?sslmode=verify_identity"),
            ("mariadb", "?ssl-ca=ca.crt", "?ssl-ca=ca.crt&sslmode=verify_ca"),
            ("mysql", "?ssl-ca=ca.crt&ssl-mode=REQUIRED", "?ssl-ca=ca.crt&sslmode=required"),
            ("mysql", "?ssl-mode=verify_identity", "?sslmode=verify_identity"),
            ("mysql", "?ssl=true", "?sslmode=required"),
            ("mysql", r#"?ssl={"rejectUnauthorized":true}"#, "?sslmode=verify_identity"),
            ("mysql", "?ssl=%7B%22rejectUnauthorized%22%3Atrue%7D", "?sslmode=verify_identity"),
            (
                "mysql",
                "?ssl-cert=a&sslkey=b&tls-sni-servername=c",
                "?ssl-cert=a&sslkey=b&tls-sni-servername=c",
            ),
        ] {
            let address = |query| format!("{scheme}://app:p%3Fw@host/shop{query}");
            assert_eq!(translate(&address(parameters), |_| None), Ok(address(translated)));
        }
    }

    #[test]
    fn each_other_tls_parameter_is_refused() {
        for address in [
            "postgres://host?ssl=1",
            "postgres://host?sslmode=no-verify",
            "postgres://host?sslrootcert=",
            "postgres://host?sslca=ca.crt",
            "postgres://host?require_ssl=true",
            "postgres://host?channelBinding=require",
            "mysql://host?sslrootcert=ca.crt",
            "mysql://host?sslMode=REQUIRED",
            "mysql://host?ssl_mode=required",
            "mysql://host?useSSL=true",
            "mysql://host?tls=true",
            "mysql://host?verify_identity=true",
            "mysql://host?serverCertificate=ca.crt",
        ] {
            assert!(
                translate(address, |_| None).is_err_and(|why| why.contains("TLS parameter")),
                "{address}"
            );
        }
    }

    #[test]
    fn the_variables_of_postgres_count_too() {
        let variable = |name: &str| Some(if name == "PGSSLMODE" { "require" } else { "ca.crt" }.to_owned());
        assert_eq!(translate("postgres://host", variable).unwrap(), "postgres://host?sslmode=verify-ca");
        assert_eq!(translate("mysql://host", variable).unwrap(), "mysql://host");
    }

    #[test]
    fn a_refusal_names_the_cause_and_no_value() {
        for (parameters, cause) in [
            ("sslpassword=secret", "`sslpassword`"),
            ("tls_skip_verify=false", "`tls_skip_verify`"),
            ("sslmode=secret", "`sslmode`"),
            ("sslmode=disable&ssl=true", "both"),
            ("sslmode=disable&channel_binding=require", "both"),
            (r#"ssl={"rejectUnauthorized":true,"ca":"secret"}"#, "`ssl`"),
            ("ssl", "`ssl`"),
            ("sslcertmode=require", "`sslcertmode`"),
            ("sslfactory=com.secret.PinningFactory", "`sslfactory`"),
        ] {
            let refusal = translate(&format!("postgres://host?{parameters}"), |_| None).unwrap_err();
            assert!(refusal.contains(cause) && !refusal.contains("secret"), "{refusal}");
        }
    }
}
