//! Tests telemetry streams, heartbeats, status checks and receipt handles against a scripted proxy.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use consign_rocketmq::{Code, Consumer, Filter, Producer, Resolution, Subscription};

use tokio::time::Instant;

use crate::grpc::Reply;
use crate::messages::telemetry_command::Command;
use crate::messages::{
    self, HeartbeatResponse, ReceiveMessageResponse, RecoverOrphanedTransactionCommand, Resource,
    SystemProperties, TelemetryCommand, TransactionResolution, TransactionSource, receive_message_response,
    settings,
};
use crate::peer::{
    Event, Peer, change_reply, far, message, producer, send_reply, soon, status, wait_until_connected,
};

async fn connected_producer(peer: &Peer) -> Producer {
    let producer = producer(&peer.options()).await;
    wait_until_connected(&producer).await;
    producer
}

/// apache/rocketmq-clients#903 and #906: the published client never reopens the stream.
#[tokio::test]
async fn stream_that_ends_is_opened_again_with_the_settings() {
    let mut peer = Peer::start().await;
    let producer = connected_producer(&peer).await;
    let first = peer.settings().await;

    peer.end_streams();
    let second = peer.settings().await;
    peer.cut();
    let third = peer.settings().await;

    let Some(settings::PubSub::Publishing(publishing)) = &first.pub_sub else { panic!("{first:?}") };
    assert_eq!(publishing.topics[0].name, "t");
    assert_eq!(first.backoff_policy.as_ref().unwrap().max_attempts, 1);
    assert_eq!((&first, &first), (&second, &third));
    wait_until_connected(&producer).await;
}

/// apache/rocketmq-clients#1137: a proxy can lose a client's settings.
#[tokio::test]
async fn proxy_that_lost_the_settings_gets_them_again() {
    let mut peer = Peer::start().await;
    peer.on_heartbeat(|_| Reply::Answer(HeartbeatResponse { status: status(40015) }));
    let _producer = connected_producer(&peer).await;

    peer.settings().await;
    peer.next("a heartbeat", |event| matches!(event, Event::Heartbeat).then_some(())).await;

    peer.settings().await;
}

fn stored_message(id: &str, receipt_handle: Option<String>) -> messages::Message {
    let system = SystemProperties { message_id: id.to_owned(), receipt_handle, ..Default::default() };
    let topic = Resource { name: "t".to_owned(), ..Resource::default() };
    messages::Message { topic: Some(topic), system_properties: Some(system), ..Default::default() }
}

fn check(id: &str) -> TelemetryCommand {
    let message = Some(stored_message(id, None));
    let command = RecoverOrphanedTransactionCommand { message, transaction_id: "tx-9".to_owned() };
    TelemetryCommand { status: None, command: Some(Command::RecoverOrphanedTransactionCommand(command)) }
}

#[tokio::test]
async fn check_is_answered_while_a_heartbeat_is_under_way() {
    let mut peer = Peer::start().await;
    peer.on_heartbeat(|_| Reply::Silence);
    let producer = connected_producer(&peer).await;
    peer.next("a heartbeat", |event| matches!(event, Event::Heartbeat).then_some(())).await;

    peer.emit(&check("m-1"));
    let orphan = soon("the check", producer.orphans().next()).await.unwrap();
    orphan.answer(Resolution::Commit, far()).await.unwrap();

    let end = peer.end().await;
    assert_eq!((end.message_id.as_str(), end.transaction_id.as_str()), ("m-1", "tx-9"));
    assert_eq!(end.resolution, i32::from(TransactionResolution::Commit));
    assert_eq!(end.source, i32::from(TransactionSource::SourceServerCheck));
}

#[tokio::test]
async fn unanswered_checks_do_not_block_the_stream() {
    let mut peer = Peer::start().await;
    let producer = connected_producer(&peer).await;
    peer.settings().await;

    for _ in 0..2000 {
        peer.emit(&check("m-1"));
    }
    peer.end_streams();

    peer.settings().await;
    assert!(soon("a check", producer.orphans().next()).await.is_some());
}

/// apache/rocketmq#9431: only the proxy that accepted a half message knows its location.
#[tokio::test]
async fn end_goes_to_the_proxy_that_took_the_half_message() {
    let mut one = Peer::start().await;
    let mut other = Peer::start().await;
    one.route(&[&one.address, &other.address]);
    let producer = producer(&one.options()).await;
    for id in ["1", "2", "3", "4"] {
        let half = producer.send_half(message(id), far()).await.unwrap();
        assert_eq!(half.transaction_id(), "tx");
        let taker = if half.receipt().endpoint == one.address { &mut one } else { &mut other };

        producer.end(half, Resolution::Commit, far()).await.unwrap();

        let end = taker.end().await;
        assert_eq!(end.message_id, id);
        assert_eq!(end.source, i32::from(TransactionSource::SourceClient));
    }
}

/// apache/rocketmq#1390: a local transaction must not depend on a half message that is not durable.
#[tokio::test]
async fn half_message_that_is_stored_and_not_safe_is_rolled_back() {
    for code in [50002, 50401, 50402] {
        let mut peer = Peer::start().await;
        peer.on_send(move |_| send_reply(20000, &[code]));
        let producer = connected_producer(&peer).await;

        let error = producer.send_half(message("1"), far()).await.unwrap_err();

        assert_eq!(error.code(), Some(Code::new(code)));
        let end = peer.end().await;
        assert_eq!(end.resolution, i32::from(TransactionResolution::Rollback));
        assert_eq!((end.message_id.as_str(), end.transaction_id.as_str()), ("1", "1"));
    }
}

fn delivery(id: &str) -> ReceiveMessageResponse {
    let message = stored_message(id, Some(format!("handle-{id}")));
    ReceiveMessageResponse { content: Some(receive_message_response::Content::Message(message)) }
}

async fn consumer(peer: &Peer) -> Consumer {
    let subscription = Subscription { topic: "t".to_owned(), filter: Filter::All };
    Consumer::start(&peer.options(), "g", vec![subscription]).await.unwrap()
}

/// apache/rocketmq#9515: the server may throttle a change of the invisible duration.
#[tokio::test]
async fn changed_handle_replaces_the_old_one_only_when_the_server_said_ok() {
    let peer = Peer::start().await;
    peer.on_receive(vec![delivery("1")]);
    let mut codes = vec![20000, 42900];
    peer.on_change(move |_| change_reply(codes.pop().unwrap()));
    let consumer = consumer(&peer).await;
    let wait = Duration::from_secs(1);
    let received = consumer.receive(1, wait, wait).await.unwrap().remove(0);

    let kept = consumer.change_invisible(received.handle, wait, far()).await.unwrap_err();
    assert_eq!((kept.error.code(), kept.handle.as_str()), (Some(Code::TOO_MANY_REQUESTS), "handle-1"));
    let changed = consumer.change_invisible(kept.handle, wait, far()).await.unwrap();

    assert_eq!(changed.as_str(), "changed");
}

/// A proxy immediately releases the messages of a cancelled poll, and a 5.5.0 broker loses a message that is
/// released in the millisecond of its delivery.
#[tokio::test]
async fn a_dropped_poll_finishes_and_releases_its_messages() {
    let mut peer = Peer::start().await;
    peer.on_receive(vec![delivery("1")]);
    peer.let_polls_wait(true);
    let consumer = consumer(&peer).await;
    let wait = Duration::from_secs(1);
    let poll = tokio::spawn(async move { consumer.receive(1, wait, wait).await });
    peer.next("the poll", |event| matches!(event, Event::Receiving).then_some(())).await;

    poll.abort();
    assert!(soon("the end of the caller", poll).await.unwrap_err().is_cancelled());
    peer.let_polls_wait(false);

    let changed = |event| if let Event::Changed(request) = event { Some(request) } else { None };
    let changed = peer.next("the release of the message", changed).await;
    assert_eq!(changed.receipt_handle, "handle-1");
    assert_eq!(changed.invisible_duration.unwrap().seconds, 0);
    assert_eq!(changed.suspend, Some(true), "an unprocessed delivery must not count as an attempt");
}

/// The broker's new record would have the same key as the old one (`PopReviveService` in apache/rocketmq
/// 5.5.0).
#[tokio::test]
async fn no_handle_is_changed_in_the_millisecond_it_was_given_out() {
    const CHANGES: usize = 20;
    let peer = Peer::start().await;
    peer.on_receive(vec![delivery("1")]);
    let arrivals = Arc::new(Mutex::new(Vec::new()));
    let seen = arrivals.clone();
    peer.on_change(move |_| {
        seen.lock().unwrap().push(Instant::now());
        change_reply(20000)
    });
    let consumer = consumer(&peer).await;
    let wait = Duration::from_secs(1);
    let mut handle = consumer.receive(1, wait, wait).await.unwrap().remove(0).handle;

    for _ in 0..CHANGES {
        handle = consumer.change_invisible(handle, wait, far()).await.unwrap();
    }

    let arrivals = arrivals.lock().unwrap();
    assert_eq!(arrivals.len(), CHANGES);
    // Each handle was issued after the previous change arrived.
    let shortest = arrivals.windows(2).map(|pair| pair[1] - pair[0]).min().unwrap();
    assert!(shortest > Duration::from_millis(1), "{shortest:?} between two changes");
}

#[tokio::test]
async fn each_handle_of_an_acknowledgement_has_a_result_of_its_own() {
    let mut peer = Peer::start().await;
    peer.on_receive(vec![delivery("1"), delivery("2"), delivery("3")]);
    let consumer = consumer(&peer).await;
    let wait = Duration::from_secs(1);
    let received = consumer.receive(3, wait, wait).await.unwrap();

    let handles = received.into_iter().map(|received| received.handle).collect();
    let results = consumer.ack_many(handles, far()).await;

    let request =
        peer.next("the call", |event| if let Event::Acked(request) = event { Some(request) } else { None });
    assert_eq!(request.await.entries.len(), 3);
    assert!(results[0].is_ok() && results[2].is_ok());
    let expired = results[1].as_ref().unwrap_err();
    assert_eq!(
        (expired.error.code(), expired.handle.as_str()),
        (Some(Code::INVALID_RECEIPT_HANDLE), "handle-2")
    );
}
