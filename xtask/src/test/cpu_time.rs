//! Reads CPU times from Linux's `/proc`. On other systems they are zero.

use std::fs;
use std::time::Duration;

/// Linux reports CPU time in hundredths of a second.
const MILLIS_PER_TICK: u64 = 10;

/// Returns the CPU time that all processes have used since boot. The servers are not children of this process,
/// so only this figure includes them.
pub fn of_machine() -> Duration {
    // The fields are user, nice, system, irq and softirq in proc_stat(5).
    sum_of_ticks(&fs::read_to_string("/proc/stat").unwrap_or_default(), &[1, 2, 3, 6, 7])
}

/// Returns the CPU time of a process, and of the descendants that it has waited for.
pub fn of_process(pid: u32) -> Duration {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    // The fields are utime, stime, cutime and cstime in proc_pid_stat(5), counted after the command's name.
    sum_of_ticks(stat.rsplit(')').next().unwrap_or_default(), &[11, 12, 13, 14])
}

fn sum_of_ticks(text: &str, fields: &[usize]) -> Duration {
    let ticks = fields.iter().filter_map(|&field| text.split_whitespace().nth(field)?.parse::<u64>().ok());
    Duration::from_millis(ticks.sum::<u64>() * MILLIS_PER_TICK)
}
