//! Wrappers that record the broker's check-backs and the answers of consign's service.

use std::sync::Arc;

use consign_broker::rocketmq::{RocketMqHalves, RocketMqOrphan};
use consign_core::transaction::half::{EndLost, HalfError, HalfMessage, HalfMessages, Orphan, Question};
use consign_core::transaction::{End, Verdict};
use consign_rocketmq::Half;
use tokio::sync::watch;

use crate::process::Process;
use crate::record::{Action, Actor};

pub struct WatchedHalves {
    pub inner: RocketMqHalves,
    pub process: Process,
    /// The answer to the latest check-back.
    pub answers: Arc<watch::Sender<Option<Action>>>,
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
        self.process.record(Actor::CheckBack, Action::Asked, None);
        Some(WatchedOrphan { inner, process: self.process.clone(), answers: Arc::clone(&self.answers) })
    }
}

pub struct WatchedOrphan {
    inner: RocketMqOrphan,
    process: Process,
    answers: Arc<watch::Sender<Option<Action>>>,
}

impl Orphan for WatchedOrphan {
    fn question(&self) -> Question {
        self.inner.question()
    }

    async fn answer(self, verdict: Verdict) -> Result<(), EndLost> {
        let action = match &verdict {
            Verdict::Commit(_) => Action::AnsweredCommit,
            Verdict::Rollback(_) => Action::AnsweredRollback,
            Verdict::Unknown(_) => Action::LeftOpen,
        };
        self.inner.answer(verdict).await?;
        self.process.record(Actor::CheckBack, action, None);
        self.answers.send_replace(Some(action));
        Ok(())
    }
}
