//! An in-memory folder for test files, which avoids SQLite's disk flush at every commit. The tests prove just
//! as much, because a killed process loses nothing that the kernel already has.

use std::fs;
use std::path::{Path, PathBuf};

use rustix::fs::statvfs;

const MEMORY: &str = "/dev/shm";
/// The minimum free space. Containers have only 64 MiB of shared memory by default.
const BYTES_MIN: u64 = 2 << 30;

/// A temporary folder that is deleted on drop.
#[derive(Debug)]
pub struct Scratch(PathBuf);

impl Scratch {
    /// Returns `None` if shared memory is missing, too small, or `noexec`, which would break Go's builds.
    pub fn new() -> Option<Self> {
        let memory = statvfs(MEMORY).ok()?;
        #[cfg(target_os = "linux")]
        if memory.f_flag.contains(rustix::fs::StatVfsMountFlags::NOEXEC) {
            return None;
        }
        let suits = memory.f_bavail * memory.f_frsize >= BYTES_MIN;
        let folder = Path::new(MEMORY).join(format!("consign-tests-{}", std::process::id()));
        (suits && fs::create_dir(&folder).is_ok()).then(|| Self(folder))
    }

    /// Returns the environment variable that redirects temporary files to this folder.
    pub fn variable(&self) -> (String, String) {
        ("TMPDIR".into(), self.0.display().to_string())
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}
