//! Failures that a fake broker causes at an exact point. The keys "0" and "8" share the first queue of the first broker,
//! and "4" belongs to the second broker, if there is one.

use std::time::Duration;

use consign_broker::rocketmq::destination::classic::{ClassicConnector, KeyMoves};
use consign_broker::rocketmq::{Admin, AdminOptions, Credentials, MessageType};
use consign_core::event::Event;
use consign_core::outcome::Outcome;
use consign_testkit::servers::proxied;

use super::peer::{Broker, NameServer};
use super::{Publisher, keyed, kinds};
use crate::events::eventually;

async fn one_broker(change: impl FnOnce(&mut ClassicConnector)) -> (NameServer, Broker, Publisher) {
    let name_server = NameServer::start().await;
    let broker = Broker::start().await;
    name_server.set_route("orders", &[("a", &broker.address)]);
    let publisher = Publisher::start(&name_server.address, "orders", change).await;
    (name_server, broker, publisher)
}

fn is_refused_with(outcomes: &[Outcome], text: &str) -> bool {
    matches!(outcomes, [Outcome::Refused { reason, .. } | Outcome::PartRefused { cause: reason, .. }] if reason.contains(text))
}

#[tokio::test]
async fn an_illegal_message_does_not_fail_its_batch() {
    let (_name_server, mut broker, publisher) = one_broker(|_| {}).await;
    let script = async {
        for (bodies, code) in [("first bad last", 13), ("first", 0), ("bad", 13), ("last", 0)] {
            broker.expect(bodies).await.answer(code);
        }
    };

    let events = ["first", "bad", "last"].map(|id| keyed("0", id));
    let (outcomes, ()) = tokio::join!(publisher.publish(events.into()), script);

    assert_eq!(kinds(&outcomes), ["Confirmed", "Rejected", "Confirmed"]);
}

#[tokio::test]
async fn a_message_that_causes_an_unknown_error_holds_back_only_its_key() {
    let (_name_server, mut broker, publisher) = one_broker(|_| {}).await;
    let script = async {
        for (bodies, code) in [("bad next other", 1), ("bad", 1), ("other", 0)] {
            broker.expect(bodies).await.answer(code);
        }
    };

    let events = vec![keyed("0", "bad"), keyed("0", "next"), keyed("8", "other")];
    let (outcomes, ()) = tokio::join!(publisher.publish(events), script);

    assert_eq!(kinds(&outcomes), ["Unknown", "Unknown", "Confirmed"]);
}

#[tokio::test]
async fn a_waiting_event_does_not_overtake_a_failed_one() {
    for (code, kind) in [(2, "PartRefused"), (10, "Unknown"), (17, "Unroutable")] {
        let (_name_server, mut broker, publisher) = one_broker(|_| {}).await;
        let later = async {
            let in_flight = broker.expect("first").await;
            // The later events reach the dispatcher first, because `join!` starts with them and the runtime has one thread.
            let script = async {
                in_flight.answer(code);
                broker.expect("other").await.answer(0);
            };
            tokio::join!(publisher.publish(vec![keyed("0", "second"), keyed("8", "other")]), script).0
        };

        let (first, later) = tokio::join!(publisher.publish(vec![keyed("0", "first")]), later);

        assert_eq!(kinds(&[first, later].concat()), [kind, "PartRefused", "Confirmed"]);
    }
}

/// The silence ends just after the deadline of the first event, and before that of the second.
#[tokio::test]
async fn a_waiting_event_does_not_overtake_one_that_timed_out() {
    let (_name_server, _broker, publisher) = one_broker(|_| {}).await;
    let first = publisher.publish_within(Duration::from_secs(1), vec![keyed("0", "first")]);
    // It is too large to share a request.
    let second = Event { payload: Some(vec![b'x'; 512 * 1024].into()), ..keyed("0", "second") };

    let (_, later) = tokio::join!(first, publisher.publish(vec![second]));

    assert_eq!(kinds(&later), ["PartRefused"]);
}

#[tokio::test]
async fn in_ordered_mode_a_key_waits_for_its_broker_while_the_others_continue() {
    let name_server = NameServer::start().await;
    let mut a = Broker::start().await;
    let mut b = Broker::start().await;
    let (proxy, _) = proxied(&b.address).await;
    proxy.refuse();
    name_server.set_route("orders", &[("a", &a.address), ("b", &proxy.address().to_string())]);
    let publisher =
        Publisher::start(&name_server.address, "orders", |it| it.placement.moves = KeyMoves::Never).await;
    let publish_waiting = || publisher.publish(vec![keyed("4", "waits")]);
    assert_eq!(kinds(&publish_waiting().await), ["PartRefused"]);

    name_server.set_route("orders", &[("a", &a.address)]);
    eventually("the new route", || async { is_refused_with(&publish_waiting().await, "no writable master") })
        .await;
    let (other, ()) = tokio::join!(publisher.publish(vec![keyed("0", "other")]), async {
        a.expect("other").await.answer(0);
    });
    assert_eq!(kinds(&other), ["Confirmed"]);

    name_server.set_route("orders", &[("a", &a.address), ("b", &b.address)]);
    let confirmed = eventually("the confirm", || async { kinds(&publish_waiting().await) == ["Confirmed"] });
    tokio::join!(confirmed, async { b.expect("waits").await.answer(0) });
}

#[tokio::test]
async fn a_cluster_without_brokers_is_an_outage_and_not_a_missing_topic() {
    let name_server = NameServer::start().await;
    let publisher = Publisher::start(&name_server.address, "orders", |_| {}).await;

    let outcomes = publisher.publish(vec![keyed("0", "waits")]).await;

    assert!(is_refused_with(&outcomes, "lists no master broker"), "{outcomes:?}");
}

#[tokio::test]
async fn a_delay_is_not_sent_to_a_broker_without_a_timer() {
    let delay = MessageType::Delay(Duration::from_mins(1));
    let (_name_server, _broker, publisher) = one_broker(|it| it.options.message_type = delay).await;

    let outcomes = publisher.publish(vec![keyed("0", "later")]).await;

    assert!(is_refused_with(&outcomes, "cannot delay messages"), "{outcomes:?}");
}

#[tokio::test]
async fn a_send_is_signed_and_names_no_template_for_a_new_topic() {
    let credentials = Some(Credentials { access_key: "app".into(), secret_key: "s3cr3t".into() });
    let (_name_server, mut broker, publisher) =
        one_broker(|it| it.admin = Admin::new(AdminOptions { credentials, ..it.admin.options().clone() }))
            .await;
    let script = async {
        let request = broker.expect("event").await;
        assert_eq!((request.field("AccessKey"), request.field("c")), ("app", "orders"));
        assert_ne!(request.field("Signature"), "");
        request.answer(17);
    };

    let (outcomes, ()) = tokio::join!(publisher.publish(vec![keyed("0", "event")]), script);

    assert_eq!(kinds(&outcomes), ["Unroutable"]);
}
