//! Two consumers receive duplicates at the same time, and each checks for a duplicate before it writes.

use std::num::NonZeroU16;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use anyhow::Context;
use tokio::sync::Barrier;
use tokio::time::Instant;

use crate::chain::{self, Consuming};
use crate::life::{Life, Paid};
use crate::record::{Actor, What};
use crate::scenario::backlog;
use crate::scenario::consumer::Consumer;

pub async fn naive(life: &Life) -> anyhow::Result<()> {
    fill(life).await?;
    // Both consumers check before either writes.
    let together = Barrier::new(2);
    tokio::try_join!(
        handle(life, Actor::Consumer, &together),
        handle(life, Actor::OtherConsumer, &together)
    )?;
    Ok(())
}

async fn handle(life: &Life, actor: Actor, together: &Barrier) -> anyhow::Result<()> {
    let consumer = Consumer::open(life, actor).await?;
    let (letter, paid) = consumer.next().await?.context("one of the two duplicates was not delivered")?;
    let sql = "SELECT COUNT(*) FROM points_entry WHERE order_id = ?";
    let handled = life.database.number(sql, &[paid.order_id.into()]).await? > 0;
    together.wait().await;
    if handled {
        life.tell(actor, What::TakenForRepeat, paid.order_id);
    } else {
        life.tell(actor, What::NoMarkerSeen, paid.order_id);
        consumer.award(paid).await?;
    }
    consumer.ack(letter, paid).await?;
    Ok(())
}

pub async fn consign(life: &Life) -> anyhow::Result<()> {
    fill(life).await?;
    let (read, met) = (Arc::new(AtomicU32::new(0)), Arc::new(AtomicBool::new(false)));
    let consumer = |actor| {
        let (reading, read, met) = (Arc::clone(&read), Arc::clone(&read), Arc::clone(&met));
        Consuming {
            actor,
            prefetch: NonZeroU16::MIN,
            on_read: Arc::new(move |_| {
                reading.fetch_add(1, Ordering::SeqCst);
            }),
            inside: Arc::new(move |_| Box::pin(wait_for_both(Arc::clone(&read), Arc::clone(&met)))),
            ..Consuming::default()
        }
    };
    chain::run(life, vec![], vec![consumer(Actor::Consumer), consumer(Actor::OtherConsumer)]).await?;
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
async fn fill(life: &Life) -> anyhow::Result<()> {
    backlog::fill(life, [1]).await?;
    backlog::publish(life, Actor::Shop, "message-1", Paid::order(1)).await
}
