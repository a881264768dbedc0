//! A handler outlasts its message's invisible time, so a second consumer receives the same message.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;

use crate::chain::{self, Consuming};
use crate::life::Life;
use crate::place::INVISIBLE;
use crate::record::{Actor, What};
use crate::scenario::backlog;
use crate::scenario::consumer::Consumer;

pub async fn naive(life: &Life) -> anyhow::Result<()> {
    backlog::fill(life, [1]).await?;
    let slow = Consumer::open(life, Actor::Consumer).await?;
    let other = Consumer::open(life, Actor::OtherConsumer).await?;
    let (letter, paid) = slow.next().await?.context("the message was not delivered")?;
    life.tell(Actor::Consumer, What::StillAtWork, 1);
    let (again, _) = other.next().await?.context("the message was not redelivered")?;
    other.award(paid).await?;
    other.ack(again, paid).await?;
    slow.award(paid).await?;
    slow.ack(letter, paid).await
}

pub async fn consign(life: &Life) -> anyhow::Result<()> {
    /// Longer than the invisible time, but within the time limit of a transaction.
    const WORK: Duration = Duration::from_secs(INVISIBLE.as_secs() + 1);
    backlog::fill(life, [1]).await?;
    let consumer = |actor| {
        let life = life.clone();
        Consuming {
            actor,
            inside: Arc::new(move |paid| {
                let life = life.clone();
                Box::pin(async move {
                    tokio::time::sleep(WORK).await;
                    life.tell(actor, What::StillAtWork, paid.order_id);
                })
            }),
            ..Consuming::default()
        }
    };
    chain::run(life, vec![], vec![consumer(Actor::Consumer), consumer(Actor::OtherConsumer)]).await
}
