//! A string wrapper that keeps secrets out of messages, logs and debug output.

use std::fmt;
use std::path::PathBuf;

use consign_socket::password::Password;

/// A password. `Debug` and `Display` show `***`.
#[derive(Clone, Eq)]
pub struct Secret {
    /// The secret when the config was loaded. It is empty for a generated one.
    text: String,
    password: Password,
}

impl Secret {
    /// Wraps `text` as a secret.
    pub fn new(text: impl Into<String>) -> Self {
        let text = text.into();
        Self { password: text.as_str().into(), text }
    }

    pub(crate) fn of_file(text: &str, file: PathBuf) -> Self {
        // A pipe can be read only once.
        let password = if file.is_file() { Password::from_file(file, text) } else { text.into() };
        Self { text: text.into(), password }
    }

    #[cfg(feature = "aws")]
    pub(crate) fn generated(generate: impl Fn() -> std::io::Result<String> + Send + Sync + 'static) -> Self {
        Self { text: String::new(), password: Password::from_generator(generate) }
    }

    pub(crate) const fn is_generated(&self) -> bool {
        self.password.is_generated()
    }

    /// Returns the secret. Call this only where the secret is sent.
    pub fn expose(&self) -> &str {
        &self.text
    }

    /// Returns the password for a client, which follows a rotated file or gets new IAM tokens.
    pub fn for_client(&self) -> Password {
        self.password.clone()
    }
}

impl PartialEq for Secret {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("***")
    }
}

impl fmt::Display for Secret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("***")
    }
}
