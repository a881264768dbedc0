//! Queue files that cannot be opened.

use super::{apply_topology, check_topology};
use crate::harness::{Broker, Deployment};

/// Covers paths that cannot be opened: a missing directory, a file that is not a queue file, and a directory.
#[tokio::test(flavor = "multi_thread")]
async fn a_queue_file_is_opened_after_the_fix() {
    const FIX: &str = "set path to an existing queue file or a new file, in a directory that exists";
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    std::fs::write(
        deployment.folder.path().join("notes.txt"),
        "no database, and longer than the header of one".repeat(9),
    )
    .unwrap();
    for path in ["nowhere/queue.db", "notes.txt", "."] {
        let wrong = format!("path = \"{path}\"");

        let checked = check_topology(&deployment, &wrong);
        let applied = apply_topology(&deployment, &wrong);

        assert!(
            checked.fixes("queue-file-unavailable")[0].starts_with(FIX),
            "{path}: {:#?}",
            checked.problems
        );
        assert!(applied.code == 1 && applied.stderr.contains(FIX), "{path}: {}", applied.stderr);
    }
    assert_eq!(
        check_topology(&deployment, "path = \"queue.db\"").fixes("queue-file-unavailable"),
        Vec::<&str>::new()
    );
}
