//! Passes an operator's pauses to a relay, and makes the postponed events due after a resume.
//!
//! The relay still claims the events of a paused destination, and releases them with a long delay and a reason that
//! names the pause. After the resume, [`wake`] finds them by that reason and ends their delay.

use std::time::Duration;

use consign_core::failure::FailureReason;
use consign_core::relay::{Order, pause_reason};
use consign_core::route::DestinationName;
use consign_core::settle::{SettleBatch, Transition};
use consign_store::Outbox;
use tokio::sync::{Notify, mpsc};
use tokio::time::sleep;

use crate::pause::{CHECK_EVERY, Pausable, Pause, Pauses};

/// The delay of an event whose destination is paused. A resume normally ends it early.
const DELAY: Duration = Duration::from_mins(30);
/// The delay in a table that lacks the columns by which a relay finds these events again.
const DELAY_WITHOUT_WAKING: Duration = Duration::from_secs(30);
/// Maximum number of successful updates in one call of [`wake`].
const PASSES_MAX: u32 = 16;

/// The destinations that an operator has paused.
#[derive(Default)]
pub(super) struct Paused {
    pub(super) destinations: Vec<DestinationName>,
    /// How long their events are postponed.
    pub(super) delay: Duration,
}

impl Paused {
    /// Returns whether `batch` postponed an event for a pause that has ended in the meantime.
    pub(super) fn has_ended_for(&self, batch: &SettleBatch) -> bool {
        batch.settlements.iter().any(|settlement| {
            matches!(settlement.to(), Transition::Release { why, .. }
                if matches!(FailureReason::parse(why), FailureReason::Paused(_))
                    && self.destinations.iter().all(|name| pause_reason(name) != *why))
        })
    }
}

/// Sends the paused destinations among `names` to `changes`, at startup and after every change. Wakes the events of
/// the other destinations each time, and whenever `postponed_after_resume` is notified. Never returns.
pub(super) async fn follow(
    pauses: Pauses,
    outbox: Outbox,
    names: Vec<DestinationName>,
    order: Order,
    changes: mpsc::Sender<Paused>,
    postponed_after_resume: &Notify,
) {
    // Wait until the pauses have been read once.
    pauses.until(|_| true).await;

    loop {
        // `paused` has only this relay's destinations. `all_paused` also has those that the config no longer names:
        // their events may now have another route, and must become due when that pause ends.
        let all_paused = paused_destinations(&pauses.current());
        let paused: Vec<_> = names.iter().filter(|name| all_paused.contains(name)).cloned().collect();
        let can_wake = !paused.is_empty() && outbox.can_wake(order).await == Ok(true);
        let delay = if can_wake { DELAY } else { DELAY_WITHOUT_WAKING };
        let _ = changes.send(Paused { destinations: paused.clone(), delay }).await;

        let changed = |now: &[Pause]| paused_destinations(now) != all_paused;
        // This also runs at startup, because the resume may have come while no relay ran.
        let waking = async {
            loop {
                if paused.len() < names.len() {
                    wake(&outbox, &all_paused, order).await;
                }
                postponed_after_resume.notified().await;
            }
        };
        tokio::select! {
            () = pauses.until(changed) => {}
            () = waking => {}
        }
    }
}

fn paused_destinations(pauses: &[Pause]) -> Vec<DestinationName> {
    let of_destinations = pauses.iter().filter(|pause| pause.kind == Pausable::Destination);
    of_destinations.map(|pause| DestinationName::new(pause.name.as_str())).collect()
}

/// Makes the events that were postponed for a pause due, except those of the destinations that are still `paused`.
///
/// One pass is not enough: it updates a bounded number of rows, and meanwhile an ordered claim may postpone new
/// events behind them. So this repeats until two passes in a row find the same events, which then wait for another
/// reason, or both find none. Outside ordered mode, one empty pass is enough.
async fn wake(outbox: &Outbox, paused: &[DestinationName], order: Order) {
    let mut passes = 0;
    let mut last = None;
    while passes < PASSES_MAX {
        match outbox.wake_except(paused, order).await {
            // `woken` is a hash of the ids of the events that became due, or `None` if there were none.
            Ok(woken) if woken.is_none() && order == Order::Pipelined || last == Some(woken) => return,
            Ok(woken) => {
                passes += 1;
                last = Some(woken);
            }
            Err(error) => {
                tracing::debug!(%error, "cannot make the events of resumed destinations due; retrying");
            }
        }
        sleep(CHECK_EVERY).await;
    }
}
