//! Notifies systemd when it started this process with `Type=notify` or `Type=notify-reload`.

use std::ffi::OsStr;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use consign::shutdown::Shutdown;
use consign_dashboard::Dashboard;
use consign_operations::output::{printable, shortened};
use sd_notify::NotifyState;
use tokio::time::interval;

const SOCKET_VARIABLE: &str = "NOTIFY_SOCKET";
/// Interval between status reports, unless the watchdog needs a shorter one.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// systemd ignores a notification of more than 4096 bytes, and with it the watchdog's keep-alive.
const STATUS_CHARACTERS_MAX: usize = 900;

/// Why the last reload was rejected, if it was.
static RELOAD_REJECTION: Mutex<Option<String>> = Mutex::new(None);

/// Whether systemd expects notifications from this process.
pub fn expects_notifications() -> bool {
    std::env::var_os(SOCKET_VARIABLE).is_some()
}

/// Reports the health of the process for as long as it runs. A stuck process stops feeding the watchdog.
///
/// The first report completes the unit's start, although the database may still be unavailable. Waiting for the database
/// would hold up the boot, and every unit that is ordered after this one.
pub async fn report_health(dashboard: Arc<Dashboard>, mut shutdown: Shutdown) {
    let every = sd_notify::watchdog_enabled().map_or(REPORT_INTERVAL, |limit| REPORT_INTERVAL.min(limit / 3));
    let mut ticks = interval(every.max(Duration::from_millis(1)));
    let mut has_reported_start = false;
    let mut is_stopping = false;
    loop {
        tokio::select! {
            _ = ticks.tick() => {}
            () = shutdown.requested(), if !is_stopping => {
                is_stopping = true;
                notify(&[NotifyState::Stopping]);
            }
        }
        let rejection = RELOAD_REJECTION.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let status = status_line(&dashboard.health.unready(), rejection.as_deref());
        let mut states = vec![NotifyState::Status(&status)];
        if !has_reported_start {
            states.push(NotifyState::Ready);
        }
        if dashboard.health.stuck().is_empty() {
            states.push(NotifyState::Watchdog);
        }
        has_reported_start |= notify(&states);
    }
}

fn status_line(unready: &[String], rejection: Option<&str>) -> String {
    let mut status = if unready.is_empty() { "ready".to_owned() } else { unready.join("; ") };
    if let Some(reason) = rejection {
        status.push_str("; last reload rejected: ");
        status.push_str(reason);
    }
    // A line break would end the status, and start another assignment.
    let line = status.split_whitespace().collect::<Vec<_>>().join(" ");
    shortened(&printable(&line), STATUS_CHARACTERS_MAX)
}

/// Sets or clears the reason that `systemctl status` shows. `systemctl reload` itself prints only that it failed.
pub fn show_reload_rejection(reason: Option<String>) {
    *RELOAD_REJECTION.lock().unwrap_or_else(PoisonError::into_inner) = reason;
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
/// Returns whether the notification was sent.
fn notify(states: &[NotifyState]) -> bool {
    let Some(path) = std::env::var_os(SOCKET_VARIABLE) else { return false };
    let message = states.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n");
    let sent = UnixDatagram::unbound().and_then(|socket| {
        socket.set_nonblocking(true)?;
        socket.send_to_addr(message.as_bytes(), &parse_socket_address(&path)?)
    });
    sent.inspect_err(|error| tracing::debug!(%error, "cannot notify systemd")).is_ok()
}

/// A name that starts with `@` is in Linux's abstract namespace (sd_notify(3), "Notes").
fn parse_socket_address(socket: &OsStr) -> std::io::Result<SocketAddr> {
    #[cfg(target_os = "linux")]
    if let Some(name) = socket.as_encoded_bytes().strip_prefix(b"@") {
        return <SocketAddr as std::os::linux::net::SocketAddrExt>::from_abstract_name(name);
    }
    SocketAddr::from_pathname(socket)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_status_is_one_line_that_fits_into_a_notification() {
        assert_eq!(
            status_line(&[], Some("2 problems\n  a\n  b")),
            "ready; last reload rejected: 2 problems a b"
        );
        assert!(status_line(&["🎉".repeat(5000)], None).len() < 4000);
    }
}
