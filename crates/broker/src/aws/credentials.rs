//! The SDK's settings, and its default search for credentials, adapted to a process that runs for months.

use std::time::Duration;

use aws_config::retry::RetryConfig;
use aws_config::timeout::TimeoutConfig;
use aws_config::{BehaviorVersion, ConfigLoader, Region};
use aws_credential_types::provider::{self, ProvideCredentials, SharedCredentialsProvider, future};
use aws_smithy_http_client::tls::{self, rustls_provider::CryptoMode};
use tokio::sync::Mutex;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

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
pub(super) struct Provider {
    region: String,
    /// The chain, if it last gave credentials that expire. It renews those by itself.
    renewing: Mutex<Option<SharedCredentialsProvider>>,
}

impl Provider {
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
        config.credentials_provider().expect("the loader installs the default chain")
    }
}

impl ProvideCredentials for Provider {
    fn provide_credentials<'a>(&'a self) -> future::ProvideCredentials<'a>
    where
        Self: 'a,
    {
        future::ProvideCredentials::new(self.load())
    }
}
