//! Child processes, and the resources that a process uses.

use std::ffi::OsStr;
use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

pub use rustix::process::Signal;
use rustix::process::{Pid, kill_process};
use rustix::time::{ClockId, clock_gettime};

use crate::waiting::{QUICKLY, poll};

/// Returns a command that does not inherit the user's settings for consign. Start consign, or a script that runs it,
/// only in this way.
pub fn isolated(program: impl AsRef<OsStr>) -> Command {
    const SETTINGS: [&str; 5] = ["CONSIGN_", "OTEL_", "DATABASE_URL", "AMQP_URL", "NOTIFY_SOCKET"];
    let is_setting = |name: &str| {
        SETTINGS.iter().any(|prefix| name.starts_with(prefix)) && !name.starts_with("CONSIGN_TEST_")
    };
    let mut command = Command::new(program);
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_str().is_some_and(is_setting)) {
        command.env_remove(name);
    }
    command
}

/// Runs a command and returns its standard output. If the command fails, the error contains its standard error.
pub fn output(command: &mut Command) -> io::Result<String> {
    let line = format!("{} {:?}", command.get_program().display(), command.get_args().collect::<Vec<_>>());
    let failed = |reason: String| io::Error::other(format!("{line} failed: {reason}"));
    let output = command.stdin(Stdio::null()).output().map_err(|error| failed(error.to_string()))?;
    if !output.status.success() {
        return Err(failed(format!("{}: {}", output.status, String::from_utf8_lossy(&output.stderr).trim())));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Returns the CPU time that this thread has used. Unlike real time, it does not grow while other processes run.
pub fn thread_cpu_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().expect("CPU time is not negative")
}

/// A long-running process. Dropping it kills the process and, if the test is failing, prints the end of its log.
pub struct Process {
    child: Child,
    log: PathBuf,
}

impl Process {
    /// Starts `command` with its standard output and standard error redirected to the file `log`.
    pub fn spawn(command: &mut Command, log: PathBuf) -> io::Result<Self> {
        let file = File::create(&log)?;
        Ok(Self { child: command.stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file).spawn()?, log })
    }

    /// Returns the output of the process so far.
    pub fn log(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(&self.log).unwrap_or_default()).into_owned()
    }

    /// Sends a signal.
    pub fn signal(&self, signal: Signal) -> io::Result<()> {
        Ok(kill_process(Pid::from_child(&self.child), signal)?)
    }

    /// Sends SIGKILL and waits for the exit. A process that had already exited keeps its own status.
    pub fn kill(&mut self) -> Option<ExitStatus> {
        let _ = self.child.kill();
        self.child.wait().ok()
    }

    /// Returns the exit status, or `None` while the process is running.
    pub fn status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("cannot read the status of a child process")
    }

    /// Returns whether the process has not exited yet.
    pub fn is_running(&mut self) -> bool {
        self.status().is_none()
    }

    /// Waits for the process to exit. Returns `None` if it is still running after `deadline`.
    pub async fn exit_within(&mut self, deadline: Duration) -> Option<ExitStatus> {
        poll(deadline, QUICKLY, async || self.status()).await
    }

    /// Returns whether the process has a handler for the signal; `None` without `/proc`. See `proc_pid_status(5)`.
    pub fn handles(&self, signal: Signal) -> Option<bool> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.child.id())).ok()?;
        let mask = status.lines().find_map(|line| line.strip_prefix("SigCgt:"))?;
        Some(u64::from_str_radix(mask.trim(), 16).ok()? & (1 << (signal.as_raw() - 1)) != 0)
    }

    /// Samples the resident heap and stacks until `work` ends, and returns their peak. Linux only.
    ///
    /// Mapped files do not count: a test build's own code takes over 50 MiB, and grows with every feature. Nor do
    /// the 4 MiB of its tables that the loader relocates, which `RssAnon` would include.
    pub async fn peak_heap_kib(&self, work: impl Future<Output = ()>) -> u64 {
        let mut work = Box::pin(work);
        let mut peak = 0;
        loop {
            let ended = tokio::time::timeout(QUICKLY, &mut work).await.is_ok();
            let mappings = std::fs::read_to_string(format!("/proc/{}/smaps", self.child.id()));
            peak = peak.max(heap_kib(&mappings.expect("cannot read the memory mappings from /proc")));
            if ended {
                return peak;
            }
        }
    }
}

/// Adds up the resident memory of the mappings without a file. The format is in `proc_pid_smaps(5)`.
fn heap_kib(smaps: &str) -> u64 {
    let mut has_file = false;
    let mut total = 0;
    for line in smaps.lines() {
        match line.split_whitespace().collect::<Vec<_>>()[..] {
            ["Anonymous:", kib, "kB"] if !has_file => {
                total += kib.parse::<u64>().expect("a size is a number");
            }
            [addresses, _, _, _, inode, ..] if !addresses.ends_with(':') => has_file = inode != "0",
            _ => {}
        }
    }
    assert!(total > 0, "the process has exited");
    total
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            let log = self.log();
            let tail: Vec<&str> = log.lines().skip(log.lines().count().saturating_sub(40)).collect();
            eprintln!("-- last lines of {}:\n{}", self.log.display(), tail.join("\n"));
        }
    }
}
