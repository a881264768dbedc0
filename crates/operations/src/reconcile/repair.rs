//! Repairs discrepancies that `consign reconcile` found. Only two repairs are safe: replaying an event that
//! never reached a consumer, and appending the missing event of a business row. A repair never changes
//! business data.
//!
//! 1. [`Reconciler::plan`] lists the possible repairs, the *plan*.
//! 2. `review` holds back the events that could do harm, such as those that would arrive out of order (`order`),
//!    that an earlier repair has sent (`journal`), or whose records may have been purged (`age`).
//! 3. [`refusal`] asks for `--force` if a check has implausibly many discrepancies.
//! 4. [`Reconciler::repair`] sends the other lost events (`resend`), and appends the missing ones.

use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use anyhow::{Context, anyhow, bail};
use consign_config::parts::Store;
use consign_config::reconcile::{DeclaredCheck, Source};
use consign_core::event::EventId;
use consign_core::finding::counted;
use consign_core::ports::StoreError;
use consign_core::value::Timestamp;
use consign_store::Database;
use consign_store::operators::local_time::local_time;
use consign_store::reconcile::Counts;
use consign_store::record::Audit;
use consign_store::walk::{LackingEvent, Position};

use super::outcome::{Basis, Checked, Discrepancy, Kind, Origin};
use super::records::Recipient;
use super::{Check, Reconciler, declared};
use crate::places::Sender;

mod age;
mod journal;
pub(crate) mod order;
mod resend;
pub mod review;

use review::{Hold, RepairReview, review_repairs};

/// Maximum number of repairs of one check in one run.
pub const REPAIRS_MAX: usize = 50_000;
/// With more discrepancies than this, the check is more likely wrong than the data.
const PLAUSIBLE_DISCREPANCIES_MAX: u64 = 1000;
/// The same holds if more than one in this many keys has a discrepancy.
const KEYS_PER_DISCREPANCY_MIN: u64 = 100;
/// So many lost events are plausible in a table of any size.
const SMALL_LOSS_MAX: u64 = 100;
/// The page size of the scans before a repair.
pub(super) const SCAN_ROWS: u32 = 500;
/// The number of the newest audit entries among which [`is_repaired_since_last_run`] looks.
const AUDIT_ROWS: u32 = 200;

/// A planned repair of one discrepancy.
#[derive(Clone)]
pub struct Repair<'r> {
    pub check: &'r str,
    pub key: &'r str,
    step: RepairStep<'r>,
    /// Set by [`review_repairs`]. The command runs that first, with the risks that the operator allows. Otherwise
    /// [`Reconciler::repair`] does, and allows none.
    review: Option<RepairReview>,
}

#[derive(Clone, Copy)]
enum RepairStep<'r> {
    /// Publish an event of the outbox `from` again, because the consumer `to` has no trace of it.
    Replay { event_id: &'r str, from: &'r Sender, to: &'r Recipient, basis: Basis },
    /// Append the event that `check` expects for a business row.
    Append { check: &'r DeclaredCheck, row: &'r Position },
}

impl Repair<'_> {
    pub const fn action(&self) -> &'static str {
        match self.step {
            RepairStep::Replay { .. } => "replay",
            RepairStep::Append { .. } => "append",
        }
    }
}

/// The events of one outbox that one recipient has lost.
struct LostGroup<'r> {
    from: &'r Sender,
    to: &'r Recipient,
    events: Vec<Lost<'r>>,
}

struct Lost<'r> {
    /// The index in the plan.
    index: usize,
    id: &'r str,
    basis: Basis,
}

/// Returns the lost events of a plan. The groups of a recipient are adjacent.
fn groups<'r>(plan: &[Repair<'r>]) -> Vec<LostGroup<'r>> {
    let mut groups = BTreeMap::new();
    for (index, repair) in plan.iter().enumerate() {
        if let RepairStep::Replay { event_id, from, to, basis } = repair.step {
            let group =
                groups.entry((&to.name, &from.name)).or_insert(LostGroup { from, to, events: Vec::new() });
            group.events.push(Lost { index, id: event_id, basis });
        }
    }
    groups.into_values().collect()
}

fn audit_of(check: &str, audit: &Audit) -> Audit {
    let note = audit.detail.as_ref().map(|note| format!(": {note}")).unwrap_or_default();
    Audit { detail: Some(audit_label(check) + &note), ..audit.clone() }
}

fn audit_label(check: &str) -> String {
    format!("repair of {check}")
}

/// Returns whether the audit log shows a repair after the check's last run, whose counts are then outdated.
pub async fn is_repaired_since_last_run(home: &Database, check: &str) -> Result<bool, StoreError> {
    let run = home.runs(check, 1).await?.pop();
    let Some(finished) = run.and_then(|run| Timestamp::parse_stored(&run.finished_at)) else {
        return Ok(false);
    };
    // The log has the database's local time, in a format that compares as text.
    let finished = local_time(home, finished).await?;

    let label = audit_label(check);
    let entries = home.audit(i64::MAX, None, AUDIT_ROWS).await?;
    let mut notes = entries
        .iter()
        .filter(|entry| entry.at >= finished)
        .filter_map(|entry| entry.by.detail.as_deref()?.strip_prefix(&label));
    Ok(notes.any(|note| note.is_empty() || note.starts_with(':')))
}

/// Returns why the plan needs `--force`, if a check has implausibly many discrepancies.
pub fn refusal(all: &[Checked], plan: &[Repair<'_>]) -> Option<String> {
    all.iter().find_map(|Checked { name, outcome }| {
        let repair = plan.iter().find(|repair| repair.check == name && Hold::of(repair).is_none())?;
        let counts @ Counts { left, right, extra, .. } = outcome.as_ref().ok()?.counts;
        let found = counts.discrepancies();
        let keys = left.max(right);
        // A few lost events are plausible unless the setup looks wrong. With the wrong database, the right side is
        // empty. With the wrong key, it has extra records.
        let is_small_loss = matches!(repair.step, RepairStep::Replay { .. })
            && found <= SMALL_LOSS_MAX
            && right > 0
            && extra == 0;
        let is_implausible = found > PLAUSIBLE_DISCREPANCIES_MAX || found * KEYS_PER_DISCREPANCY_MIN > keys;
        (is_implausible && !is_small_loss).then(|| {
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
        // An event that is listed twice must be sent only once.
        let mut listed = HashSet::new();
        found
            .filter(|(check, found)| listed.insert((*check, &found.origin)))
            .filter_map(|(check, found)| {
                Some(Repair { check, key: &found.key, step: self.step(check, found)?, review: None })
            })
            .collect()
    }

    /// Returns the repair for a discrepancy, if it has one. The review holds back the events of another service.
    fn step<'r>(&'r self, check: &str, found: &'r Discrepancy) -> Option<RepairStep<'r>> {
        match (self.check(check).ok()?, found.kind, &found.origin) {
            (
                Check::Consumer,
                Kind::Missing,
                Origin::Event(outbox_index, event_id) | Origin::Push(outbox_index, event_id),
            ) if found.is_lost() => {
                let is_push = matches!(found.origin, Origin::Push(..));
                let to = self
                    .recipients
                    .iter()
                    .find(|it| it.check == check && it.receiver().is_none() == is_push)?;
                let from = self.places.senders.get(*outbox_index)?;
                Some(RepairStep::Replay { event_id, from, to, basis: found.basis })
            }
            (Check::Declared(check), Kind::Missing, Origin::Row(row)) => {
                Some(RepairStep::Append { check, row })
            }
            _ => None,
        }
    }

    /// Makes the repairs, and records each in the audit log. Returns an event id or an error for each. An event that
    /// could do harm if it were sent again is held back, with an error that says why.
    pub async fn repair(
        &self,
        store: &Store,
        plan: &[Repair<'_>],
        audit: &Audit,
    ) -> Vec<anyhow::Result<EventId>> {
        let mut plan = plan.to_vec();
        let mut resent = resend::ResendResults::new();
        let resending = Box::pin(async {
            if plan.iter().any(|repair| repair.review.is_none()) {
                review_repairs(self, store, &mut plan, &[]).await?;
            }
            resend::resend_all(self, store, &plan, audit, &mut resent).await
        });
        // An error stops the resending. It becomes the result of each replay that has no entry in `resent` yet.
        let failure = resending.await.err().map(|error| format!("{error:#}")).unwrap_or_default();

        let mut results = Vec::new();
        for (index, repair) in plan.iter().enumerate() {
            results.push(match (repair.step, Hold::of(repair)) {
                (_, Some(hold)) => Err(hold.clone().into()),
                (RepairStep::Replay { .. }, None) => {
                    resent.remove(&index).unwrap_or_else(|| Err(anyhow!(failure.clone())))
                }
                (RepairStep::Append { check, row }, None) => {
                    self.append(store, check, (repair.key, row), &audit_of(repair.check, audit)).await
                }
            });
        }
        results
    }

    /// Returns the age up to which every record of an event must still exist. A replay reaches every consumer, so the
    /// shortest `replay_horizon` applies.
    fn horizon(&self) -> Duration {
        let horizons = self.places.receivers.iter().map(|receiver| receiver.config.inbox.replay_horizon);
        horizons.fold(self.config.inbox.replay_horizon, Duration::min)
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
