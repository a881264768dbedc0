//! Holds a failed delivery that must stay with its broker, as in a FIFO group, until its cause is known.
//!
//! The later messages of its group wait behind such a delivery, so there may never be evidence against it. It is
//! retried without a limit, and reported as *blocking*. The wait ends when it succeeds, when another message proves
//! it a poison message, or when an operator stores it as a dead letter with `consign skip`.
//!
//! The broker's retention may end first, so the worker also parks a *copy*, without acknowledging the delivery. Each
//! retry postpones the copy, which becomes due only if the broker has stopped delivering the message. Applying it
//! then keeps the order, because it was the first message of its group.

use std::time::Duration;

use super::WorkerContext;
use super::failure::HELD_FOR;
use super::worker::{Report, Worker};
use crate::delivery::{Message, Receipt};
use crate::filter::DuplicateFilter;
use crate::inbox::Failed;
use crate::ports::{Destination, InboxStore, ParkDelivery, ParkReason, Parking};

/// Longer than the interval between two retries, which is at most a minute.
const COPY_DUE_AFTER: Duration = Duration::from_secs(90);

impl<S, D, F, E> Worker<S, D, F, E>
where
    S: InboxStore + Parking,
    D: Destination,
    F: DuplicateFilter,
    E: WorkerContext,
{
    /// Schedules the next attempt of a blocking delivery. Returns it if the worker must keep it in memory.
    pub(super) async fn hold_with_broker<R: Receipt>(
        &self,
        mut failed: Failed<R>,
        key: Option<&str>,
        attempts: u32,
        report: &mut Report,
    ) -> Option<Failed<R>> {
        let store = self.inbox.store();
        // The broker does not flag a retry from memory. Set the flag here, so that `may_have_copy` is true
        // afterwards and the copy gets deleted.
        failed.message.redelivered = true;

        // An operator may have run `consign skip`. Storing the dead letter again then removes the message from its
        // queue.
        if store.has_dead_letter(&self.name, &failed.message).await == Ok(true) {
            failed = self.store_dead_letter(failed, key, None, report).await.err()?;
        }

        let detail = failed.error.to_string();
        let copy = ParkDelivery {
            consumer: &self.name,
            business_key: key,
            message: &failed.message,
            // Not `Held`, because the success of any other message would make such a copy due at once.
            reason: ParkReason::Retry,
            detail: &detail,
            attempts,
            step: None,
            aggregate: None,
            delay: COPY_DUE_AFTER,
        };
        let reported = match store.park(&copy).await {
            Ok(()) => detail,
            Err(error) => format!("{detail}; its copy cannot be stored: {error}"),
        };
        self.surroundings.report_blocking(name_of(&failed.message, key), &reported);

        // `hand_back` is safe if the source itself keeps the message in this process until its retry. Any other
        // source returns it to the broker, which would count each return, and drop the message at its limit.
        if !failed.retries_locally() {
            return Some(failed);
        }
        self.hand_back(failed, HELD_FOR, report).await;
        None
    }

    /// Deletes the copy of a message whose result or dead letter is durable.
    pub(super) async fn remove_copy(&self, message: &Message, key: Option<&str>) {
        // A copy that remains is retried when it is due, like any duplicate.
        let _ = self.inbox.store().remove_copy(&self.name, message).await;
        self.withdraw_blocking(message, key);
    }

    pub(super) fn withdraw_blocking(&self, message: &Message, key: Option<&str>) {
        self.surroundings.withdraw_blocking(name_of(message, key));
    }
}

/// Returns whether this or another process may have parked a copy of the message.
pub(super) const fn may_have_copy(message: &Message, stays_with_broker: bool) -> bool {
    stays_with_broker && (message.redelivered || message.delivery_count > 1)
}

/// Returns the name by which `consign trace` and `consign skip` find the message.
fn name_of<'a>(message: &'a Message, key: Option<&'a str>) -> &'a str {
    message.id.as_deref().or(key).unwrap_or_default()
}
