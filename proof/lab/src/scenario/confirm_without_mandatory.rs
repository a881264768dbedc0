//! The broker confirms a message that reached no queue, and the publisher checks only the confirm.

use crate::chain::{self, Relaying};
use crate::life::Life;
use crate::line::PATIENCE;
use crate::mailbox::Answer;
use crate::record::{Actor, What};
use crate::scenario::todo;
use crate::{shop, site};

pub async fn naive(life: &Life) -> anyhow::Result<()> {
    todo::take_orders(life, 1..=3).await?;
    let mailbox = life.mailbox().await?;
    for (order, body) in todo::pending(life).await? {
        // RabbitMQ confirms an unroutable message like any other. It returns the message only to a publisher
        // that set `mandatory` and listens for returns. The embedded equivalent is an INSERT of zero rows.
        match mailbox.publish(&format!("message-{order}"), &body, PATIENCE * 10).await? {
            Answer::Taken => life.tell(Actor::Relay, What::Confirmed, order),
            Answer::NoQueue => life.tell(Actor::Relay, What::ConfirmedUnroutable, order),
            Answer::None => anyhow::bail!("the broker did not reply to a publish"),
        }
        todo::mark(life, Actor::Relay, order, "SENT").await?;
    }
    bind(life, What::QueueBound).await
}

pub async fn consign(life: &Life) -> anyhow::Result<()> {
    let script = Box::pin(async {
        shop::take_orders(life, 1..=3).await?;
        life.until("SELECT COUNT(*) > 0 FROM outbox_event WHERE last_error IS NOT NULL").await?;
        bind(life, What::QueueBound).await
    });
    chain::run_beside(life, vec![Relaying::default()], vec![], script).await
}

/// Binds the queue or creates the topic, and records that as `action`.
pub async fn bind(life: &Life, action: What) -> anyhow::Result<()> {
    site::bind(&life.place).await?;
    life.tell(Actor::Operator, action, None);
    Ok(())
}
