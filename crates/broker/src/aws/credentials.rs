//! The AWS SDK's settings and credentials, for the clients of SQS and SNS and for IAM logins.
//!
//! The SDK finds credentials through a *chain* of providers: variables, profile files, a web identity token, and
//! the role of the container or instance. [`CredentialChain`] wraps that chain so that a long-running process also gets
//! rotated keys.

use std::env;
use std::time::Duration;

use aws_config::environment::EnvironmentVariableCredentialsProvider;
use aws_config::meta::credentials::CredentialsProviderChain;
use aws_config::profile::ProfileFileCredentialsProvider;
use aws_config::provider_config::ProviderConfig;
use aws_config::retry::RetryConfig;
use aws_config::timeout::TimeoutConfig;
use aws_config::web_identity_token::{StaticConfiguration, WebIdentityTokenCredentialsProvider};
use aws_config::{BehaviorVersion, ConfigLoader, Region, SdkConfig};
use aws_credential_types::provider::{self, ProvideCredentials, SharedCredentialsProvider, future};
use aws_smithy_http_client::tls::{self, rustls_provider::CryptoMode};
use tokio::sync::Mutex;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const SESSION_NAME: &str = "consign";

/// Returns the SDK settings that all clients share. A retry by the SDK would hide an unknown outcome.
pub(super) fn loader(region: &str) -> ConfigLoader {
    let tls = tls::Provider::Rustls(CryptoMode::Ring);
    aws_config::defaults(BehaviorVersion::latest())
        .region(Region::new(region.to_owned()))
        .http_client(aws_smithy_http_client::Builder::new().tls_provider(tls).build_https())
        .retry_config(RetryConfig::disabled())
        .timeout_config(TimeoutConfig::builder().connect_timeout(CONNECT_TIMEOUT).build())
}

/// The default chain of providers. The SDK reads the profile files once for each chain, so this builds a new chain
/// whenever rewritten files could give other credentials.
#[derive(Debug)]
pub(super) struct CredentialChain {
    region: String,
    /// The chain, if its last credentials had an expiry, because it renews those by itself. After an error or
    /// credentials without an expiry, this is `None`, and the next load builds a new chain.
    renewing: Mutex<Option<SharedCredentialsProvider>>,
}

impl CredentialChain {
    pub fn new(region: &str) -> Self {
        Self { region: region.to_owned(), renewing: Mutex::default() }
    }

    async fn load(&self) -> provider::Result {
        let mut renewing = self.renewing.lock().await;
        let chain = match renewing.take() {
            Some(chain) => chain,
            None => self.build_chain().await,
        };
        let credentials = chain.provide_credentials().await?;
        *renewing = credentials.expiry().map(|_| chain);
        Ok(credentials)
    }

    async fn build_chain(&self) -> SharedCredentialsProvider {
        let config = Box::pin(loader(&self.region).load()).await;
        web_identity_chain(&config)
            .unwrap_or_else(|| config.credentials_provider().expect("the loader installs the default chain"))
    }
}

/// Returns a chain with a fixed session name, if the variables configure a web identity but no session name. It
/// repeats the first three providers of the default chain.
///
/// The SDK would name each session after the current time, and MSK rejects a re-authentication under another name
/// (aws/aws-msk-iam-sasl-signer-js#27).
fn web_identity_chain(config: &SdkConfig) -> Option<SharedCredentialsProvider> {
    let identity = StaticConfiguration {
        web_identity_token_file: env::var("AWS_WEB_IDENTITY_TOKEN_FILE").ok()?.into(),
        role_arn: env::var("AWS_ROLE_ARN").ok()?,
        session_name: env::var("AWS_ROLE_SESSION_NAME").is_err().then_some(SESSION_NAME)?.into(),
    };
    let settings = ProviderConfig::without_region()
        .with_region(config.region().cloned())
        .with_behavior_version(config.behavior_version())
        .with_use_fips(config.use_fips())
        .with_use_dual_stack(config.use_dual_stack())
        .with_http_client(config.http_client()?)
        .with_timeout_config(config.timeout_config()?.clone());
    let profile = ProfileFileCredentialsProvider::builder().configure(&settings).build();
    let web_identity = WebIdentityTokenCredentialsProvider::builder().configure(&settings);
    let chain =
        CredentialsProviderChain::first_try("Environment", EnvironmentVariableCredentialsProvider::new())
            .or_else("Profile", profile)
            .or_else("WebIdentityToken", web_identity.static_configuration(identity).build());
    Some(SharedCredentialsProvider::new(chain))
}

impl ProvideCredentials for CredentialChain {
    fn provide_credentials<'a>(&'a self) -> future::ProvideCredentials<'a>
    where
        Self: 'a,
    {
        future::ProvideCredentials::new(self.load())
    }
}
