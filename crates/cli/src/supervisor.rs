//! What systemd is told when it started this process with `Type=notify` or `notify-reload`.

use std::ffi::{OsStr, OsString};
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::Arc;
use std::time::Duration;

use consign::shutdown::Shutdown;
use consign_dashboard::Dashboard;
use rustix::time::{ClockId, clock_gettime};
use tokio::time::interval;

/// How often it is told, unless the watchdog wants to hear more often.
const EVERY: Duration = Duration::from_secs(1);

/// Whether anybody wants to be told.
pub fn listens() -> bool {
    socket().is_some()
}

/// Tells how the process fares for as long as it runs. A start may take as long as the database is away, so that systemd is asked
/// for patience. The watchdog hears nothing of a process that is stuck.
pub async fn tell_health(dashboard: Arc<Dashboard>, mut shutdown: Shutdown) {
    let watchdog = std::env::var("WATCHDOG_USEC").ok().and_then(|micros| micros.parse().ok());
    let every = watchdog.map_or(EVERY, |micros| EVERY.min(Duration::from_micros(micros) / 3));
    let mut ticks = interval(every.max(Duration::from_millis(1)));
    let (mut has_started, mut stops) = (false, false);
    loop {
        tokio::select! {
            _ = ticks.tick() => {}
            () = shutdown.requested(), if !stops => {
                stops = true;
                tell("STOPPING=1");
            }
        }
        let unready = dashboard.health.unready();
        let status = if unready.is_empty() { "ready".to_owned() } else { unready.join("; ") };
        let mut state = format!("STATUS={status}\n");
        if !has_started {
            has_started = dashboard.health.has_started();
            state.push_str(if has_started { "READY=1\n" } else { "EXTEND_TIMEOUT_USEC=30000000\n" });
        }
        if dashboard.health.stuck().is_empty() {
            state.push_str("WATCHDOG=1\n");
        }
        tell(&state);
    }
}

/// Tells that the config is read again; [`reloaded`] must follow.
pub fn reloading() {
    let now = clock_gettime(ClockId::Monotonic);
    tell(&format!("RELOADING=1\nMONOTONIC_USEC={}", now.tv_sec * 1_000_000 + now.tv_nsec / 1000));
}

/// Tells that the config was read again, whatever came of it.
pub fn reloaded() {
    tell("READY=1");
}

fn socket() -> Option<OsString> {
    std::env::var_os("NOTIFY_SOCKET")
}

/// A name that begins with `@` is in Linux's abstract namespace (sd_notify(3), "Notes").
fn address(socket: &OsStr) -> std::io::Result<SocketAddr> {
    #[cfg(target_os = "linux")]
    if let Some(name) = socket.as_encoded_bytes().strip_prefix(b"@") {
        return <SocketAddr as std::os::linux::net::SocketAddrExt>::from_abstract_name(name);
    }
    SocketAddr::from_pathname(socket)
}

/// Nothing depends on whether it is heard.
fn tell(state: &str) {
    let Some(path) = socket() else { return };
    let told = UnixDatagram::unbound().and_then(|socket| {
        socket.set_nonblocking(true)?;
        socket.send_to_addr(state.as_bytes(), &address(&path)?)
    });
    if let Err(error) = told {
        tracing::debug!(%error, "systemd does not listen");
    }
}
