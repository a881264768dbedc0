//! Lists and accepts the events that continuous verification has reported.

use std::time::Duration;

use anyhow::{Context, bail};
use consign_core::ports::StoreError;
use consign_store::Database;
use consign_store::record::Audit;
use tokio::time::Instant;

use super::outbox::{Clock, ConsumerView, OutboxReader};
use super::stored::Stored;
use crate::reconcile::outcome::{Checked, Discrepancy, Outcome, Unverified};
use crate::reconcile::records::{EVENTS_MAX, Recipient};
use crate::reconcile::repair::REPAIRS_MAX;
use crate::reconcile::{Reconciler, foreign};

/// The stored verification of one recipient.
pub(in crate::reconcile) struct Reported {
    stored: Stored,
    clock: Clock,
}

impl Reported {
    pub async fn read(home: &Database, recipient: &Recipient) -> anyhow::Result<Self> {
        let error = match Stored::read(home, &recipient.name).await {
            Ok((entry, stored)) => return Ok(Self { stored, clock: Clock::starting_at(entry.now) }),
            Err(error) => error,
        };
        // A full check needs only the compared tables, so `consign_process` may be missing or closed to its account.
        if matches!(home.held().await, Err(StoreError::Schema(_))) {
            tracing::warn!(consumer = recipient.name, %error, "reported and accepted losses are ignored");
            return Ok(Self { stored: Stored::default(), clock: Clock::starting_at(Duration::ZERO) });
        }
        Err(error).context("cannot read the results of continuous verification")
    }

    /// Returns the time, in Unix microseconds, before which an operator has accepted losses.
    pub fn accepted_until(&self) -> Option<i64> {
        self.stored.accepted_until.as_ref().map(Duration::as_micros).and_then(|micros| micros.try_into().ok())
    }

    /// Returns up to [`REPAIRS_MAX`] missing and overdue events that still have no record.
    pub async fn discrepancies(
        &self,
        run: &Reconciler<'_>,
        recipient: &Recipient,
    ) -> anyhow::Result<Vec<Discrepancy>> {
        let verification = &self.stored.verification;
        let losses = verification.losses();
        let mut found = Vec::new();
        if losses.is_empty() {
            return Ok(found);
        }
        let records = &recipient.open().await?;
        for (number, sender) in run.senders_of(recipient) {
            let mut outbox = OutboxReader::new(sender);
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
                    found.extend(foreign::discrepancies_of(run, records, number, ids).await?);
                }
                (run.progress)(format!("{}: reported events found: {}", recipient.name, found.len()));
            }
        }
        Ok(found)
    }
}

/// Like [`Reconciler::run`], but reads only the reported events of the consumers, and records no run.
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
    let mut unverified = Unverified::default();
    for recipient in run.recipients.iter().filter(|recipient| recipient.check == check) {
        let (entry, stored) = Stored::read(home, &recipient.name).await?;
        let report = stored.report(&recipient.name, entry.now);
        let reported = Reported { stored, clock: Clock::starting_at(entry.now) };
        let mut own = Outcome::default();
        own.add_reported(reported.discrepancies(run, recipient).await?);
        outcome.add_findings(own);
        outcome.counts.left += report.missing + report.overdue;
        if let Some(reason) = report.reason {
            unverified.add_reason(reason);
        }
    }
    run.keep_unverified(check, unverified);
    Ok(outcome)
}

/// Stops reporting the events that a consumer or its push handler is now missing, and returns their number.
pub async fn accept_losses(home: &Database, consumer: &str, audit: &Audit) -> anyhow::Result<u64> {
    Ok(accept(home, consumer, audit).await? + accept(home, &format!("{consumer}:pushed"), audit).await?)
}

async fn accept(home: &Database, name: &str, audit: &Audit) -> anyhow::Result<u64> {
    const TRIES: usize = 10;
    for _ in 0..TRIES {
        let (entry, mut stored) = Stored::read(home, name).await?;
        let summary = stored.verification.summary();
        let Some(sent_before) = stored.verification.accept_losses() else { return Ok(0) };
        stored.accepted_until = stored.accepted_until.max(Some(sent_before));
        if stored.write(entry, home, Some((audit, name))).await? {
            return Ok(summary.missing + summary.overdue);
        }
    }
    bail!("running processes keep changing the verification of {name}: run the command again")
}
