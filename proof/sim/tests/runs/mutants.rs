//! Checks that disabling any one guard violates an invariant.

use consign_sim::mutants::{SEEDS_MAX, findings_text, run_all_mutants};

#[test]
fn every_disabled_guard_is_detected_within_ten_thousand_seeds() {
    let verdicts = run_all_mutants(SEEDS_MAX, 2);

    println!("{}", findings_text(&verdicts));
    let alive: Vec<_> = verdicts.iter().filter(|verdict| verdict.caught.is_none()).collect();
    assert!(alive.is_empty(), "{alive:?}");
}
