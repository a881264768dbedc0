//! After a confirmed change of its key, a consumer still recognizes the events that it has applied.

use super::{confirm, empty_shop};
use crate::harness::child::drain;
use crate::harness::command::{run_command, set_up};
use crate::harness::{Child, Database, Deployment, WAIT_LIMIT};

const BY_ORDER: &str = "key = 'order:{order_id}'\ncompare = ['amount']";
const BY_EVENT: &str = "key = '{event_id}'";
const GUARDED: &str = "key = 'order:{order_id}'\ncompare = []\n\
                       guard = { rule = 'apply_if_newer', aggregate = '{user_id}', version = 'order_id' }";

/// Returns a stopped deployment whose consumer has applied `e-1` with the keys `before`, and may start with `after`.
async fn changed(database: Database, before: &str, after: &str) -> Deployment {
    let shop = empty_shop(database).await;
    let original = shop.read_config();
    shop.write_config(&original.replace(BY_ORDER, before));
    set_up(&shop.config);
    shop.insert_payment("e-1", 1, 7, 10).await;
    deliver(&shop);

    shop.write_config(&original.replace(BY_ORDER, after));
    set_up(&shop.config);
    confirm(&shop, "points");
    shop
}

fn deliver(shop: &Deployment) {
    run_command(&["run", "--until-idle", "--timeout", "2m"], &shop.config).assert_success();
}

async fn assert_points_without_failures(shop: &Deployment, points: i64, case: &str) {
    let failures =
        "SELECT (SELECT COUNT(*) FROM consign_dead_delivery) + (SELECT COUNT(*) FROM consign_conflict)";
    assert_eq!([shop.points(7).await, shop.number(failures).await], [points, 0], "{case}");
}

async fn a_waiting_duplicate_is_skipped_and_the_backlog_applied(
    database: Database,
    before: &str,
    after: &str,
) {
    let shop = changed(database, before, after).await;
    shop.run("UPDATE outbox_event SET status = 'NEW'").await;
    shop.insert_payment("e-2", 2, 7, 10).await;
    let relay = Child::start("relay", &shop.config, &[]);
    shop.until_sent(WAIT_LIMIT, 2).await;
    drain(relay).await;

    deliver(&shop);

    assert_points_without_failures(&shop, 20, after).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_waiting_duplicate_is_skipped_and_the_backlog_applied_on_sqlite() {
    let guarded = GUARDED.replace("order:", "paid:");
    for (before, after) in [(BY_EVENT, BY_ORDER), (BY_ORDER, BY_EVENT), (GUARDED, &guarded)] {
        a_waiting_duplicate_is_skipped_and_the_backlog_applied(Database::Sqlite, before, after).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_waiting_duplicate_is_skipped_and_the_backlog_applied_on_postgres() {
    a_waiting_duplicate_is_skipped_and_the_backlog_applied(Database::Postgres, BY_EVENT, BY_ORDER).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn another_event_of_an_earlier_key_is_a_duplicate_only_if_the_new_key_makes_it_one() {
    for (key, points) in [("paid:{order_id}", 10), ("order:{order_id}:{event_id}", 20)] {
        let shop = changed(Database::Sqlite, BY_ORDER, &BY_ORDER.replace("order:{order_id}", key)).await;
        shop.insert_payment("again", 1, 7, 10).await;

        deliver(&shop);

        assert_points_without_failures(&shop, points, key).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn another_event_with_an_applied_id_is_applied_under_the_new_key() {
    for before in [BY_EVENT, "key = '{event_id}'\ncompare = ['amount']"] {
        let shop = changed(Database::Sqlite, before, BY_ORDER).await;
        shop.run("DELETE FROM outbox_event").await;
        shop.insert_payment("e-1", 2, 7, 5).await;

        deliver(&shop);

        assert_points_without_failures(&shop, 15, before).await;
    }
}
