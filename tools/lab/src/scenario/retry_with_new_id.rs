//! The relay crashes before it records the broker's confirm. Its retry has a new message id, so a consumer
//! that deduplicates by message id applies the event twice.

use std::time::Duration;

use consign::draw::SystemDraw;
use consign_core::time::RandomSource;

use crate::pipeline::{self, ConsumerSetup, Crashes, RelaySetup};
use crate::process::Process;
use crate::record::{Action, Actor};
use crate::scenario::consumer::Consumer;
use crate::scenario::naive_outbox;
use crate::shop;

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    if process.first() {
        naive_outbox::take_orders(process, 1..=3).await?;
    }
    let queue = process.queue().await?;
    for (order, body) in naive_outbox::pending(process).await? {
        queue.send(&format!("{:032x}", u128::from_le_bytes(SystemDraw.bits())), &body).await?;
        process.record(Actor::Relay, Action::Confirmed, order);
        if order == 2 {
            process.crash(Actor::Relay);
        }
        naive_outbox::mark(process, Actor::Relay, order, "SENT").await?;
    }
    Consumer::open(process, Actor::Consumer).await?.consume_by_message_id().await
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    let relay = RelaySetup {
        crashes: Crashes::after_confirms(2),
        lease: Duration::from_millis(1500),
        deadline: Duration::from_secs(1),
        ..RelaySetup::default()
    };
    if process.first() {
        shop::take_orders(process, 1..=3).await?;
        return pipeline::run(process, vec![relay], vec![]).await;
    }
    pipeline::run(process, vec![relay], vec![ConsumerSetup::default()]).await
}
