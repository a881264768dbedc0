//! Requeued messages are neither lost nor reordered, on every RabbitMQ version.

use std::time::Duration;

use consign_amqp::{Channel, Connection, ConsumeOptions, FieldTable, Properties, QueueDeclaration, Verdict};
use consign_broker::rabbitmq::{Queue, QueueKind, RabbitMqSource, SourceOptions, Topology};
use consign_core::ports::Source;

use super::fixture::{Fixture, Server, errors, finding, publish_raw, topology_of, unique, with_id};
use crate::events::{ack, eventually, next, retry, within};

fn topology(name: &str, delivery_limit: Option<i64>) -> Topology {
    topology_of(Queue { delivery_limit, ..Queue::durable(name, QueueKind::Quorum) })
}

async fn declare(side: &Channel, name: &str, delivery_limit: Option<i64>) {
    let mut arguments = FieldTable::new().with("x-queue-type", "quorum");
    if let Some(limit) = delivery_limit {
        arguments.insert("x-delivery-limit", limit);
    }
    side.queue_declare(name, &QueueDeclaration::durable(arguments)).await.unwrap();
}

async fn fill(server: Server, queue: &str, count: usize) {
    let publisher = server.publisher().await;
    for number in 0..count {
        let persistent = Properties { delivery_mode: Some(2), ..with_id(&number.to_string()) };
        let verdict = publish_raw(&publisher, "", queue, persistent).await;
        assert!(matches!(verdict, Verdict::Acked { .. }), "{verdict:?}");
    }
}

/// Drains the queue and returns the ids in delivery order.
async fn empty(side: &Channel, queue: &str) -> Vec<String> {
    let mut ids = Vec::new();
    while let Some(delivery) = side.get(queue).await.unwrap() {
        ids.push(delivery.properties.unwrap().message_id.unwrap());
        delivery.handle.ack().unwrap();
    }
    ids
}

async fn ready(side: &Channel, queue: &str) -> u32 {
    side.queue_declare_passive(queue).await.unwrap().messages
}

/// `return_one` in `rabbit_fifo.erl` of `rabbitmq/rabbitmq-server` v3.13.7 drops a message whose count
/// exceeds the limit, and a count of 1 exceeds a limit of -1.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn a_queue_without_a_delivery_limit_keeps_requeued_messages_on_every_version() {
    for server in Server::all() {
        let name = unique("unlimited");
        let connect = server.connect();
        let side = server.channel().await;
        let topology = topology(&name, Some(-1));

        topology.apply(&connect).await.unwrap();
        topology.apply(&connect).await.unwrap();
        fill(server, &name, 5).await;
        side.get(&name).await.unwrap().expect("a message").handle.nack(true).unwrap();
        let other = server.channel().await;
        for _ in 0..3 {
            drop(other.get(&name).await.unwrap().expect("a message"));
        }
        drop(other);

        let findings = topology.check(&connect).await;
        eventually("every message", || async { ready(&side, &name).await == 5 }).await;
        side.queue_delete(&name, false, false).await.unwrap();
        assert_eq!(errors(&findings), Vec::<&str>::new(), "{server:?}: {findings:#?}");
    }
}

/// consign must start with such a queue, because only a consumer can empty it.
#[tokio::test]
#[ignore = "needs RabbitMQ 3 (--full)"]
async fn an_existing_queue_that_drops_requeued_messages_is_an_error_and_the_fix_works() {
    let name = unique("dropping");
    let server = Server::V3;
    let connect = server.connect();
    let side = server.channel().await;
    declare(&side, &name, Some(-1)).await;
    fill(server, &name, 3).await;
    let configured = topology(&name, Some(-1));

    configured.apply(&connect).await.unwrap();
    let found = configured.check(&connect).await;
    let unconfigured = topology(&name, None).check(&connect).await;

    assert_eq!(
        (errors(&found), errors(&unconfigured)),
        (vec!["delivery-limit-drops"], vec!["delivery-limit-drops"])
    );
    let finding = finding(&found, "delivery-limit-drops");
    assert!(finding.text.contains("drops it"), "{finding:?}");
    assert_eq!(empty(&side, &name).await, ["0", "1", "2"]);
    side.queue_delete(&name, false, false).await.unwrap();
    configured.apply(&connect).await.unwrap();
    fill(server, &name, 1).await;
    side.get(&name).await.unwrap().expect("a message").handle.nack(true).unwrap();
    eventually("the requeued message", || async { ready(&side, &name).await == 1 }).await;
    let fixed = configured.check(&connect).await;
    side.queue_delete(&name, false, false).await.unwrap();
    assert_eq!(errors(&fixed), Vec::<&str>::new());
}

#[tokio::test]
#[ignore = "needs RabbitMQ 3 (--full)"]
async fn no_finding_advises_a_negative_limit_where_that_drops_messages() {
    let name = unique("advice");
    let connect = Server::V3.connect();
    let limited = topology(&name, Some(7)).consumed(&name, 10);

    let findings = limited.check(&connect).await;

    let losing = finding(&findings, "delivery-limit-loses");
    assert!(losing.fix.contains("remove delivery_limit"), "{losing:?}");
    assert!(findings.iter().all(|finding| !finding.fix.contains("-1")), "{findings:#?}");
}

/// A queue declared without a limit on 3.x gets one after an upgrade. That must not prevent startup.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn a_limit_added_by_a_broker_upgrade_is_an_error_but_does_not_prevent_startup() {
    for server in Server::all().filter(|&server| server != Server::V3) {
        let name = unique("upgraded");
        let connect = server.connect();
        let side = server.channel().await;
        declare(&side, &name, None).await;
        let configured = topology(&name, Some(-1));

        let applied = configured.apply(&connect).await;
        let findings = configured.check(&connect).await;

        side.queue_delete(&name, false, false).await.unwrap();
        assert_eq!((applied, errors(&findings)), (Ok(()), vec!["delivery-limit-by-default"]), "{server:?}");
    }
}

/// Returns each server with the arguments of each kind of quorum queue that it supports.
fn quorum_queues() -> Vec<(Server, FieldTable)> {
    let quorum = || FieldTable::new().with("x-queue-type", "quorum");
    let unlimited = || quorum().with("x-delivery-limit", -1);
    let limited = || quorum().with("x-delivery-limit", 20);
    let queues = |server| match server {
        Server::V3 => [(server, quorum()), (server, limited())],
        Server::V4 | Server::V43 => [(server, quorum()), (server, unlimited())],
    };
    Server::all().flat_map(queues).collect()
}

async fn with_backlog(server: Server, arguments: FieldTable) -> Fixture {
    let fixture = Fixture::with(server, arguments).await;
    let destination = fixture.destination().await;
    fixture.publish_numbered(&destination, 10).await;
    eventually("the backlog", || async { fixture.ready().await == 10 }).await;
    fixture
}

/// `rabbit_fifo.erl` of `rabbitmq/rabbitmq-server` v4.0.5, `handle_aux` of `#return{}`: without a delivery limit a nack puts a
/// message behind the backlog.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn a_graceful_stop_leaves_the_backlog_in_its_order() {
    for (server, arguments) in quorum_queues() {
        let fixture = with_backlog(server, arguments.clone()).await;
        let mut source = fixture.source(6);
        let mut taken = Vec::new();
        for _ in 0..4 {
            taken.push(next(&mut source).await);
        }
        let waiting = taken.pop().unwrap();
        retry(waiting, Duration::from_hours(1)).await.unwrap();

        source.stop().await;
        for unseen in taken.drain(1..).rev() {
            retry(unseen, Duration::ZERO).await.unwrap();
        }
        ack(taken.remove(0)).await.unwrap();
        source.close().await;

        eventually("the other nine messages", || async { fixture.ready().await == 9 }).await;
        let left = empty(&fixture.side, &fixture.queue).await;
        assert_eq!(left, ["1", "2", "3", "4", "5", "6", "7", "8", "9"], "{server:?} {arguments:?}");
    }
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn a_single_active_consumer_that_stops_hands_over_its_messages_in_order() {
    let classic = Server::all().map(|server| (server, FieldTable::new().with("x-queue-type", "classic")));
    for (server, arguments) in quorum_queues().into_iter().chain(classic) {
        let fixture = with_backlog(server, arguments.clone().with("x-single-active-consumer", true)).await;
        let mut active = RabbitMqSource::new(SourceOptions {
            connect: fixture.connect(),
            queue: fixture.queue.clone(),
            prefetch: 4.try_into().unwrap(),
            is_single_active: true,
        });
        let held = next(&mut active).await;
        let connection = Connection::open(&server.connect()).await.unwrap();
        let options = ConsumeOptions::new(10.try_into().unwrap());
        let mut standby = connection.open_consumer(&fixture.queue, options).await.unwrap();

        active.stop().await;
        retry(held, Duration::ZERO).await.unwrap();
        active.close().await;

        let mut ids = Vec::new();
        for _ in 0..10 {
            let delivery = within("a delivery", standby.next()).await.unwrap();
            ids.push(delivery.properties.unwrap().message_id.unwrap());
        }
        assert_eq!(ids, ["0", "1", "2", "3", "4", "5", "6", "7", "8", "9"], "{server:?} {arguments:?}");
    }
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn a_source_that_is_dropped_leaves_the_backlog_in_its_order() {
    for (server, arguments) in quorum_queues() {
        let fixture = with_backlog(server, arguments.clone()).await;
        let mut source = fixture.source(6);
        let taken = next(&mut source).await;

        drop(source);
        drop(taken);

        eventually("all ten messages", || async { fixture.ready().await == 10 }).await;
        let left = empty(&fixture.side, &fixture.queue).await;
        assert_eq!(left, ["0", "1", "2", "3", "4", "5", "6", "7", "8", "9"], "{server:?} {arguments:?}");
    }
}

/// Before 4.3 the broker counts every requeue, whatever its cause.
#[tokio::test]
#[ignore = "needs RabbitMQ 4.3 (--full)"]
async fn graceful_stops_do_not_use_up_the_delivery_limit_from_4_3_on() {
    let arguments = FieldTable::new().with("x-queue-type", "quorum").with("x-delivery-limit", 1);
    let fixture = with_backlog(Server::V43, arguments).await;

    for _ in 0..4 {
        let mut source = fixture.source(6);
        let unseen = next(&mut source).await;
        source.stop().await;
        retry(unseen, Duration::ZERO).await.unwrap();
        source.close().await;
        eventually("all ten messages", || async { fixture.ready().await == 10 }).await;
    }
}
