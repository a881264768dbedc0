//! The built-in check of a consumer. It combines the comparisons that apply to the consumer and to its push handler.

use super::effects::{self, Scope, may_be_queued};
use super::folder::Folder;
use super::outcome::{Discrepancy, Outcome, Place, Unverified};
use super::records::{NotVerified, Recipient};
use super::{Reconciler, foreign, push};
use crate::places::Receiver;

/// Checks the consumer `name`, and adds what it cannot verify to `unverified`.
pub async fn check(
    run: &Reconciler<'_>,
    name: &str,
    folder: &Folder,
    unverified: &mut Unverified,
) -> anyhow::Result<Outcome> {
    // The totals are those of the queue, or else those of the pushes.
    let mut outcome: Option<Outcome> = None;
    for recipient in run.recipients.iter().filter(|recipient| recipient.check == name) {
        let senders = run.senders_of(recipient);
        if let Some(deleted) = senders.iter().find_map(|(_, sender)| NotVerified::of_outbox(sender)) {
            unverified.add_reason(deleted.reason);
        }
        match recipient.receiver() {
            Some(_) if senders.is_empty() => unverified.add_reason(
                "the outbox that feeds the queue is unknown: add the producer's config under [database.NAME]"
                    .into(),
            ),
            Some(receiver) => {
                outcome = Some(check_queue(run, recipient, receiver, folder, unverified).await?);
            }
            None => {
                let pushes = push::check(run, recipient, folder, unverified).await?;
                match &mut outcome {
                    Some(outcome) => outcome.add_findings(pushes),
                    None => outcome = Some(pushes),
                }
            }
        }
    }
    Ok(outcome.unwrap_or_default())
}

async fn check_queue(
    run: &Reconciler<'_>,
    recipient: &Recipient,
    receiver: &Receiver,
    folder: &Folder,
    unverified: &mut Unverified,
) -> anyhow::Result<Outcome> {
    let mut outcome = if recipient.is_foreign() {
        let compared = foreign::check(run, recipient, folder, unverified).await?;
        if recipient.has_markers() {
            let scope = Scope { missing: false, extra: compared.derives_all_keys };
            let mut outcome = effects::check(run, receiver, scope, folder).await?;
            outcome.add_findings(compared.outcome);
            outcome
        } else {
            compared.outcome
        }
    } else {
        effects::check(run, receiver, Scope { missing: true, extra: true }, folder).await?
    };
    // Messages of which the consumer has no record may still be in its queue. The broker is asked about the
    // first, and its answer is applied to all.
    let first = outcome.named.iter().find(|found| found.is_lost()).and_then(Discrepancy::event_id);
    if let Some(first) = first
        && let Some(why) = may_be_queued(receiver, first).await
    {
        for found in outcome.named.iter_mut().filter(|found| found.is_lost()) {
            found.place = Some(Place::Queued);
            found.detail.clone_from(&why);
        }
    }
    Ok(outcome)
}
