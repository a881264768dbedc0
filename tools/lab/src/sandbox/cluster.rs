//! Serializable connection details of a RocketMQ cluster.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context;
use consign_rocketmq::admin::{Admin, AdminOptions};
use consign_rocketmq::{Address, Credentials, Options, TlsOptions};
use serde::{Deserialize, Serialize};

/// Time limit for an admin call. Generous, because many sides create their topics at once.
const ADMINISTRATION: Duration = Duration::from_secs(30);

/// Contains secrets and must never be printed.
#[derive(Clone, Serialize, Deserialize)]
pub struct Cluster {
    proxies: Vec<(String, u16)>,
    access_points_only: bool,
    credentials: Option<(String, String)>,
    encryption: Option<Encryption>,
    name_servers: String,
}

#[derive(Clone, Serialize, Deserialize)]
struct Encryption {
    ca: Option<PathBuf>,
    client_cert: Option<PathBuf>,
    client_key: Option<PathBuf>,
    server_name: Option<String>,
}

impl Cluster {
    /// Drops the namespace of `options`, because the lab's topics and groups use none.
    pub fn new(options: Options, name_servers: String) -> Self {
        let Options { addresses, credentials, tls, access_points_only, .. } = options;
        Self {
            proxies: addresses.into_iter().map(|proxy| (proxy.host, proxy.port)).collect(),
            access_points_only,
            credentials: credentials.map(|it| (it.access_key, it.secret_key.current())),
            encryption: tls.map(|tls| Encryption {
                ca: tls.ca_file,
                client_cert: tls.client_cert,
                client_key: tls.client_key,
                server_name: tls.server_name,
            }),
            name_servers,
        }
    }

    pub fn options(&self) -> Options {
        let addresses = self.proxies.iter().map(|(host, port)| Address::new(host.as_str(), *port));
        Options {
            addresses: addresses.collect(),
            access_points_only: self.access_points_only,
            credentials: self.credentials(),
            tls: self.encryption.clone().map(|it| TlsOptions {
                ca_file: it.ca,
                client_cert: it.client_cert,
                client_key: it.client_key,
                server_name: it.server_name,
            }),
            ..Options::default()
        }
    }

    /// Returns the options, optionally redirected to a local port that forwards to the first proxy.
    pub fn options_through(&self, proxy_port: Option<u16>) -> Options {
        let mut options = self.options();
        let Some(port) = proxy_port else { return options };
        if let (Some(tls), Some((host, _))) = (&mut options.tls, self.proxies.first()) {
            tls.server_name.get_or_insert_with(|| host.clone());
        }
        options.addresses = vec![Address::new("127.0.0.1", port)];
        // Ignore the addresses in routes, which would bypass the local port.
        options.access_points_only = true;
        options
    }

    pub fn first_proxy(&self) -> anyhow::Result<(String, u16)> {
        self.proxies.first().cloned().context("the RocketMQ URL names no proxy")
    }

    pub fn name_servers(&self) -> &str {
        &self.name_servers
    }

    pub fn admin(&self) -> anyhow::Result<Admin> {
        let mut options = AdminOptions::new(&self.name_servers)?;
        options.deadline = ADMINISTRATION;
        options.credentials = self.credentials();
        Ok(Admin::new(options).for_lookups())
    }

    fn credentials(&self) -> Option<Credentials> {
        self.credentials
            .clone()
            .map(|(access_key, secret_key)| Credentials { access_key, secret_key: secret_key.into() })
    }
}
