//! Repairs discrepancies that `consign reconcile` found. Only two repairs are safe: replaying an event that
//! never reached a consumer, and appending the missing event of a business row. A repair never changes
//! business data.

use std::time::Duration;

use anyhow::{Context, bail};
use consign_config::parts::Store;
use consign_config::reconcile::{DeclaredCheck, Source};
use consign_core::event::EventId;
use consign_store::diagnostic::counted;
use consign_store::reconcile::Counts;
use consign_store::record::Audit;
use consign_store::walk::{LackingEvent, Position};

use super::outcome::{Checked, Discrepancy, Kind, Origin, Place};
use super::{Check, Reconciler, declared, effects};
use crate::horizon;
use crate::places::{Receiver, Sender};

/// Maximum number of repairs per run.
pub const REPAIRS_MAX: usize = 100;
/// With more discrepancies than this, the check is more likely wrong than the data.
const PLAUSIBLE_DISCREPANCIES_MAX: u64 = 1000;
/// The same holds if more than one in this many keys has a discrepancy.
const KEYS_PER_DISCREPANCY_MIN: u64 = 100;

/// A planned repair of one discrepancy.
pub struct Repair<'r> {
    pub check: &'r str,
    pub key: &'r str,
    step: Step<'r>,
}

enum Step<'r> {
    /// Publish an event of the outbox `from` again, because the consumer `to` has no trace of it.
    Replay { event_id: &'r str, from: &'r Sender, to: &'r Receiver },
    /// Append the event that `check` expects for a business row.
    Append { check: &'r DeclaredCheck, row: &'r Position },
}

impl Repair<'_> {
    pub const fn action(&self) -> &'static str {
        match self.step {
            Step::Replay { .. } => "replay",
            Step::Append { .. } => "append",
        }
    }
}

/// Returns why the plan needs `--force`, if a check has implausibly many discrepancies.
pub fn refusal(all: &[Checked], plan: &[Repair<'_>]) -> Option<String> {
    let mut repaired = all.iter().filter(|checked| plan.iter().any(|repair| repair.check == checked.name));
    repaired.find_map(|Checked { name, outcome }| {
        let counts @ Counts { left, right, .. } = outcome.as_ref().ok()?.counts;
        let found = counts.discrepancies();
        let keys = left.max(right);
        (found > PLAUSIBLE_DISCREPANCIES_MAX || found * KEYS_PER_DISCREPANCY_MIN > keys).then(|| {
            let keys = counted(keys, "key");
            format!(
                "{name} disagrees about {found} of {keys}, so the check may be wrong rather than the \
                 data: verify the database, time zone and key and that no markers were purged, then give \
                 --force"
            )
        })
    })
}

impl Reconciler<'_> {
    /// Returns the possible repairs for the discrepancies that a run listed.
    pub fn plan<'r>(&'r self, all: &'r [Checked]) -> Vec<Repair<'r>> {
        let found = all.iter().flat_map(|checked| {
            checked
                .outcome
                .iter()
                .flat_map(|outcome| &outcome.named)
                .map(|found| (checked.name.as_str(), found))
        });
        found
            .filter_map(|(check, found)| {
                Some(Repair { check, key: &found.key, step: self.step(check, found)? })
            })
            .collect()
    }

    /// Returns the repair for a discrepancy, if it has one. Another service's outbox is never written.
    fn step<'r>(&'r self, check: &str, found: &'r Discrepancy) -> Option<Step<'r>> {
        match (self.check(check).ok()?, found.kind, &found.origin) {
            (Check::Effects(to), Kind::Missing, Origin::Event(number, event_id))
                if found.place == Some(Place::Nowhere) =>
            {
                let from = self.places.senders.get(*number).filter(|sender| sender.neighbour.is_none())?;
                Some(Step::Replay { event_id, from, to })
            }
            (Check::Declared(check), Kind::Missing, Origin::Row(row)) => Some(Step::Append { check, row }),
            _ => None,
        }
    }

    /// Makes each repair in one transaction with its audit row. Returns an event id or an error for each.
    pub async fn repair(
        &self,
        store: &Store,
        plan: &[Repair<'_>],
        audit: &Audit,
    ) -> Vec<anyhow::Result<EventId>> {
        // Check the queues first, because a replayed message would look like one that was already waiting.
        let mut obstacles = Vec::new();
        for repair in plan {
            obstacles.push(match repair.step {
                Step::Replay { event_id, to, .. } => effects::may_be_queued(to, event_id).await,
                Step::Append { .. } => None,
            });
        }
        let mut results: Vec<anyhow::Result<EventId>> = Vec::new();
        for (repair, obstacle) in plan.iter().zip(obstacles) {
            let note = audit.detail.as_ref().map(|note| format!(": {note}")).unwrap_or_default();
            let audit = Audit { detail: Some(format!("repair of {}{note}", repair.check)), ..audit.clone() };
            let result = match (&repair.step, obstacle) {
                (_, Some(why)) => Err(anyhow::anyhow!(why)),
                // One replay reaches all consumers that missed the event.
                (Step::Replay { event_id, .. }, None)
                    if results.iter().flatten().any(|sent| sent.as_str() == *event_id) =>
                {
                    Ok(EventId::stored(*event_id))
                }
                (Step::Replay { event_id, from, .. }, None) => {
                    self.replay(store, from, event_id, &audit).await
                }
                (Step::Append { check, row }, None) => {
                    self.append(store, check, (repair.key, row), &audit).await
                }
            };
            results.push(result);
        }
        results
    }

    /// Returns the maximum age of an event that may be sent again. A replay reaches every consumer, so the
    /// shortest `replay_horizon` applies.
    fn horizon(&self) -> Duration {
        let horizons = self.places.receivers.iter().map(|receiver| receiver.config.inbox.replay_horizon);
        horizons.fold(self.config.inbox.replay_horizon, Duration::min)
    }

    async fn replay(
        &self,
        store: &Store,
        from: &Sender,
        event_id: &str,
        audit: &Audit,
    ) -> anyhow::Result<EventId> {
        horizon::replay(self.config, self.horizon(), &store.outbox(&from.outbox)?, event_id, audit).await
    }

    async fn append(
        &self,
        store: &Store,
        check: &DeclaredCheck,
        (key, row): (&str, &Position),
        audit: &Audit,
    ) -> anyhow::Result<EventId> {
        let (Some(rows), Source::Events(event_type), Some(payload)) =
            (declared::rows(&check.left), &check.right.source, &check.repair)
        else {
            bail!("the check has no repair");
        };
        let lacking = LackingEvent {
            row: row.clone(),
            age_max: self.horizon(),
            event_type: event_type.clone(),
            aggregate_id: key.to_owned(),
            payload: payload.clone(),
        };
        let outbox = store.outbox(self.config.outboxes.first().context("there is no outbox")?)?;
        Ok(outbox.append_lacking(&store.home.walk(rows).await?, lacking, audit).await?)
    }
}
