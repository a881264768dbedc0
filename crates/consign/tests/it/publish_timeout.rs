//! A destination that breaks its contract and never responds.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use consign::wakeup::Wakeup;
use consign_core::event::Event;
use consign_core::lease::ClaimRequest;
use consign_core::ports::{Claimed, OutboxStore, StoreError};
use consign_core::relay::RelaySettings;
use consign_core::settle::{SettleBatch, Settled, SweepRequest, Swept, Transition};
use tokio::sync::mpsc::{self, UnboundedSender};
use tokio::time::{Instant, timeout};

use crate::relay::spawn_relay;
use crate::world::event;

/// An outbox with one row, which is claimed once and reports how it is settled.
struct OneRow {
    claimed: AtomicBool,
    settled: UnboundedSender<Transition>,
}

impl OutboxStore for OneRow {
    async fn claim(&self, request: ClaimRequest) -> Result<Claimed, StoreError> {
        let event = Event { destination: Some("mute".into()), ..event("event", "{}") };
        let first = !self.claimed.swap(true, Ordering::SeqCst);
        let claims = first.then(|| request.claim(event, 1, Duration::ZERO)).into_iter().collect();
        Ok(Claimed { claims, ..Claimed::default() })
    }

    async fn settle(&self, batch: &SettleBatch) -> Result<Vec<Settled>, StoreError> {
        for settlement in &batch.settlements {
            self.settled.send(settlement.to().clone()).expect("the test's query succeeds");
        }
        Ok(vec![Settled::Applied; batch.settlements.len()])
    }

    async fn renew(&self, _: &consign_core::lease::Renewal) -> Result<Vec<bool>, StoreError> {
        unreachable!("only an HTTP call renews its lease")
    }

    async fn sweep(&self, _: SweepRequest) -> Result<Swept, StoreError> {
        Ok(Swept::default())
    }
}

#[tokio::test(start_paused = true)]
async fn a_publish_that_is_never_answered_is_unknown_soon_after_its_deadline() {
    let (settled, mut settlements) = mpsc::unbounded_channel();

    let settings = RelaySettings::default();
    let deadline = settings.publish.deadline;
    let lease = settings.lease;
    let store = Arc::new(OneRow { claimed: AtomicBool::new(false), settled });
    let started = Instant::now();
    let (trigger, relay) = spawn_relay(store, Wakeup::default());

    let settlement =
        timeout(Duration::from_mins(5), settlements.recv()).await.expect("the publish times out").unwrap();

    assert!(matches!(settlement, Transition::Retry { .. }), "{settlement:?}");
    let waited = started.elapsed();
    assert!(waited >= deadline && waited < lease, "{waited:?}");
    // The publish no longer counts as in flight, so shutdown has nothing to wait for.
    let asked_at = Instant::now();
    trigger.request();
    let totals = timeout(Duration::from_mins(5), relay).await.expect("the drain succeeds").unwrap();
    assert!(asked_at.elapsed() < Duration::from_secs(1), "{:?}", asked_at.elapsed());
    assert_eq!((totals.sent, totals.unknown, totals.retried), (0, 1, 1), "{totals:?}");
}
