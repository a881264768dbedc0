//! Reads text files, with size limits and clear errors for wrong encodings.

use std::fs::File;
use std::io::Read;
use std::path::Path;

/// The size limit for one kind of file. `docs/reference/config.md#input-limits` lists all limits.
#[derive(Clone, Copy, Debug)]
pub struct Limit {
    bytes: u64,
    /// The limit as it is described in errors.
    stated: &'static str,
}

impl Limit {
    pub const CONFIG: Self = Self { bytes: 4 << 20, stated: "4 MiB, the limit for a config file" };
    pub const SECRET: Self =
        Self { bytes: consign_socket::password::FILE_BYTES_MAX, stated: "8 KiB, the limit for a secret" };
    pub const SCHEMA: Self = Self { bytes: 4 << 20, stated: "4 MiB, the limit for a JSON schema" };
    pub const PEM: Self = Self { bytes: 4 << 20, stated: "4 MiB, the limit for a certificate or key file" };
    pub const SQL: Self = Self { bytes: 64 << 20, stated: "64 MiB, the limit for an SQL file" };

    /// Reads at most one byte past the limit, because pipes and devices report no size.
    fn read(self, path: &Path) -> std::io::Result<Result<Vec<u8>, String>> {
        let mut bytes = Vec::new();
        File::open(path)?.take(self.bytes + 1).read_to_end(&mut bytes)?;
        Ok(self.check(bytes.len() as u64).map(|()| bytes))
    }

    /// Checks the size of a file that is read later. A missing file is reported at that point.
    pub fn check_file(self, path: &Path) -> Result<(), String> {
        self.check(path.metadata().map_or(0, |metadata| metadata.len()))
    }

    fn check(self, bytes: u64) -> Result<(), String> {
        if bytes > self.bytes {
            return Err(format!("is larger than {}: check that the path names the right file", self.stated));
        }
        Ok(())
    }
}

/// Reads a UTF-8 file and strips its byte-order mark.
pub fn read(path: &Path, limit: Limit) -> Result<String, String> {
    let bytes = limit.read(path).map_err(|error| format!("cannot be read: {error}"))??;
    let text = String::from_utf8(bytes).map_err(|error| {
        let bytes = error.as_bytes();
        let line = bytes[..error.utf8_error().valid_up_to()].split(|byte| *byte == b'\n').count();
        format!("contains invalid UTF-8 on line {line}: save it as UTF-8")
    })?;

    // ASCII in UTF-16 is also valid UTF-8, unless it has a byte-order mark.
    if text.bytes().take(2).any(|byte| byte == 0) {
        return Err("is not UTF-8 text: save it as UTF-8".into());
    }
    Ok(text.strip_prefix('\u{feff}').map(str::to_owned).unwrap_or(text))
}

/// Rejects SQL with a NUL. SQLite's driver would never get past it, and PostgreSQL's protocol ends a statement there.
pub fn check_sql(sql: &str) -> Result<(), String> {
    let Some((before, _)) = sql.split_once('\0') else { return Ok(()) };
    Err(format!("contains a NUL character on line {} of the SQL: remove it", before.split('\n').count()))
}
