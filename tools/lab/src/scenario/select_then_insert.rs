//! Two consumers receive duplicates at the same time, and each checks for a duplicate before it writes.

use std::num::NonZeroU16;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use anyhow::Context;
use tokio::sync::Barrier;
use tokio::time::Instant;

use crate::pipeline::{self, ConsumerSetup};
use crate::process::{Paid, Process};
use crate::record::{Action, Actor};
use crate::scenario::backlog;
use crate::scenario::consumer::Consumer;

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    fill(process).await?;
    // Both consumers check before either writes.
    let together = Barrier::new(2);
    tokio::try_join!(
        handle(process, Actor::Consumer, &together),
        handle(process, Actor::OtherConsumer, &together)
    )?;
    Ok(())
}

async fn handle(process: &Process, actor: Actor, together: &Barrier) -> anyhow::Result<()> {
    let consumer = Consumer::open(process, actor).await?;
    let (delivery, paid) = consumer.next().await?.context("one of the two duplicates was not delivered")?;
    let sql = "SELECT COUNT(*) FROM points_entry WHERE order_id = ?";
    let handled = process.database.number(sql, &[paid.order_id.into()]).await? > 0;
    together.wait().await;
    if handled {
        process.record(actor, Action::SkippedDuplicate, paid.order_id);
    } else {
        process.record(actor, Action::NoMarkerSeen, paid.order_id);
        consumer.award(paid).await?;
    }
    consumer.ack(delivery, paid).await?;
    Ok(())
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    fill(process).await?;
    let read = Arc::new(AtomicU32::new(0));
    let met = Arc::new(AtomicBool::new(false));
    let consumer = |actor| {
        let reading = Arc::clone(&read);
        let read = Arc::clone(&read);
        let met = Arc::clone(&met);
        ConsumerSetup {
            actor,
            prefetch: NonZeroU16::MIN,
            on_read: Arc::new(move |_| {
                reading.fetch_add(1, Ordering::SeqCst);
            }),
            before_commit: Arc::new(move |_| Box::pin(wait_for_both(Arc::clone(&read), Arc::clone(&met)))),
            ..ConsumerSetup::default()
        }
    };
    pipeline::run(process, vec![], vec![consumer(Actor::Consumer), consumer(Actor::OtherConsumer)]).await?;
    anyhow::ensure!(
        met.load(Ordering::SeqCst),
        "the two consumers did not handle the duplicates concurrently"
    );
    Ok(())
}

/// Keeps the transaction open until the other consumer has received its duplicate.
async fn wait_for_both(read: Arc<AtomicU32>, met: Arc<AtomicBool>) {
    let deadline = Instant::now() + Duration::from_secs(10);
    while read.load(Ordering::SeqCst) < 2 {
        if Instant::now() > deadline {
            return;
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    met.store(true, Ordering::SeqCst);
}

/// Commits one order and publishes its message twice.
async fn fill(process: &Process) -> anyhow::Result<()> {
    backlog::fill(process, [1]).await?;
    backlog::publish(process, Actor::Shop, "message-1", Paid::order(1)).await
}
