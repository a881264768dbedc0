//! Each exemption of the audit, next to the similar cases that must still fail. All times are in milliseconds.

use consign_testkit::{mysql, postgres};

use super::*;
use crate::audit::tests::PRODUCT;
use crate::collector::Outcome::{Confirmed, Refused, Unknown};
use crate::collector::unix_time;
use crate::stage::{TABLES, source_tables};

/// The events `a`, `b` and `c` of one aggregate, in this order.
struct Round {
    mode: Mode,
    rows: Vec<Row>,
    evidence: Evidence,
}

impl Round {
    /// The rows are inserted at 1000.
    fn marked_at(marked: u64) -> Self {
        let row = |id: &str| Row {
            event_id: id.into(),
            aggregate: "1".into(),
            inserted: Duration::from_secs(1),
            marked: Duration::from_millis(marked),
            logged_attempts: 0,
            has_left_its_place: false,
        };
        Self { mode: Mode::SourceTable, rows: ["a", "b", "c"].map(row).into(), evidence: Evidence::default() }
    }

    fn publish(mut self, id: &str, began: u64, ended: u64, outcome: Outcome) -> Self {
        let [began, ended] = [began, ended].map(Duration::from_millis);
        self.evidence.publishes.push(Publish { event_id: id.into(), began, ended, outcome });
        self
    }

    fn crash(mut self, time: u64) -> Self {
        self.evidence.crashes.push(Duration::from_millis(time));
        self
    }

    /// `arrivals` has the ids of the copies. A `+` stands for the repeat header.
    fn audit(&self, arrivals: &str) -> Findings {
        let copy = |word: &str| Received {
            event_id: word.trim_end_matches('+').into(),
            marked: word.ends_with('+'),
            ..Received::default()
        };
        let copies: Vec<Received> = arrivals.split(' ').map(copy).collect();
        let histories = histories(&self.rows, &copies, &self.evidence);
        let mut findings = Findings::default();
        count_duplicates(&histories, self.mode, &mut findings);
        count_overtaken(&histories, &self.evidence, &mut findings);
        findings
    }

    fn unexplained(&self, arrivals: &str) -> u64 {
        self.audit(arrivals).unexplained_duplicates
    }
}

/// The first publish of `a` times out at 4000, and the second is confirmed.
fn timed_out() -> Round {
    Round::marked_at(4300).publish("a", 1100, 4000, Unknown).publish("a", 4200, 4210, Confirmed)
}

/// Like [`timed_out`], but the broker refuses the first publish, during a fault that causes refusals.
fn refused() -> Round {
    let mut round = timed_out();
    round.evidence.publishes[0].outcome = Refused;
    round.evidence.refusals.push(Duration::from_secs(3)..Duration::from_secs(5));
    round
}

#[test]
fn the_repeat_header_alone_explains_no_duplicate() {
    let round =
        Round::marked_at(1300).publish("a", 1100, 1110, Confirmed).publish("a", 1200, 1210, Confirmed);

    assert_eq!(round.unexplained("a a+"), 1);
    assert!(!round.audit("a a+").is_clean());
}

#[test]
fn each_failed_publish_explains_one_flagged_duplicate_of_its_event() {
    let round = timed_out().publish("a", 1010, 1020, Unknown).publish("a", 1030, 1040, Unknown);

    assert!(round.audit("a a+ a+ a+").is_clean());
    assert_eq!(round.unexplained("a a+ a+ a+ a+"), 1);
    assert_eq!(round.unexplained("a a"), 1);
    assert_eq!(round.unexplained("a b b+"), 1);
}

#[test]
fn a_crash_explains_a_duplicate_only_while_the_row_is_pending() {
    assert_eq!(Round::marked_at(9000).crash(2000).crash(5000).unexplained("a a+ a+"), 0);
    assert_eq!(Round::marked_at(9000).crash(2000).unexplained("a a+ a+"), 1);
    assert_eq!(Round::marked_at(9000).crash(900).crash(9100).unexplained("a a+"), 1);
}

#[test]
fn a_confirmed_publish_explains_a_duplicate_only_if_its_lease_may_have_ended() {
    let republished = |marked, again| {
        let round = Round::marked_at(marked).publish("a", 1100, 1110, Confirmed);
        round.publish("a", again, again + 10, Confirmed).unexplained("a a+")
    };

    assert_eq!(republished(3200, 3100), 0);
    assert_eq!(republished(1120, 3100), 0, "the mark may have waited for a lock");
    assert_eq!(republished(1600, 1500), 1);
    assert_eq!(republished(1120, 20_000), 1);
}

#[test]
fn a_replay_and_a_logged_attempt_explain_one_duplicate_each() {
    let mut round = Round::marked_at(1300);
    round.evidence.replays.push("a".into());
    round.rows[0].logged_attempts = 1;

    assert_eq!(round.unexplained("a a a+"), 0);
    assert_eq!(round.unexplained("a a a+ a+"), 1);
}

#[test]
fn an_event_may_be_overtaken_by_one_that_was_in_flight_when_it_was_refused() {
    let found = refused().publish("b", 3900, 4100, Confirmed).audit("b a+");

    assert_eq!(found, Findings { overtaken_in_flight: 1, ..Findings::default() });
    assert!(found.is_clean());
}

#[test]
fn a_timeout_excuses_no_overtaken_event() {
    let mut round = refused().publish("b", 3900, 4100, Confirmed);
    round.evidence.publishes[0].outcome = Unknown;

    assert_eq!(round.audit("b a+").out_of_order, 1);
}

#[test]
fn a_refusal_that_no_fault_caused_excuses_no_overtaken_event() {
    let mut round = refused().publish("b", 3900, 4100, Confirmed);
    round.evidence.refusals[0].end = Duration::from_millis(3500);

    assert_eq!(round.audit("b a+").out_of_order, 1);
}

#[test]
fn an_event_may_not_be_overtaken_by_one_that_was_published_after_its_failure() {
    let found = refused().publish("b", 4100, 4110, Confirmed).audit("b a+");

    assert_eq!(found, Findings { out_of_order: 1, ..Findings::default() });
    assert!(!found.is_clean());
}

#[test]
fn events_that_failed_together_must_be_retried_in_order() {
    let retried_at =
        |time| refused().publish("b", 1100, 4000, Unknown).publish("b", time, time + 10, Confirmed);

    assert_eq!(retried_at(4100).audit("b+ a+").out_of_order, 1);
    assert_eq!(retried_at(4200).audit("b a+ b+").out_of_order, 0, "the first publish of b may have arrived");
}

#[test]
fn every_overtaking_event_must_have_been_in_flight() {
    let round = refused().publish("b", 3900, 3910, Confirmed).publish("c", 4100, 4110, Confirmed);

    assert_eq!(round.audit("b a+ c").out_of_order, 0);
    assert_eq!(round.audit("b c a+").out_of_order, 1);
}

#[test]
fn an_event_that_did_not_fail_may_not_be_overtaken_even_after_a_crash() {
    let round = Round::marked_at(5000).crash(1500);
    let round = round.publish("a", 4100, 4200, Confirmed).publish("b", 4100, 4200, Confirmed);

    assert_eq!(round.audit("b+ a+").out_of_order, 1);
    assert_eq!(round.audit("c+ b+ a+").out_of_order, 2);
}

#[test]
fn order_is_kept_only_within_an_aggregate_and_outside_the_retry_table() {
    let mut round = Round::marked_at(1300);
    round.rows[0].has_left_its_place = true;
    round.rows[2].aggregate = "2".into();

    assert_eq!(round.audit("c b a"), Findings::default());
}

#[test]
fn exclusive_mode_explains_one_unlogged_duplicate_with_the_repeat_header() {
    let round = Round { mode: Mode::Exclusive, ..Round::marked_at(1300) };

    assert_eq!(round.unexplained("a a+"), 0);
    assert_eq!(round.unexplained("a a+ a+ b b"), 2);
}

#[test]
fn a_lock_lets_an_event_be_overtaken_only_after_the_leaders_wait_and_until_it_ends() {
    let out_of_order = |unlocked, overtaken| {
        let mut round = Round::marked_at(40_000).publish("b", overtaken, overtaken + 10, Confirmed);
        round.evidence.locks.push(Duration::from_secs(2)..Duration::from_millis(unlocked));
        round.audit("b a").out_of_order
    };

    assert_eq!(out_of_order(29_000, 27_100), 0);
    assert_eq!(out_of_order(29_000, 26_900), 1);
    assert_eq!(out_of_order(26_900, 27_100), 1);
    assert_eq!(out_of_order(29_000, 31_100), 1);
}

#[tokio::test]
#[ignore = "needs MySQL and PostgreSQL"]
async fn rows_are_read_in_sequence_with_their_unix_times_and_logged_attempts() {
    const ROWS: &str = "
    INSERT INTO outboxevent (id, aggregatetype, aggregateid, type, sent_at) VALUES
        ('e-2', 'Order', '7', 'Paid', CURRENT_TIMESTAMP(6)), ('e-1', 'Order', '8', 'Paid', CURRENT_TIMESTAMP(6));
    INSERT INTO outbox_event (event_id, aggregate_id, status, payload, sent_at) VALUES
        ('e-2', '7', 'SENT', '{}', CURRENT_TIMESTAMP(6)), ('e-1', '8', 'SENT', '{}', CURRENT_TIMESTAMP(6));
    INSERT INTO consign_attempt (event_id, lease_token, outcome) VALUES
        ('e-1', 'a', 'swept'), ('e-1', 'a', 'fenced'), ('e-2', 'a', 'released'), ('e-2', 'b', 'confirmed');
    INSERT INTO consign_attempt VALUES ('e-2', 'c', 'retry', 'unknown: no confirm');";
    let mysql = mysql::TestDatabase::new(mysql::Server::MySql).await;
    let postgres = postgres::TestDatabase::new().await;
    for database in [Database::Mysql(mysql.pool.clone()), Database::Postgres(postgres.pool.clone())] {
        let source = source_tables(database.kind(), Mode::SourceTable);
        let sql = format!("{TABLES} {PRODUCT} {source} {ROWS}");
        let before = unix_time();
        database.run(&sql.replace("'e-", "'00000000-0000-4000-8000-00000000000")).await.unwrap();
        let during = before..=unix_time();

        // In exclusive mode, a row keeps its place when its lease expires.
        for (mode, has_left) in [(Mode::SourceTable, true), (Mode::Exclusive, false)] {
            let rows = read_rows(&database, mode).await.unwrap();

            let read: Vec<_> = rows
                .iter()
                .map(|row| (row.aggregate.as_str(), row.logged_attempts, row.has_left_its_place))
                .collect();
            assert_eq!(read, [("7", 1, false), ("8", 1, has_left)]);
            assert!(during.contains(&rows[0].inserted) && during.contains(&rows[0].marked), "{rows:?}");
        }
    }
}
