//! The Rust of the manual that no example contains. It needs servers, so it is only compiled.

#![expect(dead_code, reason = "the compiler is the check")]

use std::error::Error;

use consign::outbox::Identifier;
use consign::transaction::{MySqlMarkers, RocketMqHalves, TransactionMessage, TransactionProducer};
use futures_util::FutureExt;
use sqlx::{MySqlPool, PgPool, Postgres, Transaction};

#[derive(serde::Serialize)]
struct OrderPaid {
    order: i64,
}

#[rustfmt::skip]
async fn produce_without_a_relay(
    pool: PgPool,
    mut tx: Transaction<'_, Postgres>,
    paid: OrderPaid,
) -> Result<(), Box<dyn Error>> {
    use consign::outbox::{NewEvent, OutboxMapping, PostgresDatabase, PostgresOutbox};

    let outbox = PostgresOutbox::new(PostgresDatabase::beside(&pool), OutboxMapping::default(), "shop");
    let mut event = NewEvent::json("OrderPaid", paid.order, &paid)?;
    event.aggregate.kind = Some("order".into());
    outbox.append(&mut tx, event).await?;

    let _in_own_schema = OutboxMapping::new(Identifier::table("consign.outbox_event")?);
    Ok(())
}

#[rustfmt::skip]
async fn send_a_transactional_message(
    producer: TransactionProducer<MySqlMarkers, RocketMqHalves>,
    pool: MySqlPool,
) -> Result<consign::transaction::CommitSent, Box<dyn Error>> {
    let message = TransactionMessage::new("payments", "OrderPaid", r#"{"orderId":42,"userId":7,"amount":100}"#)
        .with_business_key("order:42:paid");
    let (_, sent) = producer.run(message, &pool, |tx| async move {
        sqlx::query("UPDATE purchase_order SET status = 'PAID' WHERE id = ?").bind(42).execute(&mut **tx).await
    }.boxed()).await?;
    Ok(sent)
}
