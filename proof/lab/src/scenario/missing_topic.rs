//! The publisher sends to a topic that does not exist yet, and only logs the error.

use crate::chain::{self, Relaying};
use crate::life::Life;
use crate::line::PATIENCE;
use crate::mailbox::Answer;
use crate::record::{Actor, What};
use crate::scenario::confirm_without_mandatory::bind;
use crate::scenario::todo;
use crate::shop;

pub async fn naive(life: &Life) -> anyhow::Result<()> {
    todo::take_orders(life, 1..=3).await?;
    let mailbox = life.mailbox().await?;
    for (order, body) in todo::pending(life).await? {
        match mailbox.publish(&format!("message-{order}"), &body, PATIENCE * 10).await? {
            Answer::NoQueue => life.tell(Actor::Relay, What::TopicMissing, order),
            other => anyhow::bail!("expected a missing-topic error, but the reply was {other:?}"),
        }
        // The flaw: any send that returns counts as a success.
        todo::mark(life, Actor::Relay, order, "SENT").await?;
    }
    bind(life, What::TopicMade).await
}

pub async fn consign(life: &Life) -> anyhow::Result<()> {
    let script = Box::pin(async {
        shop::take_orders(life, 1..=3).await?;
        life.until("SELECT COUNT(*) = 3 FROM outbox_event WHERE last_error IS NOT NULL").await?;
        bind(life, What::TopicMade).await
    });
    chain::run_beside(life, vec![Relaying::default()], vec![], script).await
}
