//! A leader freezes while it has locked rows that it has not published. Its successor keeps their order.

use consign_testkit::proxy::{Direction, Flow};

use crate::harness::command::set_up;
use crate::harness::events::numbers_table;
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT, proxied};
use crate::order_setup::{assert_published_in_order, write_config};

/// Together, these events do not fit into the buffers of a socket.
const LARGE_EVENTS: u32 = 12;
const PAYLOAD_BYTES: u32 = 900_000;

/// The test itself ends the leader's lease.
const RELAY: [(&str, &str); 2] =
    [("CONSIGN__RELAY__PARTITION_LEASE_SECONDS", "600"), ("CONSIGN__RELAY__BATCH_BYTES", "16000000")];

/// Freezes the leader while it reads the payloads. With `Flow::Swallow`, the server sends the rest and waits for the next
/// statement. With `Flow::Hold`, it cannot finish sending.
async fn assert_order_survives(database: Database, rest_of_result: Flow) {
    let deployment = Deployment::new(database, Broker::Embedded).await;
    write_config(&deployment, "exclusive");
    set_up(&deployment.config);
    let (proxy, url) = proxied(&deployment.store_url()).await;
    let behind_proxy = [RELAY.as_slice(), &[("CONSIGN__STORE__URL", url.as_str())]].concat();
    let leader = Child::start("relay", &deployment.config, &behind_proxy);
    deployment.insert_event("first", "Step", "{}").await;
    deployment.until_sent(WAIT_LIMIT, 1).await;

    proxy.set(Direction::ToClient, Flow::Slow(200_000));
    let insert = format!(
        "{} INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload)
         SELECT CONCAT('e-', n), 'a', 'Step', JSON_OBJECT('padding', REPEAT('x', {PAYLOAD_BYTES})) FROM numbers",
        numbers_table(LARGE_EVENTS)
    );
    deployment.run(&insert).await;
    let before = proxy.bytes(Direction::ToClient);
    let is_reading = async || proxy.bytes(Direction::ToClient) > before + 150_000;
    deployment.eventually(WAIT_LIMIT, "the leader reads the payloads", is_reading).await;
    leader.freeze();
    let unlocked = "SELECT event_id FROM outbox_event WHERE status = 'NEW' FOR UPDATE SKIP LOCKED";
    assert_eq!(deployment.lines(unlocked).await, [""; 0]);
    proxy.set(Direction::ToClient, rest_of_result);

    deployment
        .run("INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload) VALUES ('last', 'a', 'Step', '1')")
        .await;
    deployment.run("UPDATE consign_partition SET lease_until = {now}").await;
    let _successor = Child::start("relay", &deployment.config, &RELAY);

    deployment.until_sent(2 * WAIT_LIMIT, LARGE_EVENTS + 2).await;
    assert_published_in_order(&deployment).await;
}

macro_rules! on {
    ($module:ident, $database:ident, $needs:literal) => {
        mod $module {
            use super::{Database, Flow, assert_order_survives};

            #[tokio::test(flavor = "multi_thread")]
            #[ignore = $needs]
            async fn the_order_survives_a_freeze_between_two_statements() {
                assert_order_survives(Database::$database, Flow::Swallow).await;
            }

            #[tokio::test(flavor = "multi_thread")]
            #[ignore = $needs]
            async fn the_order_survives_a_freeze_within_a_large_result() {
                assert_order_survives(Database::$database, Flow::Hold).await;
            }
        }
    };
}

on!(mysql, MySql, "needs MySQL");
on!(mariadb, MariaDb, "needs MariaDB (--full)");
on!(postgres, Postgres, "needs PostgreSQL");
