//! The order service with consign, which commits each order and its event in one transaction.

use consign::outbox::{NewEvent, OutboxMapping};
use consign_store::Outbox;

use super::database::{Database, Transaction};
use super::process::{Paid, Process, insert_order};
use super::record::{Action, Actor};

pub async fn take_orders(process: &Process, orders: impl IntoIterator<Item = i64>) -> anyhow::Result<()> {
    for order in orders {
        let tx = open_order(process, Paid::order(order)).await?;
        tx.commit().await?;
        process.record(Actor::Shop, Action::EventCommitted, order);
    }
    Ok(())
}

/// Inserts an order and its event, and leaves the transaction open.
pub async fn open_order(process: &Process, paid: Paid) -> anyhow::Result<Transaction> {
    let mut tx = process.database.begin().await?;
    insert_order(&mut tx, paid).await?;
    append_event(process, &mut tx, NewEvent::new("OrderPaid", paid.order_id, paid.body())).await?;
    Ok(tx)
}

pub async fn append_event(process: &Process, tx: &mut Transaction, event: NewEvent) -> anyhow::Result<()> {
    let mapping = OutboxMapping::default();
    match (process.database.clone(), tx) {
        (Database::Sqlite(store, _), Transaction::Sqlite(tx)) => {
            Outbox::new(store, mapping, "shop").append(tx, event).await?
        }
        (Database::MySql(store), Transaction::MySql(tx)) => {
            Outbox::new(store, mapping, "shop").append(tx, event).await?
        }
        (Database::Postgres(store), Transaction::Postgres(tx)) => {
            Outbox::new(store, mapping, "shop").append(tx, event).await?
        }
        _ => unreachable!("the transaction belongs to another kind of database"),
    };
    Ok(())
}
