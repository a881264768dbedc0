//! Wrappers that record the broker's check-backs and the answers of consign's service.

use std::sync::Arc;

use consign_broker::rocketmq::{RocketMqHalves, RocketMqOrphan};
use consign_core::transaction::half::{EndLost, HalfError, HalfMessage, HalfMessages, Orphan, Question};
use consign_core::transaction::{End, Verdict};
use consign_rocketmq::Half;
use tokio::sync::watch;

use crate::life::Life;
use crate::record::{Actor, What};

pub struct WatchedHalves {
    pub inner: RocketMqHalves,
    pub life: Life,
    /// The answer to the latest check-back.
    pub answers: Arc<watch::Sender<Option<What>>>,
}

impl HalfMessages for WatchedHalves {
    type Half = Half;
    type Orphan = WatchedOrphan;

    async fn send_half(&self, half: &HalfMessage) -> Result<Half, HalfError> {
        self.inner.send_half(half).await
    }

    async fn end(&self, half: Half, end: End) -> Result<(), EndLost> {
        self.inner.end(half, end).await
    }

    async fn next_orphan(&self) -> Option<WatchedOrphan> {
        let inner = self.inner.next_orphan().await?;
        self.life.tell(Actor::CheckBack, What::Asked, None);
        Some(WatchedOrphan { inner, life: self.life.clone(), answers: Arc::clone(&self.answers) })
    }
}

pub struct WatchedOrphan {
    inner: RocketMqOrphan,
    life: Life,
    answers: Arc<watch::Sender<Option<What>>>,
}

impl Orphan for WatchedOrphan {
    fn question(&self) -> Question {
        self.inner.question()
    }

    async fn answer(self, verdict: Verdict) -> Result<(), EndLost> {
        let what = match &verdict {
            Verdict::Commit(_) => What::AnsweredCommit,
            Verdict::Rollback(_) => What::AnsweredRollback,
            Verdict::Unknown(_) => What::LeftOpen,
        };
        self.inner.answer(verdict).await?;
        self.life.tell(Actor::CheckBack, what, None);
        self.answers.send_replace(Some(what));
        Ok(())
    }
}
