//! Sends lost events again, in batches: straight to the consumer's queue if the broker can address one, and otherwise
//! by a replay through the outbox.
//!
//! This is the last step of `consign reconcile --repair`. The *plan* is the list of repairs, in which
//! [`super::review`] has held back the risky ones. Each batch is looked up once more, noted in the [`journal`], and
//! then sent. A failed batch ends its [`LostGroup`], the events of one outbox for one recipient.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use anyhow::{anyhow, ensure};
use consign_broker::rabbitmq::resend::ResendFailure;
use consign_config::At;
use consign_config::parts::Store;
use consign_core::event::{Event, EventId};
use consign_core::ports::StoreError;
use consign_core::relay::Order;
use consign_core::route::{DestinationName, Route};
use consign_store::driver::failure::is_missing;
use consign_store::outbox::maintenance::resend::read_as_published;
use consign_store::pause::Pausable;
use consign_store::record::Audit;
use tokio::time::{Instant, sleep};

use super::order::{AggregateKey, aggregate_of};
use super::review::Hold;
use super::{Lost, LostGroup, Repair, audit_of, groups, journal};
use crate::effects;
use crate::places::{Sender, outbox_header};
use crate::reconcile::Reconciler;
use crate::reconcile::records::{EVENTS_MAX, Records};

/// The subject in `consign_process` whose lease holder may send. Two concurrent runs would both find no earlier copy.
const LEASE_SUBJECT: &str = "repair";
/// Each batch renews the lease.
const LEASE: Duration = Duration::from_mins(2);
const NOT_SENT: &str = "the event is not SENT, so it cannot be replayed";

/// The results of the lost events, by their index in the plan.
pub type ResendResults = HashMap<usize, anyhow::Result<EventId>>;

/// The result of sending each event of a batch, by event id.
type BatchResults = HashMap<EventId, Result<(), ResendFailure>>;

struct Resender<'a> {
    run: &'a Reconciler<'a>,
    store: &'a Store,
    /// A random name for this run, under which it holds the lease.
    holder: String,
    /// The outboxes and ids of the replayed events. One replay reaches all consumers that missed the event.
    replayed: HashSet<(String, EventId)>,
    results: &'a mut ResendResults,
}

/// Sends the events of a reviewed plan that are not held back. After an error, some have no entry in `results`.
pub async fn resend_all(
    run: &Reconciler<'_>,
    store: &Store,
    plan: &[Repair<'_>],
    audit: &Audit,
    results: &mut ResendResults,
) -> anyhow::Result<()> {
    let mut groups = groups(plan);
    for group in &mut groups {
        group.events.retain(|lost| Hold::of(&plan[lost.index]).is_none());
        group.events.sort_by_key(|lost| plan[lost.index].review.as_ref().map(|review| review.rank));
    }
    groups.retain(|group| !group.events.is_empty());
    if groups.is_empty() {
        return Ok(());
    }
    let holder = format!("{:016x}", RandomState::new().hash_one(std::process::id()));
    let mut resender = Resender { run, store, holder, replayed: HashSet::new(), results };
    resender.renew_lease().await?;
    let ended = resender.resend_groups(plan, &groups, audit).await;
    // A duration of zero releases the lease.
    store.home.hold(LEASE_SUBJECT, &resender.holder, "", Duration::ZERO).await?;
    ended
}

impl Resender<'_> {
    async fn renew_lease(&self) -> anyhow::Result<()> {
        ensure!(
            self.store.home.hold(LEASE_SUBJECT, &self.holder, "", LEASE).await?,
            "another repair is running, or was killed less than {} seconds ago: try again later",
            LEASE.as_secs()
        );
        Ok(())
    }

    async fn resend_groups(
        &mut self,
        plan: &[Repair<'_>],
        groups: &[LostGroup<'_>],
        audit: &Audit,
    ) -> anyhow::Result<()> {
        // Another run may have finished since the review.
        for index in journal::find_resent(self.store, groups).await? {
            if plan[index].review.as_ref().is_none_or(|review| !review.may_repeat) {
                self.results.insert(index, Err(Hold::Repeat.into()));
            }
        }
        // In ordered mode, the relay keeps the order. Otherwise the repair must, unless the operator allows
        // reordering.
        let must_keep_order = self.run.config.relay.settings.order == Order::Pipelined
            && !plan.iter().any(|repair| repair.review.as_ref().is_some_and(|review| review.may_reorder));
        for group in groups {
            if let Err(error) =
                self.resend_group(group, must_keep_order, &audit_of(&group.to.check, audit)).await
            {
                for lost in &group.events {
                    self.results.entry(lost.index).or_insert_with(|| Err(anyhow!("{error:#}")));
                }
            }
        }
        Ok(())
    }

    /// With `must_keep_order`, an event is replayed only once the relay has sent the one before it in its aggregate.
    async fn resend_group(
        &mut self,
        group: &LostGroup<'_>,
        must_keep_order: bool,
        audit: &Audit,
    ) -> anyhow::Result<()> {
        let records = group.to.open().await?;
        let mut last_replayed: HashMap<AggregateKey, EventId> = HashMap::new();
        for batch in group.events.chunks(EVENTS_MAX) {
            let mut events = self.read_sendable(group, &records, batch).await?;
            while !events.is_empty() {
                // Each pass takes the events that need not wait, and the first remaining event of each aggregate.
                // `predecessors` collects the previous replay of those aggregates, which must be SENT first.
                let mut aggregates = HashSet::new();
                let mut predecessors = Vec::new();
                let is_next = |event: &mut Event| {
                    let must_wait = must_keep_order && self.direct_route(group, event).is_none();
                    let Some(aggregate) = aggregate_of(event).filter(|_| must_wait) else { return true };
                    let is_first = aggregates.insert(aggregate.clone());
                    if is_first {
                        predecessors.extend(last_replayed.insert(aggregate, event.id.clone()));
                    }
                    is_first
                };
                let next: Vec<Event> = events.extract_if(.., is_next).collect();

                until_sent(group.from, &predecessors).await?;
                self.send_and_record(group, batch, next, audit).await?;
            }
        }
        Ok(())
    }

    /// Sends some events of `batch`.
    async fn send_and_record(
        &mut self,
        group: &LostGroup<'_>,
        batch: &[Lost<'_>],
        events: Vec<Event>,
        audit: &Audit,
    ) -> anyhow::Result<()> {
        self.renew_lease().await?;
        let ids: Vec<&str> = events.iter().map(|event| event.id.as_str()).collect();
        journal::record(self.store, group, &ids, audit).await?;
        let mut sent = self.send(group, events, audit).await;
        let has_failure = sent.values().any(Result::is_err);
        let mut unsent = Vec::new();
        for lost in batch {
            let Some((id, result)) = sent.remove_entry(&EventId::stored(lost.id)) else { continue };
            if result.as_ref().is_err_and(|failure| !failure.may_have_arrived) {
                unsent.push(lost.id);
            }
            self.results.insert(lost.index, result.map(|()| id).map_err(|failure| anyhow!(failure.reason)));
        }
        journal::cancel(self.store, group, &unsent, audit).await?;
        // The next events would overtake the failed ones.
        ensure!(!has_failure, "the repair stopped after an earlier event failed: fix that, and run it again");
        (self.run.progress)(format!("{}: repairs made: {}", group.to.name, self.results.len()));
        Ok(())
    }

    /// Returns the event's route if this process publishes it straight to the consumer's queue.
    fn direct_route(&self, group: &LostGroup<'_>, event: &Event) -> Option<Route> {
        let config = self.run.config;
        let route = config.routes.resolve_from(&group.from.outbox.name, event).ok();
        route.filter(|route| {
            config.destinations.get(&route.destination).is_some_and(|it| it.can_address_queue())
        })
    }

    /// Returns the events of a batch that can be sent and still have no record, in order. The others get their result.
    async fn read_sendable(
        &mut self,
        group: &LostGroup<'_>,
        records: &Records,
        batch: &[Lost<'_>],
    ) -> anyhow::Result<Vec<Event>> {
        let config = self.run.config;
        let outbox = group.from.store.clone()?;
        let ids: Vec<&str> = batch.iter().map(|lost| lost.id).collect();
        let rows = read_as_published(&outbox, &ids).await?;
        let events: Vec<&Event> = rows.iter().map(|row| &row.walked.event).collect();
        let ids: Vec<EventId> = ids.into_iter().map(EventId::stored).collect();
        let withheld = effects::withheld(config, &outbox, &ids).await?;
        let found = records.look_up(group.from, &events).await?;
        let mut rows: HashMap<_, _> = rows
            .into_iter()
            .zip(found)
            .map(|(row, record)| (row.walked.event.id.clone(), (row, record)))
            .collect();

        let mut sendable = Vec::new();
        for (lost, id) in batch.iter().zip(ids) {
            let is_replayed = self.replayed.contains(&(group.from.name.clone(), id.clone()));
            let checked = match rows.remove(&id) {
                _ if self.results.contains_key(&lost.index) => continue,
                None => Err(anyhow!("the outbox has no such event")),
                // This run has replayed the event for another consumer. `replay` reports it as sent, without a
                // second copy.
                Some((row, _)) if is_replayed => Ok(row.walked.event),
                Some((_, record)) if record.is_found() => Err(Hold::Recorded.into()),
                Some((row, _)) if !row.walked.is_sent => Err(anyhow!(NOT_SENT)),
                Some((row, _)) => match (row.problem, withheld.get(&id)) {
                    (Some(problem), _) => Err(anyhow!("the event cannot be published: {problem}")),
                    (None, Some(why)) => Err(anyhow!("the HTTP call {why}")),
                    (None, None) => Ok(row.walked.event),
                },
            };
            match checked {
                Ok(event) => sendable.push(event),
                Err(error) => drop(self.results.insert(lost.index, Err(error))),
            }
        }
        Ok(sendable)
    }

    /// Publishes each event straight to the consumer's queue if possible, and replays the others.
    async fn send(&mut self, group: &LostGroup<'_>, events: Vec<Event>, audit: &Audit) -> BatchResults {
        let config = self.run.config;
        let outbox = &group.from.outbox.name;
        let mut direct: BTreeMap<_, Vec<(Event, String)>> = BTreeMap::new();
        let mut through_outbox = Vec::new();
        for mut event in events {
            if let Some((route, receiver)) = self.direct_route(group, &event).zip(group.to.receiver()) {
                if let Some(name) = outbox_header(config, outbox) {
                    event.name_outbox(name);
                }
                event.mark_repeat();
                direct
                    .entry((route.destination, &receiver.consumer.queue))
                    .or_default()
                    .push((event, route.key));
            } else {
                through_outbox.push(event.id);
            }
        }

        let mut sent = self.replay(group, through_outbox, audit).await;
        for ((destination, queue), events) in direct {
            let results =
                self.publish(group.from, &destination, queue, &events).await.unwrap_or_else(|error| {
                    vec![
                        Err(ResendFailure { reason: format!("{error:#}"), may_have_arrived: false });
                        events.len()
                    ]
                });
            sent.extend(events.into_iter().map(|(event, _)| event.id).zip(results));
        }
        sent
    }

    async fn publish(
        &self,
        from: &Sender,
        name: &DestinationName,
        queue: &str,
        events: &[(Event, String)],
    ) -> anyhow::Result<Vec<Result<(), ResendFailure>>> {
        let pauses = match from.store.clone()?.database().pauses().await {
            Err(error) if is_missing(&error) => Vec::new(),
            pauses => pauses?,
        };
        let is_paused = pauses.iter().any(|pause| pause.is(Pausable::Destination, name.as_str()));
        ensure!(!is_paused, "destination {name} is paused: resume it, and run the repair again");
        let config = self.run.config;
        config.destinations[name].resend_to_queue(At { config, name }, queue, events).await
    }

    /// Returns the rows to NEW, for a relay to publish. An event that this run has already replayed counts as a
    /// success.
    async fn replay(&mut self, group: &LostGroup<'_>, ids: Vec<EventId>, audit: &Audit) -> BatchResults {
        let qualified = |id: &EventId| (group.from.name.clone(), id.clone());
        let new: Vec<EventId> =
            ids.iter().filter(|id| !self.replayed.contains(&qualified(id))).cloned().collect();
        let mut failure = ResendFailure { reason: NOT_SENT.into(), may_have_arrived: false };
        if !new.is_empty() {
            let replaying =
                async { anyhow::Ok(self.store.outbox(&group.from.outbox)?.replay(&new, audit).await?) };
            match replaying.await {
                Ok(replayed) => self.replayed.extend(replayed.iter().map(qualified)),
                Err(error) => {
                    failure.reason = format!("{error:#}");
                    failure.may_have_arrived =
                        matches!(error.downcast_ref(), Some(StoreError::CommitUnknown(_)));
                }
            }
        }
        let result = |id| if self.replayed.contains(&qualified(id)) { Ok(()) } else { Err(failure.clone()) };
        ids.iter().map(|id| (id.clone(), result(id))).collect()
    }
}

/// Waits until a relay has sent these replayed events.
async fn until_sent(from: &Sender, ids: &[EventId]) -> anyhow::Result<()> {
    const TIMEOUT: Duration = Duration::from_secs(30);
    const POLL_INTERVAL: Duration = Duration::from_millis(100);
    let deadline = Instant::now() + TIMEOUT;
    let mut unsent: Vec<&str> = ids.iter().map(EventId::as_str).collect();
    while let Some(id) = unsent.first() {
        ensure!(
            Instant::now() < deadline,
            "no relay has sent the earlier event {id} within {} s: run the repair again once that event is SENT",
            TIMEOUT.as_secs()
        );
        sleep(POLL_INTERVAL).await;
        let rows = from.store.clone()?.revisit_rows(&unsent).await?;
        unsent.retain(|id| rows.iter().any(|row| !row.walked.is_sent && row.walked.event.id.as_str() == *id));
    }
    Ok(())
}
