//! Runs the engine's recalls, which make postponed events due when a slow HTTP provider has time for them early.

use std::time::Duration;

use consign_core::internal::{Recall, poll_recall};
use consign_core::relay::Relay;
use consign_store::internal::Surplus;
use consign_store::{Backend, Outbox};
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use tokio::time::sleep;

use crate::draw::SystemDraw;

const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// The default value offers no recalls.
#[derive(Default)]
pub(super) struct Recalls {
    surplus: Option<Surplus>,
    running: FuturesUnordered<BoxFuture<'static, (Recall, u32)>>,
}

impl Recalls {
    pub(super) fn new<B: Backend>(table: &Outbox<B>) -> Self {
        Self { surplus: Some(Surplus::of(table)), ..Self::default() }
    }

    /// Starts the recall that `relay` needs, if any.
    pub(super) fn start(&self, relay: &mut Relay<SystemDraw>) {
        let Some(surplus) = self.surplus.as_ref().filter(|surplus| surplus.can_recall()) else { return };
        let Some(recall) = poll_recall(relay) else { return };
        let surplus = surplus.clone();
        self.running.push(Box::pin(async move {
            loop {
                match surplus.recall(&recall.reason, recall.rows).await {
                    Ok(rows) => return (recall, rows),
                    Err(error) => tracing::warn!(%error, "cannot make postponed events due early; retrying"),
                }
                sleep(RETRY_INTERVAL).await;
            }
        }));
    }

    /// Waits for the running recall, and returns it with the number of its events.
    pub(super) async fn finished(&mut self) -> Option<(Recall, u32)> {
        self.running.next().await
    }
}
