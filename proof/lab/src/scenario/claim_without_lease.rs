//! Two relays read and publish the same rows, because neither locks them.

use tokio::sync::Barrier;

use crate::chain::{self, Relaying};
use crate::life::Life;
use crate::record::{Actor, What};
use crate::scenario::todo;
use crate::shop;

pub async fn naive(life: &Life) -> anyhow::Result<()> {
    todo::take_orders(life, 1..=5).await?;
    // Both relays read before either publishes.
    let together = Barrier::new(2);
    tokio::try_join!(send(life, Actor::Relay, &together), send(life, Actor::OtherRelay, &together))?;
    Ok(())
}

async fn send(life: &Life, actor: Actor, together: &Barrier) -> anyhow::Result<()> {
    let rows = todo::pending(life).await?;
    life.tell(actor, What::Selected, None);
    together.wait().await;
    todo::send(life, actor, rows).await
}

pub async fn consign(life: &Life) -> anyhow::Result<()> {
    let relays = [Actor::Relay, Actor::OtherRelay].map(|actor| Relaying { actor, ..Relaying::default() });
    chain::run_beside(life, relays.into(), vec![], shop::take_orders(life, 1..=5)).await
}
