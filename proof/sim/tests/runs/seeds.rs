//! Ranges of seeds, and every seed that ever failed.

use std::ops::Range;
use std::time::Instant;

use consign_sim::run::{Report, run_range, run_seed};

/// The seeds of every plain test run; `cargo xtask test` runs the first 100,000 in a faster profile.
const SEEDS: Range<u64> = 0..4_000;

fn run(seeds: Range<u64>, threads: usize) -> Report {
    run_range(seeds, threads, &|_| {})
}

fn assert_breaks_nothing(seed: u64) {
    let violations = run(seed..seed + 1, 1).violations;
    assert!(violations.is_empty(), "{violations:?}");
}

/// The seeds to run.
fn seeds() -> Range<u64> {
    let Ok(text) = std::env::var("CONSIGN_SIM_SEEDS") else { return SEEDS };
    let range = text.split_once("..").and_then(|(from, to)| Some(from.parse().ok()?..to.parse().ok()?));
    range.expect("CONSIGN_SIM_SEEDS is a range such as 7..8")
}

#[test]
fn every_seed_is_safe_and_drains_and_a_long_range_meets_every_rare_situation() {
    let seeds = seeds();
    let began = Instant::now();

    let report = run(seeds.clone(), 2);

    println!("seeds {seeds:?}: {}", report.text(began.elapsed()));
    let failed: Vec<_> = report.violations.iter().take(5).collect();
    assert!(failed.is_empty(), "{} of {} seeds failed: {failed:?}", report.violations.len(), report.seeds);
    let missed: Vec<_> = report.missed().into_iter().map(|entry| entry.name).collect();
    assert!(report.passed(), "never met: {missed:?}");
}

/// Five rows cannot be read, so nothing is expected of the relays, and they are told to stop. One of them still gives up the head of
/// an aggregate.
#[test]
fn a_row_that_becomes_free_while_the_last_relay_drains_is_left_to_the_next_one() {
    assert_breaks_nothing(129_347_680_018);
}

/// An operator requeues two rows that cannot be read. Counted each time, they looked like a table that is at fault, and stayed NEW.
#[test]
fn bad_rows_that_are_requeued_again_and_again_go_dead_again() {
    assert_breaks_nothing(801_155_456_029);
}

/// Thirty steps wait for a refused one, and one of them is always due. What shows that the refused one is at fault is in the queue.
#[test]
fn parked_deliveries_that_are_always_due_leave_the_queue_its_turns() {
    assert_breaks_nothing(559_343_992_275);
}

/// An owner holds a row twice, and the older try ends last. It began before another event was sent, and the way broke since.
#[test]
fn the_late_end_of_an_old_try_convicts_no_event() {
    assert_breaks_nothing(2_106_429);
}

/// An owner holds a row twice. It gives it up with good reason, and the other try fails before that settle is repeated.
#[test]
fn a_verdict_is_judged_by_what_was_known_when_it_first_went_out() {
    assert_breaks_nothing(1_875_754);
}

/// One relay sends an event a millisecond after the other one has begun to try a bad one, and a second later one more.
#[test]
fn a_success_is_told_when_the_one_before_it_was_too_close_to_judge_by() {
    assert_breaks_nothing(1_071_005_573_444);
}

/// A new relay sends what there is, and only then meets five rows that it cannot read. Producers may have broken in between.
#[test]
fn what_was_sent_before_the_first_unreadable_row_says_nothing_about_the_table() {
    assert_breaks_nothing(611_663_972_500);
}

/// One consumer pauses and can convict nobody, and the other one takes every new message. Four bad deliveries are due in turn.
#[test]
fn a_consumer_that_pauses_leaves_parked_deliveries_to_one_that_can_judge_them() {
    assert_breaks_nothing(4_005_028);
}

/// A claim from before the end of the faults is answered just before its relay must stop, and an older settle is still under way.
#[test]
fn a_row_without_a_route_may_be_left_to_the_sweep_by_a_relay_that_stops() {
    assert_breaks_nothing(682_914_535_302);
}

/// Thirty calls hang, and claims are small. A healthy event in the backlog was released each time before a slot became free.
#[test]
fn a_healthy_event_of_a_backlog_waits_in_the_relay_for_a_free_slot() {
    assert_breaks_nothing(5_998);
    assert_breaks_nothing(73_842);
}

/// These failed with earlier versions of the simulator, where they drew other worlds.
#[test]
fn the_other_seeds_that_ever_failed_break_nothing() {
    [360_723, 5_584_439, 749_451_123_576].into_iter().for_each(assert_breaks_nothing);
}

#[test]
fn the_same_seed_runs_the_same_way() {
    for seed in 0..50 {
        assert_eq!(run_seed(seed).trace_hash, run_seed(seed).trace_hash, "seed {seed}");
    }
}

#[test]
fn the_number_of_threads_changes_nothing() {
    assert_eq!(run(0..200, 1).trace_hash, run(0..200, 3).trace_hash);
}
