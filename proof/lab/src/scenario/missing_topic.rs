//! Messages are sent to a topic that nobody has made yet. The error is in the answer, which is logged and forgotten.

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
        match mailbox.publish(&format!("message-{order}"), &body, PATIENCE * 10).await? {
            Answer::NoQueue => life.tell(Actor::Relay, What::TopicMissing, order),
            other => anyhow::bail!("a topic that does not exist answered {other:?}"),
        }
        // The send has returned, and that is taken for its success.
        todo::mark(life, Actor::Relay, order, "SENT").await?;
    }
    make_topic(life).await
}

pub async fn consign(life: &Life) -> anyhow::Result<()> {
    chain::run_beside(life, vec![Relaying::default()], vec![], async {
        shop::take_orders(life, 1..=3).await?;
        life.until("SELECT COUNT(*) = 3 FROM outbox_event WHERE last_error IS NOT NULL").await?;
        make_topic(life).await
    })
    .await
}

async fn make_topic(life: &Life) -> anyhow::Result<()> {
    site::bind(&life.place).await?;
    life.tell(Actor::Operator, What::TopicMade, None);
    Ok(())
}
