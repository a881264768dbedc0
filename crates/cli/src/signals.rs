//! Handles SIGTERM and Ctrl-C. The first signal starts a graceful shutdown, and the second exits immediately.

use std::io::{self, IsTerminal};
use std::sync::Arc;
use std::time::Duration;

use consign::shutdown::ShutdownTrigger;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::{Instant, timeout};

/// Exit code after a second signal.
const FORCED: i32 = 1;

/// Signals within this interval count as one. `timeout` and some supervisors signal a process and, within a
/// millisecond, its whole process group.
const DEBOUNCE: Duration = Duration::from_millis(100);

/// A SIGHUP belongs to the closing of a terminal if it arrives at most this long before or after. Some terminals signal
/// their shell first, and close only when that has exited.
const HANGUP_WINDOW: Duration = Duration::from_secs(2);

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

/// Starts a shutdown when the terminal closes. A command needs this if it handles SIGHUP, which would otherwise end it.
///
/// `nohup` redirects the output. A process that its shell has disowned gets no SIGHUP, and can still be reloaded later.
pub fn watch_terminal(trigger: Arc<ShutdownTrigger>) -> anyhow::Result<()> {
    let has_terminal = || io::stderr().is_terminal() || io::stdout().is_terminal();
    if !has_terminal() {
        return Ok(());
    }

    let mut hangup = signal(SignalKind::hangup())?;
    tokio::spawn(async move {
        let mut last_hangup = None;
        while has_terminal() {
            if timeout(HANGUP_WINDOW / 4, hangup.recv()).await.is_ok() {
                last_hangup = Some(Instant::now());
            }
        }

        let has_hung_up = last_hangup.is_some_and(|at| at.elapsed() <= HANGUP_WINDOW);
        if has_hung_up || timeout(HANGUP_WINDOW, hangup.recv()).await.is_ok() {
            tracing::info!("draining, because the terminal was closed");
            trigger.request();
        } else {
            tracing::info!("the terminal was closed without a SIGHUP, so the process keeps running");
        }
    });
    Ok(())
}

fn watch_with(
    trigger: Arc<ShutdownTrigger>,
    first: &'static str,
    second: &'static str,
) -> anyhow::Result<()> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    if std::env::var_os(STOP_WITH_STDIN).is_some() {
        let trigger = Arc::clone(&trigger);
        std::thread::spawn(move || {
            let _ = io::copy(&mut io::stdin(), &mut io::sink());
            trigger.request();
        });
    }

    tokio::spawn(async move {
        wait_for_either(&mut terminate, &mut interrupt).await;
        tracing::info!("{first}");
        trigger.request();

        // Discard the signals that arrive within `DEBOUNCE` of the first.
        let again = async {
            loop {
                wait_for_either(&mut terminate, &mut interrupt).await;
            }
        };
        let _: Result<(), _> = timeout(DEBOUNCE, again).await;
        tracing::debug!("the next signal will force an exit");

        wait_for_either(&mut terminate, &mut interrupt).await;
        tracing::warn!("{second}");
        std::process::exit(FORCED);
    });
    Ok(())
}

async fn wait_for_either(terminate: &mut Signal, interrupt: &mut Signal) {
    tokio::select! {
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
}
