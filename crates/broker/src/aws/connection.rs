//! The URL of an account's queues and topics, and the SDK clients for it.

use std::error::Error;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use aws_credential_types::Credentials;
use aws_sdk_sns::types::Subscription;
use aws_sdk_sqs::error::{ProvideErrorMetadata, SdkError};
use consign_socket::lookup::Tries;
use consign_socket::{lookup, url};

use super::AwsError;
use super::credentials::{CredentialChain, loader};
use super::failure::{AwsFailure, AwsFailureKind};

/// The time limit for a request that is neither a publish nor a long poll.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// A page has 100 subscriptions.
const SUBSCRIPTION_PAGES_MAX: usize = 100;
const FIFO_SUFFIX: &str = ".fifo";

static REQUESTS: AtomicU64 = AtomicU64::new(0);

/// Returns how many requests this process has sent to SQS and SNS, which charge for each.
pub fn requests_sent() -> u64 {
    REQUESTS.load(Ordering::Relaxed)
}

/// The service that a destination publishes to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Service {
    /// A route key is the name of a queue.
    Sqs,
    /// A route key is the name of a topic.
    Sns,
}

impl Service {
    /// Returns the scheme of the service's URLs.
    pub const fn scheme(self) -> &'static str {
        match self {
            Self::Sqs => "sqs",
            Self::Sns => "sns",
        }
    }

    /// Returns what a route key names.
    pub const fn noun(self) -> &'static str {
        match self {
            Self::Sqs => "queue",
            Self::Sns => "topic",
        }
    }
}

/// Where the queues and topics are. Credentials come from the SDK's default chain.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConnectOptions {
    /// The service to publish to. Sources always read from SQS.
    pub service: Service,
    /// Such as `eu-west-1`.
    pub region: String,
    /// The id of the account that owns the queues and topics.
    pub account: String,
    /// Replaces the region's endpoint, for an emulator or a VPC endpoint.
    pub endpoint: Option<String>,
}

impl ConnectOptions {
    /// Parses `sqs://REGION/ACCOUNT` or `sns://REGION/ACCOUNT`, optionally followed by `?endpoint=URL`. The
    /// error does not quote the URL.
    pub fn parse(text: &str) -> Result<Self, AwsError> {
        const FORM: &str =
            "write sqs://REGION/ACCOUNT or sns://REGION/ACCOUNT, as in sqs://eu-west-1/123456789012";
        let invalid = |why: &str| AwsError(format!("invalid AWS URL: {why}"));
        let parts = url::parse(text).map_err(|_| invalid(FORM))?;
        if parts.user.is_some() {
            return Err(invalid(
                "it takes no credentials; use a role, or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
            ));
        }
        let service = [Service::Sqs, Service::Sns].into_iter().find(|it| it.scheme() == parts.scheme);
        let (Some(service), [(region, None)]) = (service, parts.addresses.as_slice()) else {
            return Err(invalid(FORM));
        };
        check_region(region).map_err(|_| invalid(FORM))?;
        let is_account = |id: &String| id.len() == 12 && id.bytes().all(|byte| byte.is_ascii_digit());
        let account = parts.path.filter(is_account);
        let account = account.ok_or_else(|| invalid(&format!("the account must have 12 digits; {FORM}")))?;
        let endpoint = match parts.query.as_slice() {
            [] => None,
            [(key, endpoint)] if key == "endpoint" && is_endpoint(endpoint) => Some(endpoint.clone()),
            _ => return Err(invalid("the only parameter is endpoint, as in ?endpoint=https://host:port")),
        };
        Ok(Self { service, region: region.clone(), account, endpoint })
    }

    /// Returns the URL that [`Self::parse`] reads.
    pub fn url(&self) -> String {
        let query = self.endpoint.as_ref().map(|endpoint| format!("?endpoint={}", url::encode(endpoint)));
        format!("{}://{}/{}{}", self.service.scheme(), self.region, self.account, query.unwrap_or_default())
    }

    /// Returns whether messages and session tokens would leave this machine unencrypted.
    pub fn is_exposed(&self) -> bool {
        let is_unencrypted = |endpoint: &str| url::parse(endpoint).is_ok_and(|parts| parts.scheme == "http");
        self.endpoint.as_deref().is_some_and(|endpoint| is_unencrypted(endpoint) && !is_emulator(endpoint))
    }

    /// Returns the Amazon Resource Name of a queue or topic.
    pub(super) fn arn(&self, service: Service, name: &str) -> String {
        const PARTITIONS: [(&str, &str); 7] = [
            ("cn-", "aws-cn"),
            ("eusc-", "aws-eusc"),
            ("eu-isoe-", "aws-iso-e"),
            ("us-gov-", "aws-us-gov"),
            ("us-iso-", "aws-iso"),
            ("us-isob-", "aws-iso-b"),
            ("us-isof-", "aws-iso-f"),
        ];
        let special = PARTITIONS.into_iter().find(|(prefix, _)| self.region.starts_with(prefix));
        let partition = special.map_or("aws", |(_, partition)| partition);
        format!("arn:{partition}:{}:{}:{}:{name}", service.scheme(), self.region, self.account)
    }
}

fn is_endpoint(text: &str) -> bool {
    url::parse(text).is_ok_and(|parts| {
        matches!(parts.scheme.as_str(), "http" | "https")
            && parts.user.is_none()
            && parts.addresses.len() == 1
            && parts.query.is_empty()
    })
}

/// Returns whether an endpoint is unencrypted and on this machine.
fn is_emulator(endpoint: &str) -> bool {
    let is_local = |host: &str| host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    url::parse(endpoint)
        .is_ok_and(|it| it.scheme == "http" && it.addresses.iter().all(|(host, _)| is_local(host)))
}

/// Checks the form of a region's name.
pub fn check_region(region: &str) -> Result<(), AwsError> {
    let is_legal = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    if region.len() <= 32 && region.contains('-') && region.bytes().all(is_legal) {
        return Ok(());
    }
    Err(AwsError("invalid AWS region: write a name such as \"eu-west-1\"".into()))
}

/// Returns whether a queue or topic is a FIFO one. AWS requires the suffix `.fifo` for those, and only those.
pub fn is_fifo(name: &str) -> bool {
    name.ends_with(FIFO_SUFFIX)
}

/// Checks the name of a queue or topic.
pub fn check_name(service: Service, name: &str) -> Result<(), AwsError> {
    let length_max = match service {
        Service::Sqs => 80,
        Service::Sns => 256,
    };
    let stem = name.strip_suffix(FIFO_SUFFIX).unwrap_or(name);
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
    if !stem.is_empty() && name.len() <= length_max && stem.bytes().all(is_legal) {
        return Ok(());
    }
    Err(AwsError(format!(
        "{name:?} is not a legal {} name: use at most {length_max} ASCII letters, digits, hyphens and \
         underscores, and end a FIFO name in {FIFO_SUFFIX}",
        service.noun()
    )))
}

/// Sends one request, and waits up to `limit` for its response.
pub(super) async fn request<T, E: ProvideErrorMetadata + Error + 'static>(
    limit: Duration,
    sending: impl Future<Output = Result<T, SdkError<E>>>,
) -> Result<T, AwsFailure> {
    REQUESTS.fetch_add(1, Ordering::Relaxed);
    // The SDK's futures have several kilobytes.
    match tokio::time::timeout(limit, Box::pin(sending)).await {
        Ok(response) => response.map_err(|error| AwsFailure::of_request(&error)),
        Err(_) => Err(AwsFailure::new(
            AwsFailureKind::TimedOut,
            format!("no response within {} s", limit.as_secs()),
        )),
    }
}

/// The clients of both services. Clones share their connections and credentials.
#[derive(Clone, Debug)]
pub(super) struct AwsClient {
    pub sqs: aws_sdk_sqs::Client,
    pub sns: aws_sdk_sns::Client,
    pub options: ConnectOptions,
    /// Whether the client serves an operator's command. If so, [`Self::send`] retries during an outage, within the
    /// timeout of [`lookup`]. Otherwise it tries once.
    pub makes_lookups: bool,
}

impl AwsClient {
    /// Reads the SDK's variables and profile files. Does not connect.
    pub async fn new(options: &ConnectOptions) -> Self {
        let mut loader = loader(&options.region).credentials_provider(CredentialChain::new(&options.region));
        if let Some(endpoint) = &options.endpoint {
            loader = loader.endpoint_url(endpoint);
            // An emulator accepts any credentials, and the search for real ones would leave this machine.
            if is_emulator(endpoint) && std::env::var_os("AWS_ACCESS_KEY_ID").is_none() {
                loader =
                    loader.credentials_provider(Credentials::new("local", "local", None, None, "emulator"));
            }
        }
        let config = Box::pin(loader.load()).await;
        Self {
            sqs: aws_sdk_sqs::Client::new(&config),
            sns: aws_sdk_sns::Client::new(&config),
            options: options.clone(),
            makes_lookups: false,
        }
    }

    /// Sends a request that is safe to repeat.
    pub async fn send<T, E, F>(&self, send: impl Fn() -> F) -> Result<T, AwsFailure>
    where
        E: ProvideErrorMetadata + Error + 'static,
        F: Future<Output = Result<T, SdkError<E>>>,
    {
        if !self.makes_lookups {
            return request(REQUEST_TIMEOUT, Box::pin(send())).await;
        }
        let mut tries = Tries::start();
        loop {
            match request(tries.limit(), Box::pin(send())).await {
                Err(failure) if failure.is_unavailable() && tries.retry().await => {}
                Err(AwsFailure { kind: AwsFailureKind::TimedOut, .. }) => {
                    let text = format!("no response within {:?}; {}", lookup::timeout(), lookup::ADVICE);
                    return Err(AwsFailure::new(AwsFailureKind::TimedOut, text));
                }
                result => return result,
            }
        }
    }

    pub async fn queue_url(&self, queue: &str) -> Result<String, AwsFailure> {
        let lookup =
            self.sqs.get_queue_url().queue_name(queue).queue_owner_aws_account_id(&self.options.account);
        let found = self.send(|| lookup.clone().send()).await?;
        found
            .queue_url
            .ok_or_else(|| AwsFailure::new(AwsFailureKind::Server, "the response has no queue URL"))
    }

    /// Returns a topic's confirmed subscriptions. Reads no further page once those found so far are enough.
    pub async fn subscriptions(
        &self,
        topic: &str,
        is_enough: impl Fn(&[Subscription]) -> bool,
    ) -> Result<Vec<Subscription>, AwsFailure> {
        let mut confirmed = Vec::new();
        let mut token = None;
        for _ in 0..SUBSCRIPTION_PAGES_MAX {
            let list =
                self.sns.list_subscriptions_by_topic().topic_arn(self.options.arn(Service::Sns, topic));
            let page = self.send(|| list.clone().set_next_token(token.clone()).send()).await?;
            // An unconfirmed subscription has a word such as `PendingConfirmation` in place of its ARN.
            let is_confirmed =
                |it: &Subscription| it.subscription_arn().is_some_and(|arn| arn.starts_with("arn:"));
            confirmed.extend(page.subscriptions.into_iter().flatten().filter(is_confirmed));
            token = page.next_token.filter(|token| !token.is_empty());
            if token.is_none() || is_enough(&confirmed) {
                break;
            }
        }
        Ok(confirmed)
    }
}
