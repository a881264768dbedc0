//! Continuous verification: runs the rounds of `consign_core`'s engine against the databases and brokers of a config.
//!
//! A *round* looks up whether a consumer has a *record*, usually a marker, of each newly sent event. The engine
//! (`core/src/verification.rs`) keeps the results in one *ledger* per outbox, as *spans* of consecutive events.
//! [`Verifier::run_round`] takes these steps:
//!
//! 1. Take the lease of each consumer, and read its stored state ([`RoundTurn`]).
//! 2. Open the consumer's records, and ask its broker how far it has read ([`RunningRound`]).
//! 3. Check one outbox after the other, each for all consumers at once.
//! 4. Look up a few applied events again, to notice a consumer's database that was restored from a backup.
//! 5. Store the new states.
//!
//! A consumer is *foreign* if the user's service writes its records: an external consumer, or a push handler. A
//! *neighbour* is another service, whose config is named under `[database.NAME]`.
//!
//! Each round also stores what hindered it:
//!
//! | In [`Stored`] | Meaning |
//! |---|---|
//! | `advice` | The events were read, but some cannot be judged until an operator acts. |
//! | `record_problem` | Some events were not checked. The first reason of a round is kept. |
//! | `has_failed` | A query failed, so another process may take the next round. |
//! | `record_failure` | Sets `has_failed`, and replaces the problem with the query's error. |
//!
//! Earlier results are discarded in three degrees. `interrupt` forgets only the evidence that waiting events are lost.
//! A *restart*, after a config change or `forget_config`, skips all earlier events but keeps the reported losses.
//! `Verification::default()` erases everything, and is used only while there is no result.
//!
//! The modules are:
//!
//! - `outbox` reads the sent events once for all consumers, and `queue` reads a consumer's progress.
//! - `baseline` records where the verification of an outbox begins.
//! - `stored` keeps each consumer's state in the database of `[store]`, so any process can run the next round.
//! - `report` turns that state into a line for operators, and `problem` into what needs their attention.
//! - `losses` lists and accepts the reported events.

use std::sync::Arc;
use std::time::Duration;

use consign::retention::unapplied::UnappliedEvents;
use consign_config::parts::Store;
use consign_config::{Config, routing_digest};
use consign_core::ports::StoreError;
use consign_core::verification::{Progress, Round, Settings, Verification};
use consign_socket::lookup;
use consign_store::Database;
use consign_store::operators::entry::VersionedEntry;
use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use tokio::time::Instant;

use super::records::{Recipient, Records};
use crate::changes::find_predecessor;
use crate::places::{self, Places};

pub mod baseline;
pub mod losses;
mod outbox;
pub mod problem;
pub mod queue;
pub mod report;
mod stored;

use outbox::{Clock, ConsumerView, SentReader, SharedReads, UnreadableOutbox};
use queue::{QueueReadError, QueueReader};
use stored::Stored;

/// While something is not verified, everything is opened again after this many rounds, to notice a new index.
const ROUNDS_UNTIL_REOPENING: u32 = 5;
/// The number of outboxes whose newest event is looked up at a time, so that one that hangs does not delay the others.
const CONCURRENT_OUTBOXES: usize = 4;
/// The budget of spans in one consumer's stored state. It is divided among the outboxes.
const SPANS_MAX: usize = 4096;
/// How long events stay unread while an external consumer has no record at all. Its verification then starts
/// afresh.
const FIRST_RECORD_WAIT: Duration = Duration::from_hours(12);

/// Returns the reader with which a purge finds the events that the config's consumers have not applied.
pub fn unapplied_events(config: &Arc<Config>, home: &Database) -> UnappliedEvents {
    let config = Arc::clone(config);
    UnappliedEvents::by_outbox(home.clone(), move || report::verifiable_names(&config))
}

/// Verifies the consumers of one config.
pub struct Verifier {
    config: Arc<Config>,
    store: Store,
    /// The id under which this process holds leases.
    holder: String,
    interval: Duration,
    /// `None` while other processes run the rounds.
    opened: Option<RoundReaders>,
}

/// The outboxes and consumers, which stay open between rounds.
struct RoundReaders {
    /// The [`routing_digest`] of the configs that they were opened with.
    routing: u64,
    outboxes: Vec<SentReader>,
    consumers: Vec<VerifiedConsumer>,
    /// Why the config of a neighbour, and so its outboxes, cannot be read.
    neighbour_error: Option<String>,
    /// Counts towards [`ROUNDS_UNTIL_REOPENING`].
    rounds_with_problems: u32,
}

struct VerifiedConsumer {
    recipient: Recipient,
    /// The [`Recipient::inputs_digest`], a hash of the settings that select this consumer's events and keys.
    inputs: u64,
    /// What `inputs` would be if the consumer's config had no `events`.
    inputs_without_events: u64,
    records: Option<Records>,
    queue: QueueReader,
}

/// The right to run one consumer's next round.
struct RoundTurn {
    name: String,
    /// The version of the row that `stored` was read from, and the database's time at that moment.
    entry: VersionedEntry,
    stored: Stored,
    clock: Clock,
}

/// A round in progress.
struct RunningRound<'a> {
    turn: &'a mut RoundTurn,
    recipient: Recipient,
    records: &'a Records,
    round: Round,
    /// Whether new events stay unread, because nothing shows yet that the consumer writes records.
    awaits_first_record: bool,
}

impl Verifier {
    /// Uses the connections of `store` for the config's own databases.
    pub fn new(config: &Arc<Config>, store: &Store, holder: &str, interval: Duration) -> Self {
        Self {
            config: Arc::clone(config),
            store: store.clone(),
            holder: holder.into(),
            interval,
            opened: None,
        }
    }

    /// Runs a round for each consumer that is due and that no other process verifies. Fails only if the state cannot be
    /// read or stored. All other problems become part of that state.
    pub async fn run_round(&mut self) -> anyhow::Result<()> {
        // The last quarter of the interval is left for the checks for restores and for storing the states.
        let deadline = Instant::now() + self.interval * 3 / 4;
        let mut turns = Vec::new();
        for name in report::verifiable_names(&self.config) {
            match self.take_turn(name.clone()).await {
                Ok(turn) => turns.extend(turn),
                // `status` shows a state that cannot be parsed. A process of another version may understand it.
                Err(error) if matches!(error.downcast_ref(), Some(StoreError::Data(_))) => {
                    Stored::renew(&self.store.home, &name).await?;
                    hold_lease(&self.store.home, &name, &self.holder, Duration::ZERO).await?;
                }
                Err(error) => return Err(error),
            }
        }
        if turns.is_empty() {
            self.opened = None;
            return Ok(());
        }

        let routing = routing_of(&self.config);
        let is_current =
            |it: &RoundReaders| it.routing == routing && it.rounds_with_problems < ROUNDS_UNTIL_REOPENING;
        let mut opened = match self.opened.take().filter(is_current) {
            Some(opened) => opened,
            None => RoundReaders::new(
                &Box::pin(Places::open_with(&self.config, Some(&self.store), lookup::timeout())).await,
                routing,
            ),
        };

        let previous: Vec<_> =
            turns.iter().map(|turn| turn.stored.report(&turn.name, turn.entry.now)).collect();
        Box::pin(self.run_turns(&mut opened, &mut turns, deadline)).await;
        opened.rounds_with_problems += u32::from(turns.iter().any(|turn| turn.stored.needs_attention()));
        self.opened = Some(opened);

        for (RoundTurn { name, entry, stored, .. }, previous) in turns.into_iter().zip(previous) {
            let report = stored.report(&name, entry.now);
            // The write returns false if another process has changed the state. This round is then discarded.
            if stored.write(entry, &self.store.home, None).await? {
                report.log_change(&previous);
            }
            // Release the lease, because another process may have the rights that this one lacks.
            if stored.has_failed {
                hold_lease(&self.store.home, &name, &self.holder, Duration::ZERO).await?;
            }
        }
        Ok(())
    }

    /// Returns `None` if another process verifies the consumer, or if its next round is not due. The lease keeps a
    /// consumer with one process, so that processes with different configs do not alternate.
    async fn take_turn(&self, name: String) -> anyhow::Result<Option<RoundTurn>> {
        // The lease outlasts one interval, so that the next round of this process renews it in time.
        if !hold_lease(&self.store.home, &name, &self.holder, self.interval * 3 / 2).await? {
            return Ok(None);
        }
        let (mut entry, mut stored) = Stored::read(&self.store.home, &name).await?;
        // A consumer that has had no round may have been renamed.
        if stored.checked_at.is_zero()
            && let Some(inherited) = self.read_predecessor(&name).await?
        {
            if !inherited.write(entry, &self.store.home, None).await? {
                return Ok(None);
            }
            (entry, stored) = Stored::read(&self.store.home, &name).await?;
        }
        let clock = Clock::starting_at(entry.now);
        // The engine counts rounds before it calls an event lost, so restarts and reloads must not add rounds.
        let is_early = entry.now.abs_diff(stored.checked_at) < self.interval * 3 / 4;
        Ok((!is_early).then_some(RoundTurn { name, entry, stored, clock }))
    }

    /// Returns the state that a renamed consumer had under its earlier name.
    async fn read_predecessor(&self, name: &str) -> anyhow::Result<Option<Stored>> {
        let home = &self.store.home;
        // The push handler behind a queue is verified separately, under its consumer's name with this suffix.
        let (consumer, suffix) = name.strip_suffix(":pushed").map_or((name, ""), |it| (it, ":pushed"));
        let Some(earlier) = find_predecessor(&self.config, home, consumer).await? else { return Ok(None) };
        let (_, mut stored) = Stored::read(home, &format!("{earlier}{suffix}")).await?;
        // Markers are found by the consumer's name, so a rename restarts the verification. The rows of
        // `applied.table` do not depend on the name.
        if !stored.is_foreign || self.config.applied(consumer).is_none_or(|it| it.table.is_none()) {
            stored.forget_config();
        }
        Ok((!stored.checked_at.is_zero()).then_some(stored))
    }

    /// Runs the round of each turn, and leaves its results and problems in the turn's `stored`.
    async fn run_turns(&self, opened: &mut RoundReaders, turns: &mut [RoundTurn], deadline: Instant) {
        let RoundReaders { routing, outboxes, consumers, neighbour_error, .. } = opened;
        // `VerifiedConsumer::begin` replaces `processing_time` and `is_foreign` with the values of its consumer.
        let settings = Settings {
            interval: self.interval,
            grace: self.config.reconcile.grace,
            processing_time: Duration::ZERO,
            is_foreign: false,
            spans_max: spans_per_outbox(outboxes.len()),
        };
        let mut consumers: Vec<&mut VerifiedConsumer> = consumers.iter_mut().collect();
        let mut consumer_starts = Vec::new();
        for turn in turns {
            let index = consumers.iter().position(|it| it.recipient.name == turn.name);
            let inputs = index.map(|index| consumers[index].inputs);
            if let Some(index) = index {
                consumers[index].adopt_declared_types(turn);
            }
            // Restarts the verification, and leaves the waiting events unchecked, if the configs have changed
            // (`routing`) in a way that concerns this consumer (`inputs`).
            turn.stored.begin_round(*routing, inputs, turn.entry.now, self.interval);
            turn.stored.problem.clone_from(neighbour_error);
            if let Some(index) = index {
                consumer_starts.push(consumers.swap_remove(index).begin(turn, settings));
            }
        }
        let mut running: Vec<RunningRound<'_>> =
            join_all(consumer_starts).await.into_iter().flatten().collect();

        let mut outbox_starts = Vec::new();
        for outbox in
            outboxes.iter_mut().filter(|it| running.iter().any(|run| run.recipient.reads_from(&it.sender)))
        {
            outbox_starts.push(Box::pin(outbox.begin_round(self.config.reconcile.rows_per_second)));
        }
        let started: Vec<_> =
            stream::iter(outbox_starts).buffer_unordered(CONCURRENT_OUTBOXES).collect().await;
        let mut readable = Vec::new();
        for reads in started {
            match reads {
                Ok(reads) => readable.push(reads),
                Err(unreadable) => running.iter_mut().for_each(|it| it.record_unreadable(&unreadable)),
            }
        }
        for (number, reads) in readable.iter().enumerate() {
            // An outbox that is behind leaves half of the remaining time to those after it.
            let remaining = deadline.saturating_duration_since(Instant::now());
            let share = if number + 1 == readable.len() { remaining } else { remaining / 2 };
            let until = Instant::now() + share.max(Duration::from_secs(1));
            join_all(running.iter_mut().map(|it| it.check(reads, until))).await;
            reads.clear_cache().await;
        }
        for reads in &readable {
            join_all(running.iter_mut().map(|it| it.check_for_restore(reads))).await;
            reads.clear_cache().await;
        }
        drop(readable);
        for running in running {
            running.finish(outboxes);
        }
    }
}

fn spans_per_outbox(outboxes: usize) -> usize {
    (SPANS_MAX / outboxes.max(1)).clamp(16, 256)
}

/// Takes or renews the lease on a consumer's verification. Returns false if another process holds it.
async fn hold_lease(home: &Database, name: &str, holder: &str, duration: Duration) -> anyhow::Result<bool> {
    Ok(home.hold(&format!("verifier {name}"), holder, "", duration).await?)
}

/// Hashes the routes, bindings and keys of this config and of the other services that it names.
fn routing_of(config: &Config) -> u64 {
    let neighbours = places::load_other_services(config);
    routing_digest(std::iter::once(config).chain(neighbours.values().flatten().map(Arc::as_ref)))
}

impl RoundReaders {
    fn new(places: &Places, routing: u64) -> Self {
        let consumer = |recipient: Recipient| VerifiedConsumer {
            inputs: recipient.inputs_digest(&places.senders),
            inputs_without_events: recipient.without_events().inputs_digest(&places.senders),
            recipient,
            records: None,
            queue: QueueReader::default(),
        };
        Self {
            routing,
            outboxes: places.senders.iter().map(SentReader::new).collect(),
            consumers: Recipient::all(places).into_iter().map(consumer).collect(),
            neighbour_error: places
                .neighbours
                .values()
                .find_map(|config| Some(config.as_ref().err()?.to_string())),
            rounds_with_problems: 0,
        }
    }
}

impl VerifiedConsumer {
    /// Keeps the verification from restarting if the only config change is that an external consumer has gained
    /// `events`. The routes and the key are the same, so the earlier events can still be judged.
    fn adopt_declared_types(&self, RoundTurn { stored, entry, .. }: &mut RoundTurn) {
        if stored.inputs == Some(self.inputs_without_events)
            && let Some(receiver) = self.recipient.receiver()
            && receiver.consumer.is_external()
            && !receiver.consumer.events.is_empty()
        {
            stored.verification.declare_types(&receiver.consumer.events, entry.now);
            stored.inputs = Some(self.inputs);
        }
    }

    /// Begins the consumer's round, or else records why it cannot run.
    async fn begin<'a>(
        &'a mut self,
        turn: &'a mut RoundTurn,
        settings: Settings,
    ) -> Option<RunningRound<'a>> {
        let stored = &mut turn.stored;
        stored.is_foreign = self.recipient.is_foreign();
        stored.processing_time = self.recipient.processing_time();
        let records = match self.open_records().await {
            Ok(records) => records,
            Err(reason) => {
                stored.record_failure(reason);
                stored.verification.interrupt();
                return None;
            }
        };
        let records = &*self.records.insert(records);

        // The pushes that could not be searched for may have markers.
        if stored.needed_index.is_some() && records.needed_index().is_none() {
            stored.verification.reopen_unmatched(turn.entry.now);
        }

        // An external consumer with neither `applied` nor `events` may not write markers at all.
        let is_undeclared = self.recipient.applied().is_none()
            && self
                .recipient
                .receiver()
                .is_some_and(|it| it.consumer.is_external() && it.consumer.events.is_empty());
        let awaits_first_record = is_undeclared && records.was_empty() && !has_results(&stored.verification);
        if awaits_first_record && !can_catch_up(&stored.verification, turn.entry.now) {
            stored.verification = Verification::default();
        }

        let progress = read_progress(&mut self.queue, &self.recipient, stored).await;
        stored.is_queue_empty = progress.is_drained();
        let settings =
            Settings { is_foreign: stored.is_foreign, processing_time: stored.processing_time, ..settings };
        let round =
            Round::begin(std::mem::take(&mut stored.verification), settings, turn.entry.now, progress);
        Some(RunningRound { turn, recipient: self.recipient.clone(), records, round, awaits_first_record })
    }

    async fn open_records(&mut self) -> Result<Records, String> {
        let unreadable = |error: anyhow::Error| format!("cannot read the consumer's records: {error:#}");
        let mut records = if let Some(records) = self.records.take() {
            records
        } else {
            let records = self.recipient.open().await.map_err(|error| error.reason)?;
            match records.clone().with_small_table().await {
                // A table that cannot be scanned needs the index.
                Err(error) if matches!(error.downcast_ref(), Some(StoreError::Schema(_))) => records,
                scanned => scanned.map_err(unreadable)?,
            }
        };
        records.refresh().await.map_err(unreadable)?;
        Ok(records)
    }
}

/// Returns whether the state has a result that a fresh start would erase.
fn has_results(verification: &Verification) -> bool {
    let summary = verification.summary();
    summary.has_matched || summary.lost_since.is_some() || summary.dropped > 0
}

/// Returns whether the events that stayed unread while the consumer had no record can still be verified: they are
/// younger than [`FIRST_RECORD_WAIT`], and the verification has not restarted since.
fn can_catch_up(verification: &Verification, now: Duration) -> bool {
    let summary = verification.summary();
    summary.since.is_some() && summary.verified_until.is_some_and(|until| now < until + FIRST_RECORD_WAIT)
}

/// Returns how far the consumer has read. The broker is asked only if events are waiting, or if the queue was
/// absent in the last round.
async fn read_progress(queue: &mut QueueReader, recipient: &Recipient, stored: &mut Stored) -> Progress {
    let was_missing = stored.missing_queue.take().is_some();
    if stored.verification.summary().waiting == 0 && !stored.awaits_queue && !was_missing {
        return Progress::Unknown;
    }

    // Events that were dropped while the queue was awaited do not show that it has existed.
    let has_existed = stored.has_seen_queue || !stored.awaits_queue && has_results(&stored.verification);
    match queue.read(recipient).await {
        // A successful read gives no progress only during a pause.
        Ok(Progress::Unknown) => {
            stored.is_paused = true;
            Progress::Unknown
        }
        Ok(progress) => {
            stored.has_seen_queue = true;
            if std::mem::take(&mut stored.awaits_queue) {
                stored.verification.drop_waiting();
            }
            progress
        }
        Err(QueueReadError::Missing(name)) if has_existed => {
            stored.missing_queue = Some(name);
            // The messages have vanished with their queue.
            Progress::Queue { is_empty: true, may_have_consumers: false, in_order: true }
        }
        // The consumer has not been set up yet. Only an operator knows whether it needs the earlier events.
        Err(error @ QueueReadError::Missing(_)) => {
            stored.verification.drop_waiting();
            stored.awaits_queue = true;
            stored.record_problem(error.to_string());
            Progress::Unknown
        }
        Err(error) => {
            stored.has_failed = matches!(error, QueueReadError::Failed(..));
            stored.advice = Some(error.to_string());
            Progress::Unknown
        }
    }
}

impl RunningRound<'_> {
    fn record_unreadable(&mut self, UnreadableOutbox { sender, why }: &UnreadableOutbox<'_>) {
        if self.recipient.reads_from(sender) {
            self.turn.stored.record_problem(why.reason.clone());
            self.turn.stored.has_failed |= why.is_failure;
        }
    }

    /// Checks the events of one outbox, at most until `until`.
    async fn check(&mut self, reads: &SharedReads<'_>, until: Instant) {
        if !self.recipient.reads_from(reads.sender) {
            return;
        }
        if let Some(baseline) = self.turn.stored.baselines.remove(&reads.ledger) {
            self.round.begin_outbox(&reads.ledger, baseline);
        }
        if self.awaits_first_record && self.round.has_new_events(&reads.ledger, reads.newest.as_ref()) {
            return;
        }
        let view = ConsumerView {
            reads,
            recipient: &self.recipient,
            records: self.records,
            clock: self.turn.clock,
            until,
        };
        if let Err(error) = Box::pin(self.round.check(&reads.ledger, &view)).await {
            self.turn.stored.record_failure(format!("{error:#}"));
        }
    }

    async fn check_for_restore(&mut self, reads: &SharedReads<'_>) {
        let until = Instant::now();
        let view = ConsumerView {
            reads,
            recipient: &self.recipient,
            records: self.records,
            clock: self.turn.clock,
            until,
        };
        if let Err(error) = self.round.check_for_restore(&reads.ledger, &view).await {
            self.turn.stored.record_failure(format!("{error:#}"));
        }
    }

    /// Puts the round's results into the turn's state, and drops the ledgers of outboxes that are no longer read.
    fn finish(self, outboxes: &[SentReader]) {
        let stored = &mut self.turn.stored;
        stored.verification = self.round.finish(self.turn.clock.at(Instant::now()));
        let is_known =
            |ledger: &str| outboxes.iter().any(|it| self.recipient.reads_from(&it.sender) && it.owns(ledger));
        stored.verification.retain_outboxes(is_known);
        let owners = stored
            .verification
            .matched_by_outbox()
            .filter_map(|(ledger, _)| outboxes.iter().find(|it| it.owns(ledger)));
        stored.outboxes = owners.map(|outbox| outbox.sender.name.clone()).collect();
        if stored.is_foreign {
            explain_unmatched(self.records, stored);
        }
    }
}

/// Stores a problem or advice if the records that the user's service writes do not match the sent events.
fn explain_unmatched(records: &Records, stored: &mut Stored) {
    let summary = stored.verification.summary();
    let is_push = records.recipient().receiver().is_none();
    let index = records.needed_index();
    // Until a first event has matched, waiting events may also have records that this config cannot find.
    let has_unmatched = summary.unmatched > 0 || !summary.has_matched && summary.waiting > 0;
    stored.has_unmarked_pushes = is_push && index.is_none() && summary.unmatched > 0;
    let index = index.filter(|_| has_unmatched);
    stored.needed_index = index.filter(|_| is_push).map(str::to_owned);
    match index {
        Some(statement) if is_push => stored.record_problem(format!(
            "the handler has too many markers to search without an index: run {statement}"
        )),
        Some(statement) => {
            stored.advice = Some(format!(
                "if the service computes its keys in code, set the same `key`; to only match by event id, run {statement}"
            ));
        }
        None => {}
    }
    if !summary.has_matched && (has_unmatched || records.was_empty() && !is_push) {
        stored.record_problem(records.explain_no_match(records.was_empty()).reason);
    }
}
