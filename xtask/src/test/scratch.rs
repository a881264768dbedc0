//! A folder in memory for the files of tests. SQLite waits for the disk at every commit, and a process that is killed loses nothing
//! that the kernel has: tests prove as much without one.

use std::fs;
use std::path::{Path, PathBuf};

use rustix::fs::{StatVfsMountFlags, statvfs};

const MEMORY: &str = "/dev/shm";
/// A container has 64 MiB there unless it is told otherwise.
const BYTES_MIN: u64 = 2 << 30;

/// Deleted when it is dropped.
#[derive(Debug)]
pub struct Scratch(PathBuf);

impl Scratch {
    /// None where there is no such place, or Go could not run there what it builds.
    pub fn new() -> Option<Self> {
        let memory = statvfs(MEMORY).ok()?;
        let suits = memory.f_bavail * memory.f_frsize >= BYTES_MIN
            && !memory.f_flag.contains(StatVfsMountFlags::NOEXEC);
        let folder = Path::new(MEMORY).join(format!("consign-tests-{}", std::process::id()));
        (suits && fs::create_dir(&folder).is_ok()).then(|| Self(folder))
    }

    /// What leads temporary files here.
    pub fn variable(&self) -> (String, String) {
        ("TMPDIR".into(), self.0.display().to_string())
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}
