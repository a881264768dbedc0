//! The order of a leader's rows while the database, a destination, a partition or a route fails.

use consign_core::leader::sequence::Fetched;
use consign_core::leader::{Held, Leader};
use consign_core::outcome::{Outcome, Part};
use consign_core::ports::Claimed;
use consign_core::relay::broker::returns::withdraw_if_behind;
use consign_core::relay::{Input, Order, RelaySettings};
use consign_core::retry::{RetryPolicy, UnroutablePolicy};
use consign_core::settle::Settled;
use consign_core::source::{Answer, Handover, LISTED_MAX, Sequence, SourceLeader, Step, StoredState, Table};

use super::{LEASE_TOKEN, Source};
use crate::harness::{Harness, confirmed, row, seconds, timed_out, unroutable};

fn no_leader() -> Outcome {
    Outcome::PartRefused { part: Part::Partition, cause: "no leader".into() }
}

impl Source {
    /// Works for a second. Then the publishes of the aggregate `a` fail, and the others succeed.
    fn fail_a(&mut self, failure: &Outcome) {
        self.work();
        while let Some(id) = self.relay.in_flight_ids().first().map(ToString::to_string) {
            self.relay.complete(&id, if id.ends_with('a') { failure.clone() } else { confirmed() });
        }
    }

    /// Returns the seconds until a failing row loses its place, if that happens within `limit`.
    fn seconds_in_place(&mut self, failure: &Outcome, others_succeed: bool, limit: u32) -> Option<u32> {
        (0..limit).find(|_| {
            self.pending.extend(others_succeed.then_some("9b"));
            self.fail_a(failure);
            !self.transferred.is_empty()
        })
    }

    /// Works for some seconds, in which the events without a route fail. Returns the others in their order.
    fn deliver(&mut self, seconds: u32, has_route: fn(&str) -> bool) -> String {
        let mut arrived = Vec::new();
        for _ in 0..seconds {
            self.work();
            while let Some(id) = self.relay.in_flight_ids().first().map(ToString::to_string) {
                self.relay.complete(&id, if has_route(&id) { confirmed() } else { unroutable() });
                arrived.extend(has_route(&id).then_some(id));
            }
        }
        arrived.join(" ")
    }

    fn add_more_rows_than_a_read_can_skip(&mut self) {
        self.pending.extend((0..LISTED_MAX + 5000).map(|place| &*format!("2{place:05}a").leak()));
    }
}

#[test]
fn a_failed_row_is_retried_only_when_the_rows_behind_it_have_their_outcomes() {
    let mut source = Source::with_window(10, "1a 2a");
    source.pending.extend(["3a", "4b"]);

    source.relay.complete("1a", timed_out());
    source.work();

    assert_eq!(source.relay.in_flight_ids(), ["2a", "4b"], "3a would overtake 2a if that failed too");
    source.relay.complete("2a", timed_out());
    assert_eq!(source.confirm_all(), "4b 1a 2a 3a");
}

#[test]
fn a_publish_that_has_not_started_is_withdrawn_behind_a_failure() {
    let mut source = Source::with_window(10, "1a 2b 3a");

    source.relay.complete("1a", no_leader());
    let Harness { relay, in_flight, now, .. } = &mut source.relay;
    in_flight.retain(|publish| !withdraw_if_behind(relay, *now, publish.id));
    source.relay.feed(Input::Timer);

    assert_eq!(source.confirm_all(), "2b 1a 3a");
}

#[test]
fn the_first_event_of_a_type_holds_back_nothing() {
    let source = Source::with_window(10, "1Ma 2a 3b");

    assert_eq!(source.relay.in_flight_ids(), ["1Ma", "2a", "3b"]);
}

#[test]
fn an_unroutable_event_holds_back_only_its_own_route_key() {
    let lacks_mail: fn(&str) -> bool = |id| !id.contains('M');
    let mut source = Source::with_window(1, "1Ma 2a 3Ma 4a");
    assert_eq!(source.deliver(1, lacks_mail), "2a 4a");
    assert_eq!(source.deliver(30, lacks_mail), "");

    source.pending.extend(["5Ma", "6a"]);

    assert_eq!(source.deliver(1, lacks_mail), "6a");
    assert_eq!(source.deliver(7, |_| true), "1Ma 3Ma 5Ma");
    assert_eq!(source.transferred, [""; 0]);
}

#[test]
fn any_other_failure_holds_back_all_route_keys_of_its_aggregate() {
    for failure in [no_leader(), timed_out()] {
        let mut source = Source::with_window(1, "1Ma 2a 3b");

        source.relay.complete("1Ma", failure);

        assert_eq!(source.confirm_all(), "3b 1Ma 2a");
    }
}

#[test]
fn two_types_that_are_bound_together_resume_in_the_order_of_the_table() {
    // The bindings appear at each second of the pause between two retries.
    for missing_for in 30..37 {
        let mut source = Source::with_window(10, "1a 2a 3Ma 4a 5Ma 6b");
        assert_eq!(source.deliver(missing_for, |_| false), "");
        source.pending.extend(["7Mb", "8Ma", "9b"]);

        let arrived = source.deliver(8, |_| true);

        let of = |aggregate| arrived.split(' ').filter(|id| id.ends_with(aggregate)).collect::<Vec<_>>();
        assert_eq!(of('a'), ["1a", "2a", "3Ma", "4a", "5Ma", "8Ma"], "after {missing_for} s");
        assert_eq!(of('b'), ["6b", "7Mb", "9b"], "after {missing_for} s");
    }
}

#[test]
fn a_type_that_is_bound_late_does_not_wait_for_one_that_is_never_bound() {
    let mut source = Source::with_window(10, "1a 2a 3Ma 4b 5Ma 6Mb");
    assert_eq!(source.deliver(30, |_| false), "");

    assert_eq!(source.deliver(8, |id| id.contains('M')), "3Ma 5Ma 6Mb");
}

#[test]
fn a_type_that_has_given_up_its_order_does_not_cost_other_types_theirs() {
    let mut source = Source::with_window(10, "1Ma");
    source.seconds_in_place(&no_leader(), true, 80).unwrap();
    source.transferred.clear();
    source.pending.extend(["2a", "3a"]);

    assert_eq!(source.seconds_in_place(&no_leader(), true, 30), None);
    assert!(source.seconds_in_place(&no_leader(), true, 50).is_some(), "they have their own minute");
}

#[test]
fn only_the_first_row_of_each_aggregate_probes_a_late_route() {
    let mut source = Source::with_window(10, "1a 2a");
    source.fail_a(&unroutable());
    source.pending.extend(["3b", "4b"]);

    source.work();

    let mut probes = source.relay.in_flight_ids();
    probes.sort_unstable();
    assert_eq!(probes, ["1a", "3b"]);
    source.relay.complete("1a", unroutable());
    source.relay.complete("3b", confirmed());
    assert_eq!(source.confirm_all(), "4b 1a 2a");
    assert_eq!(source.transferred, [""; 0]);
}

#[test]
fn a_late_route_is_awaited_for_five_minutes_or_for_one_while_others_succeed() {
    for (others_succeed, expected) in [(false, 300..310), (true, 60..70)] {
        let waited =
            Source::with_window(10, "1a").seconds_in_place(&unroutable(), others_succeed, 400).unwrap();

        assert!(expected.contains(&waited), "{waited} s");
    }
}

#[test]
fn a_late_route_is_awaited_again_only_after_it_has_worked() {
    let mut source = Source::with_window(10, "1a");
    source.seconds_in_place(&unroutable(), false, 400).unwrap();
    let fail_later = |source: &mut Source, id| {
        source.transferred.clear();
        (0..60).for_each(|_| source.work());
        source.pending.insert(id);
        source.seconds_in_place(&unroutable(), false, 30)
    };

    assert_eq!(fail_later(&mut source, "2a"), Some(1));
    source.pending.insert("3a");
    assert_eq!(source.confirm_all(), "3a");
    assert_eq!(fail_later(&mut source, "4a"), None);
}

#[test]
fn a_late_route_is_not_awaited_against_the_retry_policy() {
    let defaults = RetryPolicy::default();
    for (retry, expected) in [
        (RetryPolicy { unroutable: UnroutablePolicy::Dead, ..defaults }, 1..2),
        (RetryPolicy { min_age_before_dead: seconds(10), ..defaults }, 10..16),
        (RetryPolicy { max_age: Some(seconds(10)), ..defaults }, 10..16),
    ] {
        let mut source =
            Source::new(RelaySettings { retry, ..RelaySettings::default() }, Sequence::Serial, "1a");

        let waited = source.seconds_in_place(&unroutable(), false, 30).unwrap();

        assert!(expected.contains(&waited), "{waited} s with {retry:?}");
    }
}

#[test]
fn a_late_route_gives_up_its_order_when_its_backlog_blocks_the_table() {
    let mut source = Source::with_window(10, "1a");
    source.add_more_rows_than_a_read_can_skip();

    assert!(source.seconds_in_place(&unroutable(), false, 10).is_some());
}

#[test]
fn a_partition_whose_backlog_blocks_the_table_gives_up_its_order_only_if_others_have_succeeded() {
    for others_succeed in [false, true] {
        let mut source = Source::with_window(10, "1a");
        assert_eq!(source.seconds_in_place(&no_leader(), others_succeed, 50), None);
        source.add_more_rows_than_a_read_can_skip();

        let waited = source.seconds_in_place(&no_leader(), others_succeed, 25);

        assert_eq!(waited.is_some(), others_succeed);
    }
}

#[test]
fn exclusive_mode_writes_a_waiting_row_only_when_its_error_changes() {
    let mut relay = Harness::with_defaults();
    let mut leader = Leader::new(10);
    let until = relay.now.plus(seconds(100));
    leader.begin(LEASE_TOKEN, until, false);

    let writes = [no_leader(), no_leader(), unroutable(), unroutable(), confirmed()].map(|outcome| {
        relay.pass(seconds(5));
        relay.claimed([]);
        let request = relay.claim_request();
        let held = Held { token: request.token().bits(), until, checksum: Some(0) };
        let claimed = Claimed { claims: vec![row("e", "a").claim(&request)], ..Claimed::default() };
        let fetched =
            Fetched { taken: (claimed, vec![("e".into(), held)]), sequences: vec![1], ..Fetched::default() };
        relay.feed(Input::Claimed(leader.receive_in_sequence(relay.now, LEASE_TOKEN, fetched)));
        relay.complete("e", outcome);
        relay.wait_for_settle();
        let settlement = &relay.settles[0].settlements[0];
        let needs_write = leader.needs_write(settlement);
        leader.settled(settlement);
        relay.settled(Settled::Applied);
        needs_write
    });

    assert_eq!(writes, [true, false, true, false, true]);
}

#[test]
fn a_lease_that_its_relay_outlives_does_not_count_as_a_crash() {
    let mut relay = Harness::with_defaults();
    let request = relay.claim_request();
    let table = Table { sequence: Sequence::Serial, ..Table::default() };
    for (processes, expected) in [(1, 2), (2, 2), (6, 6)] {
        let mut leaders: Vec<_> = (0..processes).map(|_| SourceLeader::new(Order::Pipelined, 10)).collect();
        let mut stored = StoredState::default();

        for (lease_token, process) in (0..6).zip((0..processes).cycle()) {
            let leader = &mut leaders[process];
            assert!(matches!(leader.begin_claim(relay.now, &request, lease_token, table), Step::LoadState));
            let step = leader.resume(relay.now, &request, Answer::State(Some(stored)));
            let Step::Record(progress) = step else { panic!("unexpected {step:?}") };
            stored.handover = progress.handover;
            let step = leader.resume(relay.now, &request, Answer::Recorded(Some(progress)));
            assert!(matches!(step, Step::Read(_)), "{step:?}");
        }

        assert_eq!(stored.handover, Handover::Crashed(expected), "{processes} processes");
    }
}
