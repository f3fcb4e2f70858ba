//! Translates the TLS parameters of a database's URL into those of sqlx, which ignores all others.

use std::{collections::BTreeMap, env};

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
    /// The parameter asks for nothing that sqlx lacks.
    Ignored,
    Mode(Protection),
    /// The connection needs at least this protection.
    Demand(Protection),
    /// An encrypted connection needs at least this protection.
    Check(Protection),
    /// The parameter names the file of an authority.
    Authority,
    /// The parameter names the client's certificate or key. sqlx knows it by this name.
    ClientFile(&'static str),
}

/// The TLS settings of an address.
struct Settings {
    dialect: Dialect,
    mode: Option<Protection>,
    demand: Protection,
    check: Protection,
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
    let mut settings = Settings {
        dialect,
        mode: None,
        demand: Protection::Disabled,
        check: Protection::Disabled,
        has_authority: false,
    };
    let mut kept = Vec::new();
    for parameter in url.query().unwrap_or_default().split('&').filter(|text| !text.is_empty()) {
        kept.extend(settings.add(parameter, &url)?);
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
    /// Notes a parameter of `url`, and returns the text that sqlx gets in its place, if any.
    fn add(&mut self, parameter: &str, url: &Url) -> Result<Option<String>, String> {
        let (name, value) = form_urlencoded::parse(parameter.as_bytes()).next().unwrap_or_default();
        let Some(meaning) = meaning_of(&simplify(&name), &simplify(&value), self.dialect) else {
            return Err(format!(
                "the TLS parameter `{}` of the database's URL is not supported with this value: use `sslmode`",
                name.escape_debug()
            ));
        };
        let renamed = |name| Some(format!("{name}={}", parameter.split_once('=').unwrap_or_default().1));
        Ok(match meaning {
            Meaning::Unchanged => Some(parameter.to_owned()),
            Meaning::Ignored => None,
            Meaning::Mode(mode) => {
                self.mode = Some(mode);
                let is_for_sqlx = mode <= Protection::Optional && matches!(&*name, "sslmode" | "ssl-mode");
                is_for_sqlx.then(|| parameter.to_owned())
            }
            Meaning::Demand(demand) => {
                self.demand = self.demand.max(demand.min(strongest_check(url)));
                None
            }
            Meaning::Check(check) => {
                self.check = self.check.max(check);
                None
            }
            Meaning::Authority => {
                self.has_authority = true;
                renamed("ssl-ca")
            }
            Meaning::ClientFile(name) => renamed(name),
        })
    }

    /// Returns the value of `sslmode`, or `None` if the address allows plain text.
    fn demanded_mode(&self) -> Option<&'static str> {
        let is_postgres = self.dialect == Dialect::Postgres;
        let mut protection = self.demand.max(self.mode.unwrap_or(Protection::Optional));
        if protection >= Protection::Encrypted {
            protection = protection.max(self.check);
        }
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

/// Takes a [simplified](simplify) parameter. Returns `None` if it concerns TLS, and is unknown.
fn meaning_of(name: &str, value: &str, dialect: Dialect) -> Option<Meaning> {
    let concerns_tls = name.contains("ssl") || name.contains("tls") || name == "channelbinding";
    let is_switch = matches!(name, "ssl" | "tls" | "usessl" | "requiressl" | "channelbinding");
    let is_off =
        matches!(value, "false" | "0" | "off" | "no" | "disable" | "disabled" | "prefer" | "preferred");
    Some(match (name, value) {
        ("verifyca" | "verifyservercertificate", "true") => Meaning::Check(Protection::KnownAuthority),
        ("verifyidentity", "true") => Meaning::Check(Protection::KnownHost),
        _ if !concerns_tls || name.starts_with("options[") => Meaning::Unchanged,
        ("tlssniservername", _) => Meaning::Unchanged,
        // Templates leave unused parameters empty, and libpq reads those as missing.
        (_, "") if !is_switch && name != "sslmode" => Meaning::Ignored,
        ("sslmode", _) => Meaning::Mode(mode_named(value)?),
        ("sslrootcert", "system") => Meaning::Demand(Protection::KnownHost),
        ("sslrootcert" | "sslca", _) => Meaning::Authority,
        ("sslcert", _) => Meaning::ClientFile("sslcert"),
        ("sslkey", _) => Meaning::ClientFile("sslkey"),
        _ if is_switch && is_off => Meaning::Ignored,
        ("sslsni" | "sslcompression" | "sslnegotiation", _) => Meaning::Ignored,
        ("sslminprotocolversion", "tlsv1" | "tlsv1.1" | "tlsv1.2") => Meaning::Ignored,
        ("sslmaxprotocolversion", "tlsv1.3") | ("sslcertmode", "allow") => Meaning::Ignored,
        ("sslfactory", _) => meaning_of_factory(value)?,
        ("sslverifycert", "true") => Meaning::Demand(Protection::KnownAuthority),
        ("sslverifyidentity", "true") => Meaning::Demand(Protection::KnownHost),
        // sqlx has no channel binding. A checked host keeps out the same attacker.
        ("channelbinding", "require") => Meaning::Demand(Protection::KnownHost),
        ("requiressl", "true") if dialect == Dialect::MySql => Meaning::Demand(Protection::KnownHost),
        ("tls", "true") | ("sslaccept", "strict") => Meaning::Demand(Protection::KnownHost),
        ("tls", "skipverify") | ("sslaccept", "acceptinvalidcerts") => Meaning::Demand(Protection::Encrypted),
        ("ssl" | "usessl" | "requiressl", "true" | "1") => Meaning::Demand(Protection::Encrypted),
        ("ssl", _) => Meaning::Demand(mode_named(value).or_else(|| demand_of_json(value))?),
        _ => return None,
    })
}

/// Takes the class of a JDBC address. Returns `None` for a class with checks of its own.
fn meaning_of_factory(class: &str) -> Option<Meaning> {
    match class.strip_prefix("org.postgresql.ssl.")? {
        "nonvalidatingfactory" | "libpqfactory" | "jdbc4.libpqfactory" => Some(Meaning::Ignored),
        "defaultjavasslfactory" => Some(Meaning::Check(Protection::KnownHost)),
        _ => None,
    }
}

/// Takes the TLS options of Node.js, which checks the host by default. Returns `None` if there is any other option.
fn demand_of_json(options: &str) -> Option<Protection> {
    let mut options: BTreeMap<String, bool> = serde_json::from_str(options).ok()?;
    let is_checked = options.remove("rejectunauthorized").unwrap_or(true);
    options.is_empty().then_some(if is_checked { Protection::KnownHost } else { Protection::Encrypted })
}

fn mode_named(name: &str) -> Option<Protection> {
    Some(match &*simplify(name) {
        "disable" | "disabled" => Protection::Disabled,
        "allow" | "prefer" | "preferred" => Protection::Optional,
        "require" | "required" | "noverify" => Protection::Encrypted,
        "verifyca" => Protection::KnownAuthority,
        "verifyfull" | "verifyidentity" => Protection::KnownHost,
        _ => return None,
    })
}

/// Returns the protection that is left after the switches of the MySQL driver of diesel-async.
fn strongest_check(url: &Url) -> Protection {
    let is_off = |switch| url.query_pairs().any(|(name, value)| name == switch && value == "false");
    if is_off("verify_ca") {
        Protection::Encrypted
    } else if is_off("verify_identity") {
        Protection::KnownAuthority
    } else {
        Protection::KnownHost
    }
}

/// Removes the differences between spellings such as `ssl-mode`, `ssl_mode` and `sslMode`.
fn simplify(word: &str) -> String {
    word.replace(['-', '_'], "").to_ascii_lowercase()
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
            ("postgres", "?sslrootcert=ca.crt", "?ssl-ca=ca.crt"),
            ("postgres", "?ssl-mode=REQUIRE&ssl-root-cert=ca.crt", "?ssl-ca=ca.crt&sslmode=verify-ca"),
            ("postgres", "?sslmode=verify-full&ssl=true", "?sslmode=verify-full"),
            ("postgresql", "?sslmode=verify-full&sslrootcert=system", "?sslmode=verify-full"),
            ("postgres", "?sslmode=require&channel_binding=require", "?sslmode=verify-full"),
            ("mysql", "?require_ssl=true", "?sslmode=verify_identity"),
            ("mysql", "?verify_ca=false&require_ssl=true", "?verify_ca=false&sslmode=required"),
            ("mysql", "?require_ssl=true&verify_identity=false", "?verify_identity=false&sslmode=verify_ca"),
            ("mariadb", "?ssl_ca=ca.crt", "?ssl-ca=ca.crt&sslmode=verify_ca"),
            ("mysql", "?ssl-ca=ca.crt&sslMode=REQUIRED", "?ssl-ca=ca.crt&sslmode=required"),
            ("mysql", "?useSSL=true&verifyServerCertificate=true", "?sslmode=verify_ca"),
            ("mysql", "?useSSL=false&verify_identity=true", ""),
            ("mysql", r#"?ssl={"rejectUnauthorized":true}"#, "?sslmode=verify_identity"),
            ("mysql", "?ssl=%7B%22rejectUnauthorized%22%3A+false%7D", "?sslmode=required"),
            ("mysql", "?ssl={}", "?sslmode=verify_identity"),
            ("mysql", "?ssl_verify_cert=true", "?sslmode=verify_ca"),
            ("mysql", "?ssl_verify_cert=true&ssl_verify_identity=true", "?sslmode=verify_identity"),
            ("postgres", "?ssl=no-verify", "?sslmode=require"),
            ("postgres", "?sslmode=no-verify", "?sslmode=require"),
            ("postgres", "?sslmode=require&sslcertmode=allow&sslpassword=&sslcrl=", "?sslmode=require"),
            (
                "postgres",
                "?sslmode=require&sslrootcert=&ssl_max_protocol_version=TLSv1.3",
                "?sslmode=require",
            ),
            ("postgres", "?ssl=true&sslfactory=org.postgresql.ssl.NonValidatingFactory", "?sslmode=require"),
            (
                "postgres",
                "?ssl=true&sslfactory=org.postgresql.ssl.DefaultJavaSSLFactory",
                "?sslmode=verify-full",
            ),
        ] {
            let address = |query| format!("{scheme}://app:p%3Fw@host/shop{query}");
            assert_eq!(translate(&address(parameters), |_| None), Ok(address(translated)));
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
