//! Console events, processes and files on Windows. Printed commands are written for PowerShell.

use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, ExitStatus};
use std::sync::Arc;

use consign::shutdown::ShutdownTrigger;
use consign_core::printed::shell_word;
use tempfile::NamedTempFile;
use tokio::signal::windows::{CtrlBreak, CtrlC, ctrl_break, ctrl_c, ctrl_close};

/// Joins printed commands. PowerShell 5, which comes with Windows, has no `&&`.
pub const COMMAND_SEPARATOR: &str = "; ";

/// Windows has no systemd, so there is nothing to notify.
pub mod supervisor {
    use std::sync::Arc;

    use consign::shutdown::Shutdown;
    use consign_dashboard::Dashboard;

    pub fn expects_notifications() -> bool {
        false
    }

    pub fn report_health(_: Arc<Dashboard>, _: Shutdown) -> impl Future<Output = ()> {
        std::future::ready(())
    }
}

/// Runs `main` with as much stack as on Linux. Microsoft's linker gives the main thread only 1 MiB, and unoptimised
/// futures are large.
pub fn run_main(main: fn() -> ExitCode) -> ExitCode {
    const STACK_BYTES: usize = 8 << 20;

    // Creating this stream makes the console interpret colour codes, for all writers.
    let _ = anstream::AutoStream::always_ansi(io::stdout());

    let thread = std::thread::Builder::new().name("main".into()).stack_size(STACK_BYTES).spawn(main);
    let result = thread.expect("cannot start the main thread").join();
    result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// Returns what to do instead of a command that this platform lacks.
pub fn explain_missing_command(name: &str) -> Option<String> {
    let advice = match name {
        "reload" => "restart the process to apply a new config",
        "bench" | "lab" => "run it on Linux, for example in WSL",
        _ => return None,
    };
    Some(format!("`consign {name}` is not available on Windows: {advice}"))
}

/// Ctrl-C and Ctrl-Break.
pub struct StopSignals {
    ctrl_c: CtrlC,
    ctrl_break: CtrlBreak,
}

impl StopSignals {
    pub fn listen() -> io::Result<Self> {
        Ok(Self { ctrl_c: ctrl_c()?, ctrl_break: ctrl_break()? })
    }

    pub async fn next(&mut self) {
        tokio::select! {
            _ = self.ctrl_c.recv() => {}
            _ = self.ctrl_break.recv() => {}
        }
    }
}

/// Starts a shutdown when the console closes. Windows ends the process about five seconds later, even if it is still
/// draining.
pub fn watch_terminal(trigger: Arc<ShutdownTrigger>) -> anyhow::Result<()> {
    let mut close = ctrl_close()?;
    tokio::spawn(async move {
        // The listener must stay, because without one a repeated event would end the process at once.
        while close.recv().await.is_some() {
            trigger.request();
            tracing::info!("draining, because the terminal was closed");
        }
    });
    Ok(())
}

/// Keeps Ctrl-C from reaching the child. A new process group would still get Ctrl-Break, so the child gets no console.
pub fn detach_from_terminal(command: &mut tokio::process::Command) {
    const DETACHED_PROCESS: u32 = 0x8;
    command.creation_flags(DETACHED_PROCESS);
}

/// A killed process has the same exit code as a failed one, so only this process's own kills are recognised.
pub fn was_killed(status: ExitStatus, is_kill_sent: bool) -> bool {
    is_kill_sent && status.code() == Some(1)
}

pub fn current_account() -> String {
    std::env::var("USERNAME").unwrap_or_else(|_| "unknown".into())
}

pub fn stderr_is_journal() -> bool {
    false
}

/// Returns the command that sets a variable to an absolute path. Such a path has a backslash, so it always gets the
/// quotes that an assignment needs.
pub fn export_command(variable: &str, path: &Path) -> String {
    format!("$env:{variable} = {}", shell_word(&path.to_string_lossy()))
}

/// `canonicalize` would add the prefix `\\?\`, which many programs reject.
pub fn absolute_path(path: &Path) -> io::Result<PathBuf> {
    std::path::absolute(path)
}

/// Creates a temporary file with the permissions of any new file in `folder`.
pub fn ordinary_temp_file(folder: &Path) -> io::Result<NamedTempFile> {
    NamedTempFile::new_in(folder)
}

/// Creates a temporary file that only its owner can open.
///
/// A new file inherits the access list of its directory, and a handle outlives a change of that list. The file therefore
/// starts in a private directory, and gets a list of its own before it moves to `folder`.
pub fn private_temp_file(folder: &Path) -> io::Result<NamedTempFile> {
    let private = tempfile::tempdir_in(folder)?;
    grant_only_owner(private.path(), "(OI)F")?;

    tempfile::Builder::new().make_in(folder, |path| {
        let file = NamedTempFile::new_in(&private)?;
        grant_only_owner(file.path(), "F")?;
        Ok(file.persist_noclobber(path)?)
    })
}

/// Replaces the inherited access list. In `rights`, `F` is full access, and `(OI)` passes it on to new files.
fn grant_only_owner(path: &Path, rights: &str) -> io::Result<()> {
    /// The well-known identifier of an object's owner. Unlike a name, it is the same in every language and domain.
    const OWNER_RIGHTS: &str = "*S-1-3-4";

    let windows = std::env::var_os("SystemRoot").unwrap_or_else(|| r"C:\Windows".into());
    let mut icacls = Command::new(Path::new(&windows).join(r"System32\icacls.exe"));
    icacls.arg(path).args(["/inheritance:r", "/grant:r", &format!("{OWNER_RIGHTS}:{rights}")]);

    let reason = match icacls.output() {
        Ok(output) if output.status.success() => return Ok(()),
        Ok(output) => format!("{}; {}", output.status, String::from_utf8_lossy(&output.stderr).trim()),
        Err(error) => error.to_string(),
    };
    Err(io::Error::other(format!(
        "icacls cannot make the file private ({reason}): use a directory of your own on an NTFS drive"
    )))
}
