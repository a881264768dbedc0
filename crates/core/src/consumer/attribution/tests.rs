use super::*;

const START: Monotonic = Monotonic::new(Duration::from_secs(100));

fn at(seconds: u64) -> Monotonic {
    START.plus(Duration::from_secs(seconds))
}

fn of_type<'a>(event_type: &'a str, key: &str) -> DeliveryIdentity<'a> {
    let mut hasher = DefaultHasher::new();
    (event_type, key).hash(&mut hasher);
    DeliveryIdentity { event_type, hash: hasher.finish() }
}

fn id(key: &str) -> DeliveryIdentity<'static> {
    of_type("OrderPaid", key)
}

fn fail(attribution: &mut Attribution, key: &str, second: u64) -> FailureVerdict {
    let begun = attribution.applied_count();
    attribution.record_failure(id(key), begun, "unknown column", Probing::OneAtATime, at(second))
}

fn apply(attribution: &mut Attribution, key: &str, second: u64) -> Option<Monotonic> {
    attribution.record_result(id(key), Processed::Applied, at(second)).map(|circuit| circuit.since)
}

fn fail_many(attribution: &mut Attribution, second: u64) -> Vec<FailureVerdict> {
    (0..=FAILURES_TO_OPEN).map(|number| fail(attribution, &number.to_string(), second)).collect()
}

fn open_circuit() -> Attribution {
    let mut attribution = Attribution::new(START);
    let verdicts = fail_many(&mut attribution, 0);
    let (few, many) = verdicts.split_at(FAILURES_TO_OPEN - 1);
    assert!(few.iter().all(|verdict| *verdict == FailureVerdict::Undecided), "{verdicts:?}");
    assert_eq!(many, [FailureVerdict::Systemic; 2]);
    attribution
}

#[test]
fn a_failed_delivery_is_at_fault_once_another_was_applied() {
    let mut attribution = Attribution::new(START);

    let alone = [fail(&mut attribution, "bad", 0), fail(&mut attribution, "bad", 1)];
    apply(&mut attribution, "good", 2);

    assert_eq!(alone, [FailureVerdict::Undecided; 2]);
    assert_eq!(
        [fail(&mut attribution, "bad", 3), fail(&mut attribution, "bad", 4)],
        [FailureVerdict::Poison; 2]
    );
    assert_eq!(fail(&mut attribution, "another", 5), FailureVerdict::Undecided);
}

#[test]
fn a_concurrent_success_counts_against_a_failed_delivery() {
    let mut attribution = Attribution::new(START);
    let begun = attribution.applied_count();
    apply(&mut attribution, "neighbour", 0);

    let first = attribution.record_failure(id("bad"), begun, "unknown column", Probing::OneAtATime, at(0));

    assert_eq!(
        (first, fail(&mut attribution, "bad", 1)),
        (FailureVerdict::Undecided, FailureVerdict::Poison)
    );
}

#[test]
fn a_duplicate_does_not_prove_that_the_handler_works() {
    let mut attribution = Attribution::new(START);
    fail(&mut attribution, "bad", 0);

    for processed in [Processed::Duplicate, Processed::Stale, Processed::Conflict] {
        attribution.record_result(id("repeat"), processed, at(1));
    }

    assert_eq!(fail(&mut attribution, "bad", 2), FailureVerdict::Undecided);
}

#[test]
fn no_delivery_is_at_fault_while_others_start_failing() {
    let mut attribution = Attribution::new(START);
    fail(&mut attribution, "bad", 0);
    apply(&mut attribution, "good", 1);

    fail(&mut attribution, "another", 2);

    assert_eq!(fail(&mut attribution, "bad", 3), FailureVerdict::Undecided);
    apply(&mut attribution, "good", 4);
    assert_eq!(fail(&mut attribution, "bad", 5), FailureVerdict::Poison);
}

#[test]
fn an_open_circuit_admits_one_probe_at_a_time() {
    let mut attribution = open_circuit();
    let mut admits = |second| attribution.admit_delivery("OrderPaid", at(second));
    let waits = |seconds| DeliveryAdmission::Waits(Duration::from_secs(seconds), "unknown column".into());

    assert_eq!([admits(0), admits(1), admits(1)], [waits(1), DeliveryAdmission::Tried, waits(1)]);
    assert_eq!(
        [admits(30), admits(30), admits(500), admits(500)],
        [DeliveryAdmission::Tried, waits(30), DeliveryAdmission::Tried, waits(60)]
    );
    assert_eq!(
        (attribution.probe_at(), fail(&mut attribution, "0", 500)),
        (Some(at(501)), FailureVerdict::Systemic)
    );
    apply(&mut attribution, "good", 502);
    assert_eq!(attribution.admit_delivery("OrderPaid", at(502)), DeliveryAdmission::Tried);
    assert_eq!(attribution.probe_at(), None);
}

#[test]
fn each_event_type_has_its_own_circuit() {
    let mut attribution = Attribution::new(START);
    attribution.record_result(of_type("OrderShipped", "1"), Processed::Applied, at(0));
    fail_many(&mut attribution, 1);
    attribution.record_result(of_type("OrderShipped", "2"), Processed::Applied, at(2));

    assert_eq!(fail(&mut attribution, "0", 3), FailureVerdict::Systemic);
    assert_eq!(attribution.admit_delivery("OrderShipped", at(1)), DeliveryAdmission::Tried);
    assert_eq!(attribution.probe_at(), None, "another event type still works");
}

#[test]
fn any_success_is_evidence_against_messages_without_a_type() {
    for count in [1, FAILURES_TO_OPEN] {
        let mut attribution = Attribution::new(START);
        let fail_all = |attribution: &mut Attribution| -> Vec<FailureVerdict> {
            let begun = attribution.applied_count();
            let ids = (0..count).map(|number| of_type(NO_TYPE, &number.to_string()));
            ids.map(|id| attribution.record_failure(id, begun, "not JSON", Probing::EveryDelivery, at(0)))
                .collect()
        };
        fail_all(&mut attribution);
        attribution.record_result(id("repeat"), Processed::Duplicate, at(0));
        assert!(!fail_all(&mut attribution).contains(&FailureVerdict::Poison));

        apply(&mut attribution, "good", 0);

        assert_eq!(fail_all(&mut attribution), vec![FailureVerdict::Poison; count]);
    }
}

#[test]
fn known_poison_messages_do_not_open_the_circuit() {
    let mut attribution = open_circuit();
    apply(&mut attribution, "good", 1);

    assert_eq!(fail_many(&mut attribution, 2), [FailureVerdict::Poison; FAILURES_TO_OPEN + 1]);
}

#[test]
fn a_successful_retry_clears_the_other_failures() {
    let mut attribution = open_circuit();

    apply(&mut attribution, "0", 1);

    assert_eq!(fail(&mut attribution, "1", 2), FailureVerdict::Undecided);
}

#[test]
fn an_open_circuit_is_logged_at_once_and_then_every_minute() {
    let mut attribution = open_circuit();

    let logged = [0, 1, 59, 60].map(|second| attribution.due_report(at(second)).is_some());

    assert_eq!(logged, [true, false, false, true]);
    assert_eq!(apply(&mut attribution, "good", 61), Some(at(0)));
    assert_eq!((attribution.due_report(at(500)), apply(&mut attribution, "good", 500)), (None, None));
}

#[test]
fn the_gap_wait_runs_only_while_the_circuit_is_closed() {
    let wait = Duration::from_secs(10);
    let mut attribution = open_circuit();

    let open_circuit = attribution.remaining_gap_wait(wait, at(1000));
    apply(&mut attribution, "good", 1000);

    assert_eq!(open_circuit, wait);
    assert_eq!(attribution.remaining_gap_wait(wait, at(1004)), Duration::from_secs(6));
    assert_eq!(attribution.remaining_gap_wait(wait, at(1010)), Duration::ZERO);
}

#[test]
fn the_failure_table_is_bounded_and_cleared_when_old() {
    let mut attribution = Attribution::new(START);
    for hash in 0..=REMEMBERED_MAX {
        attribution.remember_first_failure(hash as u64, 0, at(0));
    }
    assert_eq!([0, REMEMBERED_MAX as u64].map(|hash| attribution.failed.get(&hash)), [Some(&0), None]);

    attribution.remember_first_failure(u64::MAX, 0, START.plus(STALE_AFTER));

    assert_eq!([0, u64::MAX].map(|hash| attribution.failed.get(&hash)), [None, Some(&0)]);
}

#[test]
fn event_types_beyond_the_limit_share_one_record() {
    let mut attribution = Attribution::new(START);
    for number in 0..2 * TYPES_MAX {
        attribution.record_result(of_type(&number.to_string(), "k"), Processed::Applied, at(0));
    }

    assert_eq!(attribution.types.len(), TYPES_MAX + 1);
}
