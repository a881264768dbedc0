//! A hand-written outbox: a table of messages that is written with the orders and polled by a loop.

use crate::life::{Life, Paid, insert_order};
use crate::record::{Actor, What};

/// Commits each order together with its message.
pub async fn take_orders(life: &Life, orders: impl IntoIterator<Item = i64>) -> anyhow::Result<()> {
    for order in orders {
        let paid = Paid::order(order);
        let mut tx = life.database.begin().await?;
        insert_order(&mut tx, paid).await?;
        let sql = "INSERT INTO message_to_send (id, body, status) VALUES (?, ?, 'NEW')";
        tx.execute(sql, &[order.into(), paid.body().as_str().into()]).await?;
        tx.commit().await?;
        life.tell(Actor::Shop, What::EventCommitted, order);
    }
    Ok(())
}

/// Returns the id and body of every NEW message.
pub async fn pending(life: &Life) -> anyhow::Result<Vec<(i64, String)>> {
    life.database.rows("SELECT id, body FROM message_to_send WHERE status = 'NEW' ORDER BY id").await
}

/// Sets a row's status unconditionally.
pub async fn mark(life: &Life, actor: Actor, order: i64, status: &str) -> anyhow::Result<()> {
    let sql = "UPDATE message_to_send SET status = ? WHERE id = ?";
    life.database.execute(sql, &[status.into(), order.into()]).await?;
    life.tell(actor, if status == "SENT" { What::MarkedSent } else { What::MarkedNew }, order);
    Ok(())
}

/// Publishes each message and marks its row SENT.
pub async fn send(life: &Life, actor: Actor, rows: Vec<(i64, String)>) -> anyhow::Result<()> {
    let mailbox = life.mailbox().await?;
    for (order, body) in rows {
        mailbox.send(&format!("message-{order}"), &body).await?;
        life.tell(actor, What::Confirmed, order);
        mark(life, actor, order, "SENT").await?;
    }
    Ok(())
}
