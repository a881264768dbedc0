//! The relay crashes before it records the broker's confirm. Its retry has a new message id, so a consumer
//! that deduplicates by message id applies the event twice.

use std::time::Duration;

use consign::draw::SystemDraw;
use consign_core::time::Draw;

use crate::chain::{self, Consuming, Deaths, Relaying};
use crate::life::Life;
use crate::record::{Actor, What};
use crate::scenario::consumer::Consumer;
use crate::scenario::todo;
use crate::shop;

pub async fn naive(life: &Life) -> anyhow::Result<()> {
    if life.first() {
        todo::take_orders(life, 1..=3).await?;
    }
    let mailbox = life.mailbox().await?;
    for (order, body) in todo::pending(life).await? {
        mailbox.send(&format!("{:032x}", u128::from_le_bytes(SystemDraw.bits())), &body).await?;
        life.tell(Actor::Relay, What::Confirmed, order);
        if order == 2 {
            life.die(Actor::Relay);
        }
        todo::mark(life, Actor::Relay, order, "SENT").await?;
    }
    Consumer::open(life, Actor::Consumer).await?.consume_by_message_id().await
}

pub async fn consign(life: &Life) -> anyhow::Result<()> {
    let relay = Relaying {
        deaths: Deaths::after_confirms(2),
        lease: Duration::from_millis(1500),
        deadline: Duration::from_secs(1),
        ..Relaying::default()
    };
    if life.first() {
        shop::take_orders(life, 1..=3).await?;
        return chain::run(life, vec![relay], vec![]).await;
    }
    chain::run(life, vec![relay], vec![Consuming::default()]).await
}
