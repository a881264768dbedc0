//! Passes an operator's pauses to a relay, and makes the postponed events due after a resume.

use std::time::Duration;

use consign_core::relay::{Order, pause_reason};
use consign_core::route::DestinationName;
use consign_core::settle::{SettleBatch, Transition};
use consign_store::{Backend, Outbox};
use tokio::sync::{Notify, mpsc};
use tokio::time::sleep;

use crate::pause::{CHECK_EVERY, Pausable, Pause, Pauses};

/// The delay of an event whose destination is paused. It matters only if no relay ends it after the resume.
const DELAY: Duration = Duration::from_mins(30);
/// The delay in a table that lacks the columns by which a relay finds these events again.
const DELAY_UNMARKED: Duration = Duration::from_secs(30);
const PASSES_MAX: u32 = 16;

/// The paused destinations, and the delay of their events.
pub(super) type Paused = (Vec<DestinationName>, Duration);

/// Sends the first state and every change. Wakes events after each, and whenever `late` is notified.
pub(super) async fn follow<B: Backend>(
    (pauses, outbox): (Pauses, Outbox<B>),
    names: Vec<DestinationName>,
    order: Order,
    changes: mpsc::Sender<Paused>,
    late: &Notify,
) {
    pauses.until(|_| true).await;
    loop {
        let (paused, running): (Vec<_>, Vec<_>) =
            names.iter().cloned().partition(|name| pauses.of(Pausable::Destination, name.as_str()).is_some());
        let is_marked = !paused.is_empty() && outbox.can_wake(order).await == Ok(true);
        let _ = changes.send((paused.clone(), if is_marked { DELAY } else { DELAY_UNMARKED })).await;
        let changed = |now: &[Pause]| {
            let is_paused =
                |name: &DestinationName| now.iter().any(|it| it.is(Pausable::Destination, name.as_str()));
            names.iter().any(|name| is_paused(name) != paused.contains(name))
        };
        // This also runs at startup, because the resume may have come while no relay ran.
        let waking = async {
            loop {
                if names.len() > 1 && !running.is_empty() {
                    wake(&outbox, &running, order).await;
                }
                late.notified().await;
            }
        };
        tokio::select! {
            () = pauses.until(changed) => {}
            () = waking => {}
        }
    }
}

/// Repeats until a pass finds no events or the same events, which then wait for another reason. One pass is not
/// enough: it takes a bounded number, and meanwhile an ordered claim may postpone new events behind them.
async fn wake<B: Backend>(outbox: &Outbox<B>, resumed: &[DestinationName], order: Order) {
    let (mut passes, mut last) = (0, None);
    while passes < PASSES_MAX {
        match outbox.wake(resumed, order).await {
            Ok(woken) if woken.is_none() && order == Order::Competing || last == Some(woken) => return,
            Ok(woken) => (passes, last) = (passes + 1, Some(woken)),
            Err(error) => {
                tracing::debug!(%error, "cannot make the events of resumed destinations due; retrying");
            }
        }
        sleep(CHECK_EVERY).await;
    }
}

/// Returns whether `batch` postponed an event for a pause that has ended in the meantime.
pub(super) fn is_late(batch: &SettleBatch, paused: &[DestinationName]) -> bool {
    batch.settlements.iter().any(|settlement| {
        matches!(settlement.to(), Transition::Release { why, .. }
            if why.starts_with(consign_core::relay::PAUSE_PREFIX) && paused.iter().all(|name| pause_reason(name) != *why))
    })
}
