//! The settings and the log that all clients of one cluster have in common.

use std::error::Error;
use std::fmt;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use consign_socket::password::{self, Password};
use consign_socket::url::{self, Malformed};
use rdkafka::client::OAuthToken;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::error::RDKafkaErrorCode;
use rdkafka::{ClientConfig, ClientContext};

use super::KafkaError;

const DEFAULT_PORT: u16 = 9092;
/// Minimum interval between two warnings of one client. librdkafka reports every failed attempt to connect.
const WARNING_INTERVAL: Duration = Duration::from_secs(30);
/// The lifetime that librdkafka is told for a token, so that it asks again after four fifths of it. Only the
/// broker judges the token's real lifetime.
const TOKEN_LIFETIME: Duration = Duration::from_secs(10);

/// librdkafka passes one string to [`read_token`]. With this prefix, it names the region of an MSK cluster instead
/// of a file.
const MSK_PREFIX: &str = "aws-msk-iam://";

/// What to do if a broker rejects a password, or requires a login that the client lacks.
pub(crate) const PASSWORD_ADVICE: &str =
    "correct the user and the password in url or password_file, or sasl_mechanism";

/// How to reach a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConnectOptions {
    /// The bootstrap servers, as `host:port`. Clients then connect to the addresses that the brokers advertise.
    pub servers: Vec<String>,
    /// `None` connects without encryption.
    pub tls: Option<Tls>,
    /// `None` connects without a login.
    pub sasl: Option<Sasl>,
}

/// TLS settings. The certificate chain and the host name of every broker are always verified.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Tls {
    /// PEM file with the certificate authorities to trust instead of the system's.
    pub ca_file: Option<PathBuf>,
    /// PEM file with the client certificate chain; needs `client_key`.
    pub client_cert: Option<PathBuf>,
    /// PEM file with the private key of the client certificate.
    pub client_key: Option<PathBuf>,
}

/// A SASL login. `Debug` omits the password.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Sasl {
    /// Defaults to SCRAM-SHA-512.
    pub mechanism: SaslMechanism,
    /// The user name.
    pub user: String,
    /// The password.
    pub password: Password,
    /// The file with the token of [`SaslMechanism::OAuthBearer`]. Another program must keep it valid.
    pub token_file: Option<PathBuf>,
    /// The region for which the process signs its own tokens, instead of reading `token_file`.
    aws_iam_region: Option<String>,
}

/// A SASL mechanism. It parses from its standard name, in any case.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum SaslMechanism {
    /// `PLAIN` sends the password itself, so use it with TLS.
    Plain,
    /// `SCRAM-SHA-256`.
    ScramSha256,
    /// `SCRAM-SHA-512`.
    #[default]
    ScramSha512,
    /// `OAUTHBEARER` sends a token, so use it with TLS. See [`Sasl::with_token_file`].
    OAuthBearer,
}

impl Tls {
    fn configure(&self, config: &mut ClientConfig) {
        config.set("enable.ssl.certificate.verification", "true");
        config.set("ssl.endpoint.identification.algorithm", "https");

        for (key, file) in [
            ("ssl.ca.location", &self.ca_file),
            ("ssl.certificate.location", &self.client_cert),
            ("ssl.key.location", &self.client_key),
        ] {
            if let Some(file) = file {
                config.set(key, file.to_string_lossy());
            }
        }

        if cfg!(feature = "vendored-openssl") && self.ca_file.is_none() {
            config.set("ssl.ca.location", vendored_ca_location());
        }
    }
}

/// A vendored OpenSSL does not know where this system keeps its certificates. With "probe", librdkafka tries the usual
/// paths. It also does so by default if OpenSSL is linked statically, and then ignores OpenSSL's variables
/// (`rd_kafka_ssl_set_certs` in `rdkafka_ssl.c`).
fn vendored_ca_location() -> String {
    let read = |name| std::env::var_os(name).filter(|value| !value.is_empty());
    let named = read("SSL_CERT_FILE").or_else(|| read("SSL_CERT_DIR"));
    named.map_or_else(|| "probe".to_owned(), |path| path.to_string_lossy().into_owned())
}

impl Sasl {
    /// Returns a login with the default mechanism.
    pub fn new(user: impl Into<String>, password: impl Into<Password>) -> Self {
        Self {
            mechanism: SaslMechanism::default(),
            user: user.into(),
            password: password.into(),
            token_file: None,
            aws_iam_region: None,
        }
    }

    /// Returns an OAUTHBEARER login with the token in `file`, which clients read again every few seconds.
    pub fn with_token_file(file: impl Into<PathBuf>) -> Self {
        Self { mechanism: SaslMechanism::OAuthBearer, token_file: Some(file.into()), ..Self::new("", "") }
    }

    /// Returns an IAM login for Amazon MSK in `region`, with the credentials of the AWS SDK's default chain.
    #[cfg(feature = "aws")]
    pub fn with_aws_iam(region: &str) -> Self {
        Self {
            mechanism: SaslMechanism::OAuthBearer,
            aws_iam_region: Some(region.into()),
            ..Self::new("", "")
        }
    }

    /// Returns the argument for [`read_token`], if the login uses a token.
    fn token_source(&self) -> Option<String> {
        let region = self.aws_iam_region.as_ref().map(|region| format!("{MSK_PREFIX}{region}"));
        region.or_else(|| Some(self.token_file.as_ref()?.to_string_lossy().into_owned()))
    }

    /// Returns what to do if a broker rejects this login.
    pub(crate) const fn advice(&self) -> &'static str {
        if self.aws_iam_region.is_some() {
            "allow kafka-cluster:Connect in the IAM policy of this process, and check aws_iam_region and the IAM port"
        } else if self.token_file.is_some() {
            "write a valid token to token_file, or correct sasl_mechanism"
        } else {
            PASSWORD_ADVICE
        }
    }
}

impl fmt::Debug for Sasl {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { mechanism, user, .. } = self;
        formatter
            .debug_struct("Sasl")
            .field("mechanism", mechanism)
            .field("user", user)
            .finish_non_exhaustive()
    }
}

impl SaslMechanism {
    /// Returns the standard name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::ScramSha256 => "SCRAM-SHA-256",
            Self::ScramSha512 => "SCRAM-SHA-512",
            Self::OAuthBearer => "OAUTHBEARER",
        }
    }
}

impl FromStr for SaslMechanism {
    type Err = KafkaError;

    fn from_str(text: &str) -> Result<Self, KafkaError> {
        let known = [Self::Plain, Self::ScramSha256, Self::ScramSha512, Self::OAuthBearer];
        known.into_iter().find(|mechanism| mechanism.name().eq_ignore_ascii_case(text)).ok_or_else(|| {
            KafkaError::new("unknown SASL mechanism; use PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER")
        })
    }
}

impl ConnectOptions {
    /// Parses `kafka://user:password@host:port,host:port`. The scheme `kafkas` turns on TLS, and a user turns on
    /// SASL. The default port is 9092.
    ///
    /// # Errors
    /// Fails if the URL is malformed. The error does not quote the URL.
    pub fn parse(text: &str) -> Result<Self, KafkaError> {
        const SCHEME: &str = "it must start with kafka://, or with kafkas:// for TLS";
        const ENCODE: &str = "percent-encode special characters in the user and the password";
        let invalid = |why: &str| KafkaError::new(format!("invalid Kafka URL: {why}"));
        let parts = url::parse(text).map_err(|malformed| match malformed {
            Malformed::Scheme => invalid(SCHEME),
            Malformed::Host => invalid("a host is missing or malformed; write host:port,host:port"),
            Malformed::Port => invalid(&format!("a port is not a number from 1 to 65535; {ENCODE}")),
            Malformed::Path | Malformed::Encoding(_) => invalid(ENCODE),
        })?;

        let tls = match parts.scheme.as_str() {
            "kafka" => None,
            "kafkas" => Some(Tls::default()),
            _ => return Err(invalid(SCHEME)),
        };
        if parts.path.is_some() || !parts.query.is_empty() {
            return Err(invalid("it takes no path or query; the topic is the key of a route"));
        }
        if parts.user.as_deref() == Some("") {
            return Err(invalid("the user before the @ is empty"));
        }

        let server = |(host, port): &(String, Option<u16>)| match port.unwrap_or(DEFAULT_PORT) {
            port if host.contains(':') => format!("[{host}]:{port}"),
            port => format!("{host}:{port}"),
        };
        Ok(Self {
            servers: parts.addresses.iter().map(server).collect(),
            tls,
            sasl: parts.user.map(|user| Sasl::new(user, parts.password.unwrap_or_default())),
        })
    }

    /// Returns a hash of the password and the TLS files. librdkafka reads them only when a client is created, so
    /// a client must be replaced to use new ones.
    pub(crate) fn credentials_hash(&self) -> u64 {
        let files =
            self.tls.iter().flat_map(|tls| [&tls.ca_file, &tls.client_cert, &tls.client_key]).flatten();
        let contents: Vec<_> = files.map(|file| std::fs::read(file).ok()).collect();
        let password = self.sasl.as_ref().map(|sasl| sasl.password.current());
        BuildHasherDefault::<DefaultHasher>::default().hash_one((contents, password))
    }

    pub(crate) fn uses_token(&self) -> bool {
        self.sasl.as_ref().is_some_and(|sasl| sasl.token_source().is_some())
    }

    /// Returns the settings that producers, consumers and administration clients share.
    pub(crate) fn client_config(&self, client_id: &str) -> ClientConfig {
        let protocol = match (&self.tls, &self.sasl) {
            (None, None) => "plaintext",
            (Some(_), None) => "ssl",
            (None, Some(_)) => "sasl_plaintext",
            (Some(_), Some(_)) => "sasl_ssl",
        };

        // By default OpenSSL frees its state when the process exits, which can crash librdkafka's threads. They
        // use it even without TLS, for random numbers (`rd_seed` in rdrand.c). This call sets
        // OPENSSL_INIT_NO_ATEXIT; see OPENSSL_init_crypto(3).
        openssl_sys::init();

        let mut config = ClientConfig::new();
        config
            .set_log_level(RDKafkaLogLevel::Warning)
            .set("bootstrap.servers", self.servers.join(","))
            .set("client.id", client_id)
            .set("security.protocol", protocol)
            // A mistyped topic would otherwise be created, with the broker's default of one replica.
            .set("allow.auto.create.topics", "false")
            .set("enable.metrics.push", "false")
            .set("socket.keepalive.enable", "true")
            .set("socket.nagle.disable", "true")
            .set("reconnect.backoff.max.ms", "2000");

        if let Some(tls) = &self.tls {
            tls.configure(&mut config);
        }
        if let Some(sasl) = &self.sasl {
            config.set("sasl.mechanism", sasl.mechanism.name());
            match sasl.token_source() {
                Some(source) => config.set("sasl.oauthbearer.config", source),
                None => config.set("sasl.username", &sasl.user).set("sasl.password", sasl.password.current()),
            };
        }
        config
    }
}

/// Reads a token file, or signs an IAM token. Every client context calls this from `generate_oauth_token`.
pub(crate) fn read_token(file: Option<&str>) -> Result<OAuthToken, Box<dyn Error>> {
    let file = file.ok_or("OAUTHBEARER needs a token file")?;
    let token = match file {
        #[cfg(feature = "aws")]
        _ if let Some(region) = file.strip_prefix(MSK_PREFIX) => {
            crate::aws::login::Login::Msk { region: region.into() }.token()?
        }
        _ => password::read(file.as_ref())
            .map_err(|error| format!("cannot read the token in {file}: {error}"))?,
    };
    #[expect(clippy::disallowed_methods, reason = "librdkafka compares the expiry with the wall clock")]
    let expiry = SystemTime::now().duration_since(UNIX_EPOCH)? + TOKEN_LIFETIME;
    // The broker takes the principal from the token.
    Ok(OAuthToken { token, principal_name: "consign".into(), lifetime_ms: expiry.as_millis().try_into()? })
}

/// A client context that passes librdkafka's log to `tracing`, and remembers why the last connection failed.
///
/// A context with more callbacks holds one of these, and forwards `log` and `error` to it.
#[derive(Debug, Default)]
pub(crate) struct ClientLog {
    last_warning: Mutex<Option<Instant>>,
    last_error: Mutex<Option<String>>,
}

impl ClientLog {
    /// Returns and forgets the last error. A request reports only "transport failure", while this text names the
    /// cause, such as a wrong password. It arrives only while the client is polled.
    pub(crate) fn take_error(&self) -> Option<String> {
        self.last_error.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    /// Like [`Self::take_error`], but keeps the error.
    pub(crate) fn last_error(&self) -> Option<String> {
        self.last_error.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Logs a warning, unless this client has logged one recently.
    pub(crate) fn warn(&self, text: &str) {
        let mut last_warning = self.last_warning.lock().unwrap_or_else(PoisonError::into_inner);
        if last_warning.is_none_or(|last| last.elapsed() >= WARNING_INTERVAL) {
            *last_warning = Some(Instant::now());
            tracing::warn!("Kafka: {text}");
        }
    }
}

impl ClientContext for ClientLog {
    fn log(&self, _: RDKafkaLogLevel, facility: &str, message: &str) {
        // Failed connections also arrive as errors, and the other lines describe retries.
        tracing::debug!(facility, "librdkafka: {message}");
    }

    fn error(&self, error: rdkafka::error::KafkaError, reason: &str) {
        // This summary follows the errors of the single brokers, which say more.
        if error.rdkafka_error_code() == Some(RDKafkaErrorCode::AllBrokersDown) {
            return;
        }
        *self.last_error.lock().unwrap_or_else(PoisonError::into_inner) = Some(reason.to_owned());
        self.warn(reason);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_gives_servers_tls_and_a_login_that_is_not_printed() {
        let options = ConnectOptions::parse("kafkas://app:s%2Fcret@one,[::1]:9093").unwrap();

        assert_eq!(options.servers, ["one:9092", "[::1]:9093"]);
        assert_eq!((&options.tls, &options.sasl), (&Some(Tls::default()), &Some(Sasl::new("app", "s/cret"))));
        assert!(!format!("{options:?}").contains("cret"));
    }

    #[test]
    fn a_malformed_url_is_an_error_without_the_password() {
        for rest in ["", "a:s/cret@h", "a:s?cret@h", ":secret@h", "h:0", "h,", "h/topic", "h?acks=1"] {
            let error = ConnectOptions::parse(&format!("kafka://{rest}")).unwrap_err();
            assert!(!error.to_string().contains("cret"), "{error}");
        }
        assert!(ConnectOptions::parse("amqp://h").is_err() && ConnectOptions::parse("h:9092").is_err());
    }
}
