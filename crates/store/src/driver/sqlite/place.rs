//! Detects a SQLite file on a network file system. WAL mode needs shared memory, so all processes must run on
//! one machine. SQLite does not check this, and mostly appears to work without it (sqlite.org/wal.html).

use std::path::Path;

use consign_core::finding::Finding;

/// Network and cluster file systems by `statfs` magic number (`linux/magic.h` and their own sources).
const SHARED: [(u64, &str); 13] = [
    (0x6969, "NFS"),
    (0x517b, "SMB"),
    (0xfe53_4d42, "SMB"),
    (0xff53_4d42, "CIFS"),
    (0x0102_1997, "9p"),
    (0x6573_5546, "FUSE"),
    (0x00c3_6400, "Ceph"),
    (0x5346_414f, "AFS"),
    (0x0bd0_0bd0, "Lustre"),
    (0x4750_4653, "GPFS"),
    (0x0116_1970, "GFS2"),
    (0x7461_636f, "OCFS2"),
    (0x786f_4256, "a VirtualBox shared folder"),
];

/// Reports a file that is on a file system that other machines may share.
pub fn finding(file: &Path) -> Option<Finding> {
    // Report nothing if the file system is unknown.
    shared(file_system_type(file)?).map(|system| {
        Finding::warning(
            "sqlite-file-system",
            file.display().to_string(),
            format!(
                "the file is on {system}: if processes on several machines use it, commits can be lost or \
                 the file corrupted"
            ),
            "move the file to a local disk of the machine that runs all these processes, or use MySQL",
        )
    })
}

#[cfg(target_os = "linux")]
fn file_system_type(file: &Path) -> Option<u64> {
    u64::try_from(rustix::fs::statfs(file).ok()?.f_type).ok()
}

/// Only Linux has the magic numbers.
#[cfg(not(target_os = "linux"))]
fn file_system_type(_: &Path) -> Option<u64> {
    None
}

fn shared(kind: u64) -> Option<&'static str> {
    SHARED.iter().find(|(known, _)| *known == kind).map(|(_, system)| *system)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The local magic numbers are those of ext4, XFS, Btrfs, ZFS, overlayfs and tmpfs.
    #[test]
    fn file_systems_of_several_machines_are_known() {
        assert_eq!(shared(0x6969), Some("NFS"));
        assert_eq!(shared(0xff53_4d42), Some("CIFS"));
        for local in [0xef53, 0x5846_5342, 0x9123_683e, 0x2fc1_2fc1, 0x794c_7630, 0x0102_1994] {
            assert_eq!(shared(local), None, "{local:x}");
        }
    }

    #[test]
    fn a_file_on_a_disk_of_this_machine_has_no_finding() {
        let file = tempfile::NamedTempFile::new().unwrap();

        assert_eq!(finding(file.path()), None);
        assert_eq!(finding(Path::new("nowhere/at.all")), None);
    }
}
