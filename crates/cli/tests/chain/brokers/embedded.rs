//! Queue files that cannot be opened.

use super::Site;

/// Covers paths that cannot be opened: a missing directory, a file that is not a queue file, and a directory.
#[tokio::test(flavor = "multi_thread")]
async fn a_queue_file_is_opened_after_the_fix() {
    const FIX: &str = "set path to an existing queue file or a new file, in a directory that exists";
    let site = Site::embedded();
    std::fs::write(
        site.folder.path().join("notes.txt"),
        "no database, and longer than the header of one".repeat(9),
    )
    .unwrap();
    for path in ["nowhere/queue.db", "notes.txt", "."] {
        let wrong = format!("path = \"{path}\"");

        let (checked, applied) = (site.check(&wrong), site.apply(&wrong));

        assert!(
            checked.fixes("queue-file-unavailable")[0].starts_with(FIX),
            "{path}: {:#?}",
            checked.problems
        );
        assert!(applied.code == 1 && applied.stderr.contains(FIX), "{path}: {}", applied.stderr);
    }
    assert_eq!(site.check("path = \"queue.db\"").fixes("queue-file-unavailable"), Vec::<&str>::new());
}
