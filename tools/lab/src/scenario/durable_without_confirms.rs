//! The queue is durable and the messages are persistent, but the publisher does not wait for confirms. The
//! connection fails with messages in flight.

use std::time::Duration;

use crate::link::Link;
use crate::pipeline::{self, RelaySetup};
use crate::process::Process;
use crate::record::{Action, Actor};
use crate::scenario::naive_outbox;
use crate::shop;

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    if process.first() {
        naive_outbox::take_orders(process, 1..=5).await?;
    }
    let mut link = Link::open(process).await?;
    let queue = process.queue_through(link.port()).await?;
    for (order, body) in naive_outbox::pending(process).await? {
        if order == 3 {
            // Wait until the first two messages have arrived.
            while queue.left().await? < 2 {
                tokio::time::sleep(Duration::from_millis(15)).await;
            }
            link.drop_traffic().await?;
        }
        queue.send_blindly(&format!("message-{order}"), &body);
        process.record(Actor::Relay, Action::SentBlindly, order);
        naive_outbox::mark(process, Actor::Relay, order, "SENT").await?;
    }
    process.crash(Actor::Relay);
    Ok(())
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    lose_three_messages(process).await
}

/// Publishes two events, then drops the relay's traffic until the publishes of three more have failed.
pub async fn lose_three_messages(process: &Process) -> anyhow::Result<()> {
    let mut link = Link::open(process).await?;
    let relay = match link.port() {
        // Keep the default deadline on a server: a slow confirm would cause a retry and thus a duplicate.
        Some(port) => RelaySetup { proxy_port: Some(port), ..RelaySetup::default() },
        None => RelaySetup { deadline: Duration::from_millis(2500), ..RelaySetup::default() },
    };
    pipeline::run_with(process, vec![relay], vec![], async {
        shop::take_orders(process, 1..=2).await?;
        process.until("SELECT COUNT(*) = 2 FROM outbox_event WHERE status = 'SENT'").await?;
        link.drop_traffic().await?;
        shop::take_orders(process, 3..=5).await?;
        process
            .until("SELECT COUNT(*) > 2 FROM outbox_event WHERE last_error IS NOT NULL OR status = 'SENT'")
            .await?;
        link.restore().await
    })
    .await
}
