//! The order service with consign, which commits each order and its event in one transaction.

use consign::outbox::{NewEvent, OutboxMapping};
use consign_store::{mysql, sqlite};

use super::database::{Database, Transaction};
use super::life::{Life, Paid, insert_order};
use super::record::{Actor, What};

pub async fn take_orders(life: &Life, orders: impl IntoIterator<Item = i64>) -> anyhow::Result<()> {
    for order in orders {
        let tx = open_order(life, Paid::order(order)).await?;
        tx.commit().await?;
        life.tell(Actor::Shop, What::EventCommitted, order);
    }
    Ok(())
}

/// Inserts an order and its event, and leaves the transaction open.
pub async fn open_order(life: &Life, paid: Paid) -> anyhow::Result<Transaction> {
    let mut tx = life.database.begin().await?;
    insert_order(&mut tx, paid).await?;
    append_event(life, &mut tx, NewEvent::new("OrderPaid", paid.order_id, paid.body())).await?;
    Ok(tx)
}

pub async fn append_event(life: &Life, tx: &mut Transaction, event: NewEvent) -> anyhow::Result<()> {
    match (&life.database, tx) {
        (Database::Sqlite(store, _), Transaction::Sqlite(tx)) => {
            let outbox = sqlite::Outbox::new(store.clone(), OutboxMapping::default(), "shop");
            outbox.append(tx, event).await?;
        }
        (Database::MySql(store), Transaction::MySql(tx)) => {
            let outbox = mysql::Outbox::new(store.clone(), OutboxMapping::default(), "shop");
            outbox.append(tx, event).await?;
        }
        (Database::Sqlite(..), Transaction::MySql(_)) | (Database::MySql(_), Transaction::Sqlite(_)) => {
            unreachable!("the transaction belongs to another kind of database")
        }
    }
    Ok(())
}
