//! Two relays read and publish the same rows, because neither locks them.

use tokio::sync::Barrier;

use crate::pipeline::{self, RelaySetup};
use crate::process::Process;
use crate::record::{Action, Actor};
use crate::scenario::naive_outbox;
use crate::shop;

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    naive_outbox::take_orders(process, 1..=5).await?;
    // Both relays read before either publishes.
    let together = Barrier::new(2);
    tokio::try_join!(send(process, Actor::Relay, &together), send(process, Actor::OtherRelay, &together))?;
    Ok(())
}

async fn send(process: &Process, actor: Actor, together: &Barrier) -> anyhow::Result<()> {
    let rows = naive_outbox::pending(process).await?;
    process.record(actor, Action::Selected, None);
    together.wait().await;
    naive_outbox::send(process, actor, rows).await
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    let relays = [Actor::Relay, Actor::OtherRelay].map(|actor| RelaySetup { actor, ..RelaySetup::default() });
    pipeline::run_with(process, relays.into(), vec![], shop::take_orders(process, 1..=5)).await
}
