//! Typed handlers with state, and their follow-up events.

use consign::inbox::consumer;
use consign::outbox::{OutboxMapping, PostgresDatabase, PostgresOutbox, SqliteDatabase, SqliteOutbox};
use consign::service::Subscription;
use consign::testing::Scenario;
use consign::{Consign, HandlerError, NewEvent};
use sqlx::{Sqlite, Transaction};

use crate::service::files;

/// Not `Clone`, because a state does not have to be.
struct Shipping {
    outbox: SqliteOutbox,
    sold_out_order: i64,
}

async fn ship(
    tx: &mut Transaction<'_, Sqlite>,
    paid: &Paid,
    shipping: &Shipping,
) -> Result<(), HandlerError> {
    shipping.outbox.append(tx, NewEvent::json("OrderShipped", paid.order, paid)?).await?;
    if paid.order == shipping.sold_out_order {
        return Err(HandlerError::Refused("sold out".into()));
    }
    Ok(())
}

#[derive(serde::Serialize, serde::Deserialize)]
struct Paid {
    order: i64,
}

fn paid(order: i64) -> NewEvent {
    NewEvent::json("OrderPaid", order, &Paid { order }).unwrap()
}

#[tokio::test]
async fn duplicates_and_failed_runs_leave_no_follow_up_event() {
    let (_folder, pool) = files().await;
    let database = SqliteDatabase::beside(&pool).await.unwrap();
    let outbox = SqliteOutbox::new(database, OutboxMapping::default(), "shop");
    let shipping = Shipping { outbox, sold_out_order: 2 };
    let key = |paid: &Paid| paid.order.to_string();
    let service = Consign::new(&pool).create_tables();
    let service = service.consumer_with_state("shipping", "OrderPaid", key, shipping, ship);

    let report = Scenario::new(service).event(paid(1)).event(paid(2)).duplicates(2).run().await.unwrap();

    assert_eq!((report.applied, report.duplicates), (1, 2));
    assert_eq!(report.failures, [r#"event 1, consumer "shipping": sold out"#]);
    let payloads = sqlx::query_scalar::<_, String>("SELECT CAST(payload AS TEXT) FROM outbox_event");
    assert_eq!(payloads.fetch_all(&pool).await.unwrap(), [r#"{"order":1}"#]);
}

/// The closure needs no type annotations, because they are inferred from the consumer and the state.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_closure_with_custom_settings_appends_to_the_outbox_in_its_state() {
    let database = consign_testkit::postgres::TestDatabase::new().await;
    let pool = database.pool.clone();
    let outbox = PostgresOutbox::new(PostgresDatabase::beside(&pool), OutboxMapping::default(), "shop");
    let shipping = consumer::<consign::postgres::Transaction, Paid>("shipping")
        .key(|event| event.payload.order.to_string())
        .run_with_state(outbox, async |tx, paid, outbox| {
            outbox.append(tx, NewEvent::json("OrderShipped", paid.order, paid)?).await?;
            Ok(())
        });
    let service =
        Consign::new(&pool).create_tables().subscribe(Subscription::new("shop", "OrderPaid"), shipping);

    let report = Scenario::new(service).event(paid(1)).duplicates(1).run().await.unwrap();

    let types = sqlx::query_scalar::<_, String>("SELECT event_type FROM outbox_event");
    assert_eq!(types.fetch_all(&pool).await.unwrap(), ["OrderShipped"], "{report:?}");
}
