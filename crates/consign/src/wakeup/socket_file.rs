//! The file of a Unix socket for wake-ups.

use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt};
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::{Address, ListenError};

/// Allows the owner and the group of the socket file to send wake-ups.
const MODE: u32 = 0o660;

/// Removes a socket file left by a process that has exited. Fails if a process still listens on it.
pub(super) fn remove_stale(address: &Address, path: &Path) -> Result<(), ListenError> {
    let refused = |error| ListenError::Refused(address.clone(), error);
    let metadata = match fs::symlink_metadata(path) {
        Ok(metadata) => metadata,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(refused(error)),
    };
    if !metadata.file_type().is_socket() {
        return Err(ListenError::NotSocket(address.clone()));
    }
    match UnixDatagram::unbound().and_then(|probe| probe.connect(path)) {
        Ok(()) => Err(ListenError::Taken(address.clone())),
        Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => {
            fs::remove_file(path).map_err(refused)
        }
        Err(error) => Err(refused(error)),
    }
}

/// Removes the socket file on drop, unless another file has replaced it.
#[derive(Debug)]
pub(super) struct SocketFile {
    path: PathBuf,
    inode: u64,
}

impl SocketFile {
    pub(super) fn open_to_group(path: &Path) -> io::Result<Self> {
        fs::set_permissions(path, fs::Permissions::from_mode(MODE))?;
        Ok(Self { path: path.into(), inode: fs::symlink_metadata(path)?.ino() })
    }
}

impl Drop for SocketFile {
    fn drop(&mut self) {
        if fs::symlink_metadata(&self.path).is_ok_and(|metadata| metadata.ino() == self.inode) {
            let _ = fs::remove_file(&self.path);
        }
    }
}
