//! Finishes a delivery whose transaction has committed: counts it, applies the conflict policy, and acknowledges it.

use std::time::Duration;

use super::attribution::BatchRound;
use super::blocking::may_have_copy;
use super::parked::acknowledge_together;
use super::worker::{Report, Worker};
use super::{AnyReceipt, ConflictPolicy, News, WorkerContext};
use crate::delivery::Receipt;
use crate::filter::DuplicateFilter;
use crate::inbox::{Committed, Failed, Processed};
use crate::operation::Operation;
use crate::ports::{Destination, InboxStore, Parking};

impl<S, D, F, E> Worker<S, D, F, E>
where
    S: InboxStore + Parking,
    D: Destination,
    F: DuplicateFilter,
    E: WorkerContext,
{
    /// Counts and reports a committed delivery, and ends whatever has waited for it.
    pub(super) async fn record_committed<R: Receipt>(
        &self,
        committed: Committed<R>,
        operation: &Operation,
        round: &mut BatchRound,
        report: &mut Report,
    ) -> Committed<R> {
        let key = &operation.key;
        let processed = committed.processed;
        self.forget_attempts(&committed.message, key);
        self.record_result(&committed, key, round);
        self.report_news(&News::Processed { operation, processed, message: &committed.message });
        if let Some(warning) = committed.warning {
            self.surroundings.report_skip(operation, warning);
        }

        // While a message kept failing at its broker, `blocking.rs` may have parked a copy to outlast the
        // broker's retention.
        if may_have_copy(&committed.message, committed.stays_with_broker()) {
            self.remove_copy(&committed.message, Some(key)).await;
        }

        match processed {
            Processed::Applied => report.totals.applied += 1,
            Processed::Duplicate => report.totals.duplicates += 1,
            Processed::Stale => report.totals.stale += 1,
            Processed::Conflict => report.totals.conflicts += 1,
        }
        report.course.repeats += usize::from(matches!(processed, Processed::Duplicate | Processed::Conflict));

        if processed == Processed::Applied && operation.guard.is_some() {
            // The aggregate's next version may be parked.
            self.surroundings.wake_parked();
        }
        committed
    }

    /// Acknowledges a delivery or applies the conflict policy. Returns it if it must stay in memory.
    pub(super) async fn finish_committed<R: Receipt>(
        &self,
        committed: Committed<AnyReceipt<R, S>>,
        operation: &Operation,
        round: &mut BatchRound,
        report: &mut Report,
    ) -> Option<Failed<AnyReceipt<R, S>>> {
        let committed = self.record_committed(committed, operation, round, report).await;

        let key = &operation.key;
        if committed.processed == Processed::Conflict {
            match self.settings.on_conflict {
                ConflictPolicy::RecordAndAck => {}
                ConflictPolicy::DeadLetter => {
                    let failed = committed.refuse("conflict: same business key, different content");
                    return self
                        .dead_letter_or_retry(
                            self.with_attempt_number(failed, Some(key)),
                            operation,
                            None,
                            report,
                        )
                        .await;
                }
                ConflictPolicy::Stop => {
                    let reason = format!("conflict on {key:?}: see consign conflicts list");
                    self.surroundings.halt(reason.clone());
                    self.hand_back(committed.refuse(reason), Duration::ZERO, report).await;
                    return None;
                }
            }
        }

        self.acknowledge_all(vec![committed], report).await;
        None
    }

    pub(super) async fn acknowledge_all<R: Receipt>(
        &self,
        all: Vec<Committed<AnyReceipt<R, S>>>,
        report: &mut Report,
    ) {
        let deliveries = all.len();
        let acknowledged = acknowledge_together(self.inbox.store(), all).await;
        report.totals.receipts_lost += deliveries.saturating_sub(acknowledged) as u64;
        for _ in 0..acknowledged {
            self.report_news(&News::Acknowledged);
        }
    }
}
