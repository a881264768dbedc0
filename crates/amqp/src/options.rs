//! Connection options: the URI, credentials, TLS and the limits proposed to the server.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

pub use consign_socket::TlsOptions;
use consign_socket::password::Password;
use consign_socket::url::{self, Malformed, encode};

const QUERY_KEYS: &str = "heartbeat, connection_timeout, frame_max, channel_max, cacertfile, certfile, keyfile, \
                          server_name_indication, connection_name";

/// Upper limit for `connection_timeout`, which is in seconds. RabbitMQ's own clients use milliseconds, so a
/// copied `connection_timeout=10000` would otherwise mean hours.
pub const CONNECTION_TIMEOUT_MAX: Duration = Duration::from_mins(5);

/// Smallest frame size every peer must accept.
pub(crate) const FRAME_MIN: u32 = 4096;

/// An invalid AMQP URI. The error never contains the password.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum UriError {
    #[error("an AMQP URI must start with amqp:// or amqps://, and only amqps:// accepts TLS keys")]
    Scheme,
    #[error(
        "the AMQP URI has an invalid host: write amqp://host:port/vhost, with IPv6 addresses in brackets; \
         reach a cluster through a proxy, or a DNS name that its nodes share"
    )]
    Host,
    #[error("the port of the AMQP URI is not a number from 1 to 65535")]
    Port,
    #[error("the {0} of the AMQP URI is not percent-encoded UTF-8")]
    Encoding(&'static str),
    #[error("the virtual host or password of the AMQP URI contains / or @: write %2F or %40")]
    VirtualHost,
    /// Holds the key only if it looks like one, since it may be the rest of a password with an unencoded `?`.
    #[error("unknown query key {0:?} in the AMQP URI: use one of {QUERY_KEYS}")]
    UnknownKey(String),
    #[error("{key}={value} in the AMQP URI must be a whole number from {low} to {high}")]
    Value {
        key: &'static str,
        /// Hidden unless it is a number, since it may be the rest of a password with an unencoded `?`.
        value: String,
        low: u32,
        high: u32,
    },
}

/// Everything needed to open a connection. `Debug` and `Display` never show the password.
///
/// ```
/// use consign_amqp::ConnectOptions;
///
/// let options: ConnectOptions = "amqp://app:s3cret@mq.example:5672/orders?heartbeat=20".parse()?;
/// assert_eq!(options.virtual_host, "orders");
/// assert_eq!(options.to_string(), "amqp://app:***@mq.example:5672/orders");
/// # Ok::<(), consign_amqp::UriError>(())
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct ConnectOptions {
    /// Host name or address, without brackets.
    pub host: String,
    pub port: u16,
    pub user: String,
    pub password: Password,
    pub virtual_host: String,
    /// TLS settings; `None` means a plain connection. There is no fallback from one to the other.
    pub tls: Option<TlsOptions>,
    /// Heartbeat interval proposed to the server, in whole seconds; zero proposes none.
    pub heartbeat: Duration,
    /// Time limit for DNS, TCP, TLS and the AMQP handshake together, capped at [`CONNECTION_TIMEOUT_MAX`].
    pub connection_timeout: Duration,
    /// Largest frame proposed, in bytes. Raised to at least 8192, which RabbitMQ 4.1 requires.
    pub frame_max: u32,
    /// Largest channel number proposed, at least 1.
    pub channel_max: u16,
    /// The `connection_name` shown in the broker's management tools.
    pub connection_name: Option<String>,
    /// Distinguishes this connection from earlier ones. `None` uses a process-wide counter.
    pub incarnation: Option<u64>,
}

impl Default for ConnectOptions {
    fn default() -> Self {
        Self {
            host: "localhost".to_owned(),
            port: 5672,
            user: "guest".to_owned(),
            password: "guest".into(),
            virtual_host: "/".to_owned(),
            tls: None,
            heartbeat: Duration::from_secs(10),
            connection_timeout: Duration::from_secs(10),
            frame_max: 131_072,
            channel_max: 2047,
            connection_name: None,
            incarnation: None,
        }
    }
}

impl ConnectOptions {
    pub(crate) fn effective_timeout(&self) -> Duration {
        self.connection_timeout.min(CONNECTION_TIMEOUT_MAX)
    }

    fn write_redacted(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.tls.is_some() { "amqps" } else { "amqp" };
        let user = encode(&self.user);
        let vhost = encode(&self.virtual_host);
        if self.host.contains(':') {
            write!(formatter, "{scheme}://{user}:***@[{}]:{}/{vhost}", self.host, self.port)
        } else {
            write!(formatter, "{scheme}://{user}:***@{}:{}/{vhost}", self.host, self.port)
        }
    }

    /// Applies one decoded query parameter. Fails if the key is unknown or the value is out of range.
    pub fn set(&mut self, key: &str, value: String) -> Result<(), UriError> {
        let seconds = |key, value| Ok(Duration::from_secs(u64::from(parse_number(key, value, 0, 65_535)?)));
        match key {
            "heartbeat" => self.heartbeat = seconds("heartbeat", value)?,
            "connection_timeout" => {
                let value = parse_number("connection_timeout", value, 1, 65_535)?;
                self.connection_timeout = Duration::from_secs(u64::from(value));
            }
            "frame_max" => self.frame_max = parse_number("frame_max", value, FRAME_MIN, u32::MAX)?,
            "channel_max" => {
                let value = parse_number("channel_max", value, 1, u32::from(u16::MAX))?;
                self.channel_max = u16::try_from(value).unwrap_or(u16::MAX);
            }
            "cacertfile" => self.tls().ca_file = Some(value.into()),
            "certfile" => self.tls().client_cert = Some(value.into()),
            "keyfile" => self.tls().client_key = Some(value.into()),
            "server_name_indication" => self.tls().server_name = Some(value),
            "connection_name" => self.connection_name = Some(value),
            other => {
                let is_key = other.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte));
                return Err(UriError::UnknownKey(if is_key { other } else { "..." }.to_owned()));
            }
        }
        Ok(())
    }

    fn tls(&mut self) -> &mut TlsOptions {
        self.tls.get_or_insert_default()
    }
}

impl fmt::Display for ConnectOptions {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write_redacted(formatter)
    }
}

impl fmt::Debug for ConnectOptions {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("ConnectOptions(")?;
        self.write_redacted(formatter)?;
        formatter.write_str(")")
    }
}

impl FromStr for ConnectOptions {
    type Err = UriError;

    fn from_str(uri: &str) -> Result<Self, UriError> {
        let parts = url::parse(uri).map_err(|malformed| match malformed {
            Malformed::Scheme => UriError::Scheme,
            Malformed::Host => UriError::Host,
            Malformed::Port => UriError::Port,
            Malformed::Path => UriError::VirtualHost,
            Malformed::Encoding("path") => UriError::Encoding("virtual host"),
            Malformed::Encoding(part) => UriError::Encoding(part),
        })?;

        let mut options = match parts.scheme.as_str() {
            "amqp" => Self::default(),
            "amqps" => Self { tls: Some(TlsOptions::default()), port: 5671, ..Self::default() },
            _ => return Err(UriError::Scheme),
        };

        let [(host, port)] = parts.addresses.try_into().map_err(|_| UriError::Host)?;
        options.host = host;
        options.port = port.unwrap_or(options.port);
        if let Some(user) = parts.user {
            options.user = user;
            options.password = parts.password.unwrap_or_default().into();
        }
        // By the specification `amqp://host/` names the empty virtual host, but other clients take the default one.
        options.virtual_host = parts.path.unwrap_or(options.virtual_host);
        for (key, value) in parts.query {
            options.set(&key, value)?;
        }

        // A TLS key on amqp:// must fail, so that the connection is never silently unencrypted.
        if options.tls.is_some() && parts.scheme == "amqp" { Err(UriError::Scheme) } else { Ok(options) }
    }
}

fn parse_number(key: &'static str, value: String, low: u32, high: u32) -> Result<u32, UriError> {
    match value.parse::<u32>() {
        Ok(number) if (low..=high).contains(&number) => Ok(number),
        _ => {
            let is_number = !value.is_empty() && value.bytes().all(|byte| byte.is_ascii_digit());
            let value = if is_number { value } else { "(no number)".to_owned() };
            Err(UriError::Value { key, value, low, high })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(uri: &str) -> Result<ConnectOptions, UriError> {
        uri.parse()
    }

    #[test]
    fn every_part_is_percent_decoded() {
        let options =
            parse("amqp://us%3Aer:p%40ss%2F@mq.example:5673/a%2Fb?heartbeat=7&frame_max=8192").unwrap();
        assert_eq!(options.user, "us:er");
        assert_eq!(options.password.current(), "p@ss/");
        assert_eq!((options.host.as_str(), options.port), ("mq.example", 5673));
        assert_eq!(options.virtual_host, "a/b");
        assert_eq!(options.heartbeat, Duration::from_secs(7));
        assert_eq!(options.frame_max, 8192);
    }

    #[test]
    fn missing_parts_take_the_defaults() {
        let options = parse("amqp://mq").unwrap();
        assert_eq!(options, ConnectOptions { host: "mq".into(), ..ConnectOptions::default() });
        assert_eq!(parse("amqp://mq/").unwrap().virtual_host, "/");
        assert_eq!(parse("AMQPS://mq").unwrap().port, 5671);
    }

    #[test]
    fn ipv6_hosts_are_written_in_brackets() {
        let options = parse("amqp://[::1]:1234/x").unwrap();
        assert_eq!((options.host.as_str(), options.port), ("::1", 1234));
        assert_eq!(options.to_string(), "amqp://guest:***@[::1]:1234/x");
        assert_eq!(parse("amqp://[::1"), Err(UriError::Host));
        assert_eq!(parse("amqp://[nope]"), Err(UriError::Host));
    }

    #[test]
    fn invalid_uris_are_rejected() {
        assert_eq!(parse("http://mq"), Err(UriError::Scheme));
        assert_eq!(parse("amqp://"), Err(UriError::Host));
        assert_eq!(parse("amqp://mq:0"), Err(UriError::Port));
        assert_eq!(parse("amqp://mq:99999"), Err(UriError::Port));
        assert_eq!(parse("amqp://mq/a/b"), Err(UriError::VirtualHost));
        assert_eq!(parse("amqp://mq/%zz"), Err(UriError::Encoding("virtual host")));
        assert_eq!(parse("amqp://mq/v?hearbeat=1"), Err(UriError::UnknownKey("hearbeat".into())));
        assert!(matches!(parse("amqp://mq/v?frame_max=100"), Err(UriError::Value { key: "frame_max", .. })));
        assert_eq!(parse("amqp://mq/v?cacertfile=x.pem"), Err(UriError::Scheme));
    }

    #[test]
    fn password_with_a_raw_question_mark_is_not_shown_as_the_value_of_a_query() {
        let error = parse("amqp://guest:pass?heartbeat=10:s3cr3t@mq/v").unwrap_err();
        assert!(!error.to_string().contains("s3cr3t"), "{error}");
        assert!(parse("amqp://mq/v?heartbeat=70000").unwrap_err().to_string().contains("70000"));
    }

    /// wagslane/go-rabbitmq#190, redpanda-data/connect#111: passwords in logged URLs.
    #[test]
    fn password_never_shows_in_debug_or_display() {
        let options = parse("amqp://u:s3cr3t%40@mq:5672/v").unwrap();
        for shown in [options.to_string(), format!("{options:?}"), format!("{options:#?}")] {
            assert!(!shown.contains("s3cr3t"), "{shown}");
            assert!(shown.contains("u:***@mq:5672/v"), "{shown}");
        }
        for uri in [
            "amqp://u:s3cr3t@mq:5672x/v",
            "amqp://u:12/s3cr3t@mq",
            "amqp://u:12?s3cr3t@mq/v",
            "amqp://u:s3cr3t%@mq",
            "amqp:/u:s3cr3t@mq",
        ] {
            let error = parse(uri).unwrap_err();
            assert!(!format!("{error} {error:?}").contains("s3cr3t"), "{error}");
        }
    }
}
