//! `[reconcile]`: the data that reconciliation compares, its schedule and its rate limit.
//!
//! Every consumer has a built-in check of events against markers. A `[[reconcile.check]]` adds one with two
//! *sides*, each a table or the events of one type. The left side has the expected keys, and the right side the
//! actual ones. This file only validates them; `consign-operations` runs them.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::path::PathBuf;
use std::time::Duration;

use consign_core::declared::KeyTemplate;
use consign_core::value::Timestamp;
use consign_store::retention::OnSent;

use crate::checker::{Checker, Named};
use crate::raw::{RawCheck, RawReconcile, RawSide};
use crate::section::store::DAYS_MAX;
use crate::{ConsumerConfig, Neighbour, OutboxConfig};

/// The event fields that a check can read, in addition to JSON pointers into the payload.
const EVENT_FIELDS: [&str; 4] = ["event_id", "aggregate_id", "aggregate_type", "business_key"];

#[derive(Clone, Debug)]
pub struct ReconcileConfig {
    /// The interval between automatic runs. With `None`, only `consign reconcile` starts a run.
    pub every: Option<Duration>,
    /// The interval of continuous verification, unless it is turned off.
    pub verify_every: Option<Duration>,
    /// Data newer than this is skipped, because its events may still be in flight.
    pub grace: Duration,
    /// The read rate limit. `None` means unlimited.
    pub rows_per_second: Option<NonZeroU32>,
    /// The directory for temporary files of sorted keys. `None` uses the system's.
    pub work_folder: Option<PathBuf>,
    /// Consumers that also receive events from producers unknown to this config.
    pub fed_by_others: Vec<String>,
    /// For each listed consumer, the time of the earliest event it could receive, in Unix microseconds.
    pub since: BTreeMap<String, i64>,
    pub checks: Vec<DeclaredCheck>,
}

/// A check that two data sets have the same keys and values.
#[derive(Clone, Debug)]
pub struct DeclaredCheck {
    pub name: String,
    pub left: Side,
    pub right: Side,
    /// An SQL expression that builds the payload of a missing event from a row of the left side.
    pub repair: Option<String>,
}

/// One of the two data sets of a check. Its `key` matches its rows with those of the other side.
#[derive(Clone, Debug)]
pub struct Side {
    /// The name of a `[database.NAME]`, or `None` for this service.
    pub database: Option<String>,
    pub source: Source,
    pub key: KeyTemplate,
    pub measure: Measure,
}

/// The data that one side of a check reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// The table rows that match an SQL condition. `at` is their timestamp column.
    Table { name: String, condition: Option<String>, at: Option<String> },
    /// The events of one type, in any status.
    Events(String),
}

/// The value that is compared for each key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Measure {
    /// Only whether the key exists.
    Presence,
    Value(String),
    /// The sum over all rows with the key, or 0 if there are none.
    Sum(String),
}

impl Measure {
    /// Returns the column or event field that is measured.
    pub fn field(&self) -> Option<&str> {
        match self {
            Self::Presence => None,
            Self::Value(field) | Self::Sum(field) => Some(field),
        }
    }
}

/// The validated sections that checks refer to: the outboxes, the consumers and the other services.
type CheckContext<'c> = (&'c [OutboxConfig], &'c [ConsumerConfig], &'c BTreeMap<String, Neighbour>);

pub(crate) fn read_reconcile(
    checker: &mut Checker<'_>,
    raw: RawReconcile,
    context: CheckContext<'_>,
) -> ReconcileConfig {
    let (_, configured_consumers, _) = context;
    let consumers: Vec<&str> = configured_consumers.iter().map(|consumer| consumer.consumer.name()).collect();
    // Other services' consumers are written DATABASE/CONSUMER. Their configs are not loaded yet.
    let fed = raw.fed_by_others.iter().map(|name| ("reconcile.fed_by_others", name));
    for (key, name) in fed.chain(raw.since.keys().map(|name| ("reconcile.since", name))) {
        if !name.contains('/') {
            checker.known(key, name, &consumers, "use the name of a [[consumer]]");
        }
    }
    let since = raw
        .since
        .into_iter()
        .filter_map(|(name, text)| Some((name, parse_timestamp(checker, &text)?)))
        .collect();

    let names: Vec<&str> = raw.check.iter().map(|check| check.name.as_deref().unwrap_or_default()).collect();
    checker.unique(&names, |index| format!("reconcile.check[{index}].name"));
    for (index, name) in names.iter().enumerate().filter(|(_, name)| consumers.contains(name)) {
        let text =
            format!("{name:?} is already the name of a consumer's built-in check: choose another name");
        checker.reject(&format!("reconcile.check[{index}].name"), text);
    }

    let verify_every = checker.seconds("reconcile.verify_seconds", raw.verify_seconds, 0..=600);
    let every = raw
        .every_minutes
        .map(|minutes| checker.within("reconcile.every_minutes", minutes, 1..=DAYS_MAX * 24 * 60));
    let checks = raw.check.into_iter().enumerate();
    ReconcileConfig {
        every: every.map(Duration::from_mins),
        verify_every: Some(verify_every).filter(|interval| !interval.is_zero()),
        grace: checker.seconds("reconcile.grace_seconds", raw.grace_seconds, 0..=DAYS_MAX * 86_400),
        rows_per_second: NonZeroU32::new(checker.within(
            "reconcile.rows_per_second",
            raw.rows_per_second,
            0..=u32::MAX,
        )),
        work_folder: raw.work_folder.map(|folder| checker.path(&folder)),
        fed_by_others: raw.fed_by_others,
        since,
        checks: checks
            .filter_map(|(index, raw)| check(checker, &format!("reconcile.check[{index}]"), raw, context))
            .collect(),
    }
}

fn parse_timestamp(checker: &mut Checker<'_>, text: &str) -> Option<i64> {
    let micros = Timestamp::parse(text)
        .ok()
        .and_then(|timestamp| timestamp.since_unix_epoch()?.as_micros().try_into().ok());
    if micros.is_none() {
        checker.reject(
            "reconcile.since",
            format!("{text:?} is not a valid timestamp: use the format \"2026-12-01T09:00:00+08:00\""),
        );
    }
    micros
}

fn check(
    checker: &mut Checker<'_>,
    section: &str,
    raw: RawCheck,
    context: CheckContext<'_>,
) -> Option<DeclaredCheck> {
    let key = |key: &str| format!("{section}.{key}");
    let (outboxes, ..) = context;
    let name = checker.required_name(&key("name"), raw.name, "paid-orders");
    let left = read_side(checker, &key("left"), raw.left.unwrap_or_default(), context);
    let right = read_side(checker, &key("right"), raw.right.unwrap_or_default(), context);
    let check = DeclaredCheck { name: name?, left: left?, right: right?, repair: raw.repair };

    if check.left.measure.field().is_some() != check.right.measure.field().is_some() {
        checker.reject(section, "only one side has a value or a sum: set one on both sides or on neither");
    }
    for (name, side, other) in [("left", &check.left, &check.right), ("right", &check.right, &check.left)] {
        if let Some(error) = check_purged_events(side, other, outboxes) {
            checker.reject(&key(name), error);
        }
    }
    if check.repair.is_some() && !is_repairable(&check, outboxes) {
        checker.reject(
            &key("repair"),
            "repair requires a [store] table with `at` on the left, events with key = \"{aggregate_id}\" on \
             the right, and a single outbox in that database: change the check or remove repair",
        );
    }
    Some(check)
}

/// Returns an error message if purged events would distort the comparison.
fn check_purged_events(side: &Side, other: &Side, outboxes: &[OutboxConfig]) -> Option<&'static str> {
    if !matches!((&side.source, &side.database), (Source::Events(_), None)) {
        return None;
    }
    if outboxes.iter().any(|outbox| outbox.deleting_source().is_some()) {
        return Some(
            "cannot compare events, because the published rows of an append-only table are not kept: compare with \
             deduplication records, or use the trigger of `consign migrate --print --copy-trigger` instead",
        );
    }
    if outboxes.iter().any(|outbox| outbox.on_sent == OnSent::Delete) {
        return Some(
            "cannot compare events that are deleted as soon as they are sent: replace on_sent = \"delete\" \
             with retention_days, or compare with deduplication records",
        );
    }

    // The remaining problems arise only if an outbox purges its sent events, which it never does in a source table.
    outboxes.iter().find(|outbox| outbox.retention.is_some() && outbox.source.is_none())?;
    if matches!(side.measure, Measure::Sum(_)) {
        return Some(
            "cannot sum events that are purged after retention_days, because the sum would shrink: sum a \
             table instead",
        );
    }
    matches!(other.source, Source::Table { at: None, .. }).then_some(
        "events are purged after retention_days, so old rows would appear to have no event: set a \
             timestamp column on the other side, such as at = \"paid_at\"",
    )
}

/// Returns whether `repair` can append the missing events: the check must compare a local table with the events of
/// the only outbox, by aggregate id.
fn is_repairable(DeclaredCheck { left, right, .. }: &DeclaredCheck, outboxes: &[OutboxConfig]) -> bool {
    matches!((&left.source, &right.source), (Source::Table { at: Some(_), .. }, Source::Events(_)))
        && (&left.database, &right.database) == (&None, &None)
        && right.key.as_str() == "{aggregate_id}"
        && matches!(outboxes, [only] if only.database.is_none())
}

fn read_side(
    checker: &mut Checker<'_>,
    section: &str,
    raw: RawSide,
    context: CheckContext<'_>,
) -> Option<Side> {
    let key = |key: &str| format!("{section}.{key}");
    if let Some(database) = &raw.database {
        let (.., other_services) = context;
        let known: Vec<&str> = other_services.keys().map(String::as_str).collect();
        checker.known(&key("database"), database, &known, &format!("add [database.{database}]"));
    }

    let source = match (raw.table, raw.events) {
        (Some(name), None) => {
            checker.identifier(&key("table"), &name, Named::Table);
            raw.at.iter().for_each(|at| checker.identifier(&key("at"), at, Named::Column));
            checker.sql(&key("where"), raw.condition.as_deref());
            Source::Table { name, condition: raw.condition, at: raw.at }
        }
        (None, Some(event_type)) => {
            if raw.condition.is_some() || raw.at.is_some() {
                checker.reject(section, "`where` and `at` apply only to a table, not to events: remove them");
            }
            Source::Events(event_type)
        }
        (None, None) | (Some(_), Some(_)) => {
            let text = "set exactly one of table and events: write { table = \"purchase_order\", key = \"{id}\" } \
                 or { events = \"OrderPaid\", key = \"{aggregate_id}\" }";
            checker.reject(section, text);
            return None;
        }
    };

    if raw.value.is_some() && raw.sum.is_some() {
        checker.reject(section, "both value and sum are set: remove one of them");
    }
    let measured = if raw.sum.is_some() { "sum" } else { "value" };
    let measure = raw.sum.map(Measure::Sum).or(raw.value.map(Measure::Value)).unwrap_or(Measure::Presence);

    let template = checker.required(&key("key"), raw.key, "key = \"{id}\"")?;
    let template = checker.valid(&key("key"), KeyTemplate::parse(&template))?;
    for (name, field) in
        template.names().map(|field| ("key", field)).chain(measure.field().map(|field| (measured, field)))
    {
        match source {
            Source::Table { .. } => checker.identifier(&key(name), field, Named::Column),
            Source::Events(_) if field.starts_with('/') => {}
            Source::Events(_) => {
                let fix = format!(
                    "use {}, or a JSON pointer into the payload such as /orderId",
                    EVENT_FIELDS.join(", ")
                );
                checker.known(&key(name), field, &EVENT_FIELDS, &fix);
            }
        }
    }

    Some(Side { database: raw.database, source, key: template, measure })
}
