//! Background work for transactional messages: answers the broker's check-backs, resends committed messages
//! that are missing from their topic, and purges old markers.
//!
//! The broker hides a *half message* from consumers until its producer reports the commit. If no report
//! arrives, the broker asks with a *check-back*, here called an *orphan*. The answer comes from the *marker*, a
//! row that the producer inserted in its transaction.
//!
//! The broker does not confirm a commit, so a committed transaction is *unconfirmed* until a search through the
//! [`Ledger`] finds its message in the topic. In the settings and totals, *repair* means that search and the resend
//! of a missing message, and *forget* means to purge markers.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use consign_core::ports::StoreError;
use consign_core::transaction::check::check;
use consign_core::transaction::half::{HalfMessages, Orphan};
pub use consign_core::transaction::marker::Pause;
use consign_core::transaction::marker::{MarkerStore, Unconfirmed};
use consign_core::transaction::message::TransactionKey;
use consign_core::transaction::repair::{Ledger, Looked, Missing, Repaired, look, repair};
use consign_core::transaction::{Spans, UnknownReason, Verdict};
use futures_util::{FutureExt, StreamExt, future::ready, stream, stream::FuturesUnordered};

use crate::shutdown::Shutdown;

/// Settings of a [`TransactionService`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ServiceSettings {
    /// The maximum transaction duration and the retention of markers.
    pub spans: Spans,
    /// Maximum number of concurrent check-backs. Each uses one database connection.
    pub checks_at_once: usize,
    /// How often to verify that committed messages are in their topics.
    pub repair_every: Duration,
    /// Backoff before searching again for a message that was not found.
    pub repair_pause: Pause,
    /// Number of transactions verified per batch.
    pub repair_rows: u32,
    /// Maximum age at which a missing message is resent. Keep it below the brokers' `fileReservedTime`,
    /// because a message that was delivered and then deleted also appears to be missing.
    pub send_again: Duration,
    /// How often old markers are purged.
    pub forget_every: Duration,
    /// Number of markers purged per transaction.
    pub forget_rows: u32,
}

impl Default for ServiceSettings {
    fn default() -> Self {
        Self {
            spans: Spans::default(),
            checks_at_once: 4,
            repair_every: Duration::from_secs(10),
            repair_pause: Pause { first: Duration::from_mins(1), longest: Duration::from_hours(1) },
            repair_rows: 128,
            send_again: Duration::from_hours(36),
            forget_every: Duration::from_mins(10),
            forget_rows: 128,
        }
    }
}

/// Counts since the service started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ServiceTotals {
    /// Check-backs answered with commit.
    pub commits: u64,
    /// Check-backs answered with rollback.
    pub rollbacks: u64,
    /// Check-backs answered with "unknown".
    pub unknowns: u64,
    /// Transactions whose message was found in its topic.
    pub confirmed: u64,
    /// Messages that were resent.
    pub sent_again: u64,
    /// Searches that found a message missing but too old to resend.
    pub too_old: u64,
    /// Searches that found a message missing, with no copy to resend.
    pub lost: u64,
    /// Failed reads of a committed transaction's row.
    pub unreadable: u64,
    /// Markers that were purged.
    pub forgotten: u64,
}

/// The [`ServiceTotals`] while the three loops update them.
#[derive(Debug, Default)]
struct Counters {
    commits: AtomicU64,
    rollbacks: AtomicU64,
    unknowns: AtomicU64,
    confirmed: AtomicU64,
    sent_again: AtomicU64,
    too_old: AtomicU64,
    lost: AtomicU64,
    unreadable: AtomicU64,
    forgotten: AtomicU64,
}

/// Answers check-backs and resends lost messages for one marker store.
#[derive(Debug)]
pub struct TransactionService<M, H, L> {
    /// The table of transaction markers.
    pub markers: M,
    /// The connection to the broker.
    pub broker: Arc<H>,
    /// Looks up messages at the broker. Without it, lost messages are neither detected nor resent.
    pub ledger: Option<L>,
    /// Intervals and batch sizes.
    pub settings: ServiceSettings,
}

impl<M, H, L> TransactionService<M, H, L>
where
    M: MarkerStore,
    H: HalfMessages,
    L: Ledger,
{
    /// Runs until `shutdown` is requested. Any number of instances may run at once. Dropping the future is
    /// safe, because the broker repeats unanswered check-backs.
    pub async fn run(self, shutdown: Shutdown) -> ServiceTotals {
        let counters = Counters::default();
        tokio::join!(
            self.answer_check_backs(&counters, shutdown.clone()),
            self.verify_periodically(&counters, shutdown.clone()),
            self.purge_periodically(&counters, shutdown),
        );
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        ServiceTotals {
            commits: read(&counters.commits),
            rollbacks: read(&counters.rollbacks),
            unknowns: read(&counters.unknowns),
            confirmed: read(&counters.confirmed),
            sent_again: read(&counters.sent_again),
            too_old: read(&counters.too_old),
            lost: read(&counters.lost),
            unreadable: read(&counters.unreadable),
            forgotten: read(&counters.forgotten),
        }
    }

    async fn answer_check_backs(&self, counters: &Counters, mut shutdown: Shutdown) {
        let mut checks = FuturesUnordered::new();
        let capacity = self.settings.checks_at_once.max(1);
        loop {
            tokio::select! {
                () = shutdown.requested() => break,
                Some(()) = checks.next(), if !checks.is_empty() => {}
                orphan = self.broker.next_orphan(), if checks.len() < capacity => match orphan {
                    Some(orphan) => checks.push(self.answer_check_back(orphan, counters)),
                    None => break,
                },
            }
        }
        while checks.next().await.is_some() {}
    }

    /// Answers one check-back from the markers.
    async fn answer_check_back(&self, orphan: H::Orphan, counters: &Counters) {
        let question = orphan.question();
        let key = question.key.clone();
        let verdict = check(&self.markers, &question, &self.settings.spans).await;

        let answer = match &verdict {
            Verdict::Commit(_) => {
                count(&counters.commits, 1);
                "commit"
            }
            Verdict::Rollback(_) => {
                count(&counters.rollbacks, 1);
                "rollback"
            }
            Verdict::Unknown(doubt) => {
                count(&counters.unknowns, 1);
                match doubt {
                    UnknownReason::Young => {
                        tracing::debug!(
                            transaction = %key, %doubt,
                            "check-back answered with unknown; the broker will retry"
                        );
                    }
                    UnknownReason::Foreign
                    | UnknownReason::Undated
                    | UnknownReason::Forgotten
                    | UnknownReason::Contested
                    | UnknownReason::Store(_) => {
                        tracing::warn!(
                            transaction = %key, topic = question.topic, %doubt,
                            "check-back answered with unknown; the broker will retry"
                        );
                    }
                }
                "unknown"
            }
        };

        match orphan.answer(verdict).await {
            Ok(()) => tracing::debug!(transaction = %key, answer, "check-back answered"),
            Err(error) => {
                tracing::warn!(transaction = %key, answer, %error, "cannot send the answer to a check-back");
            }
        }
    }

    /// Verifies that committed messages are in their topics. Each round continues until a batch is not full.
    async fn verify_periodically(&self, counters: &Counters, mut shutdown: Shutdown) {
        let Some(ledger) = &self.ledger else { return };
        let ServiceSettings { repair_every, repair_pause, repair_rows, .. } = self.settings;
        loop {
            tokio::select! {
                () = shutdown.requested() => return,
                () = tokio::time::sleep(repair_every) => {}
            }
            loop {
                let due = match self.markers.unconfirmed(repair_rows, repair_pause).await {
                    Ok(due) => due,
                    Err(error) => {
                        tracing::warn!(%error, "cannot read the unconfirmed transactions from the database");
                        break;
                    }
                };
                let full = due.len() >= repair_rows as usize;
                tokio::select! {
                    () = shutdown.requested() => return,
                    () = self.verify_batch(ledger, due, counters) => {}
                }
                if !full {
                    break;
                }
            }
        }
    }

    /// Searches the broker for one batch of committed messages, and resends the missing ones.
    async fn verify_batch(&self, ledger: &L, due: Vec<Result<Unconfirmed, StoreError>>, counters: &Counters) {
        let mut page = Vec::with_capacity(due.len());
        for row in due {
            match row {
                Ok(unconfirmed) => page.push(unconfirmed),
                Err(error) => {
                    count(&counters.unreadable, 1);
                    tracing::error!(
                        %error,
                        "cannot read the row of a committed transaction, so its message is not verified"
                    );
                }
            }
        }
        if page.is_empty() {
            return;
        }

        let Looked { confirmed, missing, unanswered } = match look(&self.markers, ledger, page).await {
            Ok(looked) => looked,
            Err(error) => {
                tracing::warn!(%error, "cannot record which committed messages were found at the broker");
                return;
            }
        };
        count(&counters.confirmed, confirmed);
        if let Some((first, error)) = unanswered.first() {
            let rows = unanswered.len();
            tracing::warn!(
                rows, transaction = %first.key, topic = first.topic, %error,
                "cannot search the broker for committed messages"
            );
        }

        let repairs = missing.into_iter().map(|missing| self.resend(ledger, missing, counters));
        let repairs = stream::iter(repairs).buffer_unordered(self.settings.checks_at_once.max(1));
        let too_old: Vec<TransactionKey> = repairs.filter_map(ready).collect().await;
        if let Some(first) = too_old.first() {
            // Log one line for the batch, because a long outage produces many.
            let rows = too_old.len();
            count(&counters.too_old, rows as u64);
            tracing::error!(
                rows, transaction = %first,
                "committed messages are missing at the broker and too old to resend; the broker may have \
                 delivered and deleted them"
            );
        }
    }

    /// Resends a missing message. Returns its key if the message is too old to resend.
    async fn resend(&self, ledger: &L, missing: Missing, counters: &Counters) -> Option<TransactionKey> {
        let Unconfirmed { key, topic, attempts, .. } = missing.transaction();
        let key = key.clone();
        let topic = topic.clone();
        let attempts = *attempts;

        match repair(&self.markers, ledger, &*self.broker, missing, self.settings.send_again).await {
            Ok(Repaired::SentAgain) => {
                count(&counters.sent_again, 1);
                tracing::warn!(
                    transaction = %key, topic, attempts,
                    "committed message was missing at the broker and has been resent"
                );
            }
            Ok(Repaired::TooOld) => return Some(key),
            Ok(Repaired::Lost) => {
                count(&counters.lost, 1);
                tracing::error!(
                    transaction = %key, topic, attempts,
                    "committed message is lost: it is not in its topic, and no copy was found to resend"
                );
            }
            Err(error) => {
                tracing::warn!(
                    transaction = %key, topic, attempts, %error,
                    "cannot resend a committed message that is missing at the broker"
                );
            }
        }
        None
    }

    async fn purge_periodically(&self, counters: &Counters, mut shutdown: Shutdown) {
        let ServiceSettings { forget_every, forget_rows, spans, .. } = self.settings;
        loop {
            tokio::select! {
                () = shutdown.requested() => return,
                () = tokio::time::sleep(forget_every) => {}
            }

            loop {
                match self.markers.forget(&spans, forget_rows).await {
                    Ok(forgotten) => {
                        count(&counters.forgotten, forgotten.ended + forgotten.unconfirmed);
                        if forgotten.unconfirmed > 0 {
                            let rows = forgotten.unconfirmed;
                            tracing::error!(
                                rows,
                                "purged the markers of committed transactions whose messages were never \
                                 found at the broker"
                            );
                        }
                        if !forgotten.more || shutdown.requested().now_or_never().is_some() {
                            break;
                        }
                    }
                    Err(error) => {
                        tracing::warn!(%error, "cannot purge old transaction markers");
                        break;
                    }
                }
            }
        }
    }
}

fn count(counter: &AtomicU64, by: u64) {
    counter.fetch_add(by, Ordering::Relaxed);
}
