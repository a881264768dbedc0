//! IAM logins for RDS and MSK. Their password is a presigned URL, which is computed without a request.
//!
//! Clients ask for a password synchronously, some from librdkafka's threads. A thread of this module therefore
//! keeps the credentials of each region current, and every login signs a new token with them.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::{Duration, Instant, SystemTime};

pub use aws_credential_types::Credentials;
use aws_credential_types::provider::ProvideCredentials;
use aws_sigv4::http_request::{SignableBody, SignableRequest, SignatureLocation, SigningSettings, sign};
use aws_sigv4::sign::v4::SigningParams;
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use consign_socket::url::encode;

use super::connection::REQUEST_TIMEOUT;
use super::credentials::CredentialChain;

/// The longest lifetime that RDS and MSK accept.
const TOKEN_LIFETIME: Duration = Duration::from_mins(15);
/// Credentials are loaded again after half of their remaining lifetime, within these bounds.
const RELOAD_AFTER_MIN: Duration = Duration::from_secs(5);
const RELOAD_AFTER_MAX: Duration = Duration::from_mins(5);

/// What a token lets its bearer log in to.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Login {
    /// A database account on RDS or Aurora. `host` must be the endpoint that AWS gave the database.
    Rds { region: String, host: String, port: u16, user: String },
    /// Every MSK cluster of a region that the IAM policy allows.
    Msk { region: String },
}

impl Login {
    /// Returns a new token, signed with the credentials of the SDK's default chain. During the first load of a
    /// region's credentials, this blocks for up to 15 seconds, so make the first call outside an async runtime.
    pub fn token(&self) -> io::Result<String> {
        let (Self::Rds { region, .. } | Self::Msk { region }) = self;
        self.sign(&current_credentials(region)?, now())
    }

    /// Returns the token for these credentials and this time.
    pub fn sign(&self, credentials: &Credentials, time: SystemTime) -> io::Result<String> {
        match self {
            Self::Rds { region, host, port, user } => {
                let address = format!("{host}:{port}/?Action=connect&DBUser={}", encode(user));
                presign(&address, "rds-db", region, credentials, time)
            }
            Self::Msk { region } => {
                let address = format!("kafka.{region}.amazonaws.com/?Action=kafka-cluster%3AConnect");
                let signed = presign(&address, "kafka-cluster", region, credentials, time)?;
                // As in AWS's own signers, the user agent is not signed.
                Ok(BASE64_URL_SAFE_NO_PAD.encode(format!("https://{signed}&User-Agent=consign")))
            }
        }
    }
}

#[expect(clippy::disallowed_methods, reason = "AWS compares signatures and credentials with the wall clock")]
fn now() -> SystemTime {
    SystemTime::now()
}

/// Appends the parameters of Signature Version 4 to a URL that has a query and no scheme.
fn presign(
    address: &str,
    service: &str,
    region: &str,
    credentials: &Credentials,
    time: SystemTime,
) -> io::Result<String> {
    let mut settings = SigningSettings::default();
    settings.signature_location = SignatureLocation::QueryParams;
    settings.expires_in = Some(TOKEN_LIFETIME);
    let identity = credentials.clone().into();
    let parameters = SigningParams::builder().identity(&identity).region(region).name(service).time(time);
    let parameters = parameters.settings(settings).build().map_err(io::Error::other)?;
    let url = format!("https://{address}");
    let request = SignableRequest::new("GET", &url, std::iter::empty(), SignableBody::empty());
    let signed = request.and_then(|request| sign(request, &parameters.into())).map_err(io::Error::other)?;
    let pairs = signed.output().params().iter().map(|(name, value)| format!("{name}={}", encode(value)));
    Ok(format!("{address}&{}", pairs.collect::<Vec<_>>().join("&")))
}

/// The credentials of one region, or why there are none. It is empty until the first load has ended.
struct LatestCredentials {
    credentials: Mutex<Option<Result<Credentials, String>>>,
    loaded: Condvar,
    /// Callers wait for the first load only until this time, so that a silent provider does not block each login
    /// anew.
    wait_until: Instant,
}

fn current_credentials(region: &str) -> io::Result<Credentials> {
    static REGIONS: Mutex<BTreeMap<String, Arc<LatestCredentials>>> = Mutex::new(BTreeMap::new());
    let mut regions = REGIONS.lock().unwrap_or_else(PoisonError::into_inner);
    if !regions.contains_key(region) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let latest = Arc::new(LatestCredentials {
            credentials: Mutex::new(None),
            loaded: Condvar::new(),
            wait_until: Instant::now() + REQUEST_TIMEOUT,
        });
        let reloading = reload_forever(region.to_owned(), Arc::clone(&latest));
        std::thread::Builder::new()
            .name("aws-credentials".into())
            .spawn(move || runtime.block_on(reloading))?;
        regions.insert(region.to_owned(), latest);
    }
    let latest = Arc::clone(&regions[region]);
    drop(regions);
    let credentials = latest.credentials.lock().unwrap_or_else(PoisonError::into_inner);
    let limit = latest.wait_until.saturating_duration_since(Instant::now());
    let waited = latest.loaded.wait_timeout_while(credentials, limit, |it| it.is_none());
    let (credentials, _) = waited.unwrap_or_else(PoisonError::into_inner);
    credentials
        .clone()
        .unwrap_or_else(|| Err("the AWS credentials are still loading".into()))
        .map_err(io::Error::other)
}

async fn reload_forever(region: String, latest: Arc<LatestCredentials>) {
    let provider = CredentialChain::new(&region);
    let mut was_failing = false;
    loop {
        let loaded = match tokio::time::timeout(REQUEST_TIMEOUT, provider.provide_credentials()).await {
            Ok(loaded) => loaded.map_err(|error| anyhow::Error::new(error).root_cause().to_string()),
            Err(_) => Err("the provider did not respond".into()),
        };
        let loaded = loaded.map_err(|why| {
            format!("no AWS credentials for the IAM login; check the role of this process and its AWS_* variables: {why}")
        });

        let remaining = match &loaded {
            Ok(credentials) => {
                credentials.expiry().map_or(Duration::MAX, |at| at.duration_since(now()).unwrap_or_default())
            }
            Err(error) => {
                if !was_failing {
                    tracing::warn!("{error}");
                }
                Duration::ZERO
            }
        };
        was_failing = loaded.is_err();

        {
            let mut credentials = latest.credentials.lock().unwrap_or_else(PoisonError::into_inner);
            // The previous credentials may still be valid, and only the server can tell.
            if loaded.is_ok() || !matches!(*credentials, Some(Ok(_))) {
                *credentials = Some(loaded);
            }
        }
        latest.loaded.notify_all();

        tokio::time::sleep((remaining / 2).clamp(RELOAD_AFTER_MIN, RELOAD_AFTER_MAX)).await;
    }
}
