//! Two outboxes have events with the same id, and a consumer's record has only that id.

use super::{EVERY_SECOND, until};
use crate::harness::command::set_up;
use crate::harness::{Broker, Child, Deployment, WAIT_LIMIT};
use crate::operations::reconcile::reconcile;

const BY_ORDER: &str = "key = 'order:{id}'\nbind.id = { pointer = '/orderId', type = 'integer' }";
const INDEX: &str = "CREATE INDEX by_event ON consumed_operation (event_id, consumer_name)";

/// Returns the outboxes `north` and `south`, whose events go to an external consumer with these keys.
fn tenants(keys: &str) -> Deployment {
    let shop = Deployment::on_sqlite(Broker::Embedded);
    shop.write_config(&format!(
        "store.url = '{}'\nrelay.mode = 'competing'\nroute = [{{ event_type = '*', destination = 'main' }}]\n\
         outbox = [{{ name = 'north', table = 'north' }}, {{ name = 'south', table = 'south' }}]\n{EVERY_SECOND}\n\
         [destination.main]\ntype = 'embedded'\npath = 'queue.db'\nqueue = [{{ name = 'all', bindings = ['*'] }}]\n\
         [[consumer]]\nname = 'billing'\nsource = 'main'\nqueue = 'all'\nexternal = true\n{keys}\n",
        shop.store_url()
    ));
    set_up(&shop.config);
    shop
}

async fn insert(shop: &Deployment, outbox: &str, id: &str, order: u32, status: &str) {
    shop.run(&format!(
        "INSERT INTO {outbox} (event_id, event_type, payload, status) \
         VALUES ('{id}', 'Sold', '{{\"orderId\": {order}}}', '{status}')"
    ))
    .await;
}

async fn mark(shop: &Deployment, key: &str, id: &str) {
    let row = format!("(consumer_name, business_key, event_id) VALUES ('billing', '{key}', '{id}')");
    shop.run(&format!("INSERT INTO consumed_operation {row}")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_marker_does_not_verify_the_events_of_two_outboxes() {
    let shop = tenants("");
    mark(&shop, "8", "8").await;
    let _relay = Child::start("relay", &shop.config, &[]);
    until(&shop, |line| line["checked_at"].is_string()).await;
    insert(&shop, "north", "8", 1, "NEW").await;
    until(&shop, |line| line["matched"] == 1).await;

    insert(&shop, "south", "8", 2, "NEW").await;

    shop.until(WAIT_LIMIT, "SELECT COUNT(*) FROM south WHERE status = 'SENT'", 1).await;
    shop.embedded_queue().run("DELETE FROM consign_queue_message").await;
    let line = until(&shop, |line| line["matched"] == 2 || line["unmatched"] != 0).await;
    assert_ne!(line["matched"], 2, "{line}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_full_check_accepts_a_shared_id_only_with_a_key_or_a_marker_for_each_event() {
    // The consumer's keys, the order of the second event, the keys of the markers, and the events that are in doubt.
    for (keys, order, markers, missing, unmatched) in [
        ("", 2, &["8"][..], 0, 2),
        ("", 2, &["north:8"], 0, 2),
        ("", 2, &["north:8", "south:8"], 0, 0),
        (BY_ORDER, 1, &["order:1"], 0, 0),
        (BY_ORDER, 2, &["order:1"], 1, 0),
    ] {
        let shop = tenants(keys);
        insert(&shop, "north", "8", 1, "SENT").await;
        insert(&shop, "south", "8", order, "SENT").await;
        for key in markers {
            mark(&shop, key, "8").await;
        }

        for setup in ["SELECT 1", INDEX] {
            shop.run(setup).await;
            let report = reconcile(&shop, "--grace 0s", 3 * missing);
            let check = &report["checks"][0];
            assert_eq!(
                [&check["missing"], &check["unmatched"]],
                [missing, unmatched],
                "{markers:?}: {report}"
            );
        }
    }
}
