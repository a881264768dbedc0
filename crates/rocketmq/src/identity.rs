//! The headers that identify and authenticate the client on every call.

use std::time::{Duration, SystemTime};

use tokio::time::Instant;
use tonic::Request;
use tonic::metadata::{AsciiMetadataValue, MetadataMap};

use crate::credentials::Credentials;
use crate::error::StartError;
use crate::generated::messages::{Language, Resource, Ua};
use crate::options::Options;
use crate::signature::hmac_sha1;

/// The version that this client reports. Proxies compare it with 5.0.3 to choose between two error codes
/// (`ReceiveMessageActivity` in apache/rocketmq).
const CLIENT_VERSION: &str = "5.1.0";
/// Must be a member of the proxy's language enum, or the termination call fails.
const LANGUAGE: &str = "RUST";

pub(crate) struct ClientIdentity {
    client_id: String,
    login: Option<Credentials>,
    fixed: MetadataMap,
}

impl ClientIdentity {
    /// Creates an identity with a unique client id, by which proxies track settings and the telemetry stream.
    pub(crate) fn new(options: &Options) -> Result<Self, StartError> {
        let mut random = [0; 8];
        getrandom::fill(&mut random)
            .map_err(|error| StartError::Invalid(format!("cannot generate a random client id: {error}")))?;
        let client_id = format!("consign@{}@{}", std::process::id(), hex::encode_upper(random));
        let mut fixed = MetadataMap::new();
        let text = |what: &str, value: &str| {
            value.parse::<AsciiMetadataValue>().map_err(|_| {
                StartError::Invalid(format!(
                    "the {what} contains characters that are not allowed in a header: use printable ASCII"
                ))
            })
        };
        fixed.insert("x-mq-client-id", text("client id", &client_id)?);
        fixed.insert("x-mq-language", AsciiMetadataValue::from_static(LANGUAGE));
        fixed.insert("x-mq-client-version", AsciiMetadataValue::from_static(CLIENT_VERSION));
        fixed.insert("x-mq-protocol", AsciiMetadataValue::from_static("v2"));
        if let Some(credentials) = &options.credentials {
            text("access key", &credentials.access_key)?;
        }
        Ok(Self { client_id, login: options.credentials.clone(), fixed })
    }

    pub(crate) fn client_id(&self) -> &str {
        &self.client_id
    }

    pub(crate) fn user_agent() -> Ua {
        Ua {
            language: Language::Rust.into(),
            version: CLIENT_VERSION.to_owned(),
            platform: std::env::consts::OS.to_owned(),
            hostname: String::new(),
        }
    }

    /// Builds a signed request. It includes the deadline, which the server needs to validate polling
    /// durations.
    pub(crate) fn request<Q>(&self, message: Q, deadline: Option<Instant>) -> Request<Q> {
        let mut headers = self.fixed.clone();
        let date = format_timestamp(since_1970());
        if let Some(login) = &self.login
            && let Ok(value) = authorization(login, &date).parse::<AsciiMetadataValue>()
        {
            headers.insert("authorization", value);
        }
        if let Ok(value) = date.parse::<AsciiMetadataValue>() {
            headers.insert("x-mq-date-time", value);
        }
        let mut request = Request::new(message);
        *request.metadata_mut() = headers;
        if let Some(deadline) = deadline {
            request.set_timeout(deadline.saturating_duration_since(Instant::now()));
        }
        request
    }
}

/// Names a topic or group. The namespace stays empty, because proxies ignore it.
pub(crate) fn resource(name: &str) -> Resource {
    Resource { resource_namespace: String::new(), name: name.to_owned() }
}

/// Builds the `authorization` header like `Signature` in apache/rocketmq-clients.
fn authorization(credentials: &Credentials, date: &str) -> String {
    let signature =
        hex::encode_upper(hmac_sha1(credentials.secret_key.current().as_bytes(), date.as_bytes()));
    let access_key = &credentials.access_key;
    format!("MQv2-HMAC-SHA1 Credential={access_key}, SignedHeaders=x-mq-date-time, Signature={signature}")
}

/// Returns the wall-clock time for request signatures and message creation times. This client decides nothing
/// by it, but a broker computes the age of half messages from it.
#[expect(clippy::disallowed_methods, reason = "the protocol's headers carry this machine's wall-clock time")]
pub(crate) fn since_1970() -> Duration {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default()
}

/// The date as `yyyyMMdd'T'HHmmss'Z'`, UTC.
fn format_timestamp(since_1970: Duration) -> String {
    jiff::Timestamp::UNIX_EPOCH
        .checked_add(since_1970)
        .unwrap_or_default()
        .strftime("%Y%m%dT%H%M%SZ")
        .to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stamp_is_the_date_in_utc() {
        for (seconds, date) in [
            (0, "19700101T000000Z"),
            (951_782_399, "20000228T235959Z"),
            (951_782_400, "20000229T000000Z"),
            (1_764_633_599, "20251201T235959Z"),
            (4_107_542_400, "21000301T000000Z"),
        ] {
            assert_eq!(format_timestamp(Duration::from_secs(seconds)), date);
        }
    }

    /// The expected value comes from an independent HMAC-SHA1 implementation.
    #[test]
    fn authorization_signs_the_date_with_the_secret() {
        let credentials = Credentials { access_key: "app".to_owned(), secret_key: "what do ya want".into() };

        assert_eq!(
            authorization(&credentials, "20251201T235959Z"),
            "MQv2-HMAC-SHA1 Credential=app, SignedHeaders=x-mq-date-time, \
             Signature=BB463EAB4DF60E8D2E40F2DCD7088A7D9040AFE4"
        );
    }

    #[test]
    fn an_access_key_that_is_invalid_in_a_header_is_rejected() {
        let credentials = Credentials { access_key: "a\nb".to_owned(), secret_key: "s".into() };
        let options = Options { credentials: Some(credentials), ..Options::default() };

        assert!(matches!(ClientIdentity::new(&options), Err(StartError::Invalid(_))));
    }
}
