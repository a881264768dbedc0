//! Deletes old SENT rows with the same step sizes and pauses as the relay's purge.

use std::time::{Duration, Instant};

use consign::retention::{STEP_ROWS_MAX, pause_after};
use consign_core::ports::StoreError;
use consign_store::Outbox;
use consign_store::retention::{Retention, SentPosition, StepSize};

/// Rows older than this are deleted.
const AGE: Duration = Duration::from_hours(24);

/// A purge that can be paused and resumed.
pub struct Purge {
    outbox: Outbox,
    before: String,
    after: Option<SentPosition>,
    size: StepSize,
    /// Rows deleted so far.
    pub rows: u64,
    /// Time spent deleting, including the pauses between steps.
    pub spent: Duration,
}

impl Purge {
    pub async fn new(outbox: Outbox) -> anyhow::Result<Self> {
        let before = outbox.before(AGE).await?;
        let size = StepSize::new(STEP_ROWS_MAX);
        Ok(Self { outbox, before, after: None, size, rows: 0, spent: Duration::ZERO })
    }

    /// Deletes about `rows` more rows. Returns false if none remain.
    pub async fn go_on(&mut self, rows: u64) -> anyhow::Result<bool> {
        let started = Instant::now();
        let until = self.rows + rows;
        let mut more = true;
        while self.rows < until && more {
            let took = match self.outbox.purge_sent(&self.before, self.after.as_ref(), self.size.rows()).await
            {
                Ok(step) => {
                    self.rows += step.purged;
                    self.size.learn(&step);
                    more = step.more;
                    self.after = step.last;
                    step.took
                }
                Err(StoreError::Contended(_)) => {
                    self.size.shrink();
                    StepSize::TARGET
                }
                Err(error) => return Err(error.into()),
            };
            tokio::time::sleep(pause_after(took)).await;
        }
        self.spent += started.elapsed();
        Ok(more)
    }
}
