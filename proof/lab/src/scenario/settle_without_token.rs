//! A relay pauses for longer than its lease. Another relay sends its rows, and then the first one resumes.

use std::time::Duration;

use anyhow::ensure;
use consign::clock::ProcessClock;
use consign::draw::SystemDraw;
use consign_core::lease::ClaimRequest;
use consign_core::ports::OutboxStore;
use consign_core::settle::{SettleBatch, Settled};
use consign_core::time::Draw;
use consign_store::Outbox;
use consign_store::mapping::OutboxMapping;

use crate::chain::{self, Relaying};
use crate::life::Life;
use crate::record::{Actor, What};
use crate::scenario::todo;
use crate::shop;

/// Lease of the relay that pauses.
const LEASE: Duration = Duration::from_millis(300);

pub async fn naive(life: &Life) -> anyhow::Result<()> {
    todo::take_orders(life, 1..=3).await?;
    let claimed = todo::pending(life).await?;
    for (order, _) in &claimed {
        life.database
            .execute("UPDATE message_to_send SET status = 'SENDING' WHERE id = ?", &[(*order).into()])
            .await?;
        life.tell(Actor::Relay, What::Claimed, *order);
    }
    life.tell(Actor::Relay, What::Paused, None);
    tokio::time::sleep(LEASE).await;
    // The other relay resets rows that have been SENDING for too long.
    let sql = "UPDATE message_to_send SET status = 'NEW' WHERE status = 'SENDING'";
    life.database.execute(sql, &[]).await?;
    todo::send(life, Actor::OtherRelay, todo::pending(life).await?).await?;
    life.tell(Actor::Relay, What::Resumed, None);
    for (order, _) in claimed {
        // The first relay lost its connection during the pause, so it marks its rows for a retry.
        todo::mark(life, Actor::Relay, order, "NEW").await?;
    }
    todo::send(life, Actor::OtherRelay, todo::pending(life).await?).await
}

pub async fn consign(life: &Life) -> anyhow::Result<()> {
    shop::take_orders(life, 1..=3).await?;
    let outbox = Outbox::new(life.database.store(), OutboxMapping::default(), "stopped");
    let request = ClaimRequest::new(10, 1 << 20, LEASE, SystemDraw.bits(), ProcessClock::start().now());
    let claimed = outbox.claim(request).await?.claims;
    ensure!(claimed.len() == 3, "the relay did not claim all three rows");
    for claim in &claimed {
        life.tell(Actor::Relay, What::Claimed, chain::order_of(claim.event()));
    }
    life.tell(Actor::Relay, What::Paused, None);
    let other = Relaying { actor: Actor::OtherRelay, ..Relaying::default() };
    chain::run(life, vec![other.clone()], vec![]).await?;
    life.tell(Actor::Relay, What::Resumed, None);
    let why = "the connection was lost during the pause";
    let settlements = claimed.into_iter().map(|claim| claim.release(Duration::ZERO, why)).collect();
    let answers = outbox.settle(&SettleBatch { settlements, repeat: false }).await?;
    ensure!(
        answers.iter().all(|answer| *answer == Settled::Fenced),
        "a relay with an expired lease changed a row: {answers:?}"
    );
    life.tell(Actor::Relay, What::Fenced, None);
    chain::run(life, vec![other], vec![]).await
}
