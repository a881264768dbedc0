//! The Unix socket through which `consign reload` gets the verdict of a running process. A signal has no answer, and
//! only the running process knows its environment and which changes need a restart.
//!
//! The client sends the line `reload`. The process answers with the line `accepted` or `rejected` and a text, and closes
//! the connection. After an upgrade the client is newer than the process, so this exchange must stay compatible.

use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fmt, fs, io};

use anyhow::{Context, bail};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{UnixListener, UnixStream};
use tokio::time::{sleep, timeout};

pub const VARIABLE: &str = "CONSIGN_RELOAD_SOCKET";

const REQUEST: &[u8] = b"reload\n";
const ANSWER_BYTES_MAX: u64 = 1 << 20;
const TIMEOUT: Duration = Duration::from_secs(30);
const ACCEPT_RETRY_DELAY: Duration = Duration::from_secs(1);

/// The changes that a process has accepted, or its reason for keeping the old config.
pub type ReloadVerdict = Result<String, Rejected>;

#[derive(Debug)]
pub struct Rejected {
    pub reason: String,
}

impl fmt::Display for Rejected {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "reload rejected; the process keeps its old config: {}", self.reason)
    }
}

impl std::error::Error for Rejected {}

/// Asks the process that listens on `path` to reload. Fails if no verdict arrives.
pub async fn request_reload(path: &Path) -> anyhow::Result<ReloadVerdict> {
    let shown = path.display();
    let mut stream = UnixStream::connect(path).await.with_context(|| {
        format!(
            "cannot reach a process at {shown}; run this command as the process's user, and restart it if it was \
             started without {VARIABLE} or before an upgrade"
        )
    })?;
    let mut answer = Vec::new();
    let exchange = async {
        stream.write_all(REQUEST).await?;
        (&mut stream).take(ANSWER_BYTES_MAX).read_to_end(&mut answer).await
    };
    let no_verdict =
        || format!("the process at {shown} gave no verdict; its log shows whether it has reloaded");
    timeout(TIMEOUT, exchange).await.with_context(no_verdict)?.with_context(no_verdict)?;
    match String::from_utf8_lossy(&answer).split_once('\n') {
        Some(("accepted", changes)) => Ok(Ok(changes.to_owned())),
        Some(("rejected", reason)) => Ok(Err(Rejected { reason: reason.to_owned() })),
        _ => bail!(no_verdict()),
    }
}

/// The socket of a running process. Dropping it removes its file.
pub struct ReloadListener {
    socket: UnixListener,
    path: PathBuf,
}

impl ReloadListener {
    /// Listens on the path in [`VARIABLE`], if that is set.
    pub fn from_environment() -> anyhow::Result<Option<Self>> {
        let Some(path) = std::env::var_os(VARIABLE).filter(|path| !path.is_empty()) else { return Ok(None) };
        Self::bind(Path::new(&path)).map(Some).with_context(|| {
            format!(
                "cannot listen for reloads on {}; set {VARIABLE} to an unused path in a writable directory",
                path.display()
            )
        })
    }

    fn bind(path: &Path) -> io::Result<Self> {
        if is_stale(path) {
            fs::remove_file(path)?;
        }
        let listener = Self { socket: UnixListener::bind(path)?, path: path.into() };
        fs::set_permissions(path, fs::Permissions::from_mode(0o600))?;
        Ok(listener)
    }

    /// Waits for the next client. Cancelling the call loses none.
    pub async fn accept(&self) -> ReloadClient {
        loop {
            match self.socket.accept().await {
                Ok((stream, _)) => return ReloadClient(stream),
                Err(error) => tracing::warn!(%error, "cannot accept a reload request; trying again"),
            }
            sleep(ACCEPT_RETRY_DELAY).await;
        }
    }
}

impl Drop for ReloadListener {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
    }
}

/// Returns whether `path` is a socket that a killed process has left behind.
fn is_stale(path: &Path) -> bool {
    fs::symlink_metadata(path).is_ok_and(|metadata| metadata.file_type().is_socket())
        && std::os::unix::net::UnixStream::connect(path)
            .is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
}

pub struct ReloadClient(UnixStream);

impl ReloadClient {
    /// Reads the request. Another process that only checks whether the socket is stale sends none.
    pub async fn requests_reload(&mut self) -> bool {
        let mut request = [0_u8; REQUEST.len()];
        let read = timeout(TIMEOUT, self.0.read_exact(&mut request)).await;
        matches!(read, Ok(Ok(_))) && request.as_slice() == REQUEST
    }

    pub async fn answer(mut self, verdict: &ReloadVerdict) {
        let answer = match verdict {
            Ok(changes) => format!("accepted\n{changes}"),
            Err(Rejected { reason }) => format!("rejected\n{reason}"),
        };
        // If the client has gone, the log still has the verdict.
        let _ = timeout(TIMEOUT, self.0.write_all(answer.as_bytes())).await;
    }
}
