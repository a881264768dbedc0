//! Supervises the tasks of a started service.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::task::Poll;

use consign_core::relay::Totals;
use futures_util::FutureExt;
use tokio::task::{JoinError, JoinSet};

use super::Work;
use crate::consumer::ConsumerEnd;

/// The tasks of a started service. If this is dropped, they run until shutdown is requested.
#[derive(Debug, Default)]
pub struct Service {
    tasks: BTreeMap<TaskKind, JoinSet<Ended>>,
}

/// [`Service::join_next_in_order`] waits for the kinds in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum TaskKind {
    Relay,
    RelaySupport,
    WakeupListener,
    Consumers,
    Purge,
}

impl TaskKind {
    const fn name(self) -> &'static str {
        match self {
            Self::Relay => "a relay",
            Self::RelaySupport => "a background task of the relay",
            Self::WakeupListener => "the wake-up listener",
            Self::Consumers => "a consumer",
            Self::Purge => "the background purge",
        }
    }
}

/// The result of a task.
#[derive(Debug)]
#[non_exhaustive]
pub enum Ended {
    /// The relay of the named outbox.
    Relay(String, Totals),
    /// The consumers of one queue, which end together.
    Consumers(Vec<(String, ConsumerEnd)>),
    /// A supporting task, such as retention or partition renewal.
    Support,
}

/// A task panicked, or was cancelled because the tokio runtime is shutting down.
#[derive(Debug, thiserror::Error)]
#[error("{} panicked", .kind.name())]
#[non_exhaustive]
pub struct TaskFailed {
    kind: TaskKind,
    pub source: JoinError,
}

impl Service {
    pub(super) fn spawn(&mut self, kind: TaskKind, task: Work<Ended>) {
        self.tasks.entry(kind).or_default().spawn(task);
    }

    pub(super) fn spawn_support(&mut self, kind: TaskKind, task: Work<()>) {
        self.spawn(kind, task.map(|()| Ended::Support).boxed());
    }

    /// Waits until any task ends. Returns `None` once all have ended. Cancel safe.
    pub async fn join_next(&mut self) -> Option<Result<Ended, TaskFailed>> {
        poll_fn(|context| {
            let mut without_result = Poll::Ready(None);
            for (&kind, tasks) in &mut self.tasks {
                match tasks.poll_join_next(context) {
                    Poll::Ready(Some(ended)) => {
                        return Poll::Ready(Some(ended.map_err(|source| TaskFailed { kind, source })));
                    }
                    Poll::Ready(None) => {}
                    Poll::Pending => without_result = Poll::Pending,
                }
            }
            without_result
        })
        .await
    }

    /// Waits until all tasks have ended, or one has failed.
    pub async fn join_all(mut self) -> Result<(), TaskFailed> {
        while self.join_next().await.transpose()?.is_some() {}
        Ok(())
    }

    /// Like [`join_next`](Self::join_next), but reports the other tasks only after all relays. A caller that
    /// exits at the first failure therefore keeps publishing after a consumer has failed.
    pub async fn join_next_in_order(&mut self) -> Option<Result<Ended, TaskFailed>> {
        for (&kind, tasks) in &mut self.tasks {
            if let Some(ended) = tasks.join_next().await {
                return Some(ended.map_err(|source| TaskFailed { kind, source }));
            }
        }
        None
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        // Aborting the tasks would leave claimed rows and deliveries blocked until their leases expire.
        self.tasks.values_mut().for_each(JoinSet::detach_all);
    }
}
