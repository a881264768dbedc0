//! Checks that shrunk failures are short and reproducible.

use consign_sim::guard::StoreGuard;
use consign_sim::options::{Cut, Options};
use consign_sim::render::table;
use consign_sim::run::run_options;
use consign_sim::shrink::shrink;

/// Returns the configuration of the first seed that fails when this guard is disabled.
fn failing(guard: StoreGuard) -> Options {
    let options = |seed| Options { missing: Some(guard), ..Options::draw(seed) };
    let fails = |options: &Options| run_options(options.clone(), Cut::default(), false).violation.is_some();
    (0..2_000).map(options).find(fails).expect("disabling the guard makes a seed fail")
}

#[test]
fn a_failure_shrinks_to_a_reproducible_table_that_fits_on_a_screen() {
    for guard in [StoreGuard::OrderDead, StoreGuard::SettleToken, StoreGuard::SweepLease] {
        let options = failing(guard);
        let shrunk = shrink(&options).expect("the seed fails");

        let table = table(&shrunk.outcome, false);

        println!("{guard:?}, {} runs\n{table}", shrunk.runs);
        let lines = table.lines().count();
        assert!(lines <= 33, "{lines} lines");
        assert!(table.contains("violated: "), "{table}");
        let again = run_options(options, shrunk.cut, true);
        assert_eq!(again.violation, shrunk.outcome.violation);
        assert_eq!((again.trace_hash, again.trace), (shrunk.outcome.trace_hash, shrunk.outcome.trace));
    }
}

#[test]
fn a_failure_of_consumers_shrinks_too() {
    let options = failing(StoreGuard::MarkerUnique);
    let whole = run_options(options.clone(), Cut::default(), true);

    let shrunk = shrink(&options).expect("the seed fails");

    assert!(shrunk.cut.consumer_injections.len() + shrunk.cut.messages.len() > 0, "{:?}", shrunk.cut);
    assert!(shrunk.outcome.trace.len() < whole.trace.len());
}

#[test]
fn a_passing_seed_is_not_shrunk() {
    assert!(shrink(&Options::draw(0)).is_none());
}
