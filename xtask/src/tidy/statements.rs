//! Checks that every SQL dialect has the same set of statement files.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// The folders to compare. A missing folder is skipped.
const DIALECTS: [&str; 2] = ["crates/store/src/mysql/sql", "crates/store/src/sqlite/sql"];

/// Statements that only a database server needs, for coordinating relays and inspecting the server.
const SERVER_ONLY: [&str; 24] = [
    "attempt_move.sql",
    "create_consign_partition.sql",
    "create_consign_relay.sql",
    "introspect_automatic.sql",
    "introspect_server.sql",
    "introspect_triggers.sql",
    "ordered_chains.sql",
    "owner_change.sql",
    "owner_copy.sql",
    "owner_rivals.sql",
    "owner_select.sql",
    "packet_limit.sql",
    "partition_give.sql",
    "partition_held.sql",
    "partition_insert.sql",
    "partition_lock.sql",
    "partition_renew.sql",
    "partition_status.sql",
    "partition_take.sql",
    "relay_leave.sql",
    "relay_live.sql",
    "relay_seen.sql",
    "session_cipher.sql",
    "session_rights.sql",
];

pub fn check(files: &[PathBuf]) -> Vec<String> {
    let [first, second] = DIALECTS.map(|folder| (folder, names(files, folder)));
    if first.1.is_empty() || second.1.is_empty() {
        return Vec::new();
    }
    let mut findings = absent(&first, &second);
    findings.extend(absent(&second, &first));
    findings
}

type Dialect<'files> = (&'static str, BTreeSet<&'files str>);

fn absent(here: &Dialect<'_>, there: &Dialect<'_>) -> Vec<String> {
    let names = here.1.difference(&there.1).filter(|name| !SERVER_ONLY.contains(name));
    names.map(|name| format!("{}/{name}:1: has no counterpart in {}", here.0, there.0)).collect()
}

fn names<'files>(files: &'files [PathBuf], folder: &str) -> BTreeSet<&'files str> {
    let inside = files.iter().filter(|file| file.parent() == Some(Path::new(folder)));
    let statements = inside.filter(|file| file.extension().is_some_and(|extension| extension == "sql"));
    statements.filter_map(|file| file.file_name()?.to_str()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn paths(names: &[&str]) -> Vec<PathBuf> {
        names.iter().map(PathBuf::from).collect()
    }

    #[test]
    fn statement_missing_from_one_dialect_is_reported() {
        let found = check(&paths(&[
            "crates/store/src/mysql/sql/claim.sql",
            "crates/store/src/mysql/sql/sweep.sql",
            "crates/store/src/sqlite/sql/claim.sql",
        ]));

        assert_eq!(
            found,
            ["crates/store/src/mysql/sql/sweep.sql:1: has no counterpart in crates/store/src/sqlite/sql"]
        );
    }

    #[test]
    fn missing_dialect_is_skipped() {
        assert!(check(&paths(&["crates/store/src/mysql/sql/claim.sql"])).is_empty());
    }
}
