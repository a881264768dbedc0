//! The check that `consign reconcile` runs for each consumer: does every sent event have a *record*, usually a
//! marker? The consumer and its push handler are separate *recipients*, and each kind has its own comparison:
//!
//! - A consumer that consign runs: [`effects`] compares the events with its markers.
//! - An external consumer: [`foreign`] finds the missing events. If its records are markers, [`effects`] adds the
//!   extra and different ones.
//! - A push handler: [`push`] checks that the handler has accepted and recorded each push.
//!
//! The losses that continuous verification has reported are added to each result.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use consign_core::verification::Progress;
use consign_store::Database;
use tokio::time::{Instant, sleep};

use super::continuous::losses::Reported;
use super::continuous::queue::QueueReader;
use super::effects::{self, Scope, may_be_queued};
use super::folder::Folder;
use super::outcome::{Discrepancy, Origin, Outcome, Place, Unverified};
use super::records::{EVENTS_MAX, NotVerified, Recipient};
use super::{Reconciler, foreign, push};
use crate::places::Receiver;

/// How long a consumer group gets to pass its topic's current end. Kafka's clients commit every five seconds by default.
const CATCH_UP_TIME: Duration = Duration::from_secs(10);
const OFFSET_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Checks the consumer `name`.
pub async fn check(
    run: &Reconciler<'_>,
    name: &str,
    home: &Database,
    folder: &Folder,
) -> anyhow::Result<Outcome> {
    let mut unverified = Unverified::default();
    // The first recipient that is checked supplies the totals of both sides. A second one adds only its findings.
    let mut outcome: Option<Outcome> = None;
    for recipient in run.recipients.iter().filter(|recipient| recipient.check == name) {
        let senders = run.senders_of(recipient);
        if let Some(deleted) = senders.iter().find_map(|(_, sender)| NotVerified::of_outbox(sender)) {
            unverified.add_reason(deleted.reason);
        }
        if recipient.receiver().is_some() && senders.is_empty() {
            unverified.add_reason(
                "the outbox that feeds the queue is unknown: add the producer's config under [database.NAME]"
                    .into(),
            );
            continue;
        }

        let reported = Arc::new(Reported::read(home, recipient).await?);
        // The scans skip the period whose losses an operator has accepted.
        let mut narrowed = recipient.clone();
        narrowed.since = recipient.since.max(reported.accepted_until());
        let mut of_recipient = match recipient.receiver() {
            Some(receiver) => {
                check_queue(run, &narrowed, receiver, &reported, folder, &mut unverified).await?
            }
            None => push::check(run, &narrowed, &reported, folder, &mut unverified).await?,
        };
        of_recipient.add_reported(Box::pin(reported.discrepancies(run, recipient)).await?);

        match &mut outcome {
            Some(outcome) => outcome.add_findings(of_recipient),
            None => outcome = Some(of_recipient),
        }
    }
    Ok(Outcome { unverified, ..outcome.unwrap_or_default() })
}

/// Compares the events with the records of a consumer that reads a queue, and marks those that may still be queued.
async fn check_queue(
    run: &Reconciler<'_>,
    recipient: &Recipient,
    receiver: &Receiver,
    reported: &Arc<Reported>,
    folder: &Folder,
    unverified: &mut Unverified,
) -> anyhow::Result<Outcome> {
    let mut outcome = if recipient.is_foreign() {
        let compared = foreign::check(run, recipient, reported, folder, unverified).await?;
        if recipient.has_markers() {
            // `foreign` has found the missing events. A marker without an event is extra only if the service seems
            // to use no other key than the config's, and its inbox has no other queue.
            let extra = compared.derives_all_keys && !receiver.config.shares_markers(&receiver.consumer);
            let scope = Scope { missing: false, extra, since: recipient.since };
            let mut outcome = effects::check(run, recipient, receiver, scope, folder, unverified).await?;
            outcome.add_findings(compared.outcome);
            outcome
        } else {
            compared.outcome
        }
    } else {
        effects::check(
            run,
            recipient,
            receiver,
            Scope { missing: true, extra: true, since: recipient.since },
            folder,
            unverified,
        )
        .await?
    };

    // Messages of which the consumer has no record may still be in its queue. The broker is asked about the
    // first, and its answer is applied to all.
    let first = outcome.named.iter().find(|found| found.is_lost()).and_then(Discrepancy::event_id);
    if let Some(first) = first
        && let Some(why) = may_be_queued(receiver, first).await
    {
        // Once the group has passed the topic's present end, an event that still has no record cannot be queued.
        let certainly_lost = if catches_up(receiver).await {
            still_absent(run, recipient, &outcome).await?
        } else {
            HashSet::new()
        };
        for found in outcome
            .named
            .iter_mut()
            .filter(|found| found.is_lost() && !certainly_lost.contains(&found.origin))
        {
            found.place = Some(Place::Queued);
            found.detail.clone_from(&why);
        }
    }
    Ok(outcome)
}

/// Returns whether the consumer's group soon passes all that its topic holds now. Waiting for a lag of zero would
/// not work, because a busy topic always has a lag.
async fn catches_up(receiver: &Receiver) -> bool {
    let mut queue = QueueReader::default();
    let Ok(first @ Progress::Offsets { in_order: true, .. }) =
        queue.read_queue(&receiver.config, &receiver.consumer).await
    else {
        return false;
    };
    let deadline = Instant::now() + CATCH_UP_TIME;
    while Instant::now() < deadline {
        sleep(OFFSET_POLL_INTERVAL).await;
        if queue
            .read_queue(&receiver.config, &receiver.consumer)
            .await
            .is_ok_and(|now| now.has_passed(&first))
        {
            return true;
        }
    }
    false
}

/// Looks up the lost events again, and returns those that still have no record.
async fn still_absent(
    run: &Reconciler<'_>,
    recipient: &Recipient,
    outcome: &Outcome,
) -> anyhow::Result<HashSet<Origin>> {
    let records = recipient.open().await?;
    let mut absent = HashSet::new();
    for (number, _) in run.senders_of(recipient) {
        let ids: Vec<&str> = outcome.named.iter().filter_map(|found| found.lost_event_of(number)).collect();
        for ids in ids.chunks(EVENTS_MAX) {
            let found = foreign::discrepancies_of(run, &records, number, ids).await?;
            absent.extend(found.into_iter().map(|found| found.origin));
        }
    }
    Ok(absent)
}
