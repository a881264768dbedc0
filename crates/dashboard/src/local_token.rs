//! The *local token* protects the pages of a config without tokens or a proxy. `consign init` and `consign dashboard`
//! write it to a private file beside the config. The server reads that file for each request, so it can appear,
//! change or be missing while the process runs.
//!
//! A sign-in link never contains the token, only a signature that expires, because a browser keeps links in its history.

use std::fs::{File, Metadata};
use std::io::{self, Read};
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use consign_config::{Permission, Secret, Token};
use hyper::StatusCode;

use crate::access::sign_link;
use crate::{client, unix_time};

/// The length of the token, in hexadecimal digits.
const DIGITS: usize = 64;
const PROBE_WITHIN: Duration = Duration::from_secs(10);

/// Reads the token. Fails if another user of this machine could have read or written it.
pub fn read(path: &Path) -> io::Result<Token> {
    let invalid = || io::Error::other("the file does not contain a token");
    // Opening a pipe would block.
    if !path.metadata()?.is_file() {
        return Err(invalid());
    }
    let file = File::open(path)?;
    if !is_private(&file.metadata()?) {
        return Err(io::Error::other("the file belongs to another user, or every user has access to it"));
    }

    let text = io::read_to_string(file.take(2 * DIGITS as u64))?;
    let secret = text.trim();
    if secret.len() != DIGITS || !secret.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Err(invalid());
    }
    Ok(Token { name: "local".into(), secret: Secret::new(secret), permission: Permission::Operator })
}

#[cfg(unix)]
fn is_private(file: &Metadata) -> bool {
    use std::os::unix::fs::MetadataExt;

    const OTHERS_READ_OR_WRITE: u32 = 0o006;
    file.mode() & OTHERS_READ_OR_WRITE == 0 && [0, rustix::process::geteuid().as_raw()].contains(&file.uid())
}

/// consign gives the file a private access list when it creates it.
#[cfg(windows)]
const fn is_private(_: &Metadata) -> bool {
    true
}

/// Returns the path and query of a link that signs in during the next `lifetime`.
pub fn sign_in_path(token: &Token, lifetime: Duration) -> String {
    format!("/login?code={}", sign_link(token, unix_time() + lifetime))
}

/// Returns whether a dashboard with this token listens on `address`. Any program may have that port, so the request has
/// a link that has long expired.
pub async fn is_accepted_at(address: SocketAddr, token: &Token) -> bool {
    let path = format!("/login?code={}", sign_link(token, Duration::ZERO));
    let answer = tokio::time::timeout(PROBE_WITHIN, client::get(address, &path)).await;
    matches!(answer, Ok(Ok((StatusCode::GONE, _))))
}
