//! Credentials for clusters with access control.

use std::fmt;

use consign_socket::password::Password;

/// An access key and secret key for proxies, name servers and brokers. `Debug` never shows the secret key.
#[derive(Clone, PartialEq, Eq)]
pub struct Credentials {
    /// The access key, which is a user name under ACL 2.0.
    pub access_key: String,
    /// The secret key, or the result of [`consign_socket::password::from_file`].
    pub secret_key: String,
}

impl fmt::Debug for Credentials {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Credentials({}:***)", self.access_key)
    }
}

/// The credentials of a running client, whose secret key may follow a file.
#[derive(Debug)]
pub(crate) struct LiveCredentials {
    access_key: String,
    secret_key: Password,
}

impl LiveCredentials {
    pub(crate) fn new(credentials: &Credentials) -> Self {
        Self {
            access_key: credentials.access_key.clone(),
            secret_key: Password::new(&credentials.secret_key),
        }
    }

    /// Returns the credentials with which to sign the next request.
    pub(crate) fn current(&self) -> Credentials {
        Credentials { access_key: self.access_key.clone(), secret_key: self.secret_key.current() }
    }
}
