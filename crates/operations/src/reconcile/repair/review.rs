//! Decides which lost events are held back, because sending them again could do harm.
//!
//! `consign reconcile --repair` reviews its *plan*, the list of repairs, before it sends anything. An event gets at
//! most one [`Hold`], and an operator lifts most holds by naming their [`Risk`] in `--allow`. The review checks in
//! order:
//!
//! 1. whether an earlier repair has sent the event ([`journal`]);
//! 2. whether the consumer has or may have applied it, whether other queues would get it too, and whether it is too
//!    old ([`super::age`]);
//! 3. whether it would arrive after a later event of its aggregate ([`super::order`]);
//! 4. whether it would also reach a consumer for which it is held back;
//! 5. whether its outbox belongs to another service.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::fmt;

use consign_config::parts::Store;
use consign_core::event::Event;
use consign_core::printed::shell_option;
use consign_store::outbox::maintenance::resend::read_sequences;
use consign_store::walk::{Position, WalkedEvent};
use tokio::time::Instant;

use super::age::AgeCheck;
use super::order::{EventRank, LaterEvents};
use super::{LostGroup, Repair, SCAN_ROWS, groups, journal};
use crate::changes::crossing::ConsumerChanges;
use crate::owner::Owner;
use crate::places::Sender;
use crate::reach::{self, Reach};
use crate::reconcile::Reconciler;
use crate::reconcile::continuous::losses::Reported;
use crate::reconcile::outcome::Basis;
use crate::reconcile::records::{EVENTS_MAX, Found, Recipient, Records};

/// The number of events in one printed `consign replay` command.
const IDS_PER_COMMAND: usize = 50;

/// A risk that an operator can accept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Risk {
    /// The event arrives after a later event of its aggregate.
    OutOfOrder,
    /// Other queues or consumer groups get the event again.
    OtherReaders,
    /// An earlier repair has already sent the event.
    Repeat,
    /// A consumer may have applied the event under an earlier name or key.
    ConsumerChange,
    /// Your service may have deleted a record that continuous verification had found.
    VerifiedBefore,
    /// Your service may have deleted its row in `applied.table`, or may still write it.
    AppliedTable,
    /// Your service has no older records, so a clean-up may have deleted this one.
    BeforeRecords,
}

/// Why an event is not sent again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Hold {
    /// The consumer has a record of the event after all.
    Recorded,
    Repeat,
    OutOfOrder {
        later_event: String,
    },
    OtherReaders {
        names: String,
    },
    ConsumerChange {
        change: String,
    },
    VerifiedBefore,
    AppliedTable,
    BeforeRecords,
    /// A reader may have deleted its record of the event.
    TooOld,
    /// Nothing else holds the event back, but another service's outbox is never written.
    OtherService {
        owner: Owner,
        outbox: String,
        event_id: String,
    },
}

/// The result of reviewing one lost event.
#[derive(Clone, Debug, Default)]
pub(super) struct RepairReview {
    pub hold: Option<Hold>,
    pub rank: EventRank,
    /// Whether the operator has allowed [`Risk::Repeat`].
    pub may_repeat: bool,
    /// Whether the operator has allowed [`Risk::OutOfOrder`].
    pub may_reorder: bool,
    /// Whether other queues or consumer groups would get the event too.
    has_other_readers: bool,
}

impl Hold {
    /// Returns why a repair is held back, after [`review_repairs`].
    pub fn of<'r>(repair: &'r Repair<'_>) -> Option<&'r Self> {
        repair.review.as_ref()?.hold.as_ref()
    }

    pub const fn word(&self) -> &'static str {
        match self {
            Self::Recorded => "recorded",
            Self::Repeat => "repeat",
            Self::OutOfOrder { .. } => "out-of-order",
            Self::OtherReaders { .. } => "other-readers",
            Self::ConsumerChange { .. } => "consumer-change",
            Self::VerifiedBefore => "verified-before",
            Self::AppliedTable => "applied-table",
            Self::BeforeRecords => "before-records",
            Self::TooOld => "too-old",
            Self::OtherService { .. } => "other-service",
        }
    }

    /// Returns the commands that replay the events of other services, by the service that must run them.
    pub fn replay_commands<'h>(holds: impl Iterator<Item = &'h Self>) -> BTreeMap<&'h str, Vec<String>> {
        let mut events: BTreeMap<(&Owner, &str), BTreeSet<&str>> = BTreeMap::new();
        for hold in holds {
            if let Self::OtherService { owner, outbox, event_id } = hold {
                events.entry((owner, outbox.as_str())).or_default().insert(event_id);
            }
        }
        let mut commands: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for ((owner, outbox), ids) in events {
            let ids = Vec::from_iter(ids);
            let of_outbox = ids.chunks(IDS_PER_COMMAND).map(|ids| replay_command(owner, outbox, ids));
            commands.entry(owner.other_service().unwrap_or_default()).or_default().extend(of_outbox);
        }
        commands
    }

    /// Returns whether the consumer may have the event, or may still get it, without this repair.
    const fn may_be_applied(&self) -> bool {
        match self {
            Self::Recorded
            | Self::Repeat
            | Self::ConsumerChange { .. }
            | Self::VerifiedBefore
            | Self::AppliedTable
            | Self::BeforeRecords
            | Self::TooOld => true,
            Self::OutOfOrder { .. } | Self::OtherReaders { .. } | Self::OtherService { .. } => false,
        }
    }
}

fn replay_command(owner: &Owner, outbox: &str, ids: &[&str]) -> String {
    let ids: Vec<String> = ids.iter().map(|id| shell_option("--id", id)).collect();
    owner.command(&format!("consign replay {} {}", shell_option("--outbox", outbox), ids.join(" ")))
}

impl fmt::Display for Hold {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let risk = match self {
            Self::Recorded => {
                return formatter
                    .write_str("a consumer has a record of this event, possibly under another key");
            }
            Self::TooOld => {
                return formatter.write_str(
                    "the event is older than replay_horizon_days or has no timestamp, and a reader may have deleted its \
                     record; check whether its consumers have applied it, and use `consign replay --force` if not",
                );
            }
            Self::OtherService { owner, outbox, event_id } => {
                let command = replay_command(owner, outbox, &[event_id.as_str()]);
                let service = owner.other_service().unwrap_or_default();
                return write!(formatter, "run `{command}` in service {service}");
            }
            Self::VerifiedBefore => "this event's period was verified before, so the service may apply it twice".into(),
            Self::AppliedTable => "the service may have deleted its row, or may still write it, and would apply this event twice".into(),
            Self::BeforeRecords => "a clean-up may have deleted this event's record, and the service would apply it twice".into(),
            Self::Repeat => "an earlier repair sent this event, and that copy may still arrive".into(),
            Self::OutOfOrder { later_event } => {
                format!("this event could overwrite the later event {later_event} of its aggregate")
            }
            Self::OtherReaders { names } => format!("{names} would also get this event again"),
            Self::ConsumerChange { change } => {
                format!("{change}, and may apply this earlier event a second time")
            }
        };
        write!(formatter, "{risk}; to send it anyway, add --allow {}", self.word())
    }
}

impl std::error::Error for Hold {}

/// Marks the repairs that must be held back, except for the `allowed` risks. It only reads.
pub async fn review_repairs(
    run: &Reconciler<'_>,
    store: &Store,
    plan: &mut [Repair<'_>],
    allowed: &[Risk],
) -> anyhow::Result<()> {
    // A group has the events of one outbox that one recipient has lost. `reviews` has the indexes of `plan`.
    let groups = groups(plan);
    let may_repeat = allowed.contains(&Risk::Repeat);
    let may_reorder = allowed.contains(&Risk::OutOfOrder);
    let mut reviews = vec![RepairReview { may_repeat, may_reorder, ..RepairReview::default() }; plan.len()];
    if !may_repeat {
        for index in journal::find_resent(store, &groups).await? {
            reviews[index].hold = Some(Hold::Repeat);
        }
    }

    let changes = if groups.is_empty() || allowed.contains(&Risk::ConsumerChange) {
        ConsumerChanges::default()
    } else {
        ConsumerChanges::read(&run.places.config, store).await?
    };
    for note in &changes.unchecked {
        tracing::warn!("{note}");
    }

    let mut searches = Vec::new();
    for of_recipient in groups.chunk_by(|one, other| one.to.name == other.to.name) {
        let records = of_recipient[0].to.open().await?;
        let reported = Reported::read(&store.home, of_recipient[0].to).await?;
        let evidence = AppliedEvidence { records: &records, reported: &reported, changes: &changes };
        let mut message_ids = HashMap::new();
        for group in of_recipient {
            searches.push(review_group(run, evidence, group, allowed, &mut reviews, &mut message_ids).await?);
        }
        for index in find_markers_by_id(run, &records, message_ids).await? {
            reviews[index].hold = Some(Hold::Recorded);
        }
    }

    if !may_reorder {
        for search in &mut searches {
            // An event that the consumer has or will get counts as a later event like any other.
            search.retain(|index| !reviews[index].hold.as_ref().is_some_and(Hold::may_be_applied));
            search.scan(run).await?;
        }
        for search in searches {
            for (index, later_event) in search.finish().await? {
                reviews[index].hold = Some(Hold::OutOfOrder { later_event });
            }
        }
    }

    share_holds(&groups, &mut reviews);
    hold_for_other_services(run, &groups, &mut reviews);
    for (repair, review) in plan.iter_mut().zip(reviews) {
        repair.review = Some(review);
    }
    Ok(())
}

/// What can show that a recipient has applied an event.
#[derive(Clone, Copy)]
struct AppliedEvidence<'e> {
    records: &'e Records,
    reported: &'e Reported,
    changes: &'e ConsumerChanges,
}

impl AppliedEvidence<'_> {
    /// Returns why the user's service may have applied an event of which it has no record. Each reason needs its own
    /// permission, so that allowing a table does not also restore the rows that were deleted from it.
    fn find_doubt(self, event: &WalkedEvent, found: &Found, basis: Basis, allowed: &[Risk]) -> Option<Hold> {
        let recipient = self.records.recipient();
        if !recipient.is_foreign() {
            return None;
        }
        // Whether continuous verification may once have found the record that is now absent.
        let was_verified = match basis {
            Basis::Reported { was_verified, .. } => was_verified,
            // `rest` is the time since the event was sent.
            Basis::Scan | Basis::BeforeRecords => self.reported.may_have_found(event.rest),
        };
        let doubts = [
            // A push with a receipt is repaired like the message of a SQL consumer, because it is reported only if
            // no clean-up explains its loss.
            (was_verified && found.receipt_key.is_none(), Risk::VerifiedBefore, Hold::VerifiedBefore),
            (basis == Basis::BeforeRecords, Risk::BeforeRecords, Hold::BeforeRecords),
            (!recipient.has_markers(), Risk::AppliedTable, Hold::AppliedTable),
        ];
        doubts
            .into_iter()
            .find_map(|(applies, risk, hold)| (applies && !allowed.contains(&risk)).then_some(hold))
    }
}

/// Reads the group's events, and sets the holds that need no scan. It prepares the two scans that follow: it fills
/// `message_ids` with the plan's indexes for [`find_markers_by_id`], and returns the search for later events.
async fn review_group<'r>(
    run: &Reconciler<'_>,
    evidence: AppliedEvidence<'_>,
    group: &LostGroup<'r>,
    allowed: &[Risk],
    reviews: &mut [RepairReview],
    message_ids: &mut HashMap<String, Vec<usize>>,
) -> anyhow::Result<LaterEvents<'r>> {
    let LostGroup { from, to, .. } = *group;
    let AppliedEvidence { records, changes, .. } = evidence;
    let outbox = from.store.clone()?;
    let mut search = LaterEvents::new(from, to);
    for batch in group.events.chunks(EVENTS_MAX) {
        let ids: Vec<&str> = batch.iter().map(|lost| lost.id).collect();
        let rows = outbox.revisit_rows(&ids).await?;
        let sequences = read_sequences(&outbox, &ids).await?;
        let events: Vec<&Event> = rows.iter().map(|row| &row.walked.event).collect();
        let found = records.look_up_with_receipts(from, &events).await?;
        let moves = changes.handler_moves.find(&from.config, &from.outbox.name, &outbox, &events).await?;
        let mut ages = AgeCheck::new(run);

        for (row, found) in rows.iter().zip(found) {
            let event = &row.walked.event;
            let Some(lost) = batch.iter().find(|lost| lost.id == event.id.as_str()) else { continue };
            let review = &mut reviews[lost.index];
            let readers = other_readers(run, from, to, event);
            review.rank = EventRank::of(from, event, &sequences);
            review.has_other_readers = !readers.is_empty();

            // If only this consumer gets the event again, the changes of other consumers do not matter.
            let sole_reader = (!review.has_other_readers).then_some(to.name.as_str());
            if found.record.is_found() {
                review.hold = Some(Hold::Recorded);
            } else if let Some(change) = changes
                .find_crossed(&from.config, &from.outbox.name, event, sole_reader)
                .or_else(|| moves.describe(event, sole_reader))
            {
                review.hold = Some(Hold::ConsumerChange { change });
            } else if let Some(doubt) = evidence.find_doubt(&row.walked, &found, lost.basis, allowed) {
                review.hold.get_or_insert(doubt);
            } else if review.has_other_readers && !allowed.contains(&Risk::OtherReaders) {
                review.hold.get_or_insert(Hold::OtherReaders { names: Vec::from_iter(readers).join(", ") });
            } else if from.neighbour.is_none() && ages.is_too_old(group, &row.walked, &readers).await? {
                // Another service's `consign replay` checks the age itself.
                review.hold.get_or_insert(Hold::TooOld);
            }

            message_ids.entry(to.comparable_id(&to.message_id(from, event))).or_default().push(lost.index);
            search.add_lost(lost.index, event, review.rank);
        }
    }
    Ok(search)
}

/// Returns the other queues and consumer groups that the configs show would get the event again.
fn other_readers(run: &Reconciler<'_>, from: &Sender, to: &Recipient, event: &Event) -> BTreeSet<String> {
    let config = &from.config;
    let mut readers = BTreeSet::new();
    let Some(receiver) = to.receiver() else { return readers };
    if let Ok(route) = config.routes.resolve_from(&from.outbox.name, event) {
        // A repair from this service's own outbox goes to the one queue, if the broker can address it. Another
        // service can only replay the event, which reaches all queues.
        if from.neighbour.is_none()
            && config.destinations.get(&route.destination).is_some_and(|it| it.can_address_queue())
        {
            return readers;
        }
        readers.extend(reach::queues(config, &route, reach::tag_of(event)));
    }
    for other in &run.places.receivers {
        if reach::reaches_consumer(config, &from.outbox.name, event, other) != Reach::Misses {
            readers.insert(other.consumer.queue.clone());
        }
    }
    readers.remove(&receiver.consumer.queue);
    readers
}

/// Scans the markers for these ids if no index has them, and returns the plan's indexes of those that it finds.
async fn find_markers_by_id(
    run: &Reconciler<'_>,
    records: &Records,
    mut message_ids: HashMap<String, Vec<usize>>,
) -> anyhow::Result<HashSet<usize>> {
    let mut found = HashSet::new();
    let Some(table) = records.unindexed_event_ids().await? else { return Ok(found) };
    let mut after = Position::new();
    loop {
        let started = Instant::now();
        let page = table.typed_page(&after, SCAN_ROWS).await?;
        for id in page.kept.iter().filter_map(|row| row.cells[0].text()) {
            found.extend(message_ids.remove(&records.recipient().comparable_id(id)).unwrap_or_default());
        }
        if page.rows < SCAN_ROWS {
            return Ok(found);
        }
        after = page.end;
        (run.progress)(format!("{}: searching the markers for the lost events", records.recipient().name));
        run.throttle(started, page.rows).await;
    }
}

fn hold_for_other_services(run: &Reconciler<'_>, groups: &[LostGroup<'_>], reviews: &mut [RepairReview]) {
    for LostGroup { from, events, .. } in groups.iter().filter(|group| group.from.neighbour.is_some()) {
        for lost in events {
            reviews[lost.index].hold.get_or_insert_with(|| Hold::OtherService {
                owner: run.places.owner(&from.name),
                outbox: from.outbox.name.clone(),
                event_id: lost.id.to_owned(),
            });
        }
    }
}

/// A replay that reaches several consumers is held back for all if it could harm one.
fn share_holds(groups: &[LostGroup<'_>], reviews: &mut [RepairReview]) {
    let all = || {
        groups
            .iter()
            .flat_map(|group| group.events.iter().map(|lost| ((&group.from.name, lost.id), lost.index)))
    };
    let holds: HashMap<_, _> =
        all().filter_map(|(event, index)| Some((event, reviews[index].hold.clone()?))).collect();
    for (event, index) in all() {
        let review = &mut reviews[index];
        if review.has_other_readers && review.hold.is_none() {
            review.hold = holds.get(&event).cloned();
        }
    }
}
