//! Credentials for clusters with access control.

use consign_socket::password::Password;

/// An access key and secret key for proxies, name servers and brokers. `Debug` never shows the secret key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Credentials {
    /// The access key, which is a user name under ACL 2.0.
    pub access_key: String,
    /// The secret key.
    pub secret_key: Password,
}
