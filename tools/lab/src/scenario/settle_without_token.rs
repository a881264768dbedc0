//! A relay pauses for longer than its lease. Another relay sends its rows, and then the first one resumes.

use std::time::Duration;

use anyhow::ensure;
use consign::clock::ProcessClock;
use consign::draw::SystemDraw;
use consign_core::lease::ClaimRequest;
use consign_core::ports::OutboxStore;
use consign_core::settle::{SettleBatch, Settled};
use consign_core::time::RandomSource;
use consign_store::Outbox;
use consign_store::mapping::OutboxMapping;

use crate::pipeline::{self, RelaySetup};
use crate::process::Process;
use crate::record::{Action, Actor};
use crate::scenario::naive_outbox;
use crate::shop;

/// Lease of the relay that pauses.
const LEASE: Duration = Duration::from_millis(300);

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    naive_outbox::take_orders(process, 1..=3).await?;
    let claimed = naive_outbox::pending(process).await?;
    for (order, _) in &claimed {
        process
            .database
            .execute("UPDATE message_to_send SET status = 'SENDING' WHERE id = ?", &[(*order).into()])
            .await?;
        process.record(Actor::Relay, Action::Claimed, *order);
    }
    process.record(Actor::Relay, Action::Paused, None);
    tokio::time::sleep(LEASE).await;
    // The other relay resets rows that have been SENDING for too long.
    let sql = "UPDATE message_to_send SET status = 'NEW' WHERE status = 'SENDING'";
    process.database.execute(sql, &[]).await?;
    naive_outbox::send(process, Actor::OtherRelay, naive_outbox::pending(process).await?).await?;
    process.record(Actor::Relay, Action::Resumed, None);
    for (order, _) in claimed {
        // The first relay lost its connection during the pause, so it marks its rows for a retry.
        naive_outbox::mark(process, Actor::Relay, order, "NEW").await?;
    }
    naive_outbox::send(process, Actor::OtherRelay, naive_outbox::pending(process).await?).await
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    shop::take_orders(process, 1..=3).await?;
    let outbox = Outbox::new(process.database.store(), OutboxMapping::default(), "stopped");
    let request = ClaimRequest::new(10, 1 << 20, LEASE, SystemDraw.bits(), ProcessClock::start().now());
    let claimed = outbox.claim(request).await?.claims;
    ensure!(claimed.len() == 3, "the relay did not claim all three rows");
    for claim in &claimed {
        process.record(Actor::Relay, Action::Claimed, pipeline::order_of(claim.event()));
    }
    process.record(Actor::Relay, Action::Paused, None);
    let other = RelaySetup { actor: Actor::OtherRelay, ..RelaySetup::default() };
    pipeline::run(process, vec![other.clone()], vec![]).await?;
    process.record(Actor::Relay, Action::Resumed, None);
    let why = "the connection was lost during the pause";
    let settlements = claimed.into_iter().map(|claim| claim.release(Duration::ZERO, why)).collect();
    let answers = outbox.settle(&SettleBatch { settlements, repeat: false }).await?;
    ensure!(
        answers.iter().all(|answer| *answer == Settled::Fenced),
        "a relay with an expired lease changed a row: {answers:?}"
    );
    process.record(Actor::Relay, Action::Fenced, None);
    pipeline::run(process, vec![other], vec![]).await
}
