//! Signals, processes and files on Linux and macOS. Printed commands are written for a POSIX shell.

use std::fs::Permissions;
use std::io::{self, IsTerminal};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{ExitCode, ExitStatus};
use std::sync::Arc;
use std::time::Duration;

use consign::shutdown::ShutdownTrigger;
use consign_core::printed::shell_word;
use tempfile::NamedTempFile;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::{Instant, timeout};

/// Joins printed commands.
pub const COMMAND_SEPARATOR: &str = " && ";

/// A SIGHUP belongs to the closing of a terminal if it arrives at most this long before or after. Some terminals signal
/// their shell first, and close only when that has exited.
const HANGUP_WINDOW: Duration = Duration::from_secs(2);

pub fn run_main(main: fn() -> ExitCode) -> ExitCode {
    main()
}

/// Unix has every command.
pub fn explain_missing_command(_name: &str) -> Option<String> {
    None
}

/// SIGTERM and SIGINT.
pub struct StopSignals {
    terminate: Signal,
    interrupt: Signal,
}

impl StopSignals {
    pub fn listen() -> io::Result<Self> {
        Ok(Self { terminate: signal(SignalKind::terminate())?, interrupt: signal(SignalKind::interrupt())? })
    }

    pub async fn next(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
        }
    }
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

/// Keeps Ctrl-C from reaching the child.
pub fn detach_from_terminal(command: &mut tokio::process::Command) {
    command.process_group(0);
}

/// Returns whether SIGKILL ended a child, whichever process sent it.
pub fn was_killed(status: ExitStatus, _is_kill_sent: bool) -> bool {
    const SIGKILL: i32 = 9;
    status.signal() == Some(SIGKILL)
}

pub fn current_account() -> String {
    let accounts = std::fs::read_to_string("/etc/passwd").unwrap_or_default();
    account_name(&accounts, rustix::process::getuid().as_raw())
}

/// Finds `uid` in lines of the form `name:password:uid:…`. A container's user may have no such line.
fn account_name(accounts: &str, uid: u32) -> String {
    let uid = uid.to_string();
    let name = accounts.lines().find_map(|line| {
        let mut fields = line.split(':');
        let name = fields.next()?;
        (fields.nth(1)? == uid).then_some(name)
    });
    name.map_or_else(|| format!("uid {uid}"), str::to_owned)
}

/// Returns whether stderr goes to the journal. A child process with a redirected stderr inherits the variable too, so
/// its device and inode must match (systemd.exec(5), `$JOURNAL_STREAM`).
pub fn stderr_is_journal() -> bool {
    let Ok(stream) = std::env::var("JOURNAL_STREAM") else { return false };
    rustix::fs::fstat(io::stderr())
        .is_ok_and(|stderr| stream == format!("{}:{}", stderr.st_dev, stderr.st_ino))
}

/// Returns the command that sets a variable to an absolute path.
pub fn export_command(variable: &str, path: &Path) -> String {
    format!("export {variable}={}", shell_word(&path.to_string_lossy()))
}

pub fn absolute_path(path: &Path) -> io::Result<PathBuf> {
    path.canonicalize()
}

/// Creates a temporary file with the permissions of any new file, which the umask decides.
pub fn ordinary_temp_file(folder: &Path) -> io::Result<NamedTempFile> {
    tempfile::Builder::new().permissions(Permissions::from_mode(0o666)).tempfile_in(folder)
}

/// Creates a temporary file that only its owner can open.
pub fn private_temp_file(folder: &Path) -> io::Result<NamedTempFile> {
    NamedTempFile::new_in(folder)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_account_is_recorded_by_name_or_else_by_id() {
        let accounts = "# local\nroot:x:0:0::/root:/bin/sh\nconsign:x:998:10001::/:/bin/false\n";

        assert_eq!(account_name(accounts, 998), "consign");
        assert_eq!(account_name(accounts, 10001), "uid 10001");
    }
}
