//! Checks that disabling any one guard violates an invariant.

use consign_sim::mutants::{self, SEEDS_MAX};

#[test]
fn every_disabled_guard_is_detected_within_ten_thousand_seeds() {
    let verdicts = mutants::run_mutants(SEEDS_MAX, 2);

    println!("{}", mutants::text(&verdicts));
    let alive: Vec<_> = verdicts.iter().filter(|verdict| verdict.caught.is_none()).collect();
    assert!(alive.is_empty(), "{alive:?}");
}
