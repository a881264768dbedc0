use std::time::Duration;

use consign_core::event::{Aggregate, Event, EventId};
use consign_core::guard::{Guard, Progress, Step};
use consign_core::operation::{Comparison, StoredMarker};
use consign_store::trace::TracedParked;

use consign_store::trace::{TracedAttempt, TracedEvent};

use super::*;
use crate::places::QueryError;
use crate::trace::report::Report;
use crate::trace::sending::{TracedDestination, broker};

const HERE: &str = "points-award";

fn row(status: &str, attempts: u32) -> TracedEvent {
    let event = Event {
        id: EventId::stored("e-1"),
        aggregate: Aggregate { id: Some("42".into()), ..Aggregate::default() },
        event_type: "OrderPaid".into(),
        business_key: None,
        payload: None,
        headers: Vec::new(),
        destination: None,
        route_key: None,
        created_at_micros: None,
    };
    TracedEvent {
        event_id: "e-1".into(),
        event: Ok(event),
        status: status.into(),
        attempts,
        created_at: None,
        available_at: None,
        locked_until: None,
        sent_at: None,
        last_error: Some("the broker said no".into()),
        age: Duration::ZERO,
    }
}

fn attempt(outcome: &str, detail: Option<&str>) -> TracedAttempt {
    TracedAttempt {
        relay: "relay-1".into(),
        outcome: outcome.into(),
        detail: detail.map(str::to_owned),
        recorded_at: None,
        took: Some(Duration::from_millis(31)),
    }
}

/// Runs `judge`, and returns the evidence of each line, the reason of each gap, and the report.
fn judged(judge: impl FnOnce(&mut TraceLines<'_>)) -> (Vec<Evidence>, Vec<Reason>, Report) {
    let mut report = Report::default();
    judge(&mut TraceLines::of("e-1", &mut report));
    let evidence = report.facts.iter().map(|fact| fact.evidence).collect();
    (evidence, report.unknown.iter().map(|gap| gap.reason).collect(), report)
}

/// Input: status, attempt count and attempt log. Expected: evidence, gap reasons and copies.
type Case<'a> =
    (&'a str, u32, Answer<Option<Vec<TracedAttempt>>>, &'a [Evidence], &'a [Reason], BrokerCopies);

#[test]
fn a_confirmed_publish_is_proved_and_an_unconfirmed_one_may_have_arrived() {
    use Evidence::{Inferred, Missing, Proved, Recorded};
    let failure = Err(QueryError { reason: Reason::TimedOut, text: "no answer".into() });
    let log = |attempts: &[(&str, Option<&str>)]| {
        Ok(Some(attempts.iter().map(|(outcome, detail)| attempt(outcome, *detail)).collect()))
    };
    let in_doubt = ("retry", Some("unknown: no confirm in time"));
    let cases: [Case<'_>; 15] = [
        ("SENT", 1, log(&[("confirmed", None)]), &[Proved], &[], BrokerCopies::Out),
        // The log lists the newest attempt first.
        (
            "SENT",
            2,
            log(&[("confirmed", None), in_doubt]),
            &[Inferred, Proved],
            &[Reason::NotQueryable],
            BrokerCopies::Out,
        ),
        ("SENT", 1, log(&[]), &[Recorded], &[Reason::AttemptsGone], BrokerCopies::Out),
        ("SENT", 1, Ok(None), &[Recorded], &[Reason::AttemptsGone], BrokerCopies::Out),
        ("SENT", 1, failure, &[Recorded], &[Reason::TimedOut], BrokerCopies::Out),
        ("NEW", 0, log(&[]), &[Missing], &[], BrokerCopies::None),
        ("NEW", 1, log(&[("retry", Some("refused"))]), &[Recorded, Missing], &[], BrokerCopies::None),
        (
            "NEW",
            1,
            log(&[("swept", None)]),
            &[Inferred, Missing],
            &[Reason::NotQueryable],
            BrokerCopies::Perhaps,
        ),
        ("NEW", 3, Ok(None), &[Missing], &[Reason::AttemptsGone], BrokerCopies::Perhaps),
        ("NEW", 0, log(&[("confirmed", None)]), &[Proved, Missing], &[], BrokerCopies::Out),
        ("SENDING", 1, Ok(None), &[Missing], &[], BrokerCopies::Perhaps),
        ("SENDING", 2, log(&[("released", None)]), &[Recorded, Missing], &[], BrokerCopies::Perhaps),
        ("DEAD", 1, log(&[("dead", Some("too large"))]), &[Recorded, Missing], &[], BrokerCopies::None),
        ("DISCARDED", 0, log(&[]), &[Recorded], &[], BrokerCopies::None),
        ("odd", 0, log(&[]), &[Missing], &[], BrokerCopies::None),
    ];

    for (status, attempts, answer, evidence, reasons, copies) in cases {
        let case = format!("{status}, {answer:?}");
        let mut found = None;
        let (lines, gaps, _) = judged(|lines| {
            found = Some(broker(
                lines,
                TracedDestination::Recorded("main"),
                &row(status, attempts),
                &answer,
                None,
            ));
        });
        assert_eq!((&lines[..], &gaps[..], found), (evidence, reasons, Some(copies)), "{case}");
    }
}

fn operation() -> Operation {
    Operation {
        key: "order:42".into(),
        comparison: Comparison::Fingerprint("a".repeat(64)),
        ..Operation::default()
    }
}

fn marker(event_id: Option<&str>, print: &str) -> StoredMarker {
    let event_id = event_id.map(str::to_owned);
    StoredMarker { event_id, fingerprint: Some(print.repeat(64)), ..StoredMarker::default() }
}

fn addressee(operation: &Result<Operation, String>) -> Addressee<'_> {
    Addressee { name: HERE, queue: "points", reach: Reach::Gets, dead_letters_leave: false, operation }
}

const SENT: Journey<'_> = Journey {
    is_discarded: false,
    event_id: "e-1",
    copies: BrokerCopies::Out,
    is_old: false,
    age: None,
    contents: Contents::Shown,
};

/// Returns the single line that is reported for a consumer with these records.
fn line(found: TracedDelivery, operation: &Result<Operation, String>) -> (Evidence, String) {
    let (_, _, report) = judged(|lines| effect(lines, SENT, addressee(operation), &Ok(found)));
    let [fact] = &report.facts[..] else { panic!("{report:?}") };
    (fact.evidence, fact.text.clone())
}

#[test]
fn a_marker_distinguishes_applied_duplicate_and_conflicting_events() {
    let with = |marker| TracedDelivery { marker: Some(marker), dated: true, ..TracedDelivery::default() };
    let record = |resolution: Option<&str>| TracedRecord {
        id: 3,
        resolution: resolution.map(str::to_owned),
        ..TracedRecord::default()
    };
    let refused =
        |resolution| TracedDelivery { conflict: Some(record(resolution)), ..with(marker(Some("e-0"), "b")) };

    for (found, evidence, words) in [
        (with(marker(Some("e-1"), "a")), Evidence::Proved, "applied by this event"),
        (with(marker(Some("e-0"), "a")), Evidence::Proved, "a duplicate of e-0"),
        (with(marker(None, "a")), Evidence::Proved, "a duplicate of an unknown event"),
        (with(marker(Some("e-0"), "b")), Evidence::Missing, "a conflict: order:42 was applied by e-0"),
        (refused(None), Evidence::Missing, "`consign conflicts show 3`"),
        (refused(Some("kept")), Evidence::Recorded, "resolved by an operator: kept"),
    ] {
        let (found, text) = line(found, &Ok(operation()));
        assert!(found == evidence && text.contains(words), "{words}: {found:?} {text}");
    }
}

#[test]
fn without_a_marker_the_message_is_parked_dead_stale_or_missing() {
    let dead = |resolution: Option<&str>| TracedRecord {
        id: 7,
        reason: Some("no such account".into()),
        resolution: resolution.map(str::to_owned),
        ..TracedRecord::default()
    };
    let parked = TracedParked { detail: "no such account".into(), attempts: 2, due_at: None };
    let guard = Guard { aggregate: "order:42".into(), step: Step::ApplyIfNewer { version: 3 } };
    let guarded = Operation { guard: Some(guard), ..operation() };
    let at = |version| TracedDelivery {
        progress: Some(Progress { version: Some(version), state: None }),
        ..TracedDelivery::default()
    };
    let unreadable = || Err("payload field /orderId is a string".to_owned());

    for (found, operation, evidence, words) in [
        (
            TracedDelivery { parked: Some(parked), ..at(1) },
            unreadable(),
            Evidence::Missing,
            "is stored until it is its turn",
        ),
        (
            TracedDelivery { dead: Some(dead(None)), ..at(1) },
            unreadable(),
            Evidence::Missing,
            "dead show delivery:7`",
        ),
        (
            TracedDelivery { dead: Some(dead(Some("discarded"))), ..at(1) },
            unreadable(),
            Evidence::Recorded,
            "discarded",
        ),
        (at(5), Ok(guarded.clone()), Evidence::Recorded, "a newer version"),
        (at(2), Ok(guarded), Evidence::Missing, "no marker of order:42"),
        (TracedDelivery::default(), unreadable(), Evidence::Missing, "/orderId is a string"),
    ] {
        let (found, text) = line(found, &operation);
        assert!(found == evidence && text.contains(words), "{words}: {found:?} {text}");
    }
}

#[test]
fn an_unknown_consumer_state_has_a_reason() {
    let nothing = TracedDelivery::default;
    let ok = Ok(operation());
    let to = addressee(&ok);
    let other = StoredMarker { comparison_version: Some(9), ..StoredMarker::default() };
    let undated = TracedDelivery { marker: Some(marker(Some("e-1"), "a")), ..nothing() };
    let unavailable = QueryError { reason: Reason::Unavailable, text: "refused".into() };

    for (journey, to, answer, reason) in [
        (SENT, to, Err(unavailable), Reason::Unavailable),
        (
            SENT,
            to,
            Ok(TracedDelivery { marker: Some(other), dated: true, ..nothing() }),
            Reason::OtherComparison,
        ),
        (SENT, to, Ok(undated), Reason::Undated),
        (SENT, Addressee { reach: Reach::Unknown, ..to }, Ok(nothing()), Reason::Unbound),
        (Journey { is_old: true, ..SENT }, to, Ok(nothing()), Reason::MarkerGone),
    ] {
        let (evidence, reasons, _) = judged(|lines| effect(lines, journey, to, &answer));
        assert_eq!(reasons, [reason]);
        // A marker without a timestamp still proves the effect.
        let wanted = if reason == Reason::Undated { Evidence::Proved } else { Evidence::Unknown };
        assert_eq!(evidence, [wanted], "{reason:?}");
        assert_eq!(should_query_queue(journey, to, &answer), reason == Reason::MarkerGone, "{reason:?}");
    }
    assert!(should_query_queue(SENT, to, &Ok(nothing())));
    assert!(!should_query_queue(Journey { copies: BrokerCopies::None, ..SENT }, to, &Ok(nothing())));
}

#[test]
fn queue_evidence_depends_on_what_the_broker_can_report() {
    let depth = |messages, consumers| Ok(Lookup::Depth { messages, consumers });
    let look =
        |messages, more, copies| Ok(Lookup::Searched(Look { messages, more, copies, deliveries: copies }));
    let stored = |is_passed| Ok(Lookup::Stored { unit: "queue", queue: 3, offset: 812, is_passed });
    let unavailable = Err(QueryError { reason: Reason::Unavailable, text: "refused".into() });
    let ok = Ok(operation());
    let to = Addressee { dead_letters_leave: true, ..addressee(&ok) };

    for (answer, evidence, words, reasons) in [
        (
            depth(1204, 0),
            Evidence::Inferred,
            "among the 1204 waiting in the queue; no consumer",
            &[Reason::DeadLetterQueue][..],
        ),
        (
            depth(0, 2),
            Evidence::Inferred,
            "may hold the message unacknowledged: 2 consumers",
            &[Reason::DeadLetterQueue],
        ),
        (depth(0, 0), Evidence::Missing, "the queue is empty", &[Reason::DeadLetterQueue]),
        (stored(false), Evidence::Proved, "queue 3 at offset 812, and the group has not reached", &[]),
        (stored(true), Evidence::Proved, "the group has passed it", &[Reason::DeadLetterQueue]),
        (Ok(Lookup::Hidden), Evidence::Missing, "topology check", &[Reason::DeadLetterQueue]),
        (look(5, false, 1), Evidence::Proved, "the message is in the queue", &[]),
        (look(5, false, 0), Evidence::Missing, "which holds 5", &[Reason::DeadLetterQueue]),
        (look(9, true, 0), Evidence::Inferred, "newest 9", &[Reason::DeadLetterQueue]),
        (
            Ok(Lookup::Unknown("no")),
            Evidence::Unknown,
            "no",
            &[Reason::NotQueryable, Reason::DeadLetterQueue],
        ),
        (unavailable, Evidence::Unknown, "refused", &[Reason::Unavailable, Reason::DeadLetterQueue]),
    ] {
        let (found, gaps, report) = judged(|lines| whereabouts(lines, to, &answer));
        assert_eq!((&found[..], &gaps[..]), (&[evidence][..], reasons), "{words}");
        assert!(report.facts[0].text.contains(words), "{words}: {report:?}");
    }
}

#[test]
fn repeated_failures_are_reported_once_and_no_line_contradicts_another() {
    const ERROR: &str = "unknown: the provider answered 500";
    let event = TracedEvent { last_error: Some(ERROR.into()), ..row("NEW", 0) };
    let texts = |log| {
        let (_, gaps, report) = judged(|lines| {
            _ = broker(lines, TracedDestination::Recorded("main"), &event, &Ok(Some(log)), None);
        });
        (report.facts.into_iter().map(|fact| fact.text).collect::<Vec<_>>(), gaps.len())
    };

    let (logged, gaps) = texts(vec![attempt("released", Some(ERROR)); 6]);
    let (unlogged, _) = texts(Vec::new());

    let attempts =
        "relay-1 has no confirmation (6 times), so the message may have arrived: the provider answered 500";
    let waiting = "waiting for the next attempt, due at the time shown";
    let advice = "it runs when its backoff ends, or at once after `consign retry e-1`";
    assert_eq!(logged, [attempts.into(), format!("{waiting}; {advice}")]);
    assert_eq!(gaps, 1);
    assert_eq!(unlogged, [format!("{waiting}: the provider answered 500; {advice}")]);
}
