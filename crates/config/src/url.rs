//! Connection URLs in the config, with `${NAME}` replaced by environment variables.

use std::fmt::{self, Write};
use std::net::Ipv6Addr;

use consign_socket::password::Password;
use consign_socket::url::{self, Malformed, encode};
use consign_store::mysql::tls_parameters::translate_tls;

use crate::connection::secret::Secret;

pub mod dialect;

/// The decoded parts of a connection URL. `Debug` and `Display` hide the password and the query.
#[derive(Clone, PartialEq, Eq)]
pub struct ConnectionUrl {
    /// The scheme in lower case, for instance `mysql` or `amqps`.
    pub scheme: String,
    pub user: Option<String>,
    /// The password, from the URL or from a password file.
    pub password: Option<Secret>,
    /// Host name or address; IPv6 addresses without brackets. For Kafka, the whole list `host:port,host:port`.
    pub host: String,
    pub port: Option<u16>,
    /// The database or virtual host; `None` if the URL has no path.
    pub path: Option<String>,
    pub query: Vec<(String, String)>,
    /// Whether a name in the query may be the rest of a password that has an unencoded `?` or `&`.
    pub may_spill_password: bool,
}

/// Why a URL is invalid. It holds no part of the URL, since any part of a malformed URL may be the password.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InvalidUrl {
    /// The URL does not start with `scheme://`.
    Scheme,
    /// The host is missing or malformed.
    Host,
    /// The port is not a number from 1 to 65535.
    Port,
    /// A `%` without two hexadecimal digits, or bytes that are not UTF-8.
    Encoding,
    /// More than one path segment, or an `@` after the host.
    Path,
    /// A `${` without a name and a `}`.
    Placeholder,
    /// The environment lacks the named variable.
    Unset(String),
    /// The parameters of another driver cannot be translated, for the given reason.
    Dialect(String),
}

impl fmt::Display for InvalidUrl {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Scheme => "does not begin with scheme://: write scheme://user@host:port/name",
            Self::Host => {
                "has an invalid host: write scheme://user@host:port/name with one host, put IPv6 addresses in \
                 brackets, and percent-encode special characters in the password; only Kafka takes a list, as in \
                 kafka://one:9092,two:9092, so reach any other cluster through a proxy or a shared DNS name"
            }
            Self::Port => "has a port that is not a number from 1 to 65535",
            Self::Encoding => "is not valid percent-encoded UTF-8: write % itself as %25",
            Self::Path => "has a / or an @ in its password or path: write %2F for / and %40 for @",
            Self::Placeholder => "has an incomplete ${: write an environment variable as ${NAME}",
            Self::Dialect(reason) => reason,
            Self::Unset(name) => {
                return write!(
                    formatter,
                    "uses ${{{name}}}, which the environment does not have: set {name}"
                );
            }
        })
    }
}

impl ConnectionUrl {
    /// Parses a URL, and looks up each `${NAME}` with `variable`. A value is inserted literally, without
    /// decoding. If the text is only `${NAME}`, the variable holds the whole URL. A database URL in the
    /// spelling of JDBC or SQLAlchemy is translated, and so are the TLS parameters of other MySQL drivers.
    pub fn parse(text: &str, variable: impl Fn(&str) -> Option<String>) -> Result<Self, InvalidUrl> {
        if let Some(name) = whole_placeholder(text) {
            let text = variable(name).ok_or_else(|| InvalidUrl::Unset(name.into()))?;
            return Self::parse_parts(&text, &|_| None);
        }
        Self::parse_parts(text, &variable)
    }

    fn parse_parts(text: &str, variable: &dyn Fn(&str) -> Option<String>) -> Result<Self, InvalidUrl> {
        // `native` is set for a JDBC or SQLAlchemy URL, and is that URL without its driver.
        let native = dialect::without_driver(text);
        // In `user:pa?ss@host`, the unencoded `?` makes the rest of the password look like a query. So reject a URL
        // whose first `@` is in the query. JDBC's `user` and `password` parameters may contain one.
        let is_credential =
            |pair: &str| native.is_some() && (pair.starts_with("user=") || pair.starts_with("password="));
        let has_at = |query: &str| query.split('&').any(|pair| pair.contains('@') && !is_credential(pair));
        if text.split_once('?').is_some_and(|(before, query)| !before.contains('@') && has_at(query)) {
            return Err(InvalidUrl::Path);
        }

        let mut text = expand(native.as_deref().unwrap_or(text), variable)?;
        if text.starts_with("postgres") && text.contains("host=")
            || text.contains("unix_socket=") && native.is_some()
        {
            // libpq and PyMySQL allow an empty host if the query names a socket.
            text = text.replacen(":///", "://localhost/", 1).replacen("@/", "@localhost/", 1);
        }

        let parts = url::parse(&text).map_err(|malformed| match malformed {
            Malformed::Scheme => InvalidUrl::Scheme,
            Malformed::Host => InvalidUrl::Host,
            Malformed::Port => InvalidUrl::Port,
            Malformed::Path => InvalidUrl::Path,
            Malformed::Encoding(_) => InvalidUrl::Encoding,
        })?;
        let (host, port) = match &parts.addresses[..] {
            list if is_kafka(&parts.scheme) => {
                (list.iter().map(|(host, port)| authority(host, *port)).collect::<Vec<_>>().join(","), None)
            }
            [address] => address.clone(),
            _ => return Err(InvalidUrl::Host),
        };
        let has_at = parts.query.iter().any(|(name, value)| name.contains('@') || value.contains('@'));
        let continues_after_password =
            parts.query.iter().rev().skip(1).any(|(name, _)| name.eq_ignore_ascii_case("password"));
        let mut url = Self {
            may_spill_password: has_at || continues_after_password,
            scheme: parts.scheme,
            user: parts.user.filter(|user| !user.is_empty()),
            password: parts.password.map(Secret::new),
            host,
            port,
            path: parts.path,
            query: parts.query,
        };

        if native.is_some() {
            dialect::translate(&mut url).map_err(InvalidUrl::Dialect)?;
        }
        if matches!(url.scheme.as_str(), "mysql" | "mariadb") {
            translate_tls(&url.scheme, &url.host, &mut url.query).map_err(InvalidUrl::Dialect)?;
        }
        if url.is_postgres() {
            // libpq allows a socket's directory as the host, and the password in the query. Move the directory into
            // the query, and the password into the field that is never printed.
            if url.host.starts_with('/') {
                url.query.push(("host".into(), std::mem::replace(&mut url.host, "localhost".into())));
            }
            let in_query = url.query.extract_if(.., |(name, _)| name == "password").last();
            url.password = in_query.map(|(_, password)| Secret::new(password)).or(url.password);
        }

        // SQLAlchemy writes a list as `?host=one:5432&host=two:5432`.
        let has_port = |host: &str| !host.starts_with('/') && host.matches(':').count() == 1;
        if url.is_postgres() && url.parameter("host").is_some_and(has_port)
            || url.host.contains(['@', '/', '?', '#', ' '])
        {
            return Err(InvalidUrl::Host);
        }
        Ok(url)
    }

    /// Returns whether the scheme is one of PostgreSQL's.
    pub fn is_postgres(&self) -> bool {
        matches!(self.scheme.as_str(), "postgres" | "postgresql")
    }

    /// Returns the value of a query parameter. If it is repeated, the last value counts.
    pub fn parameter(&self, name: &str) -> Option<&str> {
        self.query.iter().rfind(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// Returns the percent-encoded URL including its password, for the client library that connects.
    pub fn expose(&self) -> String {
        let mut text = self.without_query(self.password.as_ref().map(|it| encode(it.expose()).to_string()));
        for (index, (key, value)) in self.query.iter().enumerate() {
            let _ = write!(text, "{}{}={}", if index == 0 { '?' } else { '&' }, encode(key), encode(value));
        }
        text
    }

    /// Returns the value for the password option of a client. See [`Secret::for_client`].
    pub(crate) fn client_password(&self) -> Option<Password> {
        self.password.as_ref().map(Secret::for_client)
    }

    fn without_query(&self, password: Option<String>) -> String {
        let user = encode(self.user.as_deref().unwrap_or(""));
        let credentials = match password {
            Some(password) => format!("{user}:{password}@"),
            None if self.user.is_some() => format!("{user}@"),
            None => String::new(),
        };
        let host = authority(&self.host, self.port);
        let path = self.path.as_ref().map(|path| format!("/{}", encode(path))).unwrap_or_default();
        format!("{}://{credentials}{host}{path}", self.scheme)
    }
}

impl fmt::Display for ConnectionUrl {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.without_query(self.password.as_ref().map(|_| "***".to_owned())))
    }
}

impl fmt::Debug for ConnectionUrl {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "ConnectionUrl({self})")
    }
}

/// Whether the URL contains a literal password rather than a variable. RabbitMQ's `guest` does not count: it
/// is publicly known and works only on the loopback interface.
///
/// No URL parser can answer this, because the text is a template, which may have a `${NAME}` even as its port.
pub fn writes_password(text: &str) -> bool {
    let password = text.split_once("://").and_then(|(_, rest)| rest.rsplit_once('@')?.0.split_once(':'));
    let pairs = text.split(['?', '&']).filter_map(|pair| pair.split_once('='));
    let in_query = pairs.filter(|(name, _)| name.eq_ignore_ascii_case("password"));
    in_query
        .chain(password.filter(|(_, password)| *password != "guest"))
        .any(|(_, password)| !password.is_empty() && !password.contains("${"))
}

pub fn is_kafka(scheme: &str) -> bool {
    matches!(scheme, "kafka" | "kafkas")
}

/// Formats `host:port`, with brackets around an IPv6 address, which may end in a `%zone`.
fn authority(host: &str, port: Option<u16>) -> String {
    let port = port.map(|port| format!(":{port}")).unwrap_or_default();
    let address = host.split('%').next().unwrap_or_default();
    if address.parse::<Ipv6Addr>().is_ok() { format!("[{host}]{port}") } else { format!("{host}{port}") }
}

/// Returns `NAME` if the whole text is `${NAME}`.
pub fn whole_placeholder(text: &str) -> Option<&str> {
    let name = text.trim().strip_prefix("${")?.strip_suffix('}')?;
    is_variable_name(name).then_some(name)
}

fn is_variable_name(name: &str) -> bool {
    !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

/// Replaces each `${NAME}` by the variable's value, percent-encoded so that it cannot change the URL's structure.
fn expand(text: &str, variable: &dyn Fn(&str) -> Option<String>) -> Result<String, InvalidUrl> {
    let mut pieces = text.split("${");
    let mut expanded = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let placeholder = piece.split_once('}').filter(|(name, _)| is_variable_name(name));
        let (name, rest) = placeholder.ok_or(InvalidUrl::Placeholder)?;
        let value = variable(name).ok_or_else(|| InvalidUrl::Unset(name.into()))?;
        let _ = write!(expanded, "{}{rest}", encode(&value));
    }
    Ok(expanded)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<ConnectionUrl, InvalidUrl> {
        ConnectionUrl::parse(text, |name| match name {
            "DB_PASSWORD" => Some("p@ss/%2f:word".into()),
            "DATABASE_URL" => Some("mysql://app:s3cr3t@db:3306/shop".into()),
            "DB_HOST" => Some("db.example".into()),
            _ => None,
        })
    }

    /// wagslane/go-rabbitmq#190: a url type that prints its userinfo leaks it into logs.
    #[test]
    fn the_password_is_decoded_for_use_and_never_shown() {
        let url = parse("amqp://us%40er:s3cr3t%40%2F@mq:5672/%2f?heartbeat=10&password=s3cr3t").unwrap();

        assert_eq!(url.password.as_ref().map(Secret::expose), Some("s3cr3t@/"));
        assert_eq!(url.user.as_deref(), Some("us@er"));
        assert_eq!(url.path.as_deref(), Some("/"));
        assert_eq!(url.to_string(), "amqp://us%40er:***@mq:5672/%2F");
        assert!(!format!("{url:?} {url:#?}").contains("s3cr3t"));
        assert_eq!(url.expose(), "amqp://us%40er:s3cr3t%40%2F@mq:5672/%2F?heartbeat=10&password=s3cr3t");
    }

    #[test]
    fn a_variable_holds_a_literal_part_or_the_whole_url() {
        let parts = parse("mysql://app:${DB_PASSWORD}@${DB_HOST}/shop").unwrap();
        let whole = parse("${DATABASE_URL}").unwrap();

        assert_eq!(parts.password.as_ref().map(Secret::expose), Some("p@ss/%2f:word"));
        assert_eq!(parts.host, "db.example");
        assert_eq!(whole.host, "db");
        assert_eq!(parse("mysql://app:${NOPE}@db/shop"), Err(InvalidUrl::Unset("NOPE".into())));
        assert_eq!(parse("${NOPE}"), Err(InvalidUrl::Unset("NOPE".into())));
        assert_eq!(parse("mysql://app:${X@db/shop"), Err(InvalidUrl::Placeholder));
    }

    #[test]
    fn an_invalid_url_is_rejected_without_being_quoted() {
        for (text, problem) in [
            ("s3cr3t", InvalidUrl::Scheme),
            ("//app:s3cr3t@db", InvalidUrl::Scheme),
            ("jdbc:mysql:replication://one,two/shop?password=s3cr3t", InvalidUrl::Scheme),
            ("mysql://", InvalidUrl::Host),
            ("mysql://app:s3cr3t@", InvalidUrl::Host),
            ("mysql://app:s3c/r3t@db/shop", InvalidUrl::Path),
            ("mysql://app:s3c?r3t@db/shop", InvalidUrl::Path),
            ("mysql://app:s3%cr3t@db/shop", InvalidUrl::Encoding),
            ("mysql://db:0/shop", InvalidUrl::Port),
            ("mysql://db:port/shop", InvalidUrl::Port),
            ("mysql://db/a/b", InvalidUrl::Path),
            ("mysql://[::1/shop", InvalidUrl::Host),
            ("mysql://[nope]/shop", InvalidUrl::Host),
        ] {
            let refused = parse(text).unwrap_err();

            assert!(!refused.to_string().contains("r3t"), "{refused}");
            assert_eq!(refused, problem, "{text}");
        }
    }

    #[test]
    fn the_error_for_a_list_of_hosts_names_the_remedy() {
        for text in [
            "postgres://app@one:5432,two:5432/shop",
            "mysql://app@one,two/shop",
            "amqp://one,two",
            "jdbc:mysql://one,two/shop",
            "postgresql+psycopg://app@/shop?host=one:5432&host=two:5432",
        ] {
            let error = parse(text).unwrap_err().to_string();

            assert!(error.contains("a proxy or a shared DNS name"), "{text}: {error}");
        }
    }

    /// A naive parser takes `app` as the host, `123` as the port, and logs the rest as the virtual host.
    #[test]
    fn a_password_that_begins_like_a_port_is_not_taken_apart() {
        for text in ["amqp://app:123/rest@mq", "amqp://app:123?rest@mq/v", "amqp://app:123/re?st=1@mq"] {
            let refused = parse(text).unwrap_err();

            assert_eq!(refused, InvalidUrl::Path, "{text}");
            assert!(!refused.to_string().contains("123") && !refused.to_string().contains("rest"));
        }
        let written = parse("amqp://app:123%2Frest%3F@mq/v?heartbeat=10").unwrap();
        assert_eq!(written.password.as_ref().map(Secret::expose), Some("123/rest?"));
    }

    #[test]
    fn addresses_of_every_kind_survive_the_round_trip() {
        for text in
            ["mysql://root@127.0.0.1:33006/points", "amqps://[::1]:5671", "amqp://mq", "mysql://a:@b/c"]
        {
            let url = parse(text).unwrap();

            assert_eq!(url.expose(), text);
            assert_eq!(parse(&url.expose()).unwrap(), url);
        }
    }
}
