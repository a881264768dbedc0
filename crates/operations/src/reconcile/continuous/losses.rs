//! Lists and accepts the events that continuous verification has reported as lost, for `consign reconcile`.
//!
//! A lost event has no record at its consumer. It is *missing* if the consumer has certainly read past it, and
//! *overdue* if that is only probable. The stored state has ranges and counts instead of event ids, so listing the
//! events reads those ranges again. An operator *accepts* losses to end their reports without a repair.
//!
//! A *recipient* is a consumer or a push handler, and its *record* of an event is usually a marker. Each recipient's
//! state is one entry of `consign_process` in `home`, the database of `[store]`.

use std::time::Duration;

use anyhow::{Context, bail};
use consign_core::ports::StoreError;
use consign_core::verification::Loss;
use consign_store::Database;
use consign_store::record::Audit;
use tokio::time::Instant;

use super::outbox::{Clock, ConsumerView, SentReader};
use super::stored::Stored;
use crate::reconcile::outcome::{Basis, Checked, Discrepancy, Outcome};
use crate::reconcile::records::{EVENTS_MAX, KEEPS_NO_RECORDS, Recipient};
use crate::reconcile::repair::REPAIRS_MAX;
use crate::reconcile::{Reconciler, effects, foreign};

/// The stored verification of one recipient.
pub(in crate::reconcile) struct Reported {
    stored: Stored,
    /// Follows the database's clock, to which the stored times refer.
    clock: Clock,
    /// All reported losses were sent after this time, since the Unix epoch.
    lost_since: Option<Duration>,
}

impl Reported {
    fn new(stored: Stored, now: Duration) -> Self {
        let lost_since = stored.verification.summary().lost_since;
        Self { stored, clock: Clock::starting_at(now), lost_since }
    }

    pub async fn read(home: &Database, recipient: &Recipient) -> anyhow::Result<Self> {
        if !recipient.keeps_records() {
            return Ok(Self::new(Stored::default(), Duration::ZERO));
        }
        let error = match Stored::read(home, &recipient.name).await {
            Ok((entry, stored)) => return Ok(Self::new(stored, entry.now)),
            Err(error) => error,
        };
        // A full check needs only the compared tables, so `consign_process` may be missing or closed to its account.
        // `held` is called only to test whether that table can be read.
        if matches!(home.held().await, Err(StoreError::Schema(_))) {
            tracing::warn!(consumer = recipient.name, %error, "reported and accepted losses are ignored");
            return Ok(Self::new(Stored::default(), Duration::ZERO));
        }
        Err(error).context("cannot read the results of continuous verification")
    }

    /// Returns a time in Unix microseconds. An operator has accepted the loss of the events that were sent before
    /// it.
    pub fn accepted_until(&self) -> Option<i64> {
        self.stored.accepted_until.as_ref().map(Duration::as_micros).and_then(|micros| micros.try_into().ok())
    }

    /// Returns whether the events that were sent `age` ago were once verified, and precede all reported losses.
    pub fn was_verified(&self, age: Duration) -> bool {
        let sent_at = self.time_of(age);
        self.stored.verification.was_verified(sent_at) && self.lost_since.is_none_or(|since| sent_at < since)
    }

    /// Returns whether a round may have found a record of an unreported event that was sent `age` ago. If that
    /// record is absent now, the service may have applied the event and then deleted the record.
    pub fn may_have_found(&self, age: Option<Duration>) -> bool {
        let checked_at = self.stored.checked_at;
        let Some(age) = age else { return !checked_at.is_zero() };
        // The verified period ends at the oldest loss, but the rounds continue after it.
        self.was_verified(age)
            || self.lost_since.is_some_and(|since| (since..checked_at).contains(&self.time_of(age)))
    }

    fn time_of(&self, age: Duration) -> Duration {
        self.clock.at(Instant::now()).saturating_sub(age)
    }

    /// Returns up to [`REPAIRS_MAX`] missing and overdue events that still have no record.
    pub async fn discrepancies(
        &self,
        run: &Reconciler<'_>,
        recipient: &Recipient,
    ) -> anyhow::Result<Vec<Discrepancy>> {
        self.discrepancies_in(run, recipient, &self.stored.verification.losses()).await
    }

    async fn discrepancies_in(
        &self,
        run: &Reconciler<'_>,
        recipient: &Recipient,
        losses: &[Loss],
    ) -> anyhow::Result<Vec<Discrepancy>> {
        let verification = &self.stored.verification;
        let mut found = Vec::new();
        if losses.is_empty() {
            return Ok(found);
        }

        let records = &recipient.open().await?;
        for (outbox_index, sender) in run.senders_of(recipient) {
            let mut outbox = SentReader::new(sender);
            // `loss.outbox` is not the config's name, but that of the outbox's *ledger*, its part of the stored state.
            if !losses.iter().any(|loss| outbox.owns(&loss.outbox)) {
                continue;
            }

            let reads = &outbox.begin_round(run.options.rows_per_second).await.map_err(|it| it.why)?;
            let view = ConsumerView { reads, recipient, records, clock: self.clock, until: Instant::now() };
            for loss in losses.iter().filter(|loss| loss.outbox == reads.ledger) {
                let room = REPAIRS_MAX.saturating_sub(found.len());
                if room == 0 {
                    return Ok(found);
                }
                let ids = verification.lost_events(loss, recipient.is_foreign(), &view, room).await?;
                let ids: Vec<&str> = ids.iter().map(String::as_str).collect();
                for ids in ids.chunks(EVENTS_MAX) {
                    let absent = foreign::discrepancies_of(run, records, outbox_index, ids).await?;
                    found.extend(absent.into_iter().map(|event| with_verdict(event, loss, recipient)));
                }
                (run.progress)(format!("{}: reported events found: {}", recipient.name, found.len()));
            }
        }
        Ok(found)
    }
}

/// Marks a discrepancy as reported by the verification, either as missing or as overdue.
fn with_verdict(mut found: Discrepancy, loss: &Loss, recipient: &Recipient) -> Discrepancy {
    let is_overdue = !loss.is_certain;
    found.basis = Basis::Reported { is_overdue, was_verified: loss.was_verified };
    if let Some(receiver) = recipient.receiver().filter(|_| is_overdue && found.is_lost()) {
        found.detail = effects::describe_overdue(receiver);
    }
    found
}

/// Like [`Reconciler::run`], but reads only the reported events of the consumers, and records no run. Late events
/// that have left their queue count as overdue.
pub async fn check_reported(run: &Reconciler<'_>, home: &Database) -> Vec<Checked> {
    let mut all = Vec::new();
    for name in run.options.checks.iter().filter(|name| run.recipients.iter().any(|it| it.check == **name)) {
        let outcome = Box::pin(list_reported(run, home, name)).await.map_err(|error| format!("{error:#}"));
        all.push(Checked { name: name.clone(), outcome });
    }
    all
}

async fn list_reported(run: &Reconciler<'_>, home: &Database, check: &str) -> anyhow::Result<Outcome> {
    let mut outcome = Outcome::default();
    for recipient in run.recipients.iter().filter(|recipient| recipient.check == check) {
        if !recipient.keeps_records() {
            outcome.unverified.add_reason(KEEPS_NO_RECORDS.into());
            continue;
        }
        let (entry, stored) = Stored::read(home, &recipient.name).await?;
        let report = stored.report(&recipient.name, entry.now);
        let mut losses = stored.verification.losses();
        if report.gone_events() > 0 {
            losses.extend(stored.verification.waiting());
        }
        let reported = Reported::new(stored, entry.now);
        let mut own = Outcome::default();
        own.add_reported(reported.discrepancies_in(run, recipient, &losses).await?);
        outcome.add_findings(own);
        // The left side of a consumer's check is its events.
        outcome.counts.left += report.missing + report.overdue + report.gone_events();
        if let Some(reason) = report.reason {
            outcome.unverified.add_reason(reason);
        }
    }
    Ok(outcome)
}

/// Stops reporting the events of a consumer and its push handler that are lost or unchecked, and returns their number.
pub async fn accept_losses(home: &Database, consumer: &str, audit: &Audit) -> anyhow::Result<u64> {
    // The handler behind a consumer of a queue is verified separately, under the name `CONSUMER:pushed`.
    Ok(accept(home, consumer, audit).await? + accept(home, &format!("{consumer}:pushed"), audit).await?)
}

/// Accepts the events of one consumer or handler. It starts again if a round stores a new state in between.
async fn accept(home: &Database, name: &str, audit: &Audit) -> anyhow::Result<u64> {
    const TRIES: usize = 10;
    for _ in 0..TRIES {
        let (entry, mut stored) = Stored::read(home, name).await?;
        let summary = stored.verification.summary();
        let unchecked = stored.verification.accept_unchecked();
        let sent_before = stored.verification.accept_losses();
        if sent_before.is_none() && unchecked == 0 {
            return Ok(0);
        }
        stored.accepted_until = stored.accepted_until.max(sent_before);
        if stored.write(entry, home, Some((audit, name))).await? {
            return Ok(summary.missing + summary.overdue + unchecked);
        }
    }
    bail!("running processes keep changing the verification of {name}: run the command again")
}
