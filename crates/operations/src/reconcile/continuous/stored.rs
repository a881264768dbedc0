//! The state of one consumer's continuous verification, which is stored in `consign_process` between rounds.
//!
//! Earlier events cannot be judged by new routes or keys, so two hashes detect config changes. `routing` covers the
//! routes, bindings and keys of all configs, and `inputs` only those that concern this consumer. The verification
//! restarts if both have changed. `routing` is still needed because a state of data format 6 has only that hash.
//!
//! A *baseline* marks the events that an outbox had already sent before its relay first started. They came from an
//! earlier publisher, and are not verified.

use std::collections::BTreeMap;
use std::time::Duration;

use consign_core::ports::StoreError;
use consign_core::verification::{Baseline, Verification};
use consign_store::Database;
use consign_store::operators::entry::{EntrySubject, VersionedEntry};
use consign_store::record::Audit;
use serde::{Deserialize, Serialize};

/// Stored as JSON. Times are since the Unix epoch. `consign::retention::unapplied` reads two of the fields.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[expect(clippy::struct_excessive_bools, reason = "the fields are a stored format")]
pub struct Stored {
    pub verification: Verification,
    /// The `routing_digest` of the last round.
    pub routing: u64,
    /// The start of the last round, or zero before the first.
    pub checked_at: Duration,
    pub interval: Duration,
    /// Whether the user's service writes the records, and not a consumer that consign runs.
    pub is_foreign: bool,
    /// Whether the consumer's queue has not been created yet. Until it is, the sent events count as dropped.
    pub awaits_queue: bool,
    /// Why the last round left events unchecked, with the remedy.
    pub problem: Option<String>,
    /// Whether a query of the last round failed.
    pub has_failed: bool,
    /// A step for the operator, without which waiting or unmatched events cannot be judged.
    pub advice: Option<String>,
    /// An operator has accepted the loss of events that were sent before this time.
    pub accepted_until: Option<Duration>,

    // A state of data format 6 lacks the following fields.
    /// The recipient's `inputs_digest`.
    pub inputs: Option<u64>,
    /// The names of the outboxes that have matched events.
    pub outboxes: Vec<String>,
    /// Whether the broker has reported on the consumer's queue.
    pub has_seen_queue: bool,
    /// Whether events waited in the last round while an operator had paused the consumer.
    pub is_paused: bool,
    /// Whether events waited in the last round although the queue had no message for the consumer.
    pub is_queue_empty: bool,
    /// The consumer's `processing_seconds`.
    pub processing_time: Duration,
    /// The name of the consumer's queue, if it has vanished.
    pub missing_queue: Option<String>,
    /// Whether the unmatched events are pushes of which no marker has the id.
    pub has_unmarked_pushes: bool,
    /// The statement that creates the push index, if pushes stay unchecked without it.
    pub needed_index: Option<String>,
    /// The [starting points](super::baseline) that no round has used yet. The key is the name of the outbox's
    /// *ledger*, its part of `verification`.
    pub baselines: BTreeMap<String, Baseline>,
    /// The `routing_digest` of the relay that took the `baselines`.
    pub baseline_routing: u64,
}

impl Stored {
    /// Returns the state, with the entry that [`Self::write`] needs to detect a concurrent change. Fails with
    /// [`StoreError::Data`] if the entry cannot be parsed.
    pub async fn read(home: &Database, name: &str) -> Result<(VersionedEntry, Self), StoreError> {
        let subject = EntrySubject::Verification(name);
        let mut entry = VersionedEntry::read(home, subject).await?;
        let stored = subject.parse(entry.text.take().as_deref())?;
        Ok((entry, stored))
    }

    /// Writes the entry again without parsing it. It would otherwise expire, and then count as absent.
    pub async fn renew(home: &Database, name: &str) -> Result<(), StoreError> {
        let mut entry = VersionedEntry::read(home, EntrySubject::Verification(name)).await?;
        if let Some(text) = entry.text.take() {
            entry.replace(home, &text, None).await?;
        }
        Ok(())
    }

    /// Returns false if another process has changed the entry since it was read. If an operator accepts losses,
    /// `acceptance` has the audit details and the consumer's name for the audit log.
    pub async fn write(
        &self,
        entry: VersionedEntry,
        home: &Database,
        acceptance: Option<(&Audit, &str)>,
    ) -> anyhow::Result<bool> {
        let action = acceptance.map(|(audit, consumer)| (audit, "loss_accept", consumer));
        Ok(entry.replace(home, &serde_json::to_string(self)?, action).await?)
    }

    /// Restarts the verification if the configs have changed, unless `inputs` shows that the change is unrelated.
    pub fn begin_round(&mut self, routing: u64, inputs: Option<u64>, now: Duration, interval: Duration) {
        self.discard_outdated_baselines(routing, now);
        if self.routing != routing && (inputs.is_none() || self.inputs != inputs) {
            self.verification.restart();
            self.has_seen_queue = false;
        }
        self.inputs = inputs;
        self.routing = routing;
        self.checked_at = now;
        self.interval = interval;
        self.problem = None;
        self.has_failed = false;
        self.is_paused = false;
        self.advice = None;
    }

    /// The events since a baseline can be judged only by the same configs, and only while their records are kept.
    pub fn discard_outdated_baselines(&mut self, routing: u64, now: Duration) {
        let is_same_routing = self.baseline_routing == routing;
        self.baselines.retain(|_, baseline| is_same_routing && baseline.is_recent(now));
        self.baseline_routing = routing;
    }

    /// Returns whether an outbox has a ledger or a baseline. `is_own` recognizes the name of its ledger.
    pub fn has_begun(&self, is_own: impl Fn(&str) -> bool) -> bool {
        self.verification.outboxes().chain(self.baselines.keys().map(String::as_str)).any(is_own)
    }

    /// Makes the next round restart the verification, because no config has these digests.
    pub const fn forget_config(&mut self) {
        self.routing = 0;
        self.inputs = None;
    }

    /// Keeps the first problem of a round.
    pub fn record_problem(&mut self, reason: String) {
        self.problem.get_or_insert(reason);
    }

    pub fn record_failure(&mut self, reason: String) {
        self.problem = Some(reason);
        self.has_failed = true;
    }

    pub const fn needs_attention(&self) -> bool {
        self.problem.is_some() || self.advice.is_some()
    }
}
