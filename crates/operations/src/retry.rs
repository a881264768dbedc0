//! Ends the backoff of events that wait for their next attempt.

use std::collections::{HashMap, HashSet};

use anyhow::{Context, bail};
use consign_config::{Config, OutboxConfig};
use consign_core::event::EventId;
use consign_core::failure::FailureReason;
use consign_store::criteria::Criteria;
use consign_store::outbox::ordered::blockers::{Turn, find_turns};
use consign_store::record::Audit;
use consign_store::{Outbox, Scan};

use crate::problems::waiting::trace_command;

/// The default limit of one retry by filter.
pub const EVENTS_MAX: u32 = 10_000;
/// Events per transaction.
const BATCH: usize = 500;

/// Returns up to `limit` matching events that wait for a retry, and whether there are more.
pub async fn matching(
    outbox: &Outbox,
    criteria: &Criteria,
    limit: u32,
) -> anyhow::Result<(Vec<EventId>, bool)> {
    let mut ids = Vec::new();
    let mut scan = Scan::default();
    let limit = limit as usize;
    while !scan.has_ended() && ids.len() <= limit {
        ids.extend(outbox.retriable(criteria, &mut scan).await?);
    }
    // A relay may have postponed an event again during the scan.
    let mut seen = HashSet::new();
    ids.retain(|id| seen.insert(id.clone()));
    let more = ids.len() > limit || !scan.has_ended();
    ids.truncate(limit);
    Ok((ids, more))
}

/// Fails with the reason if an event does not wait for a retry.
pub async fn check(outbox: &Outbox, id: &EventId) -> anyhow::Result<()> {
    if outbox.can_retry(id).await? {
        return Ok(());
    }
    let traced =
        outbox.trace(id).await?.context("there is no such event: check the id with `consign trace`")?;
    match traced.status.as_str() {
        "NEW"
            if traced
                .last_error
                .is_some_and(|error| matches!(FailureReason::parse(&error), FailureReason::Paused(_))) =>
        {
            bail!("the event waits for its paused destination: run `consign resume`")
        }
        // That equality marks a postponed follower.
        "NEW" if traced.locked_until.is_some() && traced.locked_until == traced.available_at => {
            bail!(
                "the event waits behind an earlier event of its aggregate, which `{}` names",
                trace_command(id.as_str())
            )
        }
        // A leader leaves the rows of a paused destination unchanged.
        "NEW" => bail!(
            "the event is already due, or its producer has scheduled it for later; if its destination is paused, run \
             `consign resume`"
        ),
        "DEAD" => bail!("the event is DEAD: use `consign dead requeue`"),
        status => bail!("the event is {status}, so it does not wait for a retry"),
    }
}

/// Makes checked events due. Returns the ids that no relay has claimed in the meantime.
pub async fn now(
    config: &Config,
    outbox: &Outbox,
    ids: &[EventId],
    audit: &Audit,
) -> anyhow::Result<Vec<EventId>> {
    let mut retried = Vec::new();
    for batch in ids.chunks(BATCH) {
        let done = retried.len();
        retried.extend(
            outbox.retry(batch, audit).await.with_context(|| format!("stopped after {done} events"))?,
        );
    }
    if !retried.is_empty() {
        // In ordered mode, later events of the same aggregates were postponed with these.
        outbox.wake(&[], config.relay.settings.order).await?;
    }
    Ok(retried)
}

/// Returns, for each of `ids` that waits behind another event of its aggregate, the id of that event. A retry does not end
/// such a wait.
pub async fn find_predecessors(
    config: &Config,
    (declared, outbox): (&OutboxConfig, &Outbox),
    ids: &[EventId],
) -> anyhow::Result<HashMap<String, String>> {
    let ids: Vec<&str> = ids.iter().map(EventId::as_str).collect();
    let turns = find_turns(outbox, declared.source.as_ref(), config.relay.settings.order, &ids).await?;
    let predecessors = turns.into_iter().filter_map(|(id, turn)| match turn {
        Turn::Behind { event_id, .. } => Some((id, event_id)),
        Turn::Next => None,
    });
    Ok(predecessors.collect())
}
