//! Passwords that follow a file or a generator, so that a new connection uses a rotated password.
//!
//! Every client takes its password as a `String` in an options struct, and those structs cannot gain a field
//! without breaking programs that build them. [`from_file`] therefore encodes the file's path in that string,
//! between two NUL characters, which no server accepts in a password. A client decodes it with [`Password`].
//! [`from_generator`] encodes an empty path and the generator's name.
//!
//! ```
//! use consign_socket::password::{Password, from_file};
//!
//! let option = from_file("/run/secrets/missing".as_ref(), "initial");
//! assert_eq!(Password::new(&option).current(), "initial");
//! ```

use std::collections::BTreeMap;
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

/// Returns the value for a client's password option that makes the client read `file` for new connections.
/// The client uses `initial` until it has read the file.
pub fn from_file(file: &Path, initial: &str) -> String {
    match file.to_str() {
        Some(path) => format!("\0{path}\0{initial}"),
        None => initial.to_owned(),
    }
}

type Generator = Arc<dyn Fn() -> io::Result<String> + Send + Sync>;

static GENERATORS: Mutex<BTreeMap<String, Generator>> = Mutex::new(BTreeMap::new());

/// Returns the value for a client's password option that makes the client call `generate` for new connections, at
/// most once a second. The generator is kept until the process ends, or until another one takes its `name`.
pub fn from_generator(
    name: &str,
    generate: impl Fn() -> io::Result<String> + Send + Sync + 'static,
) -> String {
    GENERATORS.lock().unwrap_or_else(PoisonError::into_inner).insert(name.to_owned(), Arc::new(generate));
    format!("\0\0{name}")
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

/// A client's password, which is fixed, follows a file, or is generated. `Debug` does not show it.
pub struct Password {
    file: Option<PathBuf>,
    /// The generator's name in [`GENERATORS`].
    generator: Option<String>,
    latest: Mutex<CachedPassword>,
}

struct CachedPassword {
    password: String,
    read_at: Option<Instant>,
}

impl Password {
    /// Takes the value of a password option: a plain password, or the result of [`from_file`] or
    /// [`from_generator`].
    pub fn new(option: &str) -> Self {
        if let Some(name) = option.strip_prefix("\0\0") {
            let latest = Mutex::new(CachedPassword { password: String::new(), read_at: None });
            return Self { file: None, generator: Some(name.to_owned()), latest };
        }
        let encoded = option.strip_prefix('\0').and_then(|rest| rest.split_once('\0'));
        let password = encoded.map_or(option, |(_, initial)| initial).to_owned();
        Self {
            file: encoded.map(|(path, _)| path.into()),
            generator: None,
            latest: Mutex::new(CachedPassword { password, read_at: None }),
        }
    }

    /// Returns whether the password can change, because it comes from a file or a generator.
    pub fn follows_file(&self) -> bool {
        self.file.is_some() || self.is_generated()
    }

    /// Returns whether the password is a token from a generator.
    pub fn is_generated(&self) -> bool {
        self.generator.is_some()
    }

    /// Returns the password for the next login. While the file is missing or empty, as it may be in the middle
    /// of a rotation, this is the last password that it held. The same goes for a generator that fails.
    pub fn current(&self) -> String {
        let mut latest = self.latest.lock().unwrap_or_else(PoisonError::into_inner);
        if self.follows_file() && latest.read_at.is_none_or(|at| at.elapsed() >= READ_INTERVAL) {
            latest.read_at = Some(Instant::now());
            if let Some(password) = self.load() {
                latest.password = password;
            }
        }
        latest.password.clone()
    }

    fn load(&self) -> Option<String> {
        let Some(name) = &self.generator else { return read(self.file.as_ref()?).ok() };
        let generate = GENERATORS.lock().unwrap_or_else(PoisonError::into_inner).get(name).cloned()?;
        generate().ok()
    }
}

impl fmt::Debug for Password {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Password").field("file", &self.file).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_follows_its_file_and_outlasts_an_unusable_one() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("password");
        let password = Password::new(&from_file(&file, "initial"));
        let after_writing = |content: &[u8]| {
            std::fs::write(&file, content).unwrap();
            password.latest.lock().unwrap().read_at = None;
            password.current()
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
        let password = Password::new(&from_generator("test", move || tokens.lock().unwrap().pop().unwrap()));

        let seen = [(); 3].map(|()| {
            password.latest.lock().unwrap().read_at = None;
            password.current()
        });

        assert_eq!(seen, ["first", "first", "second"]);
        assert!(password.follows_file() && password.is_generated());
    }

    #[test]
    fn a_plain_password_is_never_taken_for_a_path() {
        for plain in ["", "/etc/passwd", "a\0b\0c", "\0only one"] {
            let password = Password::new(plain);
            assert!(!password.follows_file());
            assert_eq!(password.current(), plain);
        }
    }
}
