//! Notifies systemd when it started this process with `Type=notify` or `Type=notify-reload`.

use std::ffi::OsStr;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::Arc;
use std::time::Duration;

use consign::shutdown::Shutdown;
use consign_dashboard::Dashboard;
use sd_notify::NotifyState;
use tokio::time::interval;

const SOCKET_VARIABLE: &str = "NOTIFY_SOCKET";
/// Interval between status reports, unless the watchdog needs a shorter one.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
const START_EXTENSION_MICROS: u32 = 30_000_000;

/// Whether systemd expects notifications from this process.
pub fn expects_notifications() -> bool {
    std::env::var_os(SOCKET_VARIABLE).is_some()
}

/// Reports the health of the process for as long as it runs. Startup waits for the database, so each report
/// before readiness extends systemd's start timeout. A stuck process stops feeding the watchdog.
pub async fn report_health(dashboard: Arc<Dashboard>, mut shutdown: Shutdown) {
    let every = sd_notify::watchdog_enabled().map_or(REPORT_INTERVAL, |limit| REPORT_INTERVAL.min(limit / 3));
    let mut ticks = interval(every.max(Duration::from_millis(1)));
    let mut has_started = false;
    let mut is_stopping = false;
    loop {
        tokio::select! {
            _ = ticks.tick() => {}
            () = shutdown.requested(), if !is_stopping => {
                is_stopping = true;
                notify(&[NotifyState::Stopping]);
            }
        }
        let unready = dashboard.health.unready();
        let status = if unready.is_empty() { "ready".to_owned() } else { unready.join("; ") };
        let mut states = vec![NotifyState::Status(&status)];
        if !has_started {
            has_started = dashboard.health.has_started();
            let extension = NotifyState::ExtendTimeoutUsec(START_EXTENSION_MICROS);
            states.push(if has_started { NotifyState::Ready } else { extension });
        }
        if dashboard.health.stuck().is_empty() {
            states.push(NotifyState::Watchdog);
        }
        notify(&states);
    }
}

/// Reports that a config reload has started. [`report_reloaded`] must follow.
pub fn report_reloading() {
    if let Ok(now) = NotifyState::monotonic_usec_now() {
        notify(&[NotifyState::Reloading, now]);
    }
}

/// Reports that the config reload has ended, whether or not it succeeded.
pub fn report_reloaded() {
    notify(&[NotifyState::Ready]);
}

/// Replaces `sd_notify::notify`, which blocks on a full socket and does not support abstract socket names.
fn notify(states: &[NotifyState]) {
    let Some(path) = std::env::var_os(SOCKET_VARIABLE) else { return };
    let message = states.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n");
    let sent = UnixDatagram::unbound().and_then(|socket| {
        socket.set_nonblocking(true)?;
        socket.send_to_addr(message.as_bytes(), &parse_socket_address(&path)?)
    });
    if let Err(error) = sent {
        tracing::debug!(%error, "cannot notify systemd");
    }
}

/// A name that starts with `@` is in Linux's abstract namespace (sd_notify(3), "Notes").
fn parse_socket_address(socket: &OsStr) -> std::io::Result<SocketAddr> {
    #[cfg(target_os = "linux")]
    if let Some(name) = socket.as_encoded_bytes().strip_prefix(b"@") {
        return <SocketAddr as std::os::linux::net::SocketAddrExt>::from_abstract_name(name);
    }
    SocketAddr::from_pathname(socket)
}
