//! File permissions.

use std::os::unix::fs::PermissionsExt;

use crate::sqlite::file::File;

/// With the usual umask, any user could read a new file and its payloads.
#[tokio::test]
async fn a_new_file_and_its_wal_are_accessible_only_to_their_owner() {
    let file = File::migrated().await;
    file.run("INSERT INTO consumed_operation (consumer_name, business_key) VALUES ('c', 'k')").await;

    let entries = std::fs::read_dir(file.path().parent().expect("a folder")).expect("the folder is there");
    let modes = entries.map(|entry| {
        let entry = entry.expect("an entry");
        let mode = entry.metadata().expect("a mode").permissions().mode() & 0o777;
        (entry.file_name().into_string().expect("a plain name"), mode)
    });
    let modes: Vec<_> = modes.collect();

    assert!(modes.iter().any(|(name, _)| name.ends_with("-wal")), "{modes:?}");
    assert!(modes.iter().all(|(_, mode)| mode | 0o700 == 0o700), "{modes:?}");
}
