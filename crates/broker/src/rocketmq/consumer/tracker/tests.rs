//! Tests prefetch slots, invisible time and ordering.

use super::*;

const INVISIBLE: Duration = Duration::from_mins(1);

fn at(seconds: u64) -> Monotonic {
    Monotonic::new(Duration::from_secs(seconds))
}

fn after(milliseconds: u64) -> Monotonic {
    Monotonic::new(Duration::from_millis(milliseconds))
}

fn arrival(id: &'static str, group: &str) -> ArrivedMessage<&'static str> {
    let message = Message { id: Some(id.to_owned()), delivery_count: 1, ..Message::default() };
    ArrivedMessage { message, group: group.to_owned(), handle: id }
}

fn tracker(ordered: bool) -> Tracker<&'static str> {
    Tracker::new(TrackerLimits { prefetch: 4, invisible: INVISIBLE, ordered })
}

fn receive(tracker: &mut Tracker<&'static str>, ids: &[&'static str], group: &str, second: u64) {
    let arrivals = ids.iter().map(|id| arrival(id, group)).collect();
    tracker.reserve(ids.len());
    tracker.received(ids.len(), arrivals, at(second), at(second));
}

fn next(tracker: &mut Tracker<&'static str>, now: Monotonic) -> Option<(MessageTicket, String)> {
    let (ticket, message) = tracker.next(now)?;
    Some((ticket, message.id.expect("every arrival has an id")))
}

fn take(tracker: &mut Tracker<&'static str>, id: &str, now: Monotonic) -> MessageTicket {
    let (ticket, taken) = next(tracker, now).unwrap_or_else(|| panic!("{id} was not delivered"));
    assert_eq!(taken, id);
    ticket
}

/// Returns a tracker that received `ids` at second 0, and the ticket of the first message, which it has delivered.
fn processing_first(
    ordered: bool,
    ids: &[&'static str],
    group: &str,
) -> (Tracker<&'static str>, MessageTicket) {
    let mut tracker = tracker(ordered);
    receive(&mut tracker, ids, group, 0);
    let first = take(&mut tracker, ids[0], at(0));
    (tracker, first)
}

fn requests(calls: &[HandleCall<&'static str>]) -> Vec<(&'static str, HandleRequest)> {
    calls.iter().map(|call| (call.handle, call.request)).collect()
}

const RELEASE: HandleRequest = HandleRequest::Settle(Disposition::Release);
const ACK: HandleRequest = HandleRequest::Settle(Disposition::Ack);

#[test]
fn unsettled_messages_and_pending_receives_share_the_prefetch_slots() {
    let mut tracker = tracker(false);
    assert_eq!(tracker.free_slots(), 4);
    assert_eq!(tracker.reserve(3), 3);
    assert_eq!(tracker.reserve(3), 1);
    tracker.received(1, Vec::new(), at(0), at(0));
    assert_eq!(tracker.free_slots(), 1);
    tracker.received(3, vec![arrival("a", "")], at(0), at(0));
    assert_eq!(tracker.free_slots(), 3);

    let a = take(&mut tracker, "a", at(1));
    tracker.settle(a, Disposition::Ack, at(1)).unwrap();
    let calls = tracker.calls(9, at(1));
    assert_eq!(requests(&calls), [("a", ACK)]);
    assert_eq!(tracker.free_slots(), 3, "the broker has not answered");
    tracker.answered(a, ACK, HandleAnswer::Done, at(1), at(1));

    assert_eq!(tracker.free_slots(), 4);
    assert!(tracker.idle());
}

#[test]
fn a_message_is_handed_out_once_and_settled_once() {
    let (mut tracker, a) = processing_first(false, &["a"], "");

    assert_eq!(next(&mut tracker, at(0)), None);
    tracker.settle(a, Disposition::Ack, at(0)).unwrap();
    assert_eq!(tracker.settle(a, Disposition::Return(Duration::ZERO), at(0)), Err(HandleExpired));
    assert_eq!(requests(&tracker.calls(9, at(0))), [("a", ACK)]);
    assert!(tracker.calls(9, at(1)).is_empty());
}

#[test]
fn a_call_that_has_to_wait_leaves_no_overdue_timer() {
    let (mut tracker, _) = processing_first(false, &["a"], "");

    tracker.run_timers(at(45));

    assert!(tracker.next_deadline().is_none_or(|deadline| deadline > at(45)));
    assert_eq!(requests(&tracker.calls(9, at(46))), [("a", HandleRequest::Extend(INVISIBLE * 2))]);
}

#[test]
fn an_expired_message_is_not_delivered() {
    let mut tracker = tracker(false);
    receive(&mut tracker, &["a"], "", 0);
    // The extension is requested and never answered.
    assert_eq!(requests(&tracker.calls(9, at(45))), [("a", HandleRequest::Extend(INVISIBLE * 2))]);

    assert_eq!(next(&mut tracker, at(60)), None);
    assert!(tracker.idle());
}

/// During an outage of the consumer, each expiry would use up one of the broker's few delivery attempts.
#[test]
fn receiving_pauses_after_an_expiry_until_the_consumer_requests_a_message() {
    let mut tracker = tracker(false);
    receive(&mut tracker, &["a", "b"], "", 0);
    take(&mut tracker, "a", at(0));

    while let Some(moment) = tracker.next_deadline() {
        tracker.calls(9, moment);
    }

    assert_eq!(tracker.reserve(4), 0);
    assert!(tracker.record_demand());
    assert_eq!(tracker.reserve(4), 3, "one message is still being processed");
    assert!(!tracker.record_demand(), "receiving has already resumed");
}

/// Extensions must be rare (apache/rocketmq-clients#951).
#[test]
fn a_slow_handlers_message_is_extended_late_for_twice_the_time_and_a_few_times_at_most() {
    let (mut tracker, a) = processing_first(false, &["a"], "");
    let mut extensions = Vec::new();
    while let Some(moment) = tracker.next_deadline() {
        for call in tracker.calls(9, moment) {
            extensions.push((moment.since_origin().as_secs(), call.request));
            tracker.answered(a, call.request, HandleAnswer::Extended("newer"), moment, moment);
        }
    }

    let spans = [45, 45 + 90, 45 + 90 + 180, 45 + 90 + 180 + 360];
    let expected = spans
        .iter()
        .zip([2, 4, 8, 16])
        .map(|(moment, times)| (*moment, HandleRequest::Extend(INVISIBLE * times)));
    assert_eq!(extensions, expected.collect::<Vec<_>>());
    assert!(!tracker.idle(), "the message is still being processed");
}

#[test]
fn after_an_extension_only_the_new_handle_is_used() {
    let (mut tracker, ticket) = processing_first(false, &["old"], "");
    let extend = tracker.calls(9, at(45)).remove(0);
    tracker.answered(ticket, extend.request, HandleAnswer::Extended("new"), at(45), at(46));

    tracker.settle(ticket, Disposition::Ack, at(100)).unwrap();
    assert_eq!(requests(&tracker.calls(9, at(100))), [("new", ACK)]);
}

/// A broker under load may reject an extension while the old handle stays valid (apache/rocketmq#9515).
#[test]
fn the_old_handle_is_kept_when_an_extension_fails_and_one_more_try_follows() {
    for failed in [HandleAnswer::Retry("old"), HandleAnswer::Refused("old")] {
        let (mut tracker, ticket) = processing_first(false, &["old"], "");
        let extend = tracker.calls(9, at(45)).remove(0);
        tracker.answered(ticket, extend.request, failed, at(45), at(50));

        assert!(tracker.calls(9, at(54)).is_empty());
        let second = tracker.calls(9, at(55)).remove(0);
        assert_eq!((second.handle, second.request), ("old", HandleRequest::Extend(INVISIBLE * 2)));
        tracker.answered(ticket, second.request, HandleAnswer::Retry("old"), at(55), at(55));
        assert!(tracker.calls(9, at(59)).is_empty(), "no third try");
        tracker.settle(ticket, Disposition::Ack, at(59)).unwrap();
        assert_eq!(requests(&tracker.calls(9, at(59))), [("old", ACK)]);
    }
}

#[test]
fn a_settlement_waits_for_a_pending_extension_and_uses_its_handle() {
    let (mut tracker, ticket) = processing_first(false, &["old"], "");
    let extend = tracker.calls(9, at(45)).remove(0);

    tracker.settle(ticket, Disposition::Ack, at(46)).unwrap();
    assert!(tracker.calls(9, at(46)).is_empty());
    tracker.answered(ticket, extend.request, HandleAnswer::Extended("new"), at(45), at(47));

    assert_eq!(requests(&tracker.calls(9, at(47))), [("new", ACK)]);
}

/// An expired handle is harmless: the message is redelivered and skipped as a duplicate.
#[test]
fn a_settlement_after_the_time_is_over_makes_no_call() {
    let mut tracker = tracker(false);
    tracker.reserve(1);
    tracker.received(1, vec![arrival("a", "")], at(0), at(10));
    let a = take(&mut tracker, "a", at(10));
    let extend = tracker.calls(9, at(45)).remove(0);
    tracker.answered(a, extend.request, HandleAnswer::Retry("a"), at(45), at(59));

    // The broker's timer started between request and response, so the handle may be valid until second 70.
    assert_eq!(tracker.settle(a, Disposition::Ack, at(70)), Err(HandleExpired));
    assert!(tracker.calls(9, at(70)).is_empty());
    assert!(tracker.idle());
}

#[test]
fn a_handle_that_the_broker_reports_as_expired_is_dropped() {
    let mut tracker = tracker(false);
    receive(&mut tracker, &["a", "b"], "", 0);
    let a = take(&mut tracker, "a", at(0));
    let b = take(&mut tracker, "b", at(0));
    let extends = tracker.calls(9, at(45));
    for call in extends {
        tracker.answered(call.ticket, call.request, HandleAnswer::Expired, at(45), at(45));
    }
    assert_eq!(tracker.settle(a, Disposition::Ack, at(46)), Err(HandleExpired));
    assert_eq!(tracker.settle(b, Disposition::Return(Duration::ZERO), at(46)), Err(HandleExpired));
    assert!(tracker.idle());
}

#[test]
fn an_acknowledgement_without_an_answer_is_sent_again_while_the_handle_may_be_good() {
    let (mut tracker, a) = processing_first(false, &["a"], "");
    tracker.settle(a, Disposition::Ack, at(0)).unwrap();
    let mut sent = Vec::new();
    let mut now = at(0);
    loop {
        for call in tracker.calls(9, now) {
            sent.push(now.since_origin().as_millis());
            tracker.answered(a, call.request, HandleAnswer::Retry("a"), now, now);
        }
        let Some(moment) = tracker.next_deadline().filter(|_| !tracker.idle()) else { break };
        now = moment;
    }

    assert_eq!(sent[..6], [0, 100, 300, 700, 1500, 3100]);
    assert!(sent.iter().all(|moment| *moment < 60_000), "{sent:?}");
}

#[test]
fn returning_a_message_is_attempted_three_times() {
    let (mut tracker, a) = processing_first(false, &["a"], "");
    let delay = Duration::from_secs(5);
    tracker.settle(a, Disposition::Return(delay), at(0)).unwrap();
    for moment in [0, 100, 300] {
        let call = tracker.calls(9, after(moment)).remove(0);
        assert_eq!(call.request, HandleRequest::Settle(Disposition::Return(delay)));
        tracker.answered(a, call.request, HandleAnswer::Retry("a"), after(moment), after(moment));
    }
    assert!(tracker.idle());
}

/// The dead letter is already recorded in the database, so forwarding it is optional.
#[test]
fn a_message_that_the_dead_letter_topic_refuses_is_acknowledged() {
    let (mut tracker, a) = processing_first(false, &["a"], "");
    tracker.settle(a, Disposition::DeadLetter, at(0)).unwrap();
    let call = tracker.calls(9, at(0)).remove(0);
    assert_eq!(call.request, HandleRequest::Settle(Disposition::DeadLetter));
    tracker.answered(a, call.request, HandleAnswer::Refused("a"), at(0), at(0));

    assert_eq!(requests(&tracker.calls(9, at(1))), [("a", ACK)]);
}

#[test]
fn a_stop_releases_only_undelivered_messages() {
    for ordered in [false, true] {
        let (mut tracker, a) = processing_first(ordered, &["a", "b", "c"], "group");
        tracker.reserve(1);
        tracker.stop(at(1));

        assert_eq!(tracker.free_slots(), 0);
        assert_eq!(next(&mut tracker, at(1)), None);
        assert_eq!(requests(&tracker.calls(9, at(1))), [("b", RELEASE), ("c", RELEASE)]);
        // A receive that was pending during the stop.
        tracker.received(1, vec![arrival("d", "group")], at(0), at(2));
        assert_eq!(requests(&tracker.calls(9, at(2))), [("d", RELEASE)]);
        tracker.settle(a, Disposition::Ack, at(3)).unwrap();
        assert_eq!(requests(&tracker.calls(9, at(3))), [("a", ACK)]);
    }
}

#[test]
fn in_an_ordered_group_the_next_message_comes_when_the_one_before_it_is_settled() {
    let mut tracker = tracker(true);
    receive(&mut tracker, &["a1", "a2"], "a", 0);
    receive(&mut tracker, &["b1"], "b", 0);
    let a1 = take(&mut tracker, "a1", at(0));
    take(&mut tracker, "b1", at(0));
    assert_eq!(next(&mut tracker, at(0)), None);

    tracker.settle(a1, Disposition::Ack, at(1)).unwrap();

    take(&mut tracker, "a2", at(1));
}

#[test]
fn a_failed_ordered_message_is_retried_locally_after_its_delay() {
    let (mut tracker, a1) = processing_first(true, &["a1", "a2"], "a");
    tracker.settle(a1, Disposition::Return(Duration::from_secs(5)), at(1)).unwrap();

    assert!(tracker.calls(9, at(5)).is_empty(), "a local retry makes no call to the broker");
    assert_eq!(next(&mut tracker, at(5)), None);
    assert_eq!(tracker.next_deadline(), Some(at(6)));
    assert!(tracker.calls(9, at(6)).is_empty());
    let (again, message) = tracker.next(at(6)).unwrap();

    assert_eq!((message.id.as_deref(), message.delivery_count, message.redelivered), (Some("a1"), 2, true));
    tracker.settle(again, Disposition::DeadLetter, at(7)).unwrap();
    take(&mut tracker, "a2", at(7));
}

/// The broker redelivers an ordered queue from its first unacknowledged message.
#[test]
fn nothing_overtakes_a_message_that_has_to_come_again_from_the_broker() {
    let (mut tracker, a1) = processing_first(true, &["a1", "a2"], "a");
    // Both extensions fail, so the broker redelivers the whole queue.
    for moment in [45, 53, 60] {
        for call in tracker.calls(9, at(moment)) {
            tracker.answered(
                call.ticket,
                call.request,
                HandleAnswer::Retry(call.handle),
                at(moment),
                at(moment),
            );
        }
    }
    receive(&mut tracker, &["a1 again", "a2 again"], "a", 61);

    let returned = tracker.settle(a1, Disposition::Return(Duration::ZERO), at(62));

    assert_eq!(returned, Err(HandleExpired));
    let first = take(&mut tracker, "a1 again", at(62));
    assert_eq!(next(&mut tracker, at(62)), None);
    tracker.settle(first, Disposition::Ack, at(63)).unwrap();
    take(&mut tracker, "a2 again", at(63));
}

#[test]
fn the_successors_of_an_expired_message_are_released() {
    let mut tracker = tracker(true);
    tracker.reserve(1);
    tracker.received(1, vec![arrival("a1", "a")], at(0), at(0));
    receive(&mut tracker, &["a2"], "a", 30);
    let a1 = take(&mut tracker, "a1", at(30));
    let extend = tracker.calls(9, at(45)).remove(0);
    tracker.answered(a1, extend.request, HandleAnswer::Expired, at(45), at(46));

    assert_eq!(tracker.settle(a1, Disposition::Return(Duration::ZERO), at(47)), Err(HandleExpired));

    assert_eq!(next(&mut tracker, at(47)), None);
    assert_eq!(requests(&tracker.calls(9, at(47))), [("a2", RELEASE)]);
}

/// The redelivery waits for the slow handler, so that it finds the deduplication record.
#[test]
fn a_redelivery_waits_while_the_original_is_being_processed() {
    let (mut tracker, a1) = processing_first(true, &["a1"], "a");
    receive(&mut tracker, &["a1 again"], "a", 61);
    assert_eq!(next(&mut tracker, at(61)), None);

    assert_eq!(tracker.settle(a1, Disposition::Ack, at(62)), Err(HandleExpired));

    take(&mut tracker, "a1 again", at(62));
}

/// Otherwise every shutdown would cost each buffered message one of its attempts.
#[test]
fn after_a_stop_only_failed_messages_count_an_attempt() {
    const NOW: Disposition = Disposition::Return(Duration::ZERO);
    const LATER: Disposition = Disposition::Return(Duration::from_secs(1));
    let mut tracker = tracker(false);
    receive(&mut tracker, &["a", "b", "c"], "", 0);
    let [a, b, c] = ["a", "b", "c"].map(|id| take(&mut tracker, id, at(0)));

    tracker.settle(a, NOW, at(1)).unwrap();
    tracker.stop(at(1));
    tracker.settle(b, LATER, at(1)).unwrap();
    tracker.settle(c, NOW, at(1)).unwrap();

    let expected = [("a", HandleRequest::Settle(NOW)), ("b", HandleRequest::Settle(LATER)), ("c", RELEASE)];
    assert_eq!(requests(&tracker.calls(9, at(1))), expected);
}

#[test]
fn a_stop_releases_messages_that_wait_for_a_local_retry() {
    let (mut tracker, a1) = processing_first(true, &["a1", "a2"], "a");
    tracker.settle(a1, Disposition::Return(Duration::from_secs(30)), at(0)).unwrap();
    tracker.stop(at(1));

    assert_eq!(requests(&tracker.calls(9, at(1))), [("a1", RELEASE), ("a2", RELEASE)]);
    assert_eq!(next(&mut tracker, at(31)), None);
}
