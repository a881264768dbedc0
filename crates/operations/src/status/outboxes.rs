//! Reads the part of `consign status` about outboxes: their counts, failing routes, order and unresolved HTTP
//! calls.
//!
//! [`read_one`] queries one outbox, and [`read`] merges the results. The serialized field names are the keys of
//! `--json`, so some keep an older term: `owner` is the leader, and `effects` are HTTP calls. `append_only` stands
//! for any source table, also in [`OutboxConfig`].

use std::cmp::Reverse;
use std::time::Duration;

use consign_config::parts::store::for_each_outbox;
use consign_config::parts::{self, Store};
use consign_config::{Config, OutboxConfig};
use consign_core::outcome::without_body;
use consign_core::ports::StoreError;
use consign_core::printed::shell_operand;
use consign_core::systemic::SPACE_IN_ROUTE_KEY;
use consign_store::order::{BLOCKED_MAX, OrderStatus};
use consign_store::outbox::ordered::blockers::{Blocker, BlockerCause, find_blockers};
use consign_store::outbox::queries::status::{Totals, needs_correction, unsent_status};
use consign_store::outbox::source::checks::recurring_source_findings;
use consign_store::outbox::source::state::count_due_rows;
use consign_store::record::DeadFilter;
use consign_store::status::{Stuck, UntakenRows};
use consign_store::{Outbox, SourceTable};
use serde::Serialize;

use super::dead_causes::DeadCauses;
use super::notes::Notes;
use super::waiting::{self, WaitingEventsRow};
use crate::dead::LetterId;
use crate::effects::Open;
use crate::lookup_errors::is_unavailable;
use crate::problems::RuntimeProblem;
use crate::problems::waiting::trace_command;
use crate::relay_mode::mode_problem;
use crate::{push, tasks};

#[derive(Debug, Default, Serialize)]
pub struct OutboxesStatus {
    #[serde(rename = "outbox")]
    pub rows: Vec<OutboxStatusRow>,
    pub order: Vec<OrderRow>,
    pub stuck: Vec<FailingRoute>,
    pub effects: Vec<OpenCalls>,
    pub waiting_events: Vec<WaitingEventsRow>,
}

#[derive(Debug, Serialize)]
pub struct OutboxStatusRow {
    pub name: String,
    /// `None` if the outbox cannot be read.
    #[serde(flatten)]
    pub counts: Option<OutboxCounts>,
}

/// See [`consign_store::status::OutboxStatus`] for the meaning of the counts.
#[derive(Debug, Default, Serialize)]
pub struct OutboxCounts {
    pub new: Option<u64>,
    pub sending: Option<u64>,
    pub sent: Option<u64>,
    pub dead: Option<u64>,
    pub discarded: Option<u64>,
    pub expired: Option<u64>,
    pub fenced: Option<u64>,
    pub oldest_pending_seconds: Option<f64>,
    /// The relay that is the leader.
    pub owner: Option<String>,
    pub untaken: Vec<UnclaimableRows>,
    pub source: Option<SourceRow>,
    /// The older JSON key for `source`.
    pub append_only: Option<SourceRow>,
    /// The pending rows of a source table that `new` does not include.
    #[serde(skip)]
    pub(crate) only_in_source: u64,
    /// Whether an event should be published now.
    #[serde(skip)]
    pub(crate) has_due_events: bool,
    /// Whether the outbox's database rejects all writes.
    #[serde(skip)]
    pub(crate) is_read_only: bool,
    #[serde(skip)]
    pub(crate) dead_causes: DeadCauses,
    /// The ids of the oldest dead tasks whose calls may have succeeded.
    #[serde(skip)]
    pub(crate) unknown_outcomes: Vec<String>,
}

impl OutboxCounts {
    /// Counts the events that are neither sent nor given up.
    pub fn waiting(&self) -> Option<u64> {
        Some(self.new? + self.sending? + self.only_in_source)
    }
}

/// Rows that relays cannot claim. The count is capped, so there may be more.
#[derive(Debug, Serialize)]
pub struct UnclaimableRows {
    pub reason: &'static str,
    pub rows: u64,
    pub example: Option<String>,
    pub text: String,
    pub fix: String,
}

/// The counts of a source table.
#[derive(Clone, Debug, Serialize)]
pub struct SourceRow {
    pub table: String,
    pub adopted: bool,
    pub waiting: u64,
    /// The rows that stay because they cannot be read, moved, marked or deleted.
    pub passed_by: u64,
    pub deleted_by_others: u64,
}

/// How relays share an ordered outbox, and which aggregates are blocked by a dead letter or another event.
#[derive(Debug, Serialize)]
pub struct OrderRow {
    pub name: String,
    pub relays: Vec<RelayRow>,
    pub free_partitions: u64,
    pub blocked: Vec<BlockedRow>,
    pub delayed: Vec<DelayedRow>,
}

/// An unsent event that holds back later events of its aggregate.
#[derive(Debug, Serialize)]
pub struct DelayedRow {
    pub aggregate_type: Option<String>,
    pub aggregate_id: String,
    pub event_id: String,
    /// `failing`, `waiting_for_destination` or `not_due`.
    pub cause: &'static str,
    pub due_at: Option<String>,
    pub waiting: usize,
    /// The command that ends the wait by giving up the event. Only a failing event has one.
    pub command: Option<String>,
}

#[derive(Debug, Serialize)]
pub struct RelayRow {
    pub relay: String,
    pub partitions: u64,
}

#[derive(Debug, Serialize)]
pub struct BlockedRow {
    pub aggregate_type: Option<String>,
    pub aggregate_id: String,
    /// The first dead letter.
    pub event_id: Option<String>,
    pub dead: u64,
    pub waiting: u64,
    /// The command that ends the wait by requeueing that dead letter. If a task's outcome is unknown, it is a trace instead.
    pub command: Option<String>,
    #[serde(skip)]
    pub(crate) has_unknown_outcome: bool,
}

/// A route on which events keep failing.
#[derive(Debug, Serialize)]
pub struct FailingRoute {
    pub outbox: String,
    pub circuit: String,
    pub destination: String,
    pub event_type: String,
    pub route_key: String,
    pub since_seconds: f64,
    /// Whether the route's circuit breaker is open.
    pub paused: bool,
    pub waiting: Option<u64>,
    pub reason: String,
}

/// The in-doubt and duplicated calls to one provider.
#[derive(Debug, Serialize)]
pub struct OpenCalls {
    pub outbox: String,
    pub destination: String,
    pub in_doubt: u64,
    pub doubled: u64,
}

/// Reads all outboxes, or `only` one. If the config has several, one that cannot be read gets a note.
pub(super) async fn read(
    config: &Config,
    store: &Store,
    only: Option<&str>,
    totals: Totals,
    notes: &mut Notes,
) -> anyhow::Result<OutboxesStatus> {
    let selected = config.outboxes.iter().filter(|outbox| only.is_none_or(|name| name == outbox.name));
    let mut all = OutboxesStatus::default();
    let explanations = waiting::Explanations::default();

    for (outbox, found) in
        for_each_outbox(selected, |outbox| read_one(config, store, outbox, totals, &explanations)).await
    {
        match found {
            Ok((found, own_notes)) => {
                all.rows.extend(found.rows);
                all.order.extend(found.order);
                all.stuck.extend(found.stuck);
                all.effects.extend(found.effects);
                all.waiting_events.extend(found.waiting_events);
                notes.append_for_outbox(&outbox.name, own_notes);
            }
            // A service that only consumes needs no outbox table.
            Err(error) if !config.produces() && parts::missing_schema(&error).is_some() => {}
            Err(error)
                if config.outboxes.len() > 1 || outbox.database.is_some() && is_unavailable(&error) =>
            {
                let problem =
                    if is_unavailable(&error) { "its database is unavailable" } else { "it cannot be read" };
                let mut own_notes = Notes::default();
                own_notes.fail(format!("{}: {problem}: {error:#}", subject(outbox)));
                notes.append_for_outbox(&outbox.name, own_notes);
                all.rows.push(OutboxStatusRow { name: outbox.name.clone(), counts: None });
            }
            Err(error) => return Err(error.context(subject(outbox))),
        }
    }
    Ok(all)
}

pub(super) fn subject(outbox: &OutboxConfig) -> String {
    format!("outbox {:?}", outbox.name)
}

/// Begins a note with the outbox's name, if the config has several outboxes.
fn qualify(config: &Config, outbox: &OutboxConfig, note: String) -> String {
    if config.outboxes.len() == 1 { note } else { format!("{}: {note}", subject(outbox)) }
}

async fn read_one(
    config: &Config,
    store: &Store,
    outbox: &OutboxConfig,
    totals: Totals,
    explanations: &waiting::Explanations,
) -> anyhow::Result<(OutboxesStatus, Notes)> {
    let subject = subject(outbox);
    let mut notes = Notes::default();
    let table = store.outbox(outbox)?;
    let status = match totals {
        Totals::Count => store.outbox_status(config, outbox).await?,
        Totals::Skip => unsent_status(&table).await?,
    };

    let faulty = status.untaken.iter().filter(|rows| needs_correction(rows));
    notes.problems.extend(faulty.map(|rows| RuntimeProblem::from(rows.finding.clone())));
    // The errors are only details of the problem, and `dead list` reports why they cannot be read.
    let (dead_causes, unknown_outcomes) = if status.dead > Some(0) {
        Box::pin(read_dead_events(config, &table)).await.unwrap_or_default()
    } else {
        (DeadCauses::default(), Vec::new())
    };

    let owner = table.owner().await?;
    if let Some(owner) = &owner {
        notes.inform(format!(
            "{subject}: {owner} is the leader; events that it is publishing are counted as new"
        ));
    } else if config.has_leader(outbox) {
        notes.warn(format!("{subject}: no relay is the leader"));
    }

    let warning = Box::pin(mode_problem(config, store, outbox)).await;
    if let Some(warning) = notes.unless_failed(&format!("{subject}: the order index"), warning) {
        notes.add_caveat(format!("{subject}: {}; `consign doctor` prints the fix", warning.text));
    }

    let source = read_source(config, store, outbox, totals, &mut notes).await?;
    let keeps_rows = outbox.source.as_ref().is_some_and(SourceTable::keeps_rows);
    let has_pending_rows = source.as_ref().is_some_and(|source| source.waiting > 0);
    let has_due_events = match &outbox.source {
        _ if status.oldest_pending.is_some() => true,
        // A row without a creation time has no age.
        Some(source) if has_pending_rows => count_due_rows(&table.intake(source.clone()), 1).await? > 0,
        Some(_) | None => false,
    };

    let counts = OutboxCounts {
        has_due_events,
        is_read_only: false,
        only_in_source: source.as_ref().filter(|_| !keeps_rows).map_or(0, |source| source.waiting),
        dead_causes,
        unknown_outcomes: unknown_outcomes.clone(),
        new: status.new,
        sending: status.sending,
        sent: status.sent,
        dead: status.dead,
        discarded: status.discarded,
        expired: status.expired,
        fenced: status.fenced,
        oldest_pending_seconds: status.oldest_pending.map(|age| age.as_secs_f64()),
        owner,
        untaken: status.untaken.into_iter().map(unclaimable_rows).collect(),
        append_only: source.clone(),
        source,
    };

    let mut found = OutboxesStatus {
        rows: vec![OutboxStatusRow { name: outbox.name.clone(), counts: Some(counts) }],
        order: Vec::new(),
        stuck: status.stuck.iter().map(|stuck| failing_route(&outbox.name, stuck)).collect(),
        effects: read_open_calls(config, store, outbox, &mut notes).await?,
        waiting_events: waiting::events(config, store, outbox, explanations, &mut notes).await?,
    };
    notes.counts_timed_out(&subject, &status.gave_up);

    match store.order_status(config, outbox).await {
        Ok(None) => {}
        Ok(Some(order)) => {
            if order.free > 0 {
                notes.warn(format!(
                    "{subject}: no relay holds {} of its partitions, so their events are not being published",
                    order.free
                ));
            }
            let set_aside = table.set_aside_types().await;
            for event_type in
                notes.unless_failed(&format!("{subject}: the types without a subscriber"), set_aside)
            {
                notes.add_caveat(format!(
                    "{subject}: events of type {event_type:?} have been unroutable for over a minute, so later events of other \
                     types no longer wait for them; add their binding or topic, or give their route `subscribers = \"optional\"`"
                ));
            }
            let blockers = find_blockers(&table, outbox.source.as_ref()).await;
            let blockers =
                notes.unless_failed(&format!("{subject}: the events that hold back others"), blockers);
            found.order.push(order_row(config, outbox, order, blockers, &unknown_outcomes));
        }
        Err(error) if is_contended(&error) => notes.timed_out(&subject, &["order"]),
        Err(error) => return Err(error),
    }
    Ok((found, notes))
}

/// Returns the causes of the dead events, and the ids of the tasks among them whose outcome is unknown.
async fn read_dead_events(config: &Config, table: &Outbox) -> Result<(DeadCauses, Vec<String>), StoreError> {
    let mut events = table.dead(&DeadCauses::filter(None)).await?;
    // The pushes from a queue are counted under their consumer.
    events.retain(|event| {
        push::consumer_of(config, event).is_none_or(|name| config.direct_destination(name).is_some())
    });
    let causes = DeadCauses::of(events.into_iter().filter_map(|event| event.last_error).collect());
    if config.direct_consumers().next().is_none() {
        return Ok((causes, Vec::new()));
    }

    let filter =
        DeadFilter { reason_contains: Some(tasks::UNKNOWN_OUTCOME.into()), ..DeadCauses::filter(None) };
    let unknown = table.dead(&filter).await?;
    Ok((causes, unknown.into_iter().map(|event| event.event_id).collect()))
}

fn is_contended(error: &anyhow::Error) -> bool {
    error.chain().any(|cause| matches!(cause.downcast_ref(), Some(StoreError::Contended(_))))
}

/// Counts the rows of the outbox's source table, if it has one, and adds its problems to `notes`.
async fn read_source(
    config: &Config,
    store: &Store,
    outbox: &OutboxConfig,
    totals: Totals,
    notes: &mut Notes,
) -> anyhow::Result<Option<SourceRow>> {
    const COUNTED_MAX: u32 = 1_000_000;
    // These warnings are about the setup of a table that works, so they are left to `doctor`.
    const SETUP_ADVICE: [&str; 4] =
        ["append-only-counters", "retry-table-narrow", "source-index-missing", "source-rows-unchecked"];
    let Some(table) = &outbox.source else { return Ok(None) };
    // The outbox's own table is the retry table.
    let retries = store.outbox(outbox)?;
    let source = retries.intake(table.clone());
    let status = source.status(COUNTED_MAX).await?;

    let findings = match totals {
        Totals::Count => retries.source_findings(table).await?,
        Totals::Skip => recurring_source_findings(&retries, table).await?,
    };
    // A finding without a fix says that all is well.
    for finding in findings.iter().filter(|it| !it.fix.is_empty()) {
        if !SETUP_ADVICE.contains(&finding.code) {
            notes.problems.push(finding.clone().into());
        }
        notes.warn(qualify(
            config,
            outbox,
            format!("{}: {}; {}", finding.subject, finding.text, finding.fix),
        ));
    }
    Ok(Some(SourceRow {
        table: table.table.as_str().into(),
        // Only a table without a sent marker waits for `consign adopt` to decide about its existing rows.
        adopted: status.adopted.is_some() || !table.is_append_only(),
        waiting: status.waiting,
        passed_by: status.passed_by,
        deleted_by_others: retries.deleted_by_others(table).await?,
    }))
}

/// Counts the open calls of each provider, and adds the first few duplicates to `notes`.
async fn read_open_calls(
    config: &Config,
    store: &Store,
    outbox: &OutboxConfig,
    notes: &mut Notes,
) -> anyhow::Result<Vec<OpenCalls>> {
    const DUPLICATES_SHOWN: u32 = 5;
    let table = store.outbox(outbox)?;
    let mut rows = Vec::new();
    for (name, _) in config.providers() {
        let open = push::open_calls(config, &table, name.as_str(), Duration::ZERO, DUPLICATES_SHOWN).await?;
        for call in open.doubles.iter().map(Open::doubled) {
            notes.warn(qualify(
                config,
                outbox,
                format!("the HTTP call of event {} {}", call.event_id, call.text),
            ));
        }

        rows.push(OpenCalls {
            outbox: outbox.name.clone(),
            destination: name.as_str().into(),
            in_doubt: open.doubtful,
            doubled: open.doubled,
        });
    }
    Ok(rows)
}

fn unclaimable_rows(UntakenRows { rows, example, finding }: UntakenRows) -> UnclaimableRows {
    UnclaimableRows { reason: finding.code, rows, example, text: finding.text, fix: finding.fix }
}

fn failing_route(outbox: &str, stuck: &Stuck) -> FailingRoute {
    // `way` is the route's destination, event type and key, separated by spaces.
    let (destination, type_and_key) = stuck.way.split_once(' ').unwrap_or_default();
    let (event_type, route_key) = type_and_key.rsplit_once(' ').unwrap_or_default();
    FailingRoute {
        outbox: outbox.into(),
        circuit: stuck.way.replace(SPACE_IN_ROUTE_KEY, " "),
        destination: destination.into(),
        event_type: event_type.into(),
        route_key: route_key.replace(SPACE_IN_ROUTE_KEY, " "),
        since_seconds: stuck.since.as_secs_f64(),
        paused: stuck.paused,
        waiting: stuck.waiting,
        reason: without_body(&stuck.reason).to_owned(),
    }
}

/// Lists the aggregates with the most waiting events first.
fn order_row(
    config: &Config,
    outbox: &OutboxConfig,
    mut order: OrderStatus,
    mut blockers: Vec<Blocker>,
    unknown_outcomes: &[String],
) -> OrderRow {
    let command = |action: &str, event_id: &str| {
        let name = (config.outboxes.len() > 1).then(|| outbox.name.clone());
        let letter = LetterId::Event { outbox: name, event_id: event_id.into() };
        format!("consign dead {action} {}", shell_operand(&letter.to_string()))
    };
    order.blocked.sort_by_key(|it| Reverse(it.waiting));
    blockers.sort_by_key(|it| Reverse(it.followers.len()));

    let relays = order.relays.into_iter().map(|it| RelayRow { relay: it.relay, partitions: it.partitions });
    let blocked = order.blocked.into_iter().map(|it| {
        let has_unknown_outcome = it.event_id.as_ref().is_some_and(|id| unknown_outcomes.contains(id));
        let next = |id: &str| if has_unknown_outcome { trace_command(id) } else { command("requeue", id) };
        BlockedRow {
            command: it.event_id.as_deref().map(next),
            has_unknown_outcome,
            aggregate_type: it.aggregate_type,
            aggregate_id: it.aggregate_id,
            event_id: it.event_id,
            dead: it.dead,
            waiting: it.waiting,
        }
    });
    let delayed = blockers.into_iter().take(BLOCKED_MAX as usize).map(|it| {
        let cause = match it.cause {
            BlockerCause::Failing => "failing",
            BlockerCause::AwaitsDestination => "waiting_for_destination",
            BlockerCause::NotDue => "not_due",
        };
        DelayedRow {
            command: (it.cause == BlockerCause::Failing).then(|| command("discard", &it.event_id)),
            aggregate_type: it.aggregate_type,
            aggregate_id: it.aggregate_id,
            event_id: it.event_id,
            cause,
            due_at: it.due_at,
            waiting: it.followers.len(),
        }
    });
    OrderRow {
        name: outbox.name.clone(),
        relays: relays.collect(),
        free_partitions: order.free,
        blocked: blocked.collect(),
        delayed: delayed.collect(),
    }
}
