//! Publishing: outcomes on the real broker.

use std::collections::HashSet;
use std::sync::Arc;

use bytes::Bytes;
use consign_amqp::{ConnectOptions, FieldTable, FieldValue};
use consign_broker::rabbitmq::{DestinationOptions, RabbitMqDestination};
use consign_conformance::proxy::{Cut, Direction, Flow};
use consign_core::event::Event;
use consign_core::outcome::{Outcome, Part, Proof, UnknownReason};
use consign_core::ports::{Destination, PublishMode, Readiness};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::fixture::{Fixture, Server, accepting, declare_exchange, unique};
use crate::events::{PUBLISH_WAIT, event, eventually, publish, within};

fn confirmed(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Confirmed(Proof::PublisherConfirm { .. }))
}

/// Publishes the events concurrently and returns their outcomes in the same order.
async fn publish_all(
    fixture: &Fixture,
    destination: &Arc<RabbitMqDestination>,
    events: impl IntoIterator<Item = (Event, &'static str)>,
) -> Vec<(String, Outcome)> {
    let mut publishes = JoinSet::new();
    for (event, key) in events {
        let destination = Arc::clone(destination);
        let id = event.id.as_str().to_owned();
        let publish = publish(event, key, fixture.origin, PUBLISH_WAIT);
        publishes.spawn(async move { (id, destination.publish(PublishMode::Window, publish).await) });
    }
    within("all outcomes", publishes.join_all()).await
}

/// amqp-rs/lapin#254, postwait/node-amqp#335: each return must be matched to the right in-flight publish.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ"]
async fn of_a_thousand_in_flight_exactly_every_seventh_is_unroutable() {
    for server in Server::before_4_3() {
        let fixture = Fixture::new(server, "quorum").await;
        let destination = Arc::new(fixture.destination().await);
        let lost = |number: usize| number.is_multiple_of(7);
        let events = (0..1000)
            .map(|number| (event(number.to_string(), "{}"), if lost(number) { "unbound" } else { "bound" }));

        let outcomes = publish_all(&fixture, &destination, events).await;

        for (id, outcome) in &outcomes {
            let unroutable = matches!(outcome, Outcome::Unroutable { code: 312, .. });
            assert!(unroutable || confirmed(outcome), "{server:?} {id}: {outcome:?}");
            assert_eq!(unroutable, lost(id.parse().unwrap()), "{server:?} {id}");
        }
    }
}

/// amqp-node/amqplib#115: the ack that follows a return does not mean that the message was delivered.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn an_exchange_without_a_queue_is_unroutable_in_both_publish_modes() {
    for server in Server::before_4_3() {
        let fixture = Fixture::new(server, "classic").await;
        let destination = fixture.destination().await;

        for mode in [PublishMode::Window, PublishMode::Quarantine] {
            let outcome = fixture.publish_in(&destination, mode, event("e-1", "{}"), "unbound").await;

            assert!(
                matches!(&outcome, Outcome::Unroutable { code: 312, text } if text == "NO_ROUTE"),
                "{outcome:?}"
            );
        }
    }
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn classic_quorum_and_stream_queues_confirm() {
    for server in Server::before_4_3() {
        for kind in ["classic", "quorum", "stream"] {
            let fixture = Fixture::new(server, kind).await;
            let destination = fixture.destination().await;

            let outcome = fixture.publish(&destination, event("e-1", "{}")).await;

            assert!(confirmed(&outcome), "{server:?} {kind}: {outcome:?}");
        }
    }
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn only_events_of_different_aggregates_use_different_channels() {
    let fixture = Fixture::new(Server::V4, "classic").await;
    let options = DestinationOptions { channels: 2, ..fixture.destination_options() };
    let destination = fixture.destination_with(options).await;

    let different = (0..20).map(|id| Some(id.to_string())).collect();
    for (aggregate_ids, expected) in [(vec![Some("42".to_owned()); 2], 1), (vec![None; 2], 1), (different, 2)]
    {
        let mut numbers = HashSet::new();
        for (id, aggregate_id) in aggregate_ids.iter().enumerate() {
            let mut event = event(id.to_string(), "{}");
            event.aggregate.id.clone_from(aggregate_id);
            match fixture.publish(&destination, event).await {
                Outcome::Confirmed(Proof::PublisherConfirm { channel, .. }) => numbers.insert(channel.number),
                other => panic!("{other:?}"),
            };
        }
        assert_eq!(numbers.len(), expected, "{aggregate_ids:?}");
    }
}

/// rabbitmq/rabbitmq-server#1812: one oversized message closes its channel. Other messages without a confirm
/// are then published one at a time, and all but the oversized one succeed. The test uses one thread to keep
/// the publishes in order, so the oversized message is never last.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn an_oversized_message_is_isolated_and_the_other_messages_are_confirmed() {
    // Only version 4 has a default small enough to exceed in a test.
    let fixture = Fixture::new(Server::V4, "quorum").await;
    let options = DestinationOptions { message_bytes_max: Some(usize::MAX), ..fixture.destination_options() };
    let destination = Arc::new(fixture.destination_with(options).await);
    let payload = |number: usize| {
        if number == 50 { Bytes::from(vec![b'x'; 17 * 1024 * 1024]) } else { Bytes::from_static(b"{}") }
    };
    let events = (0..100).map(|number| (event(number.to_string(), payload(number)), "bound"));
    let sent = fixture.proxy.bytes(Direction::ToServer);
    let neighbours_too =
        || async { fixture.proxy.bytes(Direction::ToServer) > sent + 17 * 1024 * 1024 + 10_000 };

    // Hold back responses until the large message and another one are both in flight.
    fixture.proxy.set(Direction::ToClient, Flow::Hold);
    let (outcomes, ()) = tokio::join!(publish_all(&fixture, &destination, events), async {
        eventually("the large message and some others to be sent", neighbours_too).await;
        fixture.proxy.heal();
    });

    let mut taken = 0;
    let mut rejected = Vec::new();
    let mut retried = 0;
    for (id, outcome) in outcomes {
        let number: usize = id.parse().unwrap();
        let outcome = match outcome {
            // `Refused` means that the channel closed before the message was sent. The relay retries both
            // outcomes.
            Outcome::Unknown(UnknownReason::ChannelClosed(_)) | Outcome::Refused { .. } => {
                retried += 1;
                fixture
                    .publish_in(&destination, PublishMode::Quarantine, event(id, payload(number)), "bound")
                    .await
            }
            other => other,
        };
        match outcome {
            Outcome::Confirmed(_) => taken += 1,
            Outcome::Rejected { reason } => rejected.push((number, reason)),
            other => panic!("{number}: {other:?}"),
        }
    }
    assert!(retried > 0, "the channel was not closed");
    assert_eq!(taken, 99);
    assert_eq!(rejected.len(), 1, "{rejected:?}");
    assert_eq!(rejected[0].0, 50);
    assert!(rejected[0].1.contains("406"), "{}", rejected[0].1);
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn a_message_over_the_brokers_default_size_is_rejected_unsent() {
    let fixture = Fixture::new(Server::V4, "classic").await;
    let destination = fixture.destination().await;
    let large = event("large", vec![b'x'; 16 * 1024 * 1024 + 1]);

    let outcome = fixture.publish(&destination, large).await;

    let Outcome::Rejected { reason } = outcome else { panic!("{outcome:?}") };
    assert!(reason.contains("16777217 bytes") && reason.contains("16777216"), "{reason}");
    let next = fixture.publish(&destination, event("next", "{}")).await;
    assert!(confirmed(&next), "the channel must stay open: {next:?}");
}

async fn with_full_queue(server: Server) -> Fixture {
    let classic = FieldTable::new().with("x-queue-type", "classic");
    Fixture::with(server, classic.with("x-max-length", 0).with("x-overflow", "reject-publish")).await
}

/// RabbitMQ docs, "Queue Length Limit": a full queue sends a nack, which is a failure of the route.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn a_publish_to_a_full_queue_fails() {
    for server in Server::before_4_3() {
        let fixture = with_full_queue(server).await;
        let destination = fixture.destination().await;

        let outcome = fixture.publish(&destination, event("e-1", "{}")).await;

        assert!(
            matches!(&outcome, Outcome::PartRefused { part: Part::Route, cause } if cause.contains("nack")),
            "{outcome:?}"
        );
    }
}

/// rabbitmq/rabbitmq-server#8495: with fan-out, one full queue causes a nack even though the other queue
/// stored the message. The relay publishes the row again under the same id, so consumers can deduplicate it.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn a_nack_does_not_mean_that_no_queue_took_the_message() {
    for server in Server::before_4_3() {
        let fixture = with_full_queue(server).await;
        let other = Fixture::new(server, "quorum").await;
        fixture.side.queue_bind(&other.queue, &fixture.exchange, "bound", &FieldTable::new()).await.unwrap();
        let destination = fixture.destination().await;

        let outcome = fixture.publish(&destination, event("e-1", "{}")).await;

        assert!(matches!(outcome, Outcome::PartRefused { part: Part::Route, .. }), "{outcome:?}");
        eventually("the message in the other queue", || async { other.ready().await == 1 }).await;
    }
}

/// MassTransit/MassTransit#6216: a missing exchange closes the channel for all in-flight publishes. A message
/// published alone is reported as `Unroutable`.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ"]
async fn a_missing_exchange_is_reported_in_quarantine_and_affects_no_other_destination() {
    for server in Server::before_4_3() {
        let fixture = Fixture::new(server, "classic").await;
        let healthy = fixture.destination().await;
        let options = DestinationOptions { exchange: unique("absent"), ..fixture.destination_options() };
        let absent = Arc::new(fixture.destination_with(options).await);

        let several = (0..20).map(|number| (event(number.to_string(), "{}"), "bound"));
        let outcomes = publish_all(&fixture, &absent, several).await;
        let alone = fixture.publish_in(&absent, PublishMode::Quarantine, event("alone", "{}"), "bound").await;
        let beside = fixture.publish(&healthy, event("beside", "{}")).await;

        assert!(outcomes.iter().all(|(_, outcome)| !confirmed(outcome)));
        assert!(
            outcomes
                .iter()
                .any(|(_, outcome)| matches!(outcome, Outcome::Unknown(UnknownReason::ChannelClosed(_)))),
            "{outcomes:?}"
        );
        assert!(matches!(alone, Outcome::Unroutable { code: 404, .. }), "{alone:?}");
        assert!(confirmed(&beside), "{beside:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ"]
async fn a_killed_channel_is_reopened_and_later_messages_go_through() {
    for server in Server::before_4_3() {
        let fixture = Fixture::new(server, "quorum").await;
        let options = DestinationOptions { exchange: unique("late"), ..fixture.destination_options() };
        let late = options.exchange.clone();
        let destination = fixture.destination_with(options).await;
        let lost = fixture.publish(&destination, event("early", "{}")).await;

        declare_exchange(&fixture.side, &late, "direct").await;
        fixture.side.queue_bind(&fixture.queue, &late, "bound", &FieldTable::new()).await.unwrap();
        let taken = fixture.publish(&destination, event("early", "{}")).await;

        assert!(
            matches!(lost, Outcome::Unroutable { code: 404, .. }),
            "the only publish on its channel must be unroutable: {lost:?}"
        );
        assert!(confirmed(&taken), "{taken:?}");
    }
}

/// mosquito/aio-pika#98: after a reconnect, tags count from one again under a new incarnation.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn a_new_connection_confirms_under_a_new_incarnation() {
    for server in Server::before_4_3() {
        let fixture = Fixture::new(server, "classic").await;
        let destination = fixture.destination().await;
        let first = fixture.publish(&destination, event("a", "{}")).await;

        fixture.proxy.cut(Cut::Reset);
        within("the connection loss", destination.readiness_after(&Readiness::Accepting)).await;
        accepting(&destination).await;
        let second = fixture.publish(&destination, event("b", "{}")).await;

        match (first, second) {
            (
                Outcome::Confirmed(Proof::PublisherConfirm { channel: before, tag: first }),
                Outcome::Confirmed(Proof::PublisherConfirm { channel: after, tag: second }),
            ) => {
                assert_ne!(before, after);
                assert_eq!(first, second, "delivery tags must restart on a new connection");
            }
            other => panic!("{other:?}"),
        }
    }
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn the_broker_stores_persistent_messages_with_every_property() {
    for server in Server::before_4_3() {
        let fixture = Fixture::new(server, "classic").await;
        let destination = fixture.destination().await;
        assert!(confirmed(&fixture.publish(&destination, event("e-1", "{\"a\":1}")).await));

        let stored = fixture.side.get(&fixture.queue).await.unwrap().expect("the message is there");

        let properties = stored.properties.unwrap();
        assert_eq!(properties.delivery_mode, Some(2));
        assert_eq!(properties.message_id.as_deref(), Some("e-1"));
        assert_eq!(properties.kind.as_deref(), Some("OrderPaid"));
        assert_eq!(properties.timestamp, Some(1_709_210_096));
        assert_eq!(properties.app_id.as_deref(), Some("consign"));
        assert_eq!(properties.content_type.as_deref(), Some("application/json"));
        let header = |name: &str| properties.headers.get(name).and_then(FieldValue::as_text);
        assert_eq!(header("consign-aggregate-id"), Some("42"));
        assert_eq!(header("cloudEvents:specversion"), Some("1.0"));
        assert_eq!(&stored.body[..], b"{\"a\":1}");
    }
}

/// streadway/amqp#76: properties that do not fit into an AMQP frame must not close the channel.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn properties_beyond_one_frame_are_rejected_and_the_channel_stays_open() {
    let fixture = Fixture::new(Server::V4, "classic").await;
    let destination = fixture.destination().await;
    let heavy = Event { headers: vec![("note".into(), "x".repeat(200_000))], ..event("heavy", "{}") };

    let outcome = fixture.publish(&destination, heavy).await;

    assert!(matches!(outcome, Outcome::Rejected { .. }), "{outcome:?}");
    let next = fixture.publish(&destination, event("next", "{}")).await;
    assert!(matches!(
        next,
        Outcome::Confirmed(Proof::PublisherConfirm { tag, .. }) if tag.0.get() == 1
    ));
}

/// Wrong credentials are a failure of the destination. The reason must not reveal the password.
#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn wrong_credentials_make_the_destination_unavailable() {
    let fixture = Fixture::new(Server::V4, "classic").await;
    let connect = ConnectOptions { password: "not-the-password".into(), ..fixture.connect() };
    let options = DestinationOptions { connect, ..fixture.destination_options() };
    let destination = RabbitMqDestination::new(options, Instant::now());

    let known = Readiness::Unavailable("not connected yet".to_owned());
    let Readiness::Unavailable(reason) = within("the refusal", destination.readiness_after(&known)).await
    else {
        panic!("expected the destination to be unavailable")
    };
    let outcome =
        fixture.publish_in(&destination, PublishMode::Quarantine, event("e-1", "{}"), "bound").await;

    assert!(reason.contains("authentication") && !reason.contains("not-the-password"), "{reason}");
    assert!(matches!(&outcome, Outcome::Refused { .. }), "{outcome:?}");
}

/// Prints the publish rate on a quorum queue. Asserts only that every publish is confirmed. Run with
/// `--release -- --nocapture publish_rate`.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ"]
async fn publish_rate_through_the_port_with_a_window_of_256() {
    const WINDOW: usize = 256;
    const MESSAGES: u32 = 5_000;
    for server in Server::before_4_3() {
        let fixture = Fixture::new(server, "quorum").await;
        let options = DestinationOptions::new(server.connect(), fixture.exchange.clone());
        let destination = Arc::new(fixture.destination_with(options).await);
        let started = Instant::now();

        let mut publishes: JoinSet<bool> = JoinSet::new();
        for number in 0..MESSAGES {
            if publishes.len() >= WINDOW {
                assert!(publishes.join_next().await.unwrap().unwrap());
            }
            let destination = Arc::clone(&destination);
            let publish =
                publish(event(number.to_string(), vec![b'x'; 256]), "bound", fixture.origin, PUBLISH_WAIT);
            publishes
                .spawn(async move { confirmed(&destination.publish(PublishMode::Window, publish).await) });
        }
        assert!(publishes.join_all().await.into_iter().all(|confirmed| confirmed));

        let rate = f64::from(MESSAGES) / started.elapsed().as_secs_f64();
        println!("{server:?}: {rate:.0} confirmed publishes a second");
        fixture.side.queue_delete(&fixture.queue, false, false).await.unwrap();
    }
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn a_payload_that_is_not_json_has_the_content_type_of_its_row_or_none() {
    let fixture = Fixture::new(Server::V4, "classic").await;
    let destination = fixture.destination().await;
    for content_type in [None, Some("application/avro")] {
        let mut event = event("e-1", "\0\u{2}avro");
        event.headers.extend(content_type.map(|value| ("content-type".into(), value.into())));
        assert!(confirmed(&fixture.publish(&destination, event).await));

        let stored = fixture.side.get(&fixture.queue).await.unwrap().expect("the message is there");

        assert_eq!(stored.properties.unwrap().content_type.as_deref(), content_type);
    }
}
