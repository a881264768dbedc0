//! Runs the relay engine's recalls against the outbox table.
//!
//! When a route or an HTTP destination cannot take events, the engine postpones them in the table. A *recall* makes such
//! events due early, once the destination can take them. The relay's loop calls [`Recalls::start`] after each step,
//! and passes the result of [`Recalls::finished`] back to the engine.

use std::time::Duration;

use consign_core::relay::failures::recall::Recall;
use consign_core::relay::{Order, Relay};
use consign_core::time::Monotonic;
use consign_store::Outbox;
use consign_store::outbox::relay::recall::Recaller;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use tokio::time::sleep;

use crate::draw::SystemDraw;

const RETRY_INTERVAL_MIN: Duration = Duration::from_millis(250);
const RETRY_INTERVAL_MAX: Duration = Duration::from_secs(10);

/// The recalls of one relay. The default value has no table, and never starts one.
#[derive(Default)]
pub(super) struct Recalls {
    table: Option<Recaller>,
    running: FuturesUnordered<BoxFuture<'static, (Recall, u32)>>,
}

impl Recalls {
    pub(super) fn new(table: &Outbox, order: Order) -> Self {
        Self { table: Some(Recaller::new(table, order)), ..Self::default() }
    }

    /// Starts the recall that `relay` needs, if any.
    pub(super) fn start(&self, relay: &mut Relay<SystemDraw>, now: Monotonic) {
        // A recall finds its rows by a mark in `last_error`, so that column must be long enough.
        let Some(table) = self.table.as_ref().filter(|table| table.can_wake()) else { return };
        relay.allow_waking();
        let Some(recall) = relay.poll_recall(now) else { return };
        let table = table.clone();
        self.running.push(Box::pin(async move {
            let reason = recall.reason();
            let mut interval = RETRY_INTERVAL_MIN;
            loop {
                match table.recall(&reason, &recall.kind).await {
                    Ok(rows) => return (recall, rows),
                    Err(error) => tracing::warn!(%error, "cannot make postponed events due early; retrying"),
                }
                sleep(interval).await;
                interval = RETRY_INTERVAL_MAX.min(2 * interval);
            }
        }));
    }

    /// Waits for the running recall, and returns it with the number of its events. Returns `None` at once if no
    /// recall is running.
    pub(super) async fn finished(&mut self) -> Option<(Recall, u32)> {
        self.running.next().await
    }
}
