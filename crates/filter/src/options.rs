//! The filter's settings and their validation.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use consign_socket::password::Password;
use redis::{Client, ConnectionAddr, IntoConnectionInfo, TlsCertificates};
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

const PREFIX_BYTES_MAX: usize = 64;

/// Settings of a [`RedisFilter`](crate::RedisFilter). `Debug` does not show the URL, which may hold a password.
///
/// ```
/// use std::time::Duration;
/// use consign_filter::FilterOptions;
///
/// let options = FilterOptions::new("redis://app:s3cret@cache.example/", Duration::from_hours(72));
/// assert_eq!(options.deadline, Duration::from_millis(50));
/// assert!(!format!("{options:?}").contains("s3cret"));
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct FilterOptions {
    /// `redis://[USER:PASSWORD@]HOST[:PORT][/DATABASE]`; `rediss://` is TLS with the server's certificate verified.
    pub url: String,
    /// Overrides the password in the URL.
    pub password: Option<Password>,
    /// The Redis key prefix: 1 to 64 printable ASCII bytes, different for each application on the server.
    pub prefix: String,
    /// How long an operation stays cached, rounded up to whole seconds. It must cover the longest retry plus
    /// the replay horizon; see [`check_ttl`](consign_core::filter::check_ttl).
    pub ttl: Duration,
    /// Time limit for one call. After a timeout, the hint is `Unknown`.
    pub deadline: Duration,
    /// PEM file with the certificate authorities to trust *instead of* the system's; only with `rediss://`.
    pub ca_file: Option<PathBuf>,
}

/// Why the filter's options are invalid. The message never contains the URL.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum FilterError {
    /// The URL is not a Redis URL.
    #[error(
        "the filter's url is not valid: write redis://USER:PASSWORD@HOST:PORT/DATABASE, or rediss:// for tls, and \
         percent-encode special characters of the password"
    )]
    Url,
    /// The URL disables certificate verification.
    #[error(
        "the filter's url ends in #insecure, but certificates are always verified: remove it and set \
         ca_file to your certificate authority"
    )]
    Insecure,
    /// `ca_file` is set, but the URL does not use TLS.
    #[error("the filter's ca_file is set, but its url is not encrypted: write rediss:// or remove ca_file")]
    Plain,
    /// The prefix is empty, too long, or not printable ASCII.
    #[error(
        "the filter's prefix {0:?} must be 1 to {PREFIX_BYTES_MAX} bytes of printable ascii without spaces"
    )]
    Prefix(String),
    /// The TTL is zero.
    #[error("the filter's ttl is zero: set it to the longest retry plus the replay horizon, or more")]
    Ttl,
    /// The deadline is zero.
    #[error("the filter's deadline is zero: set it to a few milliseconds, for example 50")]
    Deadline,
    /// `ca_file` cannot be read or contains no valid certificate.
    #[error("the filter's ca_file {} is not usable: {reason}", file.display())]
    Authority {
        file: PathBuf,
        /// Why the file cannot be used.
        reason: String,
    },
}

impl FilterOptions {
    /// Returns the defaults: prefix `consign`, a deadline of 50 ms, and the system's certificate authorities.
    pub fn new(url: impl Into<String>, ttl: Duration) -> Self {
        Self {
            url: url.into(),
            password: None,
            prefix: "consign".into(),
            ttl,
            deadline: Duration::from_millis(50),
            ca_file: None,
        }
    }

    pub(crate) fn ttl_seconds(&self) -> u64 {
        self.ttl.as_secs().saturating_add(u64::from(self.ttl.subsec_nanos() > 0))
    }

    /// Validates the options and creates a client without connecting. Reads the password file and `ca_file`.
    pub(crate) fn client(&self) -> Result<Client, FilterError> {
        let printable = self.prefix.bytes().all(|byte| byte.is_ascii_graphic());
        if self.prefix.is_empty() || self.prefix.len() > PREFIX_BYTES_MAX || !printable {
            return Err(FilterError::Prefix(self.prefix.clone()));
        }
        if self.ttl.is_zero() {
            return Err(FilterError::Ttl);
        }
        if self.deadline.is_zero() {
            return Err(FilterError::Deadline);
        }

        // Discard the redis crate's error, because it may quote the password in the URL.
        let server = self.url.as_str().into_connection_info().map_err(|_| FilterError::Url)?;
        // Sending the library's name and version would cost one more round trip per connection.
        let mut settings = server.redis_settings().clone().set_skip_set_lib_name();
        if let Some(password) = &self.password {
            settings = settings.set_password(password.current());
        }
        let server = server.set_redis_settings(settings);

        match server.addr() {
            ConnectionAddr::TcpTls { insecure: true, .. } => Err(FilterError::Insecure),
            ConnectionAddr::TcpTls { .. } => {
                install_crypto_provider();
                let certificates = TlsCertificates { client_tls: None, root_cert: self.authorities()? };
                Client::build_with_tls(server, certificates).map_err(|_| FilterError::Url)
            }
            _ if self.ca_file.is_some() => Err(FilterError::Plain),
            _ => Client::open(server).map_err(|_| FilterError::Url),
        }
    }

    fn authorities(&self) -> Result<Option<Vec<u8>>, FilterError> {
        let Some(file) = &self.ca_file else { return Ok(None) };
        let unusable = |reason: String| FilterError::Authority { file: file.clone(), reason };
        let pem = std::fs::read(file).map_err(|error| unusable(error.to_string()))?;
        let certificates: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&pem).collect();
        match certificates {
            Ok(certificates) if certificates.is_empty() => Err(unusable("it contains no certificate".into())),
            Ok(_) => Ok(Some(pem)),
            Err(error) => Err(unusable(error.to_string())),
        }
    }
}

/// Installs a default rustls provider. The redis crate always uses the process default, and panics if none is
/// set and the enabled features do not determine one.
fn install_crypto_provider() {
    if CryptoProvider::get_default().is_none() {
        // An error means that another thread installed a provider first, which is fine.
        let _ = ring::default_provider().install_default();
    }
}

impl fmt::Debug for FilterOptions {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { url: _, password: _, prefix, ttl, deadline, ca_file } = self;
        formatter
            .debug_struct("FilterOptions")
            .field("prefix", prefix)
            .field("ttl", ttl)
            .field("deadline", deadline)
            .field("ca_file", ca_file)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: Duration = Duration::from_hours(24);

    fn rejected(change: impl FnOnce(&mut FilterOptions)) -> FilterError {
        let mut options = FilterOptions::new("redis://localhost/", DAY);
        change(&mut options);
        options.client().expect_err("the options are invalid")
    }

    #[test]
    fn invalid_url_is_rejected_without_showing_the_password() {
        for url in [
            "",
            "localhost:6379",
            "redis:app:s3cret@localhost",
            "http://app:s3cret@localhost",
            "redis://app:s3cret@localhost/s3cret",
            "redis://app:s3cret@/",
            "redis://app:s3cret@localhost:s3cret/",
            "redis://localhost/?protocol=s3cret",
        ] {
            let error = rejected(|options| options.url = url.into());

            assert_eq!(error, FilterError::Url, "{url}");
            assert!(!format!("{error} {error:?}").contains("s3cret"), "{error}");
        }
    }

    #[test]
    fn certificates_cannot_be_left_unverified() {
        assert_eq!(
            rejected(|options| options.url = "rediss://localhost/#insecure".into()),
            FilterError::Insecure
        );
    }

    #[test]
    fn ca_file_without_tls_is_rejected() {
        assert_eq!(rejected(|options| options.ca_file = Some("ca.pem".into())), FilterError::Plain);
    }

    #[test]
    fn url_with_user_database_and_tls_is_accepted() {
        for url in ["redis://app:p%40ss@[::1]:6380/5", "rediss://cache.example", "unix:///run/redis.sock"] {
            assert!(FilterOptions::new(url, DAY).client().is_ok(), "{url}");
        }
    }

    #[test]
    fn empty_long_or_unprintable_prefix_is_rejected() {
        for prefix in ["", "with space", "zeile\n", "ü", &"x".repeat(65)] {
            let error = rejected(|options| options.prefix = prefix.into());

            assert_eq!(error, FilterError::Prefix(prefix.into()));
        }
    }

    #[test]
    fn zero_ttl_and_zero_deadline_are_rejected() {
        assert_eq!(rejected(|options| options.ttl = Duration::ZERO), FilterError::Ttl);
        assert_eq!(rejected(|options| options.deadline = Duration::ZERO), FilterError::Deadline);
    }

    #[test]
    fn missing_or_empty_ca_file_is_named_in_the_error() {
        let empty = tempfile::NamedTempFile::new().unwrap();
        for file in [empty.path(), &empty.path().with_extension("missing")] {
            let error = rejected(|options| {
                options.url = "rediss://localhost/".into();
                options.ca_file = Some(file.into());
            });

            assert!(error.to_string().contains(file.to_str().unwrap()), "{error}");
        }
    }

    #[test]
    fn ttl_is_rounded_up_to_whole_seconds() {
        let seconds = |ttl| FilterOptions::new("", ttl).ttl_seconds();

        assert_eq!(seconds(Duration::from_millis(1)), 1);
        assert_eq!(seconds(Duration::from_mins(1)), 60);
        assert_eq!(seconds(Duration::from_millis(60_001)), 61);
    }
}
