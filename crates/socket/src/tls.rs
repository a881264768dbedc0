//! TLS for clients. The server's name and certificate chain are always verified, and each new connection uses
//! the current content of the certificate files.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::{AlertDescription, ClientConfig, Error, RootCertStore};

const VERSION_1: &str = "is an X.509 version 1 certificate, which is not supported: issue a version 3 certificate (`openssl x509 -req` \
                         needs an extension for that, given with -extfile)";

/// TLS settings. The server certificate is always verified.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsOptions {
    /// PEM file with the certificate authorities to trust *instead of* the system's.
    pub ca_file: Option<PathBuf>,
    /// PEM file with the client certificate chain; needs `client_key`.
    pub client_cert: Option<PathBuf>,
    /// PEM file with the private key of the client certificate.
    pub client_key: Option<PathBuf>,
    /// Name to verify in the server certificate, when it differs from the host.
    pub server_name: Option<String>,
}

/// An error in the TLS settings or the handshake.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct TlsError(String);

impl TlsOptions {
    /// Returns the content of each configured file, to notice a renewal. An unreadable file counts as empty.
    pub fn file_contents(&self) -> Vec<Vec<u8>> {
        let files = [&self.ca_file, &self.client_cert, &self.client_key].into_iter().flatten();
        files.map(|file| std::fs::read(file).unwrap_or_default()).collect()
    }
}

/// A TLS connector with its certificates loaded. Clones share them.
#[derive(Clone)]
pub struct Tls(Arc<Certificates>);

struct Certificates {
    options: TlsOptions,
    protocol: Option<&'static str>,
    loaded: Mutex<Loaded>,
}

struct Loaded {
    connector: TlsConnector,
    file_contents: Vec<Vec<u8>>,
}

impl Loaded {
    fn read(options: &TlsOptions, protocol: Option<&str>) -> Result<Self, TlsError> {
        let file_contents = options.file_contents();
        let mut config = client_config(options)?;
        config.alpn_protocols = protocol.map(|name| name.as_bytes().to_vec()).into_iter().collect();
        Ok(Self { connector: TlsConnector::from(Arc::new(config)), file_contents })
    }
}

impl Certificates {
    /// Keeps the old certificates while the files are unusable, as they are between the renewal of a
    /// certificate and that of its key.
    fn connector(&self) -> TlsConnector {
        let mut loaded = self.loaded.lock().unwrap_or_else(PoisonError::into_inner);
        if loaded.file_contents != self.options.file_contents()
            && let Ok(renewed) = Loaded::read(&self.options, self.protocol)
        {
            *loaded = renewed;
        }
        loaded.connector.clone()
    }
}

/// Reads certificates on a blocking thread, because the system may have hundreds of certificate files.
async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, TlsError> {
    tokio::task::spawn_blocking(work).await.map_err(|error| TlsError(error.to_string()))
}

impl fmt::Debug for Tls {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Tls")
            .field("server_name", &self.0.options.server_name)
            .finish_non_exhaustive()
    }
}

impl Tls {
    /// Loads the certificate files. `protocol` is the ALPN protocol to offer, if any.
    pub async fn load(options: &TlsOptions, protocol: Option<&'static str>) -> Result<Self, TlsError> {
        let options = options.clone();
        run_blocking(move || {
            let loaded = Mutex::new(Loaded::read(&options, protocol)?);
            Ok(Self(Arc::new(Certificates { options, protocol, loaded })))
        })
        .await?
    }

    /// Returns whether a read failed because the server rejected the client certificate. In TLS 1.3 the
    /// client learns this after it starts writing, but the server has read no data (RFC 8446, section
    /// 4.4.2.4).
    pub fn turned_away(error: &std::io::Error) -> bool {
        use AlertDescription as Alert;
        // Only a handshake sends these (RFC 8446, section 6.2). `handshake_failure` is missing on purpose: a TLS 1.2 server
        // also sends it when a renegotiation fails, after it has read the request.
        matches!(
            error.get_ref().and_then(|inner| inner.downcast_ref()),
            Some(Error::AlertReceived(
                Alert::AccessDenied
                    | Alert::BadCertificate
                    | Alert::CertificateExpired
                    | Alert::CertificateRequired
                    | Alert::CertificateRevoked
                    | Alert::CertificateUnknown
                    | Alert::DecryptError
                    | Alert::UnknownCA
                    | Alert::UnsupportedCertificate
            ))
        )
    }

    /// Performs the TLS handshake with `host` over `stream`.
    pub async fn secure<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        host: &str,
        stream: S,
    ) -> Result<TlsStream<S>, TlsError> {
        let name = self.0.options.server_name.as_deref().unwrap_or(host);
        let server = ServerName::try_from(name.to_owned())
            .map_err(|_| TlsError(format!("server name {name:?} is neither a host name nor an address")))?;
        let certificates = Arc::clone(&self.0);
        let connector = run_blocking(move || certificates.connector()).await?;
        connector.connect(server, stream).await.map_err(|error| {
            TlsError(if is_version_1(&error) {
                format!("the server's certificate {VERSION_1}")
            } else {
                error.to_string()
            })
        })
    }
}

fn client_config(tls: &TlsOptions) -> Result<ClientConfig, TlsError> {
    // Choose the crypto provider explicitly, so that the process-wide default has no effect.
    let builder = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
        .with_safe_default_protocol_versions()
        .map_err(|error| TlsError(error.to_string()))?
        .with_root_certificates(load_roots(tls.ca_file.as_deref())?);
    match (&tls.client_cert, &tls.client_key) {
        (None, None) => Ok(builder.with_no_client_auth()),
        (Some(certificate), Some(key)) => {
            let chain = read_certificates(certificate)?;
            let key = PrivateKeyDer::from_pem_file(key).map_err(|error| unreadable_file(key, &error))?;
            let config = builder.with_client_auth_cert(chain, key);
            config.map_err(|error| {
                let problem =
                    if is_version_1(&error) { VERSION_1.into() } else { format!("is not usable: {error}") };
                TlsError(format!("the client certificate {} {problem}", certificate.display()))
            })
        }
        _ => Err(TlsError("client_cert and client_key must be set together".to_owned())),
    }
}

/// rustls has no variant for this webpki error, so match its debug output.
fn is_version_1(error: &dyn fmt::Debug) -> bool {
    format!("{error:?}").contains("UnsupportedCertVersion")
}

fn load_roots(ca_file: Option<&Path>) -> Result<RootCertStore, TlsError> {
    let mut roots = RootCertStore::empty();
    if let Some(file) = ca_file {
        for certificate in read_certificates(file)? {
            roots.add(certificate).map_err(|error| unreadable_file(file, &error))?;
        }
        return Ok(roots);
    }
    let system = rustls_native_certs::load_native_certs();
    roots.add_parsable_certificates(system.certs);
    if roots.is_empty() {
        let text =
            "the system has no trusted certificate authorities: configure a CA file (cacertfile in the url)";
        return Err(TlsError(text.to_owned()));
    }
    Ok(roots)
}

fn read_certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let certificates = CertificateDer::pem_file_iter(file).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    match certificates {
        Ok(certificates) if certificates.is_empty() => {
            Err(unreadable_file(file, &"it contains no certificate"))
        }
        Ok(certificates) => Ok(certificates),
        Err(error) => Err(unreadable_file(file, &error)),
    }
}

fn unreadable_file(file: &Path, error: &dyn fmt::Display) -> TlsError {
    TlsError(format!("file {} is not usable: {error}", file.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Java rejects most bad certificates with alert 46, and OpenSSL rejects a wrong key usage with alert 43.
    #[test]
    fn only_alerts_about_the_handshake_prove_that_no_request_was_read() {
        let proves =
            |code: &u8| Tls::turned_away(&std::io::Error::other(Error::AlertReceived((*code).into())));

        assert_eq!((0..=255).filter(proves).collect::<Vec<_>>(), [42, 43, 44, 45, 46, 48, 49, 51, 116]);
    }
}
