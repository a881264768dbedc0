//! In a batch, each operation gets the result that it would get alone, in as few transactions as possible.

use std::sync::Arc;

use consign_core::guard::{Guard, Step as GuardStep, Transitions};
use consign_core::inbox::{HandlerError, Inbox, ProcessError, Processed, Unit};
use consign_core::operation::Operation;
use consign_core::ports::StoreError;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::memory::{Award, Fault, Handle, Memory, Step, run};
use super::{contended, delivery, operation, refused};

type Results = Vec<Result<Processed, ProcessError>>;

fn unit(memory: &Memory, operation: Operation, award: Award) -> Unit<Handle, Award> {
    Unit { delivery: delivery(memory), operation, handler: award }
}

fn applies(memory: &Memory, key: &str, amount: i128) -> Unit<Handle, Award> {
    unit(memory, operation(key, amount), Award(Ok(())))
}

/// Returns `count` operations with the keys `k0`, `k1` and so on.
fn numbered(memory: &Memory, count: usize) -> Vec<Unit<Handle, Award>> {
    (0..count).map(|number| applies(memory, &format!("k{number}"), 1)).collect()
}

fn process_all(memory: &Memory, units: Vec<Unit<Handle, Award>>, look_first: bool) -> Results {
    run(Inbox::new(memory.clone()).process_all(units, look_first))
        .into_iter()
        .map(|concluded| concluded.result.map(|committed| committed.processed).map_err(|failed| failed.error))
        .collect()
}

#[test]
fn new_operations_share_one_transaction() {
    let memory = Memory::default();

    let results = process_all(&memory, numbered(&memory, 50), false);

    assert_eq!(results, vec![Ok(Processed::Applied); 50]);
    assert_eq!((memory.count(&Step::Begin), memory.count(&Step::Commit)), (1, 1));
    assert_eq!(memory.count(&Step::ReadMarker), 0, "markers are not read first by default");
    assert_eq!(memory.effects().len(), 50);
}

#[test]
fn markers_are_taken_in_the_order_of_their_keys_and_changes_made_in_the_order_of_arrival() {
    let memory = Memory::default();
    let units = ["c", "a", "b"].map(|key| applies(&memory, key, 1)).into();

    process_all(&memory, units, false);

    assert_eq!(memory.marked(), ["a", "b", "c"]);
    assert_eq!(memory.effects(), ["c", "a", "b"]);
}

/// Without reading the markers first, a duplicate costs a rollback and one more transaction.
#[test]
fn a_duplicate_in_a_batch_does_not_keep_the_others_from_being_applied() {
    for (look_first, transactions) in [(false, (3, 1)), (true, (2, 0))] {
        let memory = Memory::default();
        process_all(&memory, vec![applies(&memory, "k3", 1)], false);

        let results = process_all(&memory, numbered(&memory, 8), look_first);

        let mut expected = vec![Ok(Processed::Applied); 8];
        expected[3] = Ok(Processed::Duplicate);
        assert_eq!((results, memory.effects().len()), (expected, 8), "look first: {look_first}");
        assert_eq!((memory.count(&Step::Begin), memory.count(&Step::Rollback)), transactions);
    }
}

#[test]
fn one_key_in_a_batch_is_applied_once_and_a_conflict_is_recorded() {
    let memory = Memory::default();
    let units = vec![applies(&memory, "k", 1), applies(&memory, "k", 1), applies(&memory, "k", 2)];

    let results = process_all(&memory, units, false);

    assert_eq!(results, [Ok(Processed::Applied), Ok(Processed::Duplicate), Ok(Processed::Conflict)]);
    assert_eq!((memory.effects().len(), memory.conflicts().len()), (1, 1));
}

/// The first operation's marker exists by then, so a transaction would only be rolled back.
#[test]
fn a_duplicate_within_a_batch_costs_no_transaction() {
    let memory = Memory::default();
    let units = (0..4).map(|_| applies(&memory, "k", 1)).collect();

    let results = process_all(&memory, units, false);

    assert_eq!(results[0], Ok(Processed::Applied));
    assert_eq!(results[1..], vec![Ok(Processed::Duplicate); 3]);
    assert_eq!((memory.count(&Step::Begin), memory.count(&Step::ReadMarker)), (1, 3));
}

#[test]
fn splitting_a_batch_resets_its_contention_retries() {
    let fails = |step: &Step| Fault::Fails(step.clone(), contended());
    let while_whole = [(); 4].map(|()| fails(&Step::Apply));
    let memory = Memory::failing(while_whole.into_iter().chain([fails(&Step::Commit)]));
    let mut units = numbered(&memory, 3);
    units[2].handler = refused();

    let results = process_all(&memory, units, false);

    let refusal = ProcessError::Handler("0 rows matched, not 1".into());
    assert_eq!(results, [Ok(Processed::Applied), Ok(Processed::Applied), Err(refusal)]);
    assert_eq!((memory.effects().len(), memory.open_transactions()), (2, 0));
}

#[test]
fn a_failing_operation_stands_alone_and_its_neighbours_are_applied() {
    let memory = Memory::default();
    let mut units = numbered(&memory, 9);
    units[4].handler = refused();

    let results = process_all(&memory, units, false);

    let mut expected = vec![Ok(Processed::Applied); 9];
    expected[4] = Err(ProcessError::Handler("0 rows matched, not 1".into()));
    assert_eq!(results, expected);
    assert_eq!((memory.effects().len(), memory.markers()), (8, 8));
    assert_eq!(memory.open_transactions(), 0);
}

/// The database does not say which row of a multi-row insert it rejected.
#[test]
fn an_error_without_a_row_is_located_by_bisection() {
    let memory = Memory::refusing_key("k5", StoreError::Data("business_key is too long".into()));

    let results = process_all(&memory, numbered(&memory, 8), false);

    assert_eq!(results[5], Err(ProcessError::Handler("business_key is too long".into())));
    assert_eq!(results.iter().filter(|result| **result == Ok(Processed::Applied)).count(), 7);
    assert_eq!(memory.effects().len(), 7);
}

/// The statement changed the wrong rows, but the message may be valid, so this is a store error.
#[test]
fn a_mismatch_is_isolated_and_stays_a_store_error() {
    let mismatch = StoreError::Mismatch("2 rows changed, not 1".into());
    let memory = Memory::refusing_key("k5", mismatch.clone());

    let results = process_all(&memory, numbered(&memory, 8), false);

    assert_eq!(results[..5], vec![Ok(Processed::Applied); 5]);
    assert_eq!(results[5], Err(ProcessError::Store(mismatch)));
    assert_eq!(memory.effects().len(), 5);
}

#[test]
fn a_contended_batch_is_run_again_as_a_whole() {
    let memory = Memory::failing([Fault::Fails(Step::Apply, contended())]);

    let results = process_all(&memory, numbered(&memory, 5), false);

    assert_eq!(results, vec![Ok(Processed::Applied); 5]);
    assert_eq!(memory.count(&Step::Begin), 2);
    assert_eq!(memory.effects().len(), 5);
}

/// Nothing in a batch with an unknown COMMIT outcome is acknowledged or applied twice.
#[test]
fn an_unknown_commit_affects_the_whole_transaction() {
    for fault in [Fault::CommitAnswerLost, Fault::CommitLost] {
        let memory = Memory::failing([fault]);

        let first = process_all(&memory, numbered(&memory, 3), false);
        assert!(
            first.iter().all(|result| matches!(result, Err(ProcessError::CommitUnknown(_)))),
            "{first:?}"
        );
        let second = process_all(&memory, numbered(&memory, 3), false);

        assert!(second.iter().all(Result::is_ok), "{second:?}");
        assert_eq!((memory.effects().len(), memory.markers()), (3, 3));
    }
}

/// Later operations were not part of the unanswered COMMIT, and are not attempted.
#[test]
fn an_unavailable_store_fails_the_remaining_operations() {
    let memory = Memory::failing([Fault::CommitLost]);
    let units = vec![applies(&memory, "k", 1), applies(&memory, "k", 1)];

    let results = process_all(&memory, units, false);

    assert!(matches!(results[0], Err(ProcessError::CommitUnknown(_))), "{results:?}");
    assert!(matches!(results[1], Err(ProcessError::Store(StoreError::Unavailable(_)))), "{results:?}");
    assert_eq!(memory.count(&Step::Begin), 1);
}

fn versioned(memory: &Memory, key: &str, aggregate: &str, step: GuardStep) -> Unit<Handle, Award> {
    let guard = Some(Guard { aggregate: aggregate.into(), step });
    unit(memory, Operation { guard, ..operation(key, 1) }, Award(Ok(())))
}

fn sequential(version: i64) -> GuardStep {
    GuardStep::Sequential { version, first: 1 }
}

#[test]
fn steps_of_one_aggregate_follow_each_other_inside_a_batch() {
    let memory = Memory::default();
    let units = (1..=4)
        .map(|version| versioned(&memory, &format!("k{version}"), "order:1", sequential(version)))
        .collect();

    let results = process_all(&memory, units, false);

    assert_eq!(results, vec![Ok(Processed::Applied); 4]);
    assert_eq!(memory.count(&Step::Begin), 1);
    assert_eq!(memory.version("order:1"), Some(4));
}

#[test]
fn a_step_after_a_missing_one_is_a_gap_and_its_neighbours_are_applied() {
    let memory = Memory::default();
    let steps = [("k1", "order:1", 1), ("k3", "order:1", 3), ("k9", "order:2", 1)];
    let units =
        steps.map(|(key, aggregate, version)| versioned(&memory, key, aggregate, sequential(version))).into();

    let results = process_all(&memory, units, false);

    let gap = ProcessError::Gap { aggregate: "order:1".into(), expected: 2, version: 3 };
    assert_eq!(results, [Ok(Processed::Applied), Err(gap), Ok(Processed::Applied)]);
    assert_eq!((memory.version("order:1"), memory.version("order:2")), (Some(1), Some(1)));
}

#[test]
fn an_old_version_is_stale_and_leaves_no_marker() {
    let memory = Memory::default();
    let newer = |version| GuardStep::ApplyIfNewer { version };
    let units = [("k2", 2), ("k1", 1)]
        .map(|(key, version)| versioned(&memory, key, "order:1", newer(version)))
        .into();

    let results = process_all(&memory, units, false);

    assert_eq!(results, [Ok(Processed::Applied), Ok(Processed::Stale)]);
    assert_eq!((memory.effects(), memory.markers()), (vec!["k2".to_owned()], 1));
}

#[test]
fn a_failed_step_does_not_advance_its_aggregate() {
    let memory = Memory::default();
    let units = vec![
        Unit { handler: refused(), ..versioned(&memory, "k1", "order:1", sequential(1)) },
        versioned(&memory, "k2", "order:1", sequential(2)),
    ];

    let results = process_all(&memory, units, false);

    assert_eq!(results[0], Err(ProcessError::Handler("0 rows matched, not 1".into())));
    assert_eq!(results[1], Err(ProcessError::Gap { aggregate: "order:1".into(), expected: 1, version: 2 }));
    assert_eq!((memory.version("order:1"), memory.markers()), (None, 0));
}

#[test]
fn a_forbidden_change_of_state_is_rejected_with_both_states() {
    let memory = Memory::default();
    let allowed = Arc::new(Transitions::parse(["->NEW", "NEW->PAID"]).unwrap());
    let step = GuardStep::Transition { to: "PAID".into(), allowed };

    let results = process_all(&memory, vec![versioned(&memory, "k", "order:1", step)], false);

    let reason = r#"order:1 cannot go from nothing to "PAID""#;
    assert_eq!(results, [Err(ProcessError::Handler(reason.into()))]);
}

#[derive(Clone, Debug)]
struct RandomSource {
    key: u8,
    amount: i128,
    refuses: bool,
    step: Option<(u8, GuardStep)>,
}

fn draws(distinct: bool) -> impl Strategy<Value = Vec<RandomSource>> {
    let step = (0..3_u8, 0..6_i64, any::<bool>()).prop_map(|(aggregate, version, ordered)| {
        let step = if ordered { sequential(version) } else { GuardStep::ApplyIfNewer { version } };
        // A consumer has one guard rule, so each aggregate must use only one.
        (aggregate + if ordered { 0 } else { 100 }, step)
    });
    let draw = (0..12_u8, 1..3_i128, 0..8_u8, proptest::option::of(step)).prop_map(
        move |(key, amount, luck, step)| RandomSource {
            key,
            amount,
            refuses: luck == 0,
            // Duplicates must have the same step, so only distinct keys get one.
            step: if distinct { step } else { None },
        },
    );
    proptest::collection::vec(draw, 1..24).prop_map(move |mut draws| {
        if distinct {
            for (index, draw) in draws.iter_mut().enumerate() {
                draw.key = u8::try_from(index).unwrap();
            }
        }
        draws
    })
}

fn units(memory: &Memory, draws: &[RandomSource]) -> Vec<Unit<Handle, Award>> {
    draws
        .iter()
        .map(|draw| {
            let key = format!("k{}", draw.key);
            let guard = draw
                .step
                .as_ref()
                .map(|(aggregate, step)| Guard { aggregate: format!("a{aggregate}"), step: step.clone() });
            let award = if draw.refuses { Err(HandlerError::Refused("no".into())) } else { Ok(()) };
            unit(memory, Operation { guard, ..operation(&key, draw.amount) }, Award(award))
        })
        .collect()
}

fn one_by_one(memory: &Memory, draws: &[RandomSource]) -> Results {
    units(memory, draws).into_iter().flat_map(|unit| process_all(memory, vec![unit], false)).collect()
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn a_batch_gives_the_same_results_as_single_operations(
        draws in prop_oneof![draws(true), draws(false)],
        look_first in any::<bool>(),
        size in 1..24_usize,
    ) {
        let batched = Memory::default();
        let alone = Memory::default();

        let mut results = Results::new();
        for chunk in draws.chunks(size) {
            results.extend(process_all(&batched, units(&batched, chunk), look_first));
        }
        let expected = one_by_one(&alone, &draws);

        prop_assert_eq!(results, expected);
        let sorted = |mut effects: Vec<String>| { effects.sort(); effects };
        prop_assert_eq!(sorted(batched.effects()), sorted(alone.effects()));
        prop_assert_eq!(batched.conflicts().len(), alone.conflicts().len());
        prop_assert_eq!(batched.everything(), alone.everything());
        prop_assert_eq!(batched.open_transactions(), 0);
    }
}
