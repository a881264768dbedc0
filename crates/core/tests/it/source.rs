//! The leader of a source table, together with the relay engine.
//!
//! A row's id is its place in the table followed by its aggregate, such as `1a`.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use consign_core::event::{Event, EventId, REPEAT};
use consign_core::lease::ClaimRequest;
use consign_core::outcome::{Outcome, Part};
use consign_core::ports::Claimed;
use consign_core::relay::{DeadHead, Input, Order, RelaySettings};
use consign_core::settle::{Settled, Transition};
use consign_core::source::{
    Action, Answer, CopyFacts, CopyOrigin, Cursor, Page, Read, Review, Row, RowKey, RowState, Sequence,
    SourceLeader, Step, StoredState, Table, UnfinishedRetries, Written,
};
use consign_core::time::Monotonic;

use crate::harness::{
    Harness, channel_closed, confirmed, connection_lost, event, millis, queue_full, refused, rejected, row,
    seconds, timed_out,
};

mod outages;

const LEASE_TOKEN: u128 = 1;
const ORDERED: Order = Order::PerAggregate { dead: DeadHead::Block };

/// An `M` in the id gives the event another type and route key.
fn event_of(id: &str) -> Event {
    let mut event = event(id, "a", 0);
    if id.contains('M') {
        event.event_type = "Mail".into();
        event.destination = Some("a".into());
    }
    event.aggregate.id = Some(id[id.len() - 1..].to_owned());
    event
}

/// A relay with a source table. Its retry table takes rows and never returns them.
struct Source {
    relay: Harness,
    leader: SourceLeader,
    table: Table,
    is_ordered: bool,
    pending: BTreeSet<&'static str>,
    /// What a search for earlier rows finds.
    listed: Vec<&'static str>,
    reads: Vec<Arc<Read>>,
    read_time: Duration,
    transferred: Vec<String>,
}

impl Source {
    fn new(settings: RelaySettings, sequence: Sequence, rows: &'static str) -> Self {
        Self {
            leader: SourceLeader::new(settings.order, settings.held_max()),
            is_ordered: settings.order != Order::Pipelined,
            relay: Harness::new(settings, &["a"]),
            table: Table { sequence, has_unique_id: true, has_schedule: true, ..Table::default() },
            pending: rows.split(' ').collect(),
            listed: Vec::new(),
            reads: Vec::new(),
            read_time: Duration::ZERO,
            transferred: Vec::new(),
        }
    }

    fn with_window(window: usize, rows: &'static str) -> Self {
        let mut source =
            Self::new(RelaySettings { window, ..RelaySettings::default() }, Sequence::Serial, rows);
        source.work();
        source
    }

    /// Answers claims and settles for a second.
    fn work(&mut self) {
        let until = self.relay.now.plus(seconds(1));
        loop {
            if !self.relay.settles.is_empty() {
                self.settle();
            } else if let Some(request) = self.relay.claims.pop_front() {
                let claimed = self.claim(&request);
                self.relay.feed(Input::Claimed(claimed));
            } else if self.relay.relay.next_timer().is_some_and(|timer| timer <= until) {
                self.relay.pass_to_timer();
            } else {
                self.relay.now = until;
                return;
            }
        }
    }

    fn claim(&mut self, request: &ClaimRequest) -> Claimed {
        let now = self.relay.now;
        let mut step = self.leader.begin_claim(now, request, LEASE_TOKEN, self.table);
        loop {
            let answer = match step {
                Step::LoadState => Answer::State(Some(StoredState::default())),
                Step::FollowCopies { .. } => Answer::Followed { is_done: true },
                Step::Record(progress) => Answer::Recorded(Some(progress)),
                Step::FindHorizon => Answer::Horizon(self.pending.last().map(ToString::to_string)),
                Step::Read(read) => Answer::Page(self.read(read)),
                Step::FindRetries(_) => Answer::Retries(UnfinishedRetries::default()),
                Step::FindEarlierRows(_) => Answer::EarlierRows(
                    self.listed.iter().map(|id| ((*id).into(), id.as_bytes()[1..].into())).collect(),
                ),
                Step::ClaimRetries => {
                    return self.leader.review_retries(now, Claimed::default(), Ok(HashMap::new())).claimed;
                }
                Step::Finish(claimed) => return claimed,
                step => panic!("unexpected {step:?}"),
            };
            step = self.leader.resume(now, request, answer);
        }
    }

    fn read(&mut self, read: Arc<Read>) -> Page {
        let to_row = |id: &&str| {
            let aggregate = self.is_ordered.then(|| id.as_bytes()[1..].into());
            let key = RowKey { aggregate, ..RowKey::of(*id) };
            Row { key, event: Ok(event_of(id)), age: Duration::ZERO, delay: Duration::ZERO }
        };
        let excluded: HashSet<&str> = read.excluded_ids.iter().map(|id| &**id).collect();
        let is_next = |id: &&&str| {
            read.after.as_ref().is_none_or(|after| **id > &*after.id) && !excluded.contains(**id)
        };
        let rows: Vec<Row> =
            self.pending.iter().filter(is_next).take(read.limit as usize).map(to_row).collect();
        self.reads.push(read);
        let last = rows.last().map(|row| Cursor { id: Arc::clone(&row.key.id), sequence: None });
        Page { rows, last, took: self.read_time, ..Page::default() }
    }

    fn settle(&mut self) {
        let batch = self.relay.settles.pop_front().expect("a settle is pending");
        let mut settling = self.leader.begin_settle(&batch, Some(LEASE_TOKEN));
        while let Some(write) = settling.next_write() {
            for row in &write.rows {
                self.pending.remove(&*row.id);
            }
            if let Action::Transfer(_) = write.action {
                self.transferred.extend(write.rows.iter().map(|row| row.id.to_string()));
            }
            settling.record(&write, &Written::Except(Vec::new()));
        }
        let retried = vec![Settled::Applied; settling.for_retry_table(&batch).len()];
        let answers = self.leader.finish_settle(self.relay.now, &batch, settling, retried);
        self.relay.feed(Input::Settled(batch, answers));
    }

    /// Confirms every publish, and returns the ids in their order.
    fn confirm_all(&mut self) -> String {
        let mut ids = Vec::new();
        self.work();
        while let Some(id) = self.relay.in_flight_ids().first().map(ToString::to_string) {
            self.relay.complete(&id, confirmed());
            ids.push(id);
            self.work();
        }
        ids.join(" ")
    }
}

#[test]
fn a_failed_row_keeps_its_place_unless_it_is_the_cause() {
    let cases = [
        (refused(), "2b 1a 3a", ""),
        (queue_full(), "1a 2b 3a", ""),
        (timed_out(), "2b 1a 3a", ""),
        (connection_lost(), "2b 1a 3a", ""),
        (rejected("too large"), "2b 3a", "1a"),
    ];
    for (outcome, published, transferred) in cases {
        let mut source = Source::with_window(1, "1a 2b 3a");

        source.relay.complete("1a", outcome.clone());

        assert_eq!(source.confirm_all(), published, "{outcome:?}");
        assert_eq!(source.transferred.join(" "), transferred, "{outcome:?}");
    }
}

#[test]
fn a_quarantined_row_does_not_overtake_a_returned_one() {
    let mut source = Source::with_window(2, "1a 2a");
    source.relay.complete("1a", channel_closed());
    source.relay.complete("2a", channel_closed());

    source.relay.complete("1a", refused());

    assert_eq!(source.confirm_all(), "1a 2a");
}

#[test]
fn a_poison_message_that_probes_an_open_circuit_is_quarantined() {
    let settings = RelaySettings { window: 1, ..RelaySettings::default() };
    let mut source = Source::new(settings.clone(), Sequence::Serial, "1a 2a");
    // With a second destination, the claim for a probe has several rows.
    source.relay = Harness::new(settings, &["a", "b"]);
    source.work();
    source.relay.complete("1a", Outcome::Refused { reason: "busy".into(), retry_after: Some(seconds(1)) });
    (0..5).for_each(|_| source.work());

    source.relay.complete("1a", channel_closed());

    assert_eq!(source.relay.in_flight_ids(), ["1a"]);
    source.relay.complete("1a", rejected("too large"));
    assert_eq!(source.confirm_all(), "2a");
}

#[test]
fn a_stall_yields_only_if_others_succeed_for_a_minute() {
    for (others_succeed_for, transferred) in [(5, ""), (90, "1a")] {
        let mut source = Source::with_window(2, "1a");

        for second in 0..90 {
            source.pending.extend((second < others_succeed_for).then_some("2b"));
            source.work();
            for id in source.relay.in_flight_ids().into_iter().map(str::to_owned).collect::<Vec<_>>() {
                let refusal = Outcome::PartRefused { part: Part::Partition, cause: "no leader".into() };
                source.relay.complete(&id, if id == "1a" { refusal } else { confirmed() });
            }
        }

        assert_eq!(source.transferred.join(" "), transferred, "others succeed for {others_succeed_for} s");
    }
}

#[test]
fn frequent_rewinds_do_not_keep_the_leader_from_a_row_behind_the_backlog() {
    let mut outcomes =
        [confirmed(), Outcome::PartRefused { part: Part::Partition, cause: "no leader".into() }]
            .into_iter()
            .cycle();
    let settings = RelaySettings { batch_rows: 10, window: 1, ..RelaySettings::default() };
    let mut source = Source::new(settings, Sequence::Serial, "999b");
    source.pending.extend((100..300).map(|place| &*format!("{place}a").leak()));

    // Each round of the lane `a` sends one row, and a read takes as long as the lane's pause.
    while source.relay.in_flight_ids() != ["999b"] {
        if let Some(id) = source.relay.in_flight_ids().first().map(ToString::to_string) {
            source.relay.complete(&id, outcomes.next().unwrap());
        } else if !source.relay.settles.is_empty() {
            source.settle();
        } else if let Some(request) = source.relay.claims.pop_front() {
            let claimed = source.claim(&request);
            source.relay.pass(millis(100));
            source.relay.feed(Input::Claimed(claimed));
        } else {
            source.relay.pass_to_timer();
        }
    }

    assert!(source.pending.len() > 150, "only {} rows were left", source.pending.len());
}

#[test]
fn the_first_waiting_row_is_the_probe_of_its_paused_route() {
    let mut source = Source::with_window(1, "1a");
    source.relay.complete("1a", queue_full());
    source.relay.wait_for_settle();
    source.settle();
    source.pending.insert("2b");
    let request = source.relay.claim_request();
    let claimed = source.claim(&request);
    assert_eq!(claimed.claims.len(), 1, "the read leaves out the waiting row");

    source.relay.pass(seconds(1));
    source.relay.feed(Input::Claimed(claimed));

    assert_eq!(source.confirm_all(), "1a 2b");
}

#[test]
fn delayed_rows_do_not_cause_the_long_pauses_of_a_table_without_an_index() {
    let polls_in_ten_seconds = |has_pending_index| {
        let mut source = Source::new(RelaySettings::default(), Sequence::Serial, "1a");
        source.pending.clear();
        source.table = Table { keeps_rows: true, has_pending_index, ..source.table };
        source.read_time = millis(100);
        (0..10).for_each(|_| source.work());
        source.reads.len()
    };
    assert!(polls_in_ten_seconds(true) >= 15);
    assert!(polls_in_ten_seconds(false) <= 8);
}

#[test]
fn a_read_continues_at_the_cursor_only_where_no_row_can_be_overtaken() {
    let cases = [
        (Sequence::Absent, [false, true, true]),
        (Sequence::Serial, [false, false, true]),
        (Sequence::PerAggregate, [false, false, false]),
    ];
    for (sequence, expected) in cases {
        let settings = RelaySettings { batch_rows: 1, held_rows: 3, ..RelaySettings::default() };
        let mut source = Source::new(settings, sequence, "1a 2a 3a 4a");

        source.work();

        let has_cursor: Vec<bool> = source.reads.iter().map(|read| read.after.is_some()).collect();
        assert_eq!(has_cursor, expected, "{sequence:?}");
    }
}

#[test]
fn in_ordered_mode_a_row_waits_for_an_earlier_one_that_the_read_has_left_out() {
    // In the last case, the row has changed between the read and the search.
    for (listed, published) in [("2a", "2a"), ("1b 2a", "2a"), ("2a 3a", "2a"), ("1a 2a", ""), ("1a", "")] {
        let mut source = Source::new(RelaySettings::ordered(DeadHead::Block), Sequence::Serial, "2a");
        source.listed = listed.split(' ').collect();

        assert_eq!(source.confirm_all(), published, "the search finds {listed}");
    }
}

#[test]
fn a_chain_continues_although_its_first_id_also_heads_another_aggregate() {
    let mut relay = Harness::new(RelaySettings::ordered(DeadHead::Block), &["a"]);
    relay.claimed([row("first", "a").of("A"), row("second", "a").of("A")]);
    relay.claimed([row("first", "a").of("B")]);

    relay.complete("first", confirmed());
    relay.settle_all();

    assert_eq!(relay.in_flight_ids(), ["first", "second"]);
}

/// Reviews the claim of the copy `1a`. With `edit`, its row now has the content of that row.
fn review(origin: CopyOrigin, row: RowState, edit: Option<&str>) -> Review {
    let now = Monotonic::default();
    let request = ClaimRequest::new(1, 1, seconds(30), [1; 16], now);
    let claimed =
        Claimed { claims: vec![request.claim(event_of("1a"), 1, Duration::ZERO)], ..Claimed::default() };
    let facts = CopyFacts { origin, row, edit: edit.map(|id| (7, Ok(event_of(id)))), predecessor: None };
    SourceLeader::new(ORDERED, 1).review_retries(now, claimed, Ok([(EventId::stored("1a"), facts)].into()))
}

#[test]
fn the_row_decides_what_becomes_of_its_copy() {
    let cases = [
        (CopyOrigin::Leader, RowState::Due, None, "published"),
        (CopyOrigin::Leader, RowState::Due, Some("1a"), "published"),
        (CopyOrigin::Leader, RowState::Due, Some("1b"), "withdrawn"),
        (CopyOrigin::Leader, RowState::Scheduled(seconds(5)), None, "postponed"),
        (CopyOrigin::Leader, RowState::NotPending, None, "withdrawn"),
        (CopyOrigin::Leader, RowState::Gone, None, "dead"),
        (CopyOrigin::InDoubt, RowState::Gone, None, "published"),
        (CopyOrigin::Replay, RowState::NotPending, None, "published"),
        (CopyOrigin::Requeue, RowState::Gone, None, "published"),
    ];
    for (origin, row, edit, expected) in cases {
        let Review { decided, withdrawn, claimed, .. } = review(origin, row, edit);

        let results = [
            (!claimed.claims.is_empty(), "published"),
            (!claimed.to_settle.is_empty(), "postponed"),
            (!withdrawn.is_empty(), "withdrawn"),
            (decided.iter().any(|settlement| matches!(settlement.to(), Transition::Dead { .. })), "dead"),
        ];
        let results: Vec<&str> =
            results.into_iter().filter_map(|(holds, result)| holds.then_some(result)).collect();
        assert_eq!(results, [expected], "{origin:?}, {row:?}, {edit:?}");
    }
}

#[test]
fn a_copy_is_published_only_behind_the_earlier_rows_of_its_aggregate() {
    let now = Monotonic::default();
    let request = ClaimRequest::new(9, 9, seconds(30), [1; 16], now);
    let copies = [("3a", Some("2a")), ("1a", None), ("2a", Some("1a")), ("5b", Some("4b"))];
    let claims = copies.iter().map(|(id, _)| request.claim(event_of(id), 1, Duration::ZERO)).collect();
    let facts = copies.map(|(id, earlier)| {
        let predecessor = earlier.map(EventId::stored);
        (
            EventId::stored(id),
            CopyFacts { origin: CopyOrigin::Leader, row: RowState::Due, edit: None, predecessor },
        )
    });

    let claimed = Claimed { claims, ..Claimed::default() };
    let review = SourceLeader::new(ORDERED, 9).review_retries(now, claimed, Ok(facts.into()));

    let published: Vec<&str> = review.claimed.claims.iter().map(|claim| claim.event().id.as_str()).collect();
    assert_eq!(published, ["1a", "2a"]);
    assert_eq!(review.withdrawn, ["3a", "5b"].map(EventId::stored));
}

#[test]
fn the_copy_of_a_deleted_row_is_detached_only_once_it_is_a_dead_letter() {
    for (answer, is_detached) in
        [(Some(Settled::Applied), true), (Some(Settled::Fenced), false), (None, false)]
    {
        let mut review = review(CopyOrigin::Leader, RowState::Gone, None);

        review.record_decided(answer.map(|answer| vec![answer]));

        assert_eq!(!review.detached.is_empty(), is_detached, "{answer:?}");
    }
}

/// An attempt for the copy may have reached the broker, before the application reset an earlier row of the aggregate.
#[test]
fn the_row_of_a_withdrawn_copy_is_flagged_as_a_possible_duplicate() {
    let is_flagged = |source: &Source| {
        source.relay.in_flight[0].publish.event.headers.iter().any(|(name, _)| name == REPEAT)
    };
    let mut source = Source::new(RelaySettings::ordered(DeadHead::Block), Sequence::Serial, "1a");
    source.listed = vec!["1a"];
    source.work();
    assert!(!is_flagged(&source));
    source.confirm_all();

    let now = source.relay.now;
    let request = ClaimRequest::new(1, 1, seconds(30), [1; 16], now);
    let claimed =
        Claimed { claims: vec![request.claim(event_of("2a"), 2, Duration::ZERO)], ..Claimed::default() };
    let predecessor = Some(EventId::stored("1a"));
    let facts = CopyFacts { origin: CopyOrigin::Leader, row: RowState::Due, edit: None, predecessor };
    let review = source.leader.review_retries(now, claimed, Ok([(EventId::stored("2a"), facts)].into()));
    assert_eq!(review.withdrawn, [EventId::stored("2a")]);

    source.listed = vec!["1a", "2a"];
    source.pending.extend(["1a", "2a"]);
    source.work();
    source.relay.complete("1a", confirmed());
    source.work();
    assert_eq!(source.relay.in_flight_ids(), ["2a"]);
    assert!(is_flagged(&source));
}
