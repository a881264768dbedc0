//! A string wrapper that keeps secrets out of messages, logs and debug output.
//!
//! A password can change while the process runs: its file is rotated, or it is an IAM token. Clients take their
//! password as a string, so [`Secret::for_client`] then returns a reference that [`password`] resolves for new
//! connections.

use std::fmt;
use std::path::PathBuf;

use consign_socket::password;

/// A password. `Debug` and `Display` show `***`.
#[derive(Clone, Eq)]
pub struct Secret {
    text: String,
    /// The file that the secret came from, if it can be read again.
    file: Option<PathBuf>,
    /// The reference to a function that generates the password. `text` is then empty.
    generated: Option<String>,
}

impl Secret {
    /// Wraps `text` as a secret.
    pub fn new(text: impl Into<String>) -> Self {
        Self { text: text.into(), file: None, generated: None }
    }

    pub(crate) fn of_file(text: &str, file: PathBuf) -> Self {
        // A pipe can be read only once.
        Self { text: text.into(), file: file.is_file().then_some(file), generated: None }
    }

    /// Takes the result of [`password::from_generator`].
    #[cfg(feature = "aws")]
    pub(crate) const fn generated(option: String) -> Self {
        Self { text: String::new(), file: None, generated: Some(option) }
    }

    pub(crate) const fn is_generated(&self) -> bool {
        self.generated.is_some()
    }

    /// Returns the secret. Call this only where the secret is sent.
    pub fn expose(&self) -> &str {
        &self.text
    }

    /// Returns the value for a client's password option. If the secret came from a file, the client then reads
    /// that file again for new connections.
    pub fn for_client(&self) -> String {
        if let Some(option) = &self.generated {
            return option.clone();
        }
        self.file.as_ref().map_or_else(|| self.text.clone(), |file| password::from_file(file, &self.text))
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
