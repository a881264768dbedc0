//! A hand-written outbox: a table of messages that is written with the orders and polled by a loop.

use crate::process::{Paid, Process, insert_order};
use crate::record::{Action, Actor};

/// Commits each order together with its message.
pub async fn take_orders(process: &Process, orders: impl IntoIterator<Item = i64>) -> anyhow::Result<()> {
    for order in orders {
        let paid = Paid::order(order);
        let mut tx = process.database.begin().await?;
        insert_order(&mut tx, paid).await?;
        let sql = "INSERT INTO message_to_send (id, body, status) VALUES (?, ?, 'NEW')";
        tx.execute(sql, &[order.into(), paid.body().as_str().into()]).await?;
        tx.commit().await?;
        process.record(Actor::Shop, Action::EventCommitted, order);
    }
    Ok(())
}

/// Returns the id and body of every NEW message.
pub async fn pending(process: &Process) -> anyhow::Result<Vec<(i64, String)>> {
    process.database.rows("SELECT id, body FROM message_to_send WHERE status = 'NEW' ORDER BY id").await
}

/// Sets a row's status unconditionally.
pub async fn mark(process: &Process, actor: Actor, order: i64, status: &str) -> anyhow::Result<()> {
    let sql = "UPDATE message_to_send SET status = ? WHERE id = ?";
    process.database.execute(sql, &[status.into(), order.into()]).await?;
    process.record(actor, if status == "SENT" { Action::MarkedSent } else { Action::MarkedNew }, order);
    Ok(())
}

/// Publishes each message and marks its row SENT.
pub async fn send(process: &Process, actor: Actor, rows: Vec<(i64, String)>) -> anyhow::Result<()> {
    let queue = process.queue().await?;
    for (order, body) in rows {
        queue.send(&format!("message-{order}"), &body).await?;
        process.record(actor, Action::Confirmed, order);
        mark(process, actor, order, "SENT").await?;
    }
    Ok(())
}
