//! The queue is durable and the messages persistent, but nobody waits for the broker's confirms; the connection dies
//! with messages in flight.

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
            // What was sent before has arrived.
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

/// Two events go through, then the line loses whatever the relay sends, until an attempt has come to its end.
pub async fn lose_three_messages(life: &Life) -> anyhow::Result<()> {
    let mut line = Line::open(life).await?;
    let relay = match line.port() {
        // A server that is slow has its usual time: what it stores and confirms too late is sent again, and there twice.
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
