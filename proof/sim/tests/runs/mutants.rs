//! Checks that disabling any one guard violates an invariant.

use consign_sim::mutants::{SEEDS_MAX, run_mutants, text};

#[test]
fn every_disabled_guard_is_detected_within_ten_thousand_seeds() {
    let verdicts = run_mutants(SEEDS_MAX, 2);

    println!("{}", text(&verdicts));
    let alive: Vec<_> = verdicts.iter().filter(|verdict| verdict.caught.is_none()).collect();
    assert!(alive.is_empty(), "{alive:?}");
}
