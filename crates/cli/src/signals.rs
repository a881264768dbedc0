//! Handles SIGTERM and Ctrl-C. The first signal starts a graceful shutdown, and the second exits immediately.

use std::io::{self, Read};
use std::sync::Arc;
use std::time::Duration;

use consign::shutdown::ShutdownTrigger;
use tokio::time::timeout;

use crate::platform::StopSignals;
pub use crate::platform::watch_terminal;

/// Exit code after a second signal, or the death of a worker's process.
const FORCED: i32 = 1;

/// Signals within this interval count as one. `timeout` and some supervisors signal a process and, within a
/// millisecond, its whole process group.
const DEBOUNCE: Duration = Duration::from_millis(100);

/// Internal to `consign demo`: if this variable is set, the end of standard input also starts a shutdown.
pub const STOP_WITH_STDIN: &str = "CONSIGN_DEMO_CHILD";

/// Spawns the signal handler for a long-running command.
pub fn watch(trigger: impl Into<Arc<ShutdownTrigger>>) -> anyhow::Result<()> {
    watch_with(
        trigger.into(),
        "draining: no new events are claimed, and in-flight work is finishing; a second signal exits \
         immediately",
        "second signal: exiting immediately; claimed events are retried when their leases expire",
    )
}

/// Spawns the signal handler for a command that works in small atomic steps.
pub fn watch_between_steps(trigger: ShutdownTrigger) -> anyhow::Result<()> {
    watch_with(
        trigger.into(),
        "stopping after this step; a second signal exits immediately",
        "second signal: exiting immediately; the current step may or may not have been committed",
    )
}

/// Follows a worker's process, which is the parent of this one, through standard input.
///
/// Any input starts a graceful shutdown. That does not count as a signal, because a supervisor may also signal both
/// processes. The end of input means that the parent has died, which one of the pushed events may have caused. This
/// process then exits as if it had crashed too. The leases expire, and the next relay isolates such an event as a
/// suspected poison message. After a graceful shutdown, it would push the same events together again and again.
pub fn watch_parent(trigger: Arc<ShutdownTrigger>) {
    std::thread::spawn(move || {
        let mut input = io::stdin();
        if input.read_exact(&mut [0]).is_ok() {
            tracing::info!("draining, because the worker is stopping");
            trigger.request();
            let _ = io::copy(&mut input, &mut io::sink());
        }
        tracing::error!(
            "the worker's process has ended: exiting immediately; claimed events are retried when their leases expire"
        );
        std::process::exit(FORCED);
    });
}

fn watch_with(
    trigger: Arc<ShutdownTrigger>,
    first: &'static str,
    second: &'static str,
) -> anyhow::Result<()> {
    let mut signals = StopSignals::listen()?;
    if std::env::var_os(STOP_WITH_STDIN).is_some() {
        let trigger = Arc::clone(&trigger);
        std::thread::spawn(move || {
            let _ = io::copy(&mut io::stdin(), &mut io::sink());
            trigger.request();
        });
    }

    tokio::spawn(async move {
        signals.next().await;
        tracing::info!("{first}");
        trigger.request();

        // Discard the signals that arrive within `DEBOUNCE` of the first.
        let again = async {
            loop {
                signals.next().await;
            }
        };
        let _: Result<(), _> = timeout(DEBOUNCE, again).await;
        tracing::debug!("the next signal will force an exit");

        signals.next().await;
        tracing::warn!("{second}");
        std::process::exit(FORCED);
    });
    Ok(())
}
