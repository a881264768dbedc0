//! Named crash points for tests. They have no effect without the feature `enabled`.
//!
//! `CONSIGN_FAILPOINTS=settle.after_commit=abort@3` aborts the process the third time that it reaches that
//! point. Separate several points with commas. Without `@n`, the process aborts the first time. The action `panic`
//! instead of `abort` ends only the task that reaches the point.
//!
//! Product code calls [`pass`] at each point. The lists of names are for the tests that crash at every point in
//! turn.

pub mod read_fault;

/// The crash points of `consign reconcile`, in execution order.
pub const RECONCILE_POINTS: [&str; 4] =
    ["reconcile.mid_walk", "reconcile.after_walk", "reconcile.after_compare", "reconcile.after_second_look"];

/// The crash points of an HTTP call, between `publish.before_first_byte` and `publish.after_outcome`.
pub const EFFECT_POINTS: [&str; 3] = ["effect.before_doubt", "effect.after_doubt", "effect.after_head"];

/// The crash points of a request to an idempotent API.
pub const ONCE_POINTS: [&str; 3] = ["once.after_marker", "once.before_commit", "once.after_commit"];

/// The crash points of a *receipt*, a stored list of a source table's sent rows that are deleted later: after the
/// receipt's commit, and after that delete.
pub const RECEIPT_POINTS: [&str; 2] = ["receipt.after_commit", "receipt.after_delete"];

/// The crash points of a *copy*, which stands in the retry table for a failed row of a source table. They lie
/// between the copy's settle and the commit that updates the original row.
pub const COPY_POINTS: [&str; 2] = ["copy.after_settle", "copy.after_update_before_commit"];

/// The crash points of relays and consumers, in execution order.
pub const POINTS: [&str; 15] = [
    "claim.before_begin",
    "claim.after_select",
    "claim.before_commit",
    "claim.after_commit",
    "publish.before_first_byte",
    "publish.before_confirm",
    "publish.after_outcome",
    "settle.before_update",
    "settle.after_update_before_commit",
    "settle.after_commit",
    "sweep.mid_batch",
    "sweep.after_commit",
    "consume.before_commit",
    "consume.after_commit",
    "consume.after_ack",
];

/// Does nothing, because the feature `enabled` is off.
#[cfg(not(feature = "enabled"))]
#[inline]
pub fn pass(_name: &str) {}

/// Aborts the process, or panics, if `CONSIGN_FAILPOINTS` selects this pass of the crash point `name`.
#[cfg(feature = "enabled")]
pub fn pass(name: &str) {
    enabled::pass(name);
}

#[cfg(feature = "enabled")]
mod enabled {
    use std::sync::LazyLock;
    use std::sync::atomic::{AtomicU64, Ordering};

    struct Point {
        name: String,
        panics: bool,
        nth: u64,
        passes: AtomicU64,
    }

    static POINTS: LazyLock<Vec<Point>> = LazyLock::new(|| {
        let text = std::env::var("CONSIGN_FAILPOINTS").unwrap_or_default();
        text.split(',').filter(|part| !part.is_empty()).map(read).collect()
    });

    fn read(text: &str) -> Point {
        let (name, action) =
            text.split_once('=').expect("CONSIGN_FAILPOINTS entries must be name=abort or name=abort@n");
        let (action, nth) = action.split_once('@').unwrap_or((action, "1"));
        assert!(matches!(action, "abort" | "panic"), "a failpoint's action must be abort or panic");
        let nth = nth.parse().expect("in CONSIGN_FAILPOINTS, @ must be followed by a number");
        Point { name: name.into(), panics: action == "panic", nth, passes: AtomicU64::new(0) }
    }

    pub(super) fn pass(name: &str) {
        for point in POINTS.iter().filter(|point| point.name == name) {
            if point.passes.fetch_add(1, Ordering::Relaxed) + 1 == point.nth {
                assert!(!point.panics, "reached the failpoint {name}");
                std::process::abort();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fs;
    use std::path::Path;

    use super::*;

    /// Collects the names passed to `failpoint::pass` in all Rust files under `folder`.
    fn collect(folder: &Path, names: &mut BTreeSet<String>) {
        for entry in fs::read_dir(folder).expect("the folder can be read").flatten() {
            let path = entry.path();
            if path.is_dir() {
                collect(&path, names);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                let text = fs::read_to_string(&path).expect("the source file is UTF-8");
                let passes = text.split("failpoint::pass(\"").skip(1);
                names.extend(passes.filter_map(|rest| rest.split_once('"')).map(|(name, _)| name.to_owned()));
            }
        }
    }

    #[test]
    fn list_names_exactly_the_points_that_the_sources_pass() {
        let mut passed = BTreeSet::new();
        for crate_name in ["broker", "consign", "operations", "store"] {
            let folder = Path::new(env!("CARGO_MANIFEST_DIR")).with_file_name(crate_name).join("src");
            collect(&folder, &mut passed);
        }

        let listed =
            [&POINTS[..], &EFFECT_POINTS, &ONCE_POINTS, &RECEIPT_POINTS, &COPY_POINTS, &RECONCILE_POINTS]
                .concat();
        assert_eq!(passed, listed.into_iter().map(str::to_owned).collect());
    }
}
