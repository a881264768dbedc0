//! Creates the [local token](consign_dashboard::local_token), and the links that sign in with it.

use std::io::{self, ErrorKind, Write};
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::Context;
use consign::draw::SystemDraw;
use consign_config::{DashboardConfig, Token};
use consign_core::time::RandomSource;
use consign_dashboard::local_token;

use crate::command::health::connect_address;
use crate::platform;

/// Returns the token in `file`, which it creates if it is missing.
pub fn ensure_token(file: &Path) -> anyhow::Result<Token> {
    if !file.exists() {
        write_token(file)
            .with_context(|| format!("cannot write the dashboard's token {}", file.display()))?;
    }
    local_token::read(file).with_context(|| {
        format!("cannot use the dashboard's token {} (delete it to get a new one)", file.display())
    })
}

fn write_token(file: &Path) -> io::Result<()> {
    let folder = file.parent().unwrap_or(Path::new(""));
    std::fs::create_dir_all(folder)?;
    // This keeps the folder out of git without a change to the project's own files.
    write_new(&folder.join(".gitignore"), platform::ordinary_temp_file(folder)?, "*")?;

    let [high, low] = [SystemDraw.bits(), SystemDraw.bits()].map(u128::from_le_bytes);
    write_new(file, platform::private_temp_file(folder)?, &format!("{high:032x}{low:032x}"))
}

/// Moves a complete file into place. An existing file is kept.
fn write_new(path: &Path, mut new: tempfile::NamedTempFile, line: &str) -> io::Result<()> {
    writeln!(new, "{line}")?;
    new.as_file().sync_all()?;
    match new.persist_noclobber(path) {
        Err(failed) if failed.error.kind() != ErrorKind::AlreadyExists => Err(failed.error),
        Ok(_) | Err(_) => Ok(()),
    }
}

/// Returns a link to the process that listens on `address`. It bypasses the config's `url`, where a proxy would log it.
pub fn format_link(
    settings: &DashboardConfig,
    address: SocketAddr,
    token: &Token,
    lifetime: Duration,
) -> String {
    let prefix = settings.url.as_ref().map_or("", |url| &url.prefix);
    format!("http://{}{prefix}{}", connect_address(address), local_token::sign_in_path(token, lifetime))
}
