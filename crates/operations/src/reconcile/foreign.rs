//! The part of `consign reconcile` for external consumers and push handlers. Their *records* of applied events are
//! written by the user's service: the markers of a client package, or the rows of the table in `applied`.
//!
//! Such a service may ignore event types, compute keys in code, and delete old records. An event without a record is
//! therefore missing only if its type is in `events`, if a push handler has named its key, or if the records of other events show that it should have one
//! ([`Coverage`]).
//!
//! 1. Scan the events, look up each page, and sort the results by message id.
//! 2. If the markers' event ids have no index, scan them too, and drop the events that they name.
//! 3. Look up the remaining events again, and report those that still have no record.
//!
//! An event without a record is a *candidate*, which [`check`] puts into one of three classes:
//!
//! - *missing*: it should have a record, and a clean-up of old records does not explain the absence;
//! - *unmatched*: nothing shows that the service records events of its type;
//! - *unjudged*: it is too recent, may not be meant for this service, or may have lost its record in a clean-up.
//!
//! Candidates need not fit in memory, so the steps pass them on in files of a [`Folder`]: step 1 writes `suspects`,
//! and step 2 writes `unmarked`.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use consign_core::event::Event;
use consign_core::verification::Declared;
use consign_store::walk::{Cell, OutboxRow, Page, Position, TypedRow};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::continuous::losses::Reported;
use super::folder::Folder;
use super::outcome::{Basis, Discrepancy, Kind, Origin, Outcome, Place, Unverified};
use super::recipient::expects_by_time;
use super::records::{EVENTS_MAX, Expectation, Found, Recipient, Record, Records};
use super::shared_ids::may_be_shared;
use super::sorted::{KeyEntry, Sorted, Weight};
use super::superseded::SupersededFilter;
use super::walk::{AgeWindow, Segment};
use super::{Reconciler, effects, key};
use crate::places::Sender;

/// Maximum number of event types that are remembered as matched. Events of further types stay unmatched.
const TYPES_MAX: usize = 10_000;
const SHARED_IDS: &str = "several outboxes have sent events with the same id, and the consumer may have skipped one as a \
     duplicate of another: check its data for the unmatched events, and give each outbox an id_prefix";

#[derive(Default)]
pub struct ForeignOutcome {
    /// The left side is the expected events, and the right side those with a record.
    pub outcome: Outcome,
    /// Whether the config's key seems to be the service's only one, so that a marker with another key has no event.
    pub derives_all_keys: bool,
}

/// A sent event with the result of its lookup.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct LookedUp {
    /// The index of the outbox in `Places::senders`.
    outbox: usize,
    id: String,
    event_type: String,
    created: Created,
    record: Record,
    /// Whether a push handler has named the key of the event's marker.
    has_receipt: bool,
    /// Whether the event was sent in a period that continuous verification has verified.
    was_verified: bool,
}

/// Orders events by their creation. A serial id decides where the timestamps are equal or absent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
struct Created {
    micros: Option<i64>,
    serial: Option<i64>,
}

/// Checks an external consumer or a push handler. Events that have no record and may need none go to `unverified`.
/// `reported` is the state of continuous verification, which shows whether an event once had a record.
pub async fn check(
    run: &Reconciler<'_>,
    recipient: &Recipient,
    reported: &Arc<Reported>,
    folder: &Folder,
    unverified: &mut Unverified,
) -> anyhow::Result<ForeignOutcome> {
    let records = match recipient.open().await {
        Ok(records) => Arc::new(records),
        Err(why) if why.is_failure => return Err(why.into()),
        Err(why) => {
            unverified.add_reason(why.reason);
            return Ok(ForeignOutcome::default());
        }
    };

    let folder = folder.inner("records")?;
    let mut outcome = Outcome::default();
    let mut coverage = scan_events(run, &records, reported, &folder, &mut outcome).await?;
    if folder.read::<UnrecordedEvent>("suspects")?.is_none() {
        return Ok(ForeignOutcome { outcome, derives_all_keys: coverage.types_by_id.is_empty() });
    }

    drop_found_by_id(run, &records, &folder, &mut coverage, &mut outcome).await?;
    let mut derives_all_keys = coverage.types_by_id.is_empty();
    let mut candidates = folder.lines("unmarked")?;
    // On a compacted topic, an event is not missing if a later one has superseded it.
    let mut filter = SupersededFilter::new(run, recipient);
    let mut unmatched = 0;
    let mut batch = Vec::new();
    let mut has_shared_ids = false;
    while let Some(UnrecordedEvent { others_with_id, weight, event, .. }) = candidates.next()? {
        let is_absent = event.record == Record::Absent;
        let type_has_records = is_absent && coverage.types_by_key.contains(&event.event_type);
        let is_declared = is_absent && coverage.is_declared(&records, &event);
        derives_all_keys &= type_has_records;
        match weight {
            Weight::Unsent | Weight::Excused => {}
            // Nothing shows that the service records events of this type.
            Weight::Due if !type_has_records && !is_declared => {
                unmatched += 1;
                has_shared_ids |= others_with_id > 0;
                unverified.add_unmatched(event.id, event.event_type);
            }
            Weight::Due if coverage.is_too_recent_for_clean_up(&event, run.options.grace) => {
                batch.push((event, Basis::Scan));
            }
            // The event may precede all records, but the config expects it, and no clean-up explains the absence.
            Weight::Due if is_declared && !coverage.shows_clean_up() => {
                batch.push((event, Basis::BeforeRecords));
            }
            Weight::Undated => {
                outcome.counts.unjudged += 1;
                unverified.add_undated();
            }
            Weight::Due | Weight::Undecided => outcome.counts.unjudged += 1,
        }
        if batch.len() == EVENTS_MAX {
            recheck(run, &records, &std::mem::take(&mut batch), &mut filter, &mut outcome).await?;
        }
    }

    recheck(run, &records, &batch, &mut filter, &mut outcome).await?;
    filter.flush(&mut outcome).await?;
    outcome.counts.unjudged += unmatched;

    if has_shared_ids {
        unverified.add_reason(SHARED_IDS.into());
    } else if outcome.counts.right == 0
        && (unmatched + outcome.counts.missing > 0 || coverage.shows_clean_up())
    {
        // No event at all has a record, which suggests a wrong config.
        unverified.add_reason(records.explain_no_match(records.is_empty().await?).reason);
    }
    Ok(ForeignOutcome { outcome, derives_all_keys })
}

/// Copies the candidates from the file `suspects` to the file `unmarked`, except for those whose id is in a marker.
/// An id that several outboxes have sent needs a marker for each.
async fn drop_found_by_id(
    run: &Reconciler<'_>,
    records: &Records,
    folder: &Folder,
    coverage: &mut Coverage,
    outcome: &mut Outcome,
) -> anyhow::Result<()> {
    let mut marked_ids = scan_event_ids(run, records, folder).await?;
    let mut candidates = folder.lines("suspects")?;
    let mut unmarked = folder.draft("unmarked")?;
    let mut counted_id = None;
    let mut markers = 0;
    while let Some(candidate) = candidates.next::<UnrecordedEvent>()? {
        if counted_id.as_ref() != Some(&candidate.message_id) {
            markers = marked_ids.count(&candidate.message_id).await?;
            counted_id = Some(candidate.message_id.clone());
        }
        if markers > candidate.others_with_id {
            remember(&mut coverage.types_by_id, &candidate.event.event_type);
            outcome.counts.right += 1;
        } else {
            unmarked.add(&candidate)?;
        }
    }
    unmarked.finish()
}

/// An event for which the scan found no record.
#[derive(Serialize, Deserialize)]
struct UnrecordedEvent {
    message_id: String,
    /// The number of other outboxes' events with this id.
    #[serde(default)]
    others_with_id: usize,
    /// Whether the absence may be reported (`Due`), is only counted (`Undecided`, `Undated`), or is ignored.
    weight: Weight,
    event: LookedUp,
}

/// The event types and the period for which the service is known to keep records under the derived key.
#[derive(Default)]
struct Coverage {
    /// The types of the events that have a record under the key that the config derives.
    types_by_key: HashSet<String>,
    /// The types of the events whose record was found only by event id, because the service uses another key.
    types_by_id: HashSet<String>,
    /// The oldest event with a record under the derived key, for each [`LookedUp::timeline`].
    oldest_matched: HashMap<Option<usize>, Created>,
    /// The oldest dated event without a record, by type.
    oldest_absent: HashMap<String, Created>,
    /// The oldest dated event that was verified, and has no record now.
    oldest_deleted: Option<Created>,
}

impl LookedUp {
    /// Identifies the events whose `created` can be compared with this one's. All *dated* events, which have a
    /// creation time, share the timeline `None`. Any other event has the index of its outbox.
    fn timeline(&self) -> Option<usize> {
        self.created.micros.is_none().then_some(self.outbox)
    }
}

impl Coverage {
    fn add(&mut self, event: &LookedUp) {
        if event.record == Record::Absent && event.was_verified && event.timeline().is_none() {
            self.oldest_deleted = self.oldest_deleted.into_iter().chain([event.created]).min();
        }
        let oldest = match event.record {
            Record::Applied => {
                remember(&mut self.types_by_key, &event.event_type);
                self.oldest_matched.entry(event.timeline()).or_insert(event.created)
            }
            Record::Absent if event.timeline().is_none() && self.oldest_absent.len() < TYPES_MAX => {
                self.oldest_absent.entry(event.event_type.clone()).or_insert(event.created)
            }
            Record::AppliedUnderOtherKey => {
                remember(&mut self.types_by_id, &event.event_type);
                return;
            }
            Record::Absent | Record::Accounted | Record::Failed | Record::NotNeeded | Record::Unmatchable => {
                return;
            }
        };
        *oldest = event.created.min(*oldest);
    }

    /// Returns whether the config shows that all events of this type need a record, even those before the oldest
    /// record.
    fn is_declared(&self, records: &Records, event: &LookedUp) -> bool {
        let event_type = &event.event_type;
        let declared = records.declaration_of(event_type, event.has_receipt);
        let all_match_by_key = !self.types_by_key.is_empty() && self.types_by_id.is_empty();
        let matches_by_key = self.types_by_key.contains(event_type) || all_match_by_key;
        declared == Declared::Receipt
            || !self.types_by_id.contains(event_type) && declared.is_expected(matches_by_key)
    }

    /// Returns whether the service is known to have deleted a record that is older than all that remain.
    fn shows_clean_up(&self) -> bool {
        let kept = self.oldest_matched.get(&None);
        self.oldest_deleted.is_some_and(|removed| kept.is_none_or(|kept| removed < *kept))
    }

    /// Returns whether the event's record cannot have been removed as an old one.
    fn is_too_recent_for_clean_up(&self, event: &LookedUp, grace: Duration) -> bool {
        let Some(mut start) = self.oldest_matched.get(&event.timeline()).copied() else { return false };
        // A clean-up job deletes by the time of processing, which follows an event's creation by up to the grace
        // period. So if older records are gone, some of the next ones may be gone too.
        if self
            .oldest_absent
            .iter()
            .any(|(event_type, oldest)| *oldest < start && self.types_by_key.contains(event_type))
        {
            let margin = i64::try_from(grace.as_micros()).unwrap_or(i64::MAX);
            start.micros = start.micros.map(|micros| micros.saturating_add(margin));
        }
        event.created >= start
    }
}

fn remember(types: &mut HashSet<String>, event_type: &str) {
    if types.len() < TYPES_MAX {
        types.insert(event_type.to_owned());
    }
}

/// Counts the expected events, and writes those without a record to a file, sorted by message id.
async fn scan_events(
    run: &Reconciler<'_>,
    records: &Arc<Records>,
    reported: &Arc<Reported>,
    folder: &Folder,
    outcome: &mut Outcome,
) -> anyhow::Result<Coverage> {
    let recipient = records.recipient();
    let kept = recipient.config().inbox.retention.filter(|_| recipient.has_markers());
    let window = AgeWindow { grace: run.options.grace, kept };
    let mut segments = Vec::new();
    for (outbox_index, sender) in run.senders_of(recipient) {
        let scan = LookupScan {
            records: Arc::clone(records),
            reported: Arc::clone(reported),
            outbox_index,
            sender: sender.clone(),
            window,
        };
        segments.push(Segment::Lookups(Box::new(scan)));
    }

    let mut events =
        run.walk(&format!("{}, records", recipient.name), &segments, folder.inner("events")?).await?;

    let mut coverage = Coverage::default();
    let mut candidates = folder.draft("suspects")?;
    while let Some(first) = events.next().await? {
        let mut with_id = vec![first];
        while let Some(entry) = events.next_of(&with_id[0].key).await? {
            with_id.push(entry);
        }

        let others = with_id.len() - 1;
        for KeyEntry { key, weight, origin, .. } in with_id {
            let Origin::Lookup(event) = origin else { continue };
            coverage.add(&event);
            outcome.counts.left += 1;
            if event.record.is_found() {
                outcome.counts.right += 1;
            } else {
                let others_with_id = if may_be_shared(&event.id) { others } else { 0 };
                candidates.add(&UnrecordedEvent {
                    message_id: key,
                    others_with_id,
                    weight,
                    event: *event,
                })?;
            }
        }
    }
    candidates.finish()?;
    Ok(coverage)
}

/// The scan of one outbox that looks up the events of each page.
pub struct LookupScan {
    records: Arc<Records>,
    reported: Arc<Reported>,
    outbox_index: usize,
    sender: Sender,
    window: AgeWindow,
}

impl LookupScan {
    pub async fn page(&self, after: &Position, rows: u32) -> anyhow::Result<Page<KeyEntry>> {
        let Self { records, reported, outbox_index, sender, window } = self;
        let recipient = records.recipient();
        let outbox = sender.store.clone().with_context(|| format!("outbox {}", sender.name))?;
        let mut page = outbox.walk_rows(after, rows, |row| row.walked.is_sent.then_some(row.walked)).await?;
        page.kept.retain(|walked| recipient.expects(sender, &walked.event) != Expectation::No);
        let events: Vec<&Event> = page.kept.iter().map(|walked| &walked.event).collect();
        let found = records.look_up_with_receipts(sender, &events).await?;

        let entries = page.kept.into_iter().zip(found).map(|(walked, Found { record, receipt_key })| {
            let event = walked.event;
            let weight_max = match recipient.expects(sender, &event) {
                Expectation::Yes => Weight::Due,
                Expectation::Unknown if expects_by_time(recipient.since, &event) == Expectation::Unknown => {
                    Weight::Undated
                }
                Expectation::No | Expectation::Unknown => Weight::Undecided,
            };
            KeyEntry {
                key: recipient.comparable_id(&recipient.message_id(sender, &event)),
                parts: Vec::new(),
                value: Ok(Cell::Null),
                // The most lenient weight wins. `age` counts from the event's creation, and `rest` from its last
                // send.
                weight: weight_max.min(window.weigh(walked.age)).min(window.weigh(walked.rest)),
                origin: Origin::Lookup(Box::new(LookedUp {
                    outbox: *outbox_index,
                    id: event.id.to_string(),
                    created: Created { micros: event.created_at_micros, serial: sender.serial_of(&event) },
                    event_type: event.event_type,
                    record,
                    has_receipt: receipt_key.is_some(),
                    was_verified: walked.rest.is_some_and(|age| reported.was_verified(age)),
                })),
            }
        });
        Ok(Page { kept: entries.collect(), rows: page.rows, end: page.end })
    }
}

/// Returns the sorted event ids of the markers, or none if the lookups have already covered them.
async fn scan_event_ids(run: &Reconciler<'_>, records: &Records, folder: &Folder) -> anyhow::Result<Sorted> {
    let recipient = records.recipient().clone();
    let entry = move |TypedRow { cells, .. }| {
        let key = recipient.comparable_id(cells[0].text()?);
        Some(KeyEntry {
            key,
            parts: Vec::new(),
            value: Ok(Cell::Null),
            weight: Weight::Excused,
            origin: Origin::Unknown,
        })
    };
    let segment =
        records.unindexed_event_ids().await?.map(|table| Segment::Rows(Box::new(table), Box::new(entry)));
    let subject = format!("{}, event ids of the markers", records.recipient().name);
    run.walk(&subject, segment.as_slice(), folder.inner("ids")?).await
}

/// Looks up the events again, because the service may have applied them since the scan, and reports the others.
async fn recheck(
    run: &Reconciler<'_>,
    records: &Records,
    events: &[(LookedUp, Basis)],
    filter: &mut SupersededFilter<'_>,
    outcome: &mut Outcome,
) -> anyhow::Result<()> {
    let mut by_outbox: BTreeMap<usize, BTreeMap<&str, Basis>> = BTreeMap::new();
    for (event, basis) in events {
        by_outbox.entry(event.outbox).or_default().insert(&event.id, *basis);
    }
    for (outbox_index, basis_by_id) in by_outbox {
        let asked = Instant::now();
        let ids: Vec<&str> = basis_by_id.keys().copied().collect();
        for found in discrepancies_of(run, records, outbox_index, &ids).await? {
            let basis = found.event_id().and_then(|id| basis_by_id.get(id).copied()).unwrap_or(found.basis);
            filter.add(Discrepancy { basis, ..found }, outcome).await?;
        }
        run.throttle(asked, ids.len().try_into()?).await;
    }
    Ok(())
}

/// Returns a discrepancy for each of at most [`EVENTS_MAX`] events that is SENT and has no record now.
/// `outbox_index` refers to `Places::senders`. This works for any recipient, and needs no scan.
pub async fn discrepancies_of(
    run: &Reconciler<'_>,
    records: &Records,
    outbox_index: usize,
    ids: &[&str],
) -> anyhow::Result<Vec<Discrepancy>> {
    let recipient = records.recipient();
    let sender = &run.places.senders[outbox_index];
    let mut rows = sender.store.clone()?.revisit_rows(ids).await?;
    rows.retain(|row| row.walked.is_sent);
    rows.sort_by(|one, other| one.walked.event.id.as_str().cmp(other.walked.event.id.as_str()));
    let events: Vec<&Event> = rows.iter().map(|row| &row.walked.event).collect();
    let found = records.look_up_with_receipts(sender, &events).await?;

    let absent = rows.into_iter().zip(found).filter(|(_, found)| found.record == Record::Absent);
    let discrepancies = absent.map(|(OutboxRow { walked, problem, .. }, found)| {
        let id = walked.event.id.to_string();
        let key = found.receipt_key.or_else(|| recipient.key(sender, &walked.event));
        let key = key::plain(key.unwrap_or_else(|| id.clone()));
        let (origin, detail) = match recipient.receiver() {
            Some(receiver) => (Origin::Event(outbox_index, id), effects::describe_lost(receiver)),
            None => (
                Origin::Push(outbox_index, id),
                "the push was accepted, but the handler has no record of it".into(),
            ),
        };
        let place = problem.is_none().then_some(Place::Nowhere);
        let detail = problem.as_deref().map_or(detail, effects::describe_unpublishable);
        Discrepancy { kind: Kind::Missing, key, place, detail, origin, basis: Basis::Scan }
    });
    Ok(discrepancies.collect())
}
