//! Tracks and signals a server's processes: its leader, its process group and their descendants.

use std::fs;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};
use rustix::process::{Pid, Signal, kill_process, kill_process_group};

pub const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A row of the process table.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Entry {
    pid: i32,
    state: char,
    parent: i32,
    group: i32,
    /// The start time in clock ticks since boot, which detects a reused pid.
    started: u64,
}

/// A server's main process, which leads its process group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leader {
    pub pid: i32,
    started: u64,
}

impl Leader {
    /// Looks up a process that was just started.
    pub fn of(pid: u32) -> Result<Self> {
        let entry = i32::try_from(pid).ok().and_then(entry);
        let Some(entry) = entry else { bail!("process {pid} exited immediately") };
        Ok(Self { pid: entry.pid, started: entry.started })
    }

    pub fn read(file: &Path) -> Option<Self> {
        let text = fs::read_to_string(file).ok()?;
        let (pid, started) = text.trim().split_once(' ')?;
        Some(Self { pid: pid.parse().ok()?, started: started.parse().ok()? })
    }

    pub fn write(self, file: &Path) -> Result<()> {
        Ok(fs::write(file, format!("{} {}\n", self.pid, self.started))?)
    }

    /// Returns true if any of the server's processes is still running.
    pub fn is_alive(self) -> bool {
        !self.family().is_empty()
    }

    /// Returns true if all of the server's processes are suspended.
    pub fn is_paused(self) -> bool {
        let family = self.family();
        !family.is_empty() && family.iter().all(|entry| matches!(entry.state, 'T' | 't'))
    }

    /// Sends a signal to the leader only.
    pub fn signal_leader(self, signal: Signal) {
        if let Some(pid) = Pid::from_raw(self.pid) {
            // Ignore errors, because the process may already have exited.
            let _ = kill_process(pid, signal);
        }
    }

    /// Sends a signal to the group and to descendants that have left it, as PostgreSQL's children do.
    pub fn signal_all(self, signal: Signal) -> Result<()> {
        let family = self.family();
        ensure!(!family.is_empty(), "process {} has exited", self.pid);
        if let Some(group) = Pid::from_raw(self.pid) {
            let _ = kill_process_group(group, signal);
        }
        for entry in family.iter().filter(|entry| entry.group != self.pid) {
            if let Some(pid) = Pid::from_raw(entry.pid) {
                let _ = kill_process(pid, signal);
            }
        }
        Ok(())
    }

    /// Kills all of the server's processes and waits until they have exited.
    pub fn kill(self) -> Result<()> {
        let ended = until(Duration::from_secs(30), || {
            let left = self.is_alive();
            if left {
                let _ = self.signal_all(Signal::KILL);
            }
            !left
        });
        ensure!(ended, "process group {} survived SIGKILL for 30 s", self.pid);
        Ok(())
    }

    fn family(self) -> Vec<Entry> {
        family(self, &table())
    }
}

/// Waits for a condition. Returns false on timeout.
pub fn until(limit: Duration, mut condition: impl FnMut() -> bool) -> bool {
    let deadline = Instant::now() + limit;
    while !condition() {
        if Instant::now() >= deadline {
            return false;
        }
        thread::sleep(POLL_INTERVAL);
    }
    true
}

/// Returns the leader, the members of its group and all their descendants, as far as they are running.
fn family(leader: Leader, table: &[Entry]) -> Vec<Entry> {
    let reused = table.iter().any(|entry| entry.pid == leader.pid && entry.started != leader.started);
    if reused {
        return Vec::new();
    }
    let is_member = |entry: &&Entry| entry.pid == leader.pid || entry.group == leader.pid;
    let mut members: Vec<Entry> = table.iter().filter(is_member).cloned().collect();
    let mut next = 0;
    while let Some(parent) = members.get(next).map(|entry| entry.pid) {
        let children = table.iter().filter(|entry| entry.parent == parent);
        let new: Vec<_> = children.filter(|child| !members.contains(child)).cloned().collect();
        members.extend(new);
        next += 1;
    }
    // Ignore zombies, which hold no ports or files and only wait to be reaped.
    members.retain(|entry| !matches!(entry.state, 'Z' | 'X'));
    members
}

fn table() -> Vec<Entry> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|found| entry(found.file_name().to_str()?.parse().ok()?)).collect()
}

fn entry(pid: i32) -> Option<Entry> {
    parse(&fs::read_to_string(format!("/proc/{pid}/stat")).ok()?)
}

/// Parses `/proc/PID/stat`. The command name in it may contain spaces and parentheses.
fn parse(stat: &str) -> Option<Entry> {
    let (pid, rest) = stat.split_once(' ')?;
    let mut fields = rest.rsplit_once(')')?.1.split_whitespace();
    let state = fields.next()?.chars().next()?;
    let parent = fields.next()?.parse().ok()?;
    let group = fields.next()?.parse().ok()?;
    let started = fields.nth(16)?.parse().ok()?;
    Some(Entry { pid: pid.parse().ok()?, state, parent, group, started })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::process::CommandExt;
    use std::process::Command;

    fn row(pid: i32, state: char, parent: i32, group: i32) -> Entry {
        Entry { pid, state, parent, group, started: 7 }
    }

    #[test]
    fn stat_line_is_parsed_after_the_last_parenthesis() {
        let line = "42 (a) b (c) S 1 40 40 0 -1 4194560 1 2 3 4 5 6 7 8 20 0 1 0 98765 10 20";

        assert_eq!(parse(line), Some(Entry { pid: 42, state: 'S', parent: 1, group: 40, started: 98765 }));
    }

    #[test]
    fn family_holds_the_group_and_descendants_outside_it_but_no_zombie() {
        let leader = Leader { pid: 10, started: 7 };
        let table = [row(10, 'S', 1, 10), row(11, 'S', 10, 11), row(12, 'Z', 11, 11), row(13, 'S', 1, 1)];

        let pids: Vec<_> = family(leader, &table).iter().map(|entry| entry.pid).collect();

        assert_eq!(pids, [10, 11]);
    }

    #[test]
    fn group_whose_leader_ended_is_still_alive() {
        let leader = Leader { pid: 10, started: 7 };

        assert_eq!(family(leader, &[row(11, 'S', 1, 10)]).len(), 1);
    }

    #[test]
    fn reused_pid_is_not_mistaken_for_the_server() {
        let leader = Leader { pid: 10, started: 6 };

        assert!(family(leader, &[row(10, 'S', 1, 10)]).is_empty());
    }

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs Linux's /proc")]
    fn pause_stops_the_child_of_a_shell_and_kill_ends_both() {
        let mut shell = Command::new("sh").args(["-c", "sleep 600; true"]).process_group(0).spawn().unwrap();
        let leader = Leader::of(shell.id()).unwrap();
        // Between vfork and the child's exec, the shell is in the state D, in which it cannot be suspended.
        let both_sleep = || leader.family().iter().map(|entry| entry.state).eq(['S', 'S']);
        assert!(until(Duration::from_mins(1), both_sleep), "the shell did not start its child");

        leader.signal_all(Signal::STOP).unwrap();
        assert!(until(Duration::from_mins(1), || leader.is_paused()), "the processes were not suspended");
        leader.signal_all(Signal::CONT).unwrap();
        assert!(until(Duration::from_mins(1), || !leader.is_paused()), "the processes did not resume");
        leader.kill().unwrap();

        assert!(!leader.is_alive());
        shell.wait().unwrap();
    }
}
