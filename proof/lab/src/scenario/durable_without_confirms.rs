//! The queue is durable and the messages are persistent, but the publisher does not wait for confirms. The
//! connection fails with messages in flight.

use std::time::Duration;

use crate::chain::{self, Relaying};
use crate::life::Life;
use crate::line::Line;
use crate::record::{Actor, What};
use crate::scenario::todo;
use crate::shop;

pub async fn naive(life: &Life) -> anyhow::Result<()> {
    if life.first() {
        todo::take_orders(life, 1..=5).await?;
    }
    let mut line = Line::open(life).await?;
    let mailbox = life.mailbox_through(line.port()).await?;
    for (order, body) in todo::pending(life).await? {
        if order == 3 {
            // Wait until the first two messages have arrived.
            while mailbox.left().await? < 2 {
                tokio::time::sleep(Duration::from_millis(15)).await;
            }
            line.lose().await?;
        }
        mailbox.send_blindly(&format!("message-{order}"), &body);
        life.tell(Actor::Relay, What::SentBlindly, order);
        todo::mark(life, Actor::Relay, order, "SENT").await?;
    }
    life.die(Actor::Relay);
    Ok(())
}

pub async fn consign(life: &Life) -> anyhow::Result<()> {
    lose_three_messages(life).await
}

/// Publishes two events, then drops the relay's traffic until the publishes of three more have failed.
pub async fn lose_three_messages(life: &Life) -> anyhow::Result<()> {
    let mut line = Line::open(life).await?;
    let relay = match line.port() {
        // Keep the default deadline on a server: a slow confirm would cause a retry and thus a duplicate.
        Some(port) => Relaying { through: Some(port), ..Relaying::default() },
        None => Relaying { deadline: Duration::from_millis(2500), ..Relaying::default() },
    };
    chain::run_beside(life, vec![relay], vec![], async {
        shop::take_orders(life, 1..=2).await?;
        life.until("SELECT COUNT(*) = 2 FROM outbox_event WHERE status = 'SENT'").await?;
        line.lose().await?;
        shop::take_orders(life, 3..=5).await?;
        life.until("SELECT COUNT(*) > 2 FROM outbox_event WHERE last_error IS NOT NULL OR status = 'SENT'")
            .await?;
        line.restore().await
    })
    .await
}
