//! Passwords that follow a file or a generator, so that a new connection uses a rotated password.
//!
//! ```
//! use consign_socket::password::Password;
//!
//! let password = Password::from_file("/run/secrets/missing".into(), "initial");
//! assert_eq!(password.current(), "initial");
//! ```

use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// The size limit of a file with a secret.
pub const FILE_BYTES_MAX: u64 = 8 << 10;

/// Minimum interval between two reads of a file. RocketMQ needs the password for every request.
const READ_INTERVAL: Duration = Duration::from_secs(1);

/// A client's password. A text converts to a fixed one. `Debug` does not show it.
#[derive(Clone)]
#[non_exhaustive]
pub enum Password {
    /// A password that never changes.
    Fixed(String),
    /// The content of a file. See [`Self::from_file`].
    File(PathBuf, LatestPassword),
    /// A token from a function. See [`Self::from_generator`].
    Generated(Arc<dyn Fn() -> io::Result<String> + Send + Sync>, LatestPassword),
}

/// The last password that was loaded, and when a load was last tried. Clones share it.
#[derive(Clone)]
pub struct LatestPassword(Arc<Mutex<(String, Option<Instant>)>>);

impl Password {
    /// Returns a password that new connections read from `file`. They use `initial` until the file can be read.
    pub fn from_file(file: PathBuf, initial: &str) -> Self {
        Self::File(file, LatestPassword::new(initial))
    }

    /// Returns a password for which new connections call `generate`, at most once a second.
    pub fn from_generator(generate: impl Fn() -> io::Result<String> + Send + Sync + 'static) -> Self {
        Self::Generated(Arc::new(generate), LatestPassword::new(""))
    }

    /// Returns whether the password is a token from a generator.
    pub const fn is_generated(&self) -> bool {
        matches!(self, Self::Generated(..))
    }

    /// Returns the password for the next login. While the file is missing or empty, as it may be in the middle
    /// of a rotation, this is the last password that it held. The same goes for a generator that fails.
    pub fn current(&self) -> String {
        match self {
            Self::Fixed(password) => password.clone(),
            Self::File(file, latest) => latest.renew(|| read(file)),
            Self::Generated(generate, latest) => latest.renew(&**generate),
        }
    }
}

impl LatestPassword {
    fn new(initial: &str) -> Self {
        Self(Arc::new(Mutex::new((initial.to_owned(), None))))
    }

    fn renew(&self, load: impl FnOnce() -> io::Result<String>) -> String {
        let (password, read_at) = &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if read_at.is_none_or(|at| at.elapsed() >= READ_INTERVAL) {
            *read_at = Some(Instant::now());
            if let Ok(loaded) = load() {
                *password = loaded;
            }
        }
        password.clone()
    }
}

impl<T: Into<String>> From<T> for Password {
    fn from(password: T) -> Self {
        Self::Fixed(password.into())
    }
}

/// Passwords are equal if they come from the same text, file or generator.
impl PartialEq for Password {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Fixed(one), Self::Fixed(other)) => one == other,
            (Self::File(one, _), Self::File(other, _)) => one == other,
            (Self::Generated(one, _), Self::Generated(other, _)) => Arc::ptr_eq(one, other),
            _ => false,
        }
    }
}

impl Eq for Password {}

impl fmt::Debug for Password {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("***")
    }
}

/// Removes the byte-order mark and the final line break that editors and `echo` add to a secret.
pub fn trim(content: &str) -> &str {
    let text = content.strip_prefix('\u{feff}').unwrap_or(content);
    let text = text.strip_suffix('\n').unwrap_or(text);
    text.strip_suffix('\r').unwrap_or(text)
}

/// Reads a secret. Fails if the file is empty, too large, or not UTF-8.
pub fn read(file: &Path) -> io::Result<String> {
    let mut content = String::new();
    File::open(file)?.take(FILE_BYTES_MAX + 1).read_to_string(&mut content)?;
    match trim(&content) {
        "" => Err(io::Error::other("the file is empty")),
        _ if content.len() as u64 > FILE_BYTES_MAX => Err(io::Error::other("the file is larger than 8 KiB")),
        secret => Ok(secret.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the password as if `READ_INTERVAL` had passed.
    fn later(password: &Password) -> String {
        if let Password::File(_, latest) | Password::Generated(_, latest) = password {
            latest.0.lock().unwrap().1 = None;
        }
        password.current()
    }

    #[test]
    fn a_password_follows_its_file_and_outlasts_an_unusable_one() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("password");
        let password = Password::from_file(file.clone(), "initial");
        let after_writing = |content: &[u8]| {
            std::fs::write(&file, content).unwrap();
            later(&password)
        };

        assert_eq!(password.current(), "initial");
        assert_eq!(after_writing("\u{feff} new \r\n".as_bytes()), " new ");
        for unusable in [&b""[..], b"\n", b"\xff\xfe", &vec![b'x'; 9000]] {
            assert_eq!(after_writing(unusable), " new ");
        }
        assert!(!format!("{password:?}").contains("new"));
    }

    #[test]
    fn a_generated_password_is_renewed_and_outlasts_a_failure() {
        let tokens = Mutex::new(vec![Ok("second".into()), Err(io::Error::other("down")), Ok("first".into())]);
        let password = Password::from_generator(move || tokens.lock().unwrap().pop().unwrap());

        let seen = [(); 3].map(|()| later(&password));

        assert_eq!(seen, ["first", "first", "second"]);
        assert!(password.is_generated());
    }

    #[test]
    fn a_text_is_the_password_and_is_never_shown() {
        for plain in ["", "/run/secrets/password", "\0path\0initial"] {
            let password = Password::from(plain);

            assert_eq!(password.current(), plain);
            assert_eq!(format!("{password:?}"), "***");
        }
    }
}
