//! One failing master of two. The key "0" belongs to the healthy master, and "4" to the failing one.

use std::time::Duration;

use consign_broker::rocketmq::destination::classic::{KeyMoves, KeyPlacement};
use consign_core::event::Event;
use consign_core::outcome::{Outcome, Part, UnknownReason};

use super::peer::{Broker, NameServer, QUEUES};
use super::{Publisher, keyed, kinds};
use crate::events::within;

const OK: Option<i32> = Some(0);
const SLAVE_NOT_AVAILABLE: Option<i32> = Some(11);
const SERVICE_NOT_AVAILABLE: Option<i32> = Some(14);
const SILENCE: Option<i32> = None;
/// Shorter than the silence after which a connection is replaced.
const DEADLINE: Duration = Duration::from_secs(24);

struct Masters {
    _name_server: NameServer,
    healthy: Broker,
    failing: Broker,
    publisher: Publisher,
}

fn moving(moves: KeyMoves) -> KeyPlacement {
    KeyPlacement { moves, ..KeyPlacement::default() }
}

impl Masters {
    async fn start(placement: KeyPlacement) -> Self {
        let name_server = NameServer::start().await;
        let healthy = Broker::start().await;
        let failing = Broker::start().await;
        name_server.set_route("orders", &[("a", &healthy.address), ("b", &failing.address)]);
        let publisher = Publisher::start(&name_server.address, "orders", |it| it.placement = placement).await;
        Self { _name_server: name_server, healthy, failing, publisher }
    }

    /// Publishes while the masters give these answers. Returns the outcomes, and how many messages each master got.
    async fn publish(&mut self, answers: [Option<i32>; 2], events: Vec<Event>) -> (Vec<Outcome>, [usize; 2]) {
        let publish = self.publisher.publish_within(DEADLINE, events);
        let ((outcomes, at_failing), at_healthy) =
            self.healthy.serve(answers[0], self.failing.serve(answers[1], publish)).await;
        (outcomes, [at_healthy, at_failing])
    }
}

/// Such an outcome opens no circuit and uses no attempt.
fn concerns_only_its_master(outcome: &Outcome) -> bool {
    matches!(
        outcome,
        Outcome::PartRefused { part: Part::Partition, cause } | Outcome::Unknown(UnknownReason::PartitionFailed(cause))
            if cause.starts_with("broker b")
    )
}

#[tokio::test]
async fn a_key_with_an_order_or_with_listed_brokers_waits_for_its_master() {
    let fixed = [("orders".to_owned(), ["a", "b"].map(|name| (name.to_owned(), QUEUES)).into())].into();
    let listed = KeyPlacement { moves: KeyMoves::OnFailure, fixed };
    for placement in [moving(KeyMoves::WithRoute), moving(KeyMoves::Never), listed] {
        for answer in [SLAVE_NOT_AVAILABLE, SERVICE_NOT_AVAILABLE] {
            let mut masters = Masters::start(placement.clone()).await;

            let (outcomes, received) =
                masters.publish([OK, answer], vec![keyed("4", "waits"), keyed("0", "other")]).await;

            assert!(concerns_only_its_master(&outcomes[0]), "{outcomes:?}");
            assert_eq!((kinds(&outcomes)[1].as_str(), received), ("Confirmed", [1, 1]));
        }
    }
}

/// apache/rocketmq#2442, #2456.
#[tokio::test]
async fn a_key_without_an_order_tries_another_master() {
    for answer in [SLAVE_NOT_AVAILABLE, SERVICE_NOT_AVAILABLE, SILENCE] {
        let mut masters = Masters::start(moving(KeyMoves::OnFailure)).await;

        let (outcomes, received) = masters.publish([OK, answer], vec![keyed("4", "moves")]).await;

        assert_eq!((kinds(&outcomes)[0].as_str(), received), ("Confirmed", [1, 1]), "{answer:?}");
    }
}

#[tokio::test]
async fn a_key_without_an_order_leaves_a_stopped_master_that_is_still_in_the_route() {
    let mut masters = Masters::start(moving(KeyMoves::OnFailure)).await;
    masters.publish([OK, OK], vec![keyed("4", "connects")]).await;
    masters.failing = Broker::start().await;

    let (outcomes, received) = masters.publish([OK, OK], vec![keyed("4", "moves")]).await;

    assert_eq!((kinds(&outcomes)[0].as_str(), received), ("Confirmed", [1, 0]));
}

#[tokio::test]
async fn events_without_a_key_try_another_master_in_ordered_mode() {
    let mut masters = Masters::start(moving(KeyMoves::Never)).await;
    let mut event = keyed("", "any");
    event.aggregate.id = None;

    let (outcomes, received) = masters.publish([OK, SERVICE_NOT_AVAILABLE], vec![event; 8]).await;

    assert_eq!(kinds(&outcomes), ["Confirmed"; 8]);
    assert_eq!(received, [8, 4]);
}

#[tokio::test]
async fn an_event_that_one_master_has_stored_is_not_reported_as_refused() {
    let mut masters = Masters::start(moving(KeyMoves::OnFailure)).await;

    let (outcomes, received) =
        masters.publish([SERVICE_NOT_AVAILABLE, SLAVE_NOT_AVAILABLE], vec![keyed("4", "stored")]).await;

    assert_eq!((kinds(&outcomes)[0].as_str(), received), ("Unknown", [1, 1]));
}

#[tokio::test]
async fn a_master_without_its_slave_gets_single_probes_until_it_confirms_one() {
    let mut masters = Masters::start(moving(KeyMoves::WithRoute)).await;
    let events = ["1", "2", "3"].map(|id| keyed("4", id));
    masters.publish([OK, SLAVE_NOT_AVAILABLE], events.to_vec()).await;

    for (answer, kind) in [(SLAVE_NOT_AVAILABLE, "Unknown"), (OK, "Confirmed")] {
        let probe = async {
            loop {
                let (outcomes, received) = masters.publish([OK, answer], events.to_vec()).await;
                if received != [0, 0] {
                    return outcomes;
                }
                assert!(outcomes.iter().all(concerns_only_its_master), "{outcomes:?}");
            }
        };
        assert_eq!(kinds(&within("a probe", Box::pin(probe)).await), [kind, "PartRefused", "PartRefused"]);
    }

    let (rest, _) = masters.publish([OK, OK], events[1..].to_vec()).await;
    assert_eq!(kinds(&rest), ["Confirmed"; 2]);
}
