//! The steps of a hand-written consumer. Scenarios differ in the order in which they call them.

use crate::process::{Paid, Process, award};
use crate::queue::{Delivery, QueueClient};
use crate::record::{Action, Actor};

/// Inserts a marker. The primary key rejects a duplicate.
pub const INSERT_MARKER: &str = "INSERT INTO processed_message (message_id) VALUES (?)";

/// A consumer that records each of its steps.
pub struct Consumer<'a> {
    process: &'a Process,
    actor: Actor,
    queue: QueueClient,
}

impl<'a> Consumer<'a> {
    pub async fn open(process: &'a Process, actor: Actor) -> anyhow::Result<Self> {
        Ok(Self { process, actor, queue: process.queue().await? })
    }

    /// Returns the next delivery and its payment, or `None` once the queue stays empty.
    pub async fn next(&self) -> anyhow::Result<Option<(Delivery, Paid)>> {
        let Some(delivery) = self.queue.next().await? else { return Ok(None) };
        let paid = Paid::read(&delivery.body)?;
        self.process.record(self.actor, Action::Delivered, paid.order_id);
        Ok(Some((delivery, paid)))
    }

    /// Awards the points without checking for a duplicate.
    pub async fn award(&self, paid: Paid) -> anyhow::Result<()> {
        let mut tx = self.process.database.begin().await?;
        award(&mut tx, paid).await?;
        tx.commit().await?;
        self.process.record(self.actor, Action::EffectCommitted, paid.order_id);
        Ok(())
    }

    /// Inserts a marker and awards the points in one transaction, unless the marker exists.
    pub async fn award_once(&self, marker: &str, paid: Paid) -> anyhow::Result<()> {
        let mut tx = self.process.database.begin().await?;
        if tx.execute(INSERT_MARKER, &[marker.into()]).await.is_err() {
            self.process.record(self.actor, Action::SkippedDuplicate, paid.order_id);
            return Ok(());
        }
        award(&mut tx, paid).await?;
        tx.commit().await?;
        self.process.record(self.actor, Action::EffectCommitted, paid.order_id);
        Ok(())
    }

    /// Empties the queue and deduplicates by message id.
    pub async fn consume_by_message_id(&self) -> anyhow::Result<()> {
        while let Some((delivery, paid)) = self.next().await? {
            self.award_once(&delivery.id, paid).await?;
            self.ack(delivery, paid).await?;
        }
        Ok(())
    }

    /// Empties the queue and stores each marker outside the effect's transaction. `store_marker` returns
    /// false for a duplicate. The first process run crashes between the marker and the effect of order 3.
    pub async fn consume_marking_first(
        &self,
        mut store_marker: impl AsyncFnMut(&str, Paid) -> anyhow::Result<bool>,
    ) -> anyhow::Result<()> {
        while let Some((delivery, paid)) = self.next().await? {
            if store_marker(&delivery.id, paid).await? {
                self.process.record(self.actor, Action::MarkerStored, paid.order_id);
                self.crash_at(3, paid);
                self.award(paid).await?;
            } else {
                self.process.record(self.actor, Action::SkippedDuplicate, paid.order_id);
            }
            self.ack(delivery, paid).await?;
        }
        Ok(())
    }

    pub async fn ack(&self, delivery: Delivery, paid: Paid) -> anyhow::Result<()> {
        self.queue.ack(delivery).await?;
        self.process.record(self.actor, Action::Acknowledged, paid.order_id);
        Ok(())
    }

    /// Crashes the first process run if it has reached this order.
    pub fn crash_at(&self, order: i64, paid: Paid) {
        if paid.order_id == order {
            self.process.crash(self.actor);
        }
    }
}
