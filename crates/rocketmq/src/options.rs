//! Connection options for RocketMQ proxies: addresses, credentials, TLS and timeouts.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

pub use consign_socket::TlsOptions;
use consign_socket::url::{self, Malformed, encode};

use crate::credentials::Credentials;

const QUERY_KEYS: &str = "connection_timeout, request_timeout, cacertfile, certfile, keyfile, \
                          server_name_indication";

/// The default port of a proxy.
const PORT: u16 = 8081;

/// An invalid RocketMQ URL. The error never contains the secret key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum UrlError {
    #[error(
        "a RocketMQ URL must start with rocketmq:// or rocketmqs://, and only rocketmqs:// accepts TLS keys"
    )]
    Scheme,
    #[error(
        "the RocketMQ URL has an invalid host: write rocketmq://host:port,host:port, with IPv6 addresses in \
         brackets"
    )]
    Host,
    #[error("a port of the RocketMQ URL is not a number from 1 to 65535")]
    Port,
    #[error("the {0} of the RocketMQ URL is not percent-encoded UTF-8")]
    Encoding(&'static str),
    #[error("the RocketMQ URL needs both an access key and a secret key: write access:secret@host")]
    Credentials,
    #[error("the RocketMQ URL has a path, or its secret key contains / or @: write %2F or %40")]
    Path,
    /// Holds the key only if it looks like one, since it may be the rest of a secret with an unencoded `?`.
    #[error("unknown query key {0:?} in the RocketMQ URL: use one of {QUERY_KEYS}")]
    UnknownKey(String),
    #[error("{key}={value} in the RocketMQ URL must be a whole number from 1 to 65535")]
    Value {
        key: &'static str,
        /// Hidden unless it is a number, since it may be the rest of a secret with an unencoded `?`.
        value: String,
    },
}

/// A host and a port.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Address {
    /// Host name or address, without brackets.
    pub host: String,
    pub port: u16,
}

impl Address {
    pub fn new(host: impl Into<String>, port: u16) -> Self {
        Self { host: host.into(), port }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(formatter, "[{}]:{}", self.host, self.port)
        } else {
            write!(formatter, "{}:{}", self.host, self.port)
        }
    }
}

/// Everything needed to connect to a cluster's proxies. `Debug` and `Display` never show the secret key.
///
/// There is no namespace option: RocketMQ 5 proxies ignore it, so two namespaces would share their topics.
///
/// ```
/// use consign_rocketmq::Options;
///
/// let options: Options = "rocketmq://app:s3cret@mq-1:8081,mq-2?request_timeout=5".parse()?;
/// assert_eq!(options.addresses[1].port, 8081);
/// assert_eq!(options.to_string(), "rocketmq://app:***@mq-1:8081,mq-2:8081");
/// # Ok::<(), consign_rocketmq::UrlError>(())
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct Options {
    /// The access points: proxies, or a load balancer in front of them. One reachable address is enough.
    pub addresses: Vec<Address>,
    /// Access key and secret key; `None` sends no authorization.
    pub credentials: Option<Credentials>,
    /// TLS settings; `None` means plain connections. There is no fallback from one to the other.
    pub tls: Option<TlsOptions>,
    /// Time for resolving, connecting, TLS and the HTTP/2 handshake of one connection.
    pub connection_timeout: Duration,
    /// Timeout of the client's own calls: routes, heartbeats, ending a half message and termination.
    pub request_timeout: Duration,
    /// Connect only to [`addresses`](Self::addresses), and ignore the addresses in routes, which are wrong
    /// behind a tunnel or port forwarding. Do not use it with several proxies behind one load balancer: a
    /// half message must be committed on the proxy that received it.
    pub access_points_only: bool,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            addresses: vec![Address::new("localhost", PORT)],
            credentials: None,
            tls: None,
            connection_timeout: Duration::from_secs(3),
            request_timeout: Duration::from_secs(3),
            access_points_only: false,
        }
    }
}

impl Options {
    fn set(&mut self, key: &str, value: String) -> Result<(), UrlError> {
        match key {
            "connection_timeout" => self.connection_timeout = parse_seconds("connection_timeout", value)?,
            "request_timeout" => self.request_timeout = parse_seconds("request_timeout", value)?,
            "cacertfile" => self.tls()?.ca_file = Some(value.into()),
            "certfile" => self.tls()?.client_cert = Some(value.into()),
            "keyfile" => self.tls()?.client_key = Some(value.into()),
            "server_name_indication" => self.tls()?.server_name = Some(value),
            other => {
                let is_key = other.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte));
                return Err(UrlError::UnknownKey(if is_key { other } else { "..." }.to_owned()));
            }
        }
        Ok(())
    }

    /// A TLS key on rocketmq:// must fail, so that the connection is never silently unencrypted.
    fn tls(&mut self) -> Result<&mut TlsOptions, UrlError> {
        self.tls.as_mut().ok_or(UrlError::Scheme)
    }
}

impl fmt::Display for Options {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}://", if self.tls.is_some() { "rocketmqs" } else { "rocketmq" })?;
        if let Some(credentials) = &self.credentials {
            write!(formatter, "{}:***@", encode(&credentials.access_key))?;
        }
        for (index, address) in self.addresses.iter().enumerate() {
            write!(formatter, "{}{address}", if index == 0 { "" } else { "," })?;
        }
        Ok(())
    }
}

impl fmt::Debug for Options {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Options({self})")
    }
}

impl FromStr for Options {
    type Err = UrlError;

    fn from_str(text: &str) -> Result<Self, UrlError> {
        let parts = url::parse(text).map_err(|malformed| match malformed {
            Malformed::Scheme => UrlError::Scheme,
            Malformed::Host => UrlError::Host,
            Malformed::Port => UrlError::Port,
            Malformed::Path | Malformed::Encoding("path") => UrlError::Path,
            Malformed::Encoding("user") => UrlError::Encoding("access key"),
            Malformed::Encoding("password") => UrlError::Encoding("secret key"),
            Malformed::Encoding(part) => UrlError::Encoding(part),
        })?;

        let tls = match parts.scheme.as_str() {
            "rocketmq" => None,
            "rocketmqs" => Some(TlsOptions::default()),
            _ => return Err(UrlError::Scheme),
        };
        if parts.path.is_some() {
            return Err(UrlError::Path);
        }

        let credentials = match (parts.user, parts.password) {
            (None, _) => None,
            (Some(access_key), Some(secret_key)) if !access_key.is_empty() && !secret_key.is_empty() => {
                Some(Credentials { access_key, secret_key: secret_key.into() })
            }
            (Some(_), _) => return Err(UrlError::Credentials),
        };
        let addresses = parts.addresses.into_iter().map(|(host, port)| {
            let is_name = host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._:".contains(&byte));
            is_name.then(|| Address::new(host, port.unwrap_or(PORT))).ok_or(UrlError::Host)
        });
        let addresses = addresses.collect::<Result<_, _>>()?;

        let mut options = Self { addresses, credentials, tls, ..Self::default() };
        for (key, value) in parts.query {
            options.set(&key, value)?;
        }
        Ok(options)
    }
}

fn parse_seconds(key: &'static str, value: String) -> Result<Duration, UrlError> {
    match value.parse::<u16>() {
        Ok(number) if number > 0 => Ok(Duration::from_secs(number.into())),
        _ => {
            let is_number = !value.is_empty() && value.bytes().all(|byte| byte.is_ascii_digit());
            Err(UrlError::Value { key, value: if is_number { value } else { "(no number)".to_owned() } })
        }
    }
}

#[cfg(test)]
mod fuzz;
#[cfg(test)]
mod tests;
