//! Check-backs, producer steps and repair of transactional messages, with an in-memory store and broker.
//! Comments name the corresponding rules of the `checkback` model.

mod memory;

use std::time::Duration;

use consign_core::ports::{CommitError, Mark, StoreError};
use consign_core::time::Monotonic;
use consign_core::transaction::check::check;
use consign_core::transaction::half::Question;
use consign_core::transaction::local::{MarkError, Prepared};
use consign_core::transaction::marker::{Evidence, Marker, Pause, Unconfirmed};
use consign_core::transaction::message::{TransactionKey, TransactionMessage};
use consign_core::transaction::repair::{Repaired, look, repair};
use consign_core::transaction::{End, InvalidSpans, Spans, UnknownReason, Verdict};

use crate::harness::down;
use crate::inbox::memory::run;
use memory::{Broker, Fault, Markers};

const SECOND: i64 = 1_000_000;

fn question(begun_seconds: i64) -> Question {
    Question {
        key: TransactionKey::draw([7; 8], 1, 1),
        topic: "orders".into(),
        store: Some("orders-db".into()),
        begun_at_micros: Some(begun_seconds * SECOND),
    }
}

fn store_at(seconds: i64) -> Markers {
    Markers { now_micros: seconds * SECOND, ..Markers::new("orders-db") }
}

fn answer(store: &Markers, question: &Question) -> Verdict {
    run(check(store, question, &Spans::default()))
}

#[test]
fn a_committed_marker_is_answered_with_commit_and_a_rollback_marker_with_rollback() {
    let store = store_at(1);
    let question = question(0);

    store.put(&question.key, Marker::Committed);
    assert!(matches!(answer(&store, &question), Verdict::Commit(_)));

    store.put(&question.key, Marker::RolledBack);
    assert!(matches!(answer(&store, &question), Verdict::Rollback(_)));
    assert_eq!(*store.fence_calls.lock().unwrap(), 0);
}

/// Covers the model rules `Patience` and `RollbackIsFenced`.
#[test]
fn an_absent_marker_is_unknown_while_the_transaction_may_run_and_is_fenced_afterwards() {
    let question = question(100);
    for seconds in [0, 100, 159] {
        let store = store_at(seconds);
        assert_eq!(answer(&store, &question), Verdict::Unknown(UnknownReason::Young), "at {seconds}");
        assert_eq!(store.marker(&question.key), None, "at {seconds}");
    }

    let store = store_at(160);
    assert!(matches!(answer(&store, &question), Verdict::Rollback(_)));

    assert_eq!(
        store.marker(&question.key),
        Some(Marker::RolledBack),
        "the rollback answer requires a rollback marker"
    );
    assert_eq!(store.mark(&question.key), Mark::Taken, "a late local transaction cannot commit");
    assert!(
        matches!(answer(&store, &question), Verdict::Rollback(_)),
        "a repeated check-back gets the same answer"
    );
    assert_eq!(*store.fence_calls.lock().unwrap(), 1);
}

/// The marker of such a transaction may have been purged.
#[test]
fn a_transaction_older_than_the_horizon_is_never_fenced() {
    let question = question(0);
    let horizon = i64::try_from(Spans::default().horizon().as_secs()).unwrap();

    let store = store_at(horizon);
    assert_eq!(answer(&store, &question), Verdict::Unknown(UnknownReason::Forgotten));
    assert_eq!(store.marker(&question.key), None);

    assert!(matches!(answer(&store_at(horizon - 1), &question), Verdict::Rollback(_)));
}

/// Covers the model rule `TakenIsReadAgain`.
#[test]
fn a_fence_that_finds_the_key_taken_answers_what_is_there() {
    let question = question(0);
    for marker in [Marker::Committed, Marker::RolledBack] {
        let store = store_at(60);
        store.fences.lock().unwrap().push_back(Fault::Overtaken(marker));

        let verdict = answer(&store, &question);

        match marker {
            Marker::Committed => assert!(matches!(verdict, Verdict::Commit(_)), "{verdict:?}"),
            Marker::RolledBack => assert!(matches!(verdict, Verdict::Rollback(_)), "{verdict:?}"),
        }
        assert_eq!(store.marker(&question.key), Some(marker), "nothing is overwritten");
    }
    let store = store_at(60);
    store.fences.lock().unwrap().push_back(Fault::Vanishes);
    assert_eq!(answer(&store, &question), Verdict::Unknown(UnknownReason::Contested));
}

/// Covers the model rule `ForeignIsUnknown` (apache/rocketmq#9791).
#[test]
fn a_message_of_another_marker_store_is_unknown_whatever_is_in_this_one() {
    for name in [None, Some("payments-db".to_owned()), Some("ORDERS-DB".to_owned())] {
        let question = Question { store: name, ..question(0) };
        for marker in [None, Some(Marker::Committed), Some(Marker::RolledBack)] {
            let store = store_at(3600);
            if let Some(marker) = marker {
                store.put(&question.key, marker);
            }
            assert_eq!(answer(&store, &question), Verdict::Unknown(UnknownReason::Foreign));
            assert_eq!((store.marker(&question.key), *store.fence_calls.lock().unwrap()), (marker, 0));
        }
    }
}

#[test]
fn a_message_without_a_date_is_answered_from_a_marker_alone() {
    let question = Question { begun_at_micros: None, ..question(0) };
    let store = store_at(3600);

    assert_eq!(answer(&store, &question), Verdict::Unknown(UnknownReason::Undated));
    store.put(&question.key, Marker::Committed);
    assert!(matches!(answer(&store, &question), Verdict::Commit(_)));
}

/// This includes a fence whose COMMIT has an unknown outcome.
#[test]
fn an_error_of_the_store_is_unknown_at_every_step() {
    let question = question(0);
    for error in [
        down(),
        StoreError::Contended("a local transaction holds the key".into()),
        StoreError::CommitUnknown("no answer".into()),
        StoreError::Schema("no table".into()),
        StoreError::Data("no".into()),
        StoreError::Mismatch("no".into()),
    ] {
        let unknown = Verdict::Unknown(UnknownReason::Store(error.clone()));

        let looking = store_at(60);
        looking.looks.lock().unwrap().push_back(Some(error.clone()));
        assert_eq!(answer(&looking, &question), unknown);

        let fencing = store_at(60);
        fencing.fences.lock().unwrap().push_back(Fault::Error(error.clone()));
        assert_eq!(answer(&fencing, &question), unknown);

        let again = store_at(60);
        again.fences.lock().unwrap().push_back(Fault::Overtaken(Marker::Committed));
        again.looks.lock().unwrap().extend([None, Some(error)]);
        assert_eq!(answer(&again, &question), unknown);
    }
}

fn prepared() -> Prepared<&'static str> {
    let since = Monotonic::new(Duration::from_secs(5));
    Prepared::new("half", TransactionKey::draw([7; 8], 1, 1), since, Duration::from_mins(1))
}

/// Covers the model rules `AnswersNeedMarkers` and `UnsureSendsNothing` for the producer.
#[test]
fn the_commit_result_is_sent_to_the_broker_only_if_it_is_known() {
    let marked = || prepared().marked(Ok(Mark::Inserted)).expect("marked");

    assert!(matches!(marked().ended(&Ok(())), Some(("half", End::Commit(_)))));
    let rolled_back = Err(CommitError::RolledBack(StoreError::Contended("deadlock".into())));
    assert!(matches!(marked().ended(&rolled_back), Some(("half", End::Rollback(_)))));
    assert_eq!(marked().ended(&Err(CommitError::Unknown(StoreError::CommitUnknown("lost".into())))), None);
    assert!(matches!(marked().rolled_back(), ("half", End::Rollback(_))));
    assert!(matches!(prepared().abandoned(), ("half", End::Rollback(_))));
    let key = TransactionKey::draw([7; 8], 1, 1);
    assert_eq!((prepared().key(), marked().key()), (&key, &key));
}

/// Covers the model rule `OneKey`.
#[test]
fn a_local_transaction_that_was_fenced_or_met_an_error_gets_no_mark() {
    let error = prepared().marked(Ok(Mark::Taken)).expect_err("fenced");
    assert!(matches!(error, MarkError::Fenced { .. }));

    let error = prepared().marked(Err(down())).expect_err("not marked");
    assert_eq!(error, MarkError::Store(down()));
}

#[test]
fn a_transaction_past_its_time_limit_fails_before_inserting_its_marker() {
    let at = |seconds| prepared().in_time(Monotonic::new(Duration::from_secs(seconds)));

    assert_eq!(at(64), Ok(()));
    assert!(matches!(at(65), Err(MarkError::TooLate { .. })));
}

#[test]
fn a_retention_within_the_check_back_horizon_is_rejected() {
    let minute = Duration::from_mins(1);
    let day = Duration::from_hours(24);
    let hour = Duration::from_hours(1);

    assert!(Spans::new(minute, day, day + hour, day + hour).is_ok());
    let early = |field, span| Err(InvalidSpans::ForgetsTooEarly { field, span, horizon: day });
    assert_eq!(Spans::new(minute, day, day, 2 * day), early("keep", day));
    assert_eq!(Spans::new(minute, day, 2 * day, day), early("keep_unconfirmed", day));
    let reaches = InvalidSpans::LongestReachesHorizon { longest: day, horizon: day };
    assert_eq!(Spans::new(day, day, 2 * day, 2 * day), Err(reaches));
}

#[test]
fn spans_are_kept_as_they_were_given() {
    let hours = |hours| Duration::from_hours(hours);

    let spans = Spans::new(hours(1), hours(2), hours(3), hours(4)).unwrap();

    assert_eq!((spans.longest(), spans.horizon()), (hours(1), hours(2)));
    assert_eq!((spans.keep(), spans.keep_unconfirmed()), (hours(3), hours(4)));
}

#[test]
fn each_unknown_verdict_has_a_description() {
    for (reason, text) in [
        (UnknownReason::Foreign, "the message belongs to another marker store"),
        (UnknownReason::Undated, "the message does not say when its transaction began"),
        (UnknownReason::Young, "the local transaction may still be running"),
        (UnknownReason::Forgotten, "the transaction is so old that its marker may have been purged"),
        (UnknownReason::Contested, "the marker's key is in use by a transaction that has not committed"),
        (UnknownReason::Store(down()), "the store is unavailable: down"),
    ] {
        assert_eq!(reason.to_string(), text);
    }
}

/// The value is stored in users' tables, so changing it would make confirmed rows unreadable.
#[test]
fn the_word_for_evidence_stays_what_it_is() {
    assert_eq!(Evidence::Stored.word(), "STORED");
}

/// Maximum age at which a missing message is resent.
const AGAIN: Duration = Duration::from_hours(36);

fn unconfirmed(message: Option<TransactionMessage>) -> Unconfirmed {
    let digest = order().digest();
    Unconfirmed {
        key: TransactionKey::draw([7; 8], 1, 1),
        topic: "orders".into(),
        message,
        digest,
        attempts: 1,
        age: Duration::from_mins(2),
    }
}

fn order() -> TransactionMessage {
    TransactionMessage::new("orders", "OrderPaid", r#"{"orderId":42}"#)
}

/// Searches for one message and repairs it. Returns `None` if the message was found.
fn round(store: &Markers, broker: &Broker, unconfirmed: Unconfirmed) -> Option<Repaired> {
    let mut looked = run(look(store, broker, vec![unconfirmed])).expect("the evidence is noted");
    assert!(looked.unanswered.is_empty());
    let missing = looked.missing.pop()?;
    assert_eq!(looked.confirmed, 0);
    Some(run(repair(store, broker, broker, missing, AGAIN)).expect("the repair succeeds"))
}

/// Covers the model rule `EndIsNoProof`. The resent message keeps its id.
#[test]
fn a_message_that_is_not_in_its_topic_is_sent_again_and_confirmed_only_when_it_is_found() {
    let store = store_at(60);
    let mut broker = Broker { ends_get_lost: true, ..Broker::default() };
    let key = unconfirmed(None).key;
    let round = |broker: &Broker| round(&store, broker, unconfirmed(Some(order())));

    assert_eq!(round(&broker), Some(Repaired::SentAgain));
    assert_eq!(round(&broker), Some(Repaired::SentAgain), "a lost commit leaves the message missing");
    assert!(store.confirmed.lock().unwrap().is_empty());
    broker.ends_get_lost = false;
    assert_eq!(round(&broker), Some(Repaired::SentAgain));
    assert!(store.confirmed.lock().unwrap().is_empty());

    assert_eq!(round(&broker), None);

    assert!(store.confirmed.lock().unwrap().contains(&key));
    let halves = broker.halves.lock().unwrap();
    assert_eq!(halves.len(), 3);
    assert!(halves.iter().all(|half| half.key == key && half.store.as_str() == "orders-db"));
}

/// A message that was consumed and then deleted cannot be distinguished from a lost one.
#[test]
fn a_message_that_the_broker_may_have_deleted_is_reported_and_not_sent_again() {
    let store = store_at(60);
    let broker = Broker::default();
    let aged = |age| Unconfirmed { age, ..unconfirmed(Some(order())) };

    assert_eq!(round(&store, &broker, aged(AGAIN)), Some(Repaired::TooOld));
    assert!(broker.halves.lock().unwrap().is_empty());
    assert!(
        store.confirmed.lock().unwrap().is_empty(),
        "the transaction stays unconfirmed for operators to review"
    );

    let young = aged(AGAIN.saturating_sub(Duration::from_micros(1)));
    assert_eq!(round(&store, &broker, young), Some(Repaired::SentAgain));
}

#[test]
fn the_search_delay_grows_with_every_search() {
    let minutes = |minutes| Duration::from_mins(minutes);
    let pause = Pause { first: minutes(1), longest: minutes(60) };

    let pauses = [1, 2, 3, 6, 7, 40, u32::MAX].map(|looks| pause.after(looks));

    assert_eq!(pauses, [1, 2, 4, 32, 60, 60, 60].map(minutes));
    assert_eq!(Pause { first: minutes(5), longest: minutes(1) }.after(9), minutes(5));
}

/// A producer commits thousands of transactions per second, so queries and writes are batched.
#[test]
fn a_page_of_messages_is_confirmed_at_once_and_only_what_is_missing_is_repaired() {
    let store = store_at(60);
    let broker = Broker::default();
    let numbered =
        |number| Unconfirmed { key: TransactionKey::draw([7; 8], 1, number), ..unconfirmed(Some(order())) };
    for number in [1, 2, 4] {
        broker.topics.lock().unwrap().insert(numbered(number).key, vec![order()]);
    }

    let looked = run(look(&store, &broker, (1..=4).map(numbered).collect())).unwrap();

    let missing: Vec<_> = looked.missing.iter().map(|missing| missing.transaction().key.clone()).collect();
    assert_eq!((looked.confirmed, missing), (3, vec![numbered(3).key]));
    assert_eq!(*store.confirm_calls.lock().unwrap(), 1);
}

/// A message can be both in its topic and among the discarded half messages (apache/rocketmq#8158).
#[test]
fn a_message_that_is_in_its_topic_is_not_sent_again_though_the_broker_gave_up_on_it_too() {
    let store = store_at(60);
    let broker = Broker::default();
    let key = unconfirmed(None).key;
    broker.topics.lock().unwrap().insert(key.clone(), vec![order()]);
    broker.given_up.lock().unwrap().insert(key, order());

    assert_eq!(round(&store, &broker, unconfirmed(None)), None);
    assert!(broker.halves.lock().unwrap().is_empty());
}

#[test]
fn a_message_the_store_does_not_keep_is_taken_from_the_discarded_ones_if_it_is_the_same() {
    let store = store_at(60);
    let broker = Broker::default();
    let key = unconfirmed(None).key;
    let round = || round(&store, &broker, unconfirmed(None));

    assert_eq!(round(), Some(Repaired::Lost), "the broker has no such message");
    let other = TransactionMessage::new("orders", "OrderPaid", "{}");
    broker.given_up.lock().unwrap().insert(key.clone(), other);
    assert_eq!(round(), Some(Repaired::Lost), "a message with a different payload is not used");
    let elsewhere = TransactionMessage { topic: "payments".into(), ..order() };
    broker.given_up.lock().unwrap().insert(key.clone(), elsewhere);
    assert_eq!(round(), Some(Repaired::Lost), "a message with a different topic is not used");
    broker.given_up.lock().unwrap().insert(key, order());
    assert_eq!(round(), Some(Repaired::SentAgain));
    assert_eq!(round(), None);
}

#[test]
fn a_broker_that_does_not_answer_changes_nothing() {
    let store = store_at(60);
    let broker = Broker { silent: true, ..Broker::default() };

    let looked = run(look(&store, &broker, vec![unconfirmed(Some(order()))])).unwrap();

    assert!(looked.missing.is_empty(), "a failed query does not make the message missing");
    assert_eq!((looked.confirmed, looked.unanswered.len()), (0, 1));
    assert!(store.confirmed.lock().unwrap().is_empty());
}
