//! Detects world-readable secret files.

use std::path::Path;

use consign_core::finding::Finding;
use consign_core::printed::shell_operand;

/// Returns a warning about the config key `key` if all local users can read the file at `path`.
pub fn check_permissions(key: &str, path: &Path) -> Option<Finding> {
    is_world_readable(path).then(|| {
        let shown = path.display();
        let file = shell_operand(&path.to_string_lossy());
        Finding::warning(
            "secret-readable",
            key,
            format!("{shown} contains a secret and is readable by every user on this machine"),
            format!("chmod o-rwx {file}; for a Kubernetes secret, set defaultMode to 0440"),
        )
    })
}

/// Returns whether other users may read the file and traverse all of its parent directories.
#[cfg(unix)]
fn is_world_readable(path: &Path) -> bool {
    use std::os::unix::fs::PermissionsExt;
    const READ: u32 = 0o004;
    const SEARCH: u32 = 0o001;
    let allows = |path: &Path, right| {
        std::fs::metadata(path).is_ok_and(|metadata| metadata.permissions().mode() & right != 0)
    };
    let Ok(path) = path.canonicalize() else { return false };
    allows(&path, READ) && path.ancestors().skip(1).all(|folder| allows(folder, SEARCH))
}

#[cfg(not(unix))]
fn is_world_readable(_: &Path) -> bool {
    false
}

#[cfg(all(test, unix))]
mod tests {
    use std::fs::{Permissions, set_permissions, write};
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn a_file_is_open_when_others_can_read_it_and_reach_it() {
        // `TMPDIR` may be private, as it is on macOS.
        let folder = tempfile::tempdir_in("/tmp").unwrap();
        let file = folder.path().join("secret");
        write(&file, "word").unwrap();
        let open = |of_file, of_folder| {
            set_permissions(&file, Permissions::from_mode(of_file)).unwrap();
            set_permissions(folder.path(), Permissions::from_mode(of_folder)).unwrap();
            check_permissions("store.password_file", &file).is_some()
        };

        assert!(open(0o644, 0o755));
        assert!(!open(0o640, 0o755), "group access is the operator's choice");
        assert!(!open(0o644, 0o750), "other users cannot enter the directory");
    }
}
