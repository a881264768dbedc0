//! Runs a check that the user declared with `[[reconcile.check]]`, such as "every paid order has an event".
//!
//! A check has a left and a right *side*. Each is a table, or the outbox events of one type, and gives a key
//! and optionally a value for every row. One pass works like a merge join:
//!
//! 1. Scan each side, turn its rows into [`KeyEntry`] values, and sort them by key on disk.
//! 2. Read both sides in key order, and summarize each side's rows for a key in a [`KeySummary`].
//! 3. If the two summaries disagree, write the key to a file of candidate discrepancies.
//!
//! The data changes during a scan, so a candidate may be a false alarm. It is reported only if a second pass
//! finds exactly the same. That pass is a full scan too, because the keys may have no index.

use std::sync::Arc;

use anyhow::{Context, bail, ensure};
use bigdecimal::BigDecimal;
use consign_config::parts;
use consign_config::reconcile::{DeclaredCheck, Measure, Side, Source};
use consign_core::event::Event;
use consign_core::json::Json;
use consign_store::walk::{Cell, OutboxRow, Rows, TypedRow, WalkedEvent, plain_number};

use super::equality::{are_equal, are_same_key, contrasted};
use super::folder::Folder;
use super::outcome::{Basis, Discrepancy, Kind, Origin, Outcome};
use super::sorted::{KeyEntry, Sorted, Weight};
use super::walk::{AgeWindow, Segment, events_kept};
use super::{Reconciler, key};
use crate::places::Sender;

/// For example, the template `{a}/{b}` gives one key for `("x/y", "z")` and `("x", "y/z")`.
const KEY_COLLISION: &str = "different values of the key's columns give this same key";

/// A summary of the rows of one side that share a key.
#[derive(Debug, Default)]
struct KeySummary {
    rows: u64,
    /// What to do if the other side lacks the key: the strictest [`Weight`] of the rows. `None` without rows.
    weight: Option<Weight>,
    /// Whether a row is still within the grace period, so that the other side may yet catch up.
    has_recent_row: bool,
    /// The values that the first row's key was built from, kept to detect a [`KEY_COLLISION`].
    parts: Vec<Cell>,
    /// The value to compare: the row's own, or the sum of all rows. `None` without rows, but a sum is then 0.
    value: Option<Cell>,
    /// Why the rows cannot be compared.
    flaw: Option<String>,
    /// The row or event that the key came from, which a repair needs.
    origin: Origin,
}

/// Runs one check. `folder` holds its sorted entries and candidates, so that an interrupted run can resume.
pub async fn check(run: &Reconciler<'_>, check: &DeclaredCheck, folder: &Folder) -> anyhow::Result<Outcome> {
    let left = segments(run, check, "left", [&check.left, &check.right]).await.context("left")?;
    let right = segments(run, check, "right", [&check.right, &check.left]).await.context("right")?;

    let mut outcome = Outcome::default();
    let mut candidates_by_pass = Vec::new();
    for pass in ["first", "second"] {
        let folder = folder.inner(pass)?;
        let name = &check.name;
        let right = run
            .walk(&format!("{name}, {pass} pass, right"), &right, folder.inner("right")?)
            .await
            .context("right")?;
        let left = run
            .walk(&format!("{name}, {pass} pass, left"), &left, folder.inner("left")?)
            .await
            .context("left")?;
        outcome = compare(check, left, right, &folder).await?;
        consign_failpoint::pass("reconcile.after_compare");
        // Without candidates, there is nothing to confirm.
        if folder.read::<Discrepancy>("suspects")?.is_none() {
            return Ok(outcome);
        }
        candidates_by_pass.push(folder.lines("suspects")?);
    }

    // Both files are sorted by key. Report the candidates that are in both, and count the second pass's other
    // candidates as undecided.
    let mut earlier: Option<Discrepancy> = candidates_by_pass[0].next()?;
    while let Some(candidate) = candidates_by_pass[1].next::<Discrepancy>()? {
        while earlier.as_ref().is_some_and(|earlier| earlier.key < candidate.key) {
            earlier = candidates_by_pass[0].next()?;
        }
        if earlier.as_ref() == Some(&candidate) {
            outcome.add(candidate);
        } else {
            outcome.counts.unjudged += 1;
        }
        tokio::task::coop::consume_budget().await;
    }
    Ok(outcome)
}

/// Returns the outboxes that a side reads events from, each with its index in `Places::senders`. A side that
/// reads a table has none.
fn outboxes_of<'r>(run: &'r Reconciler<'_>, side: &Side) -> Vec<(usize, &'r Sender)> {
    let is_on_side =
        |sender: &Sender| matches!(side.source, Source::Events(_)) && sender.neighbour == side.database;
    run.places.senders.iter().enumerate().filter(|(_, sender)| is_on_side(sender)).collect()
}

/// Returns the query for a side that reads a table.
pub fn rows(side: &Side) -> Option<Rows> {
    let Source::Table { name, condition, at } = side.source.clone() else { return None };
    Some(Rows { table: name, only: None, condition, columns: fields(side).map(str::to_owned).collect(), at })
}

/// Returns the key's fields, followed by the value's field.
fn fields(side: &Side) -> impl Iterator<Item = &str> {
    side.key.names().chain(side.measure.field())
}

/// Returns the tables to scan for `side`, each with a function that turns its rows into entries. `label` is
/// "left" or "right".
async fn segments(
    run: &Reconciler<'_>,
    check: &DeclaredCheck,
    label: &'static str,
    [side, other]: [&Side; 2],
) -> anyhow::Result<Vec<Segment>> {
    // A row is not expected to have a counterpart if it is very recent, or if the other side may already have
    // purged its event.
    let window = AgeWindow { grace: run.options.grace, kept: events_kept(&outboxes_of(run, other)) };
    // The config of the other service whose database this side reads, if any.
    let neighbour =
        side.database.as_ref().and_then(|name| run.places.neighbours.get(name)).cloned().transpose()?;

    if let Some(rows) = rows(side) {
        // The side reads a table.
        let configured_store =
            side.database.as_ref().and_then(|name| run.config.neighbours[name].store.as_ref());
        let store = configured_store.unwrap_or(&neighbour.as_deref().unwrap_or(run.config).store);
        let table = parts::open_to_look(store, None).await?.walk(rows).await?;
        let side = side.clone();
        let has_repair = check.repair.is_some();
        let walk = table.clone();
        let to_entry = move |TypedRow { position, cells, age, .. }| {
            let has_no_null = !cells.contains(&Cell::Null);
            let row = || format!("the row {}", walk.describe(&position));
            let mut entry = build_entry(&side, cells, window.weigh(age), (&(label, &position), row));
            // Remember the row only if a repair could build an event from it.
            if has_repair && has_no_null && key::is_plain(&entry.key) {
                entry.origin = Origin::Row(position);
            }
            Some(entry)
        };
        return Ok(vec![Segment::Rows(Box::new(table), Box::new(to_entry))]);
    }

    event_segments(run, label, side, window)
}

/// Returns the scans of a side that reads events, one for each outbox.
fn event_segments(
    run: &Reconciler<'_>,
    label: &'static str,
    side: &Side,
    window: AgeWindow,
) -> anyhow::Result<Vec<Segment>> {
    let mut segments = Vec::new();
    for (outbox_index, sender) in outboxes_of(run, side) {
        let side = side.clone();
        let to_entry = move |OutboxRow { walked: WalkedEvent { event, age, .. }, garbled, .. }| {
            // Skip the events of a consumer with `push_to`: they copy the type and payload of the original
            // event, which would be counted twice.
            if event.headers.iter().any(|(name, _)| name == consign_core::declared::PUSHED_HEADER) {
                return None;
            }

            let id = event.id.as_str();
            let not_utf8 = |column| format!("{column} of the event {id} is not UTF-8");
            // `garbled` lists the columns that are not UTF-8. An event with an unreadable type is kept and
            // reported, because it may belong to this side.
            let mut flaw = garbled.contains(&"event_type").then(|| not_utf8("event_type"));
            if flaw.is_none()
                && !matches!(&side.source, Source::Events(event_type) if *event_type == event.event_type)
            {
                return None;
            }

            let cells = fields(&side).map(|name| {
                let cell = if garbled.contains(&name) {
                    Err(not_utf8(name))
                } else {
                    event_field(&event, name)
                        .ok_or_else(|| format!("the payload of the event {id} is not JSON"))
                };
                cell.map_err(|why| flaw = Some(why)).unwrap_or(Cell::Null)
            });
            let identity = (&(label, outbox_index, id), || format!("the event {id}"));
            let entry = build_entry(&side, cells.collect(), window.weigh(age), identity);
            let origin = Origin::Event(outbox_index, id.to_owned());
            Some(KeyEntry { value: flaw.map_or(entry.value, Err), origin, ..entry })
        };
        segments.push(Segment::Events(sender.store.clone()?, Arc::new(to_entry)));
    }

    ensure!(
        !segments.is_empty(),
        "that database has no known outbox: set config in its [database.NAME] to the config of a service \
         with routes"
    );
    Ok(segments)
}

/// Reads a column of an event, or a JSON pointer into its payload. An absent field is NULL. Returns `None` if
/// a pointer is used and the payload is not JSON.
fn event_field(event: &Event, name: &str) -> Option<Cell> {
    let text = match (name, &event.payload) {
        ("event_id", _) => Some(event.id.as_str().to_owned()),
        ("aggregate_id", _) => event.aggregate.id.clone(),
        ("aggregate_type", _) => event.aggregate.kind.clone(),
        ("business_key", _) => event.business_key.clone(),
        (_, None) => None,
        (pointer, Some(payload)) => match Json::parse(payload).ok()?.pointer(pointer) {
            None | Some(Json::Null) => None,
            Some(Json::Text(text)) => Some(text.clone()),
            Some(Json::Boolean(boolean)) => return Some(Cell::Number(u8::from(*boolean).to_string())),
            Some(number @ Json::Number(_)) => return Some(Cell::Number(number.canonical())),
            Some(nested @ (Json::Array(_) | Json::Object(_))) => Some(nested.canonical()),
        },
    };
    Some(text.map_or(Cell::Null, Cell::Text))
}

/// Builds an entry from the values of [`fields`]. If the key is NULL or empty, `identity` makes it unique so
/// that it matches no other row, and `name` describes the row in the report.
fn build_entry(
    side: &Side,
    mut cells: Vec<Cell>,
    weight: Weight,
    (identity, name): (&impl std::fmt::Debug, impl FnOnce() -> String),
) -> KeyEntry {
    let value = side.measure.field().and_then(|_| cells.pop()).unwrap_or(Cell::Null);
    let text = side.key.fill(cells.iter().map(key::text));
    let (key, value) = match key::flaw(&cells) {
        Some(flaw) => (key::unmatched(text, identity), Err(format!("the key of {} is {flaw}", name()))),
        None => (key::of(text, &cells), Ok(value)),
    };
    // Different values can give the same text only in a key of several fields, or in a local time.
    let is_ambiguous = matches!(cells[..], [_, _, ..] | [Cell::Timestamp(..)]);
    KeyEntry {
        key,
        parts: if is_ambiguous { cells } else { Vec::new() },
        value,
        weight,
        origin: Origin::Unknown,
    }
}

/// Merges the two sorted sides, counts their keys, and writes the candidate discrepancies to a file.
async fn compare(
    check: &DeclaredCheck,
    mut lefts: Sorted,
    mut rights: Sorted,
    folder: &Folder,
) -> anyhow::Result<Outcome> {
    let mut outcome = Outcome::default();
    let mut candidates = folder.draft("suspects")?;
    // Templates of different shapes, such as "{shop}/{id}" and "{reference}", are compared as text only.
    let shape = |side: &Side| side.key.fill(std::iter::repeat("{}"));
    let same_shape = shape(&check.left) == shape(&check.right);

    while let Some(key) = lefts.next_key(&rights) {
        let left = summarize(&mut lefts, &key, &check.left).await?;
        let right = summarize(&mut rights, &key, &check.right).await?;
        outcome.counts.left += u64::from(left.rows > 0);
        outcome.counts.right += u64::from(right.rows > 0);
        let Some((kind, detail)) = disagreement(check, &left, &right, same_shape) else { continue };

        // Only a `Due` key becomes a candidate. An `Undecided` one is too recent, and is counted as skipped.
        let weight = match kind {
            Kind::Missing => left.weight,
            Kind::Extra => right.weight,
            Kind::Different if left.has_recent_row || right.has_recent_row => Some(Weight::Undecided),
            Kind::Different => Some(Weight::Due),
        };
        outcome.counts.unjudged += u64::from(weight == Some(Weight::Undecided));
        if weight == Some(Weight::Due) {
            candidates.add(&Discrepancy {
                kind,
                key,
                place: None,
                detail,
                origin: left.origin.max(right.origin),
                basis: Basis::Scan,
            })?;
        }
    }

    candidates.finish()?;
    Ok(outcome)
}

/// Describes how the sides differ for a key. Returns `None` only if they provably agree. `same_shape` says
/// whether the values behind the two keys can be compared one by one.
fn disagreement(
    check: &DeclaredCheck,
    left: &KeySummary,
    right: &KeySummary,
    same_shape: bool,
) -> Option<(Kind, String)> {
    let left_name = || side_name(&check.left);
    let right_name = || side_name(&check.right);
    if left.flaw.is_some() || right.flaw.is_some() {
        let flaws = [(&left.flaw, left_name()), (&right.flaw, right_name())];
        let flaws: Vec<_> =
            flaws.iter().filter_map(|(flaw, side)| Some(format!("in {side}, {}", flaw.as_ref()?))).collect();
        let kind = match (left.rows, right.rows) {
            (_, 0) => Kind::Missing,
            (0, _) => Kind::Extra,
            _ => Kind::Different,
        };
        return Some((kind, flaws.join("; ")));
    }

    match (&left.value, &right.value) {
        _ if same_shape && !are_same_key(&left.parts, &right.parts) => {
            Some((Kind::Different, format!("between {} and {}, {KEY_COLLISION}", left_name(), right_name())))
        }
        (Some(one), Some(other)) if are_equal(one, other) => None,
        (Some(one), Some(other)) => {
            let [one, other] = contrasted([one, other]);
            Some((Kind::Different, format!("{one} in {}, {other} in {}", left_name(), right_name())))
        }
        (Some(_), None) => {
            Some((Kind::Missing, format!("the key is in {}, but not in {}", left_name(), right_name())))
        }
        (None, _) => {
            Some((Kind::Extra, format!("the key is in {}, but not in {}", right_name(), left_name())))
        }
    }
}

/// Reads all entries with `key` from one side. Several rows are an error unless the check sums them.
async fn summarize(entries: &mut Sorted, key: &str, side: &Side) -> anyhow::Result<KeySummary> {
    let mut summary = KeySummary::default();
    let mut sum = None::<BigDecimal>;
    while let Some(KeyEntry { parts, value, weight, origin, .. }) = entries.next_of(key).await? {
        if summary.rows == 0 {
            summary.parts = parts;
        } else if !are_same_key(&summary.parts, &parts) {
            summary.flaw = Some(KEY_COLLISION.into());
        }

        match (value, &side.measure) {
            (Err(flaw), _) => summary.flaw = Some(flaw),
            (Ok(Cell::Null), Measure::Sum(_)) => {}
            (Ok(value), Measure::Sum(field)) => {
                let digits = value.text().filter(|_| !matches!(value, Cell::Hex(_)));
                let Some(number) = digits.and_then(plain_number) else {
                    bail!(
                        "{field} in {} is not a number for the key {:?}: compare it with `value`, or correct the row",
                        side_name(side),
                        key::shown(key)
                    );
                };
                *sum.get_or_insert_default() += number.parse::<BigDecimal>()?;
            }
            (Ok(value), Measure::Presence | Measure::Value(_)) => summary.value = Some(value),
        }

        summary.rows += 1;
        summary.weight = summary.weight.max(Some(weight));
        summary.has_recent_row |= weight == Weight::Undecided;
        summary.origin = origin;
    }

    if matches!(side.measure, Measure::Sum(_)) {
        // No rows sum to 0. Only NULLs sum to NULL, as in SQL, since they do not prove a balance of 0.
        let sum = sum.or_else(|| (summary.rows == 0).then(BigDecimal::default));
        summary.value = Some(sum.map_or(Cell::Null, |sum| Cell::Number(sum.normalized().to_plain_string())));
    } else if summary.rows > 1 && summary.flaw.is_none() {
        summary.flaw = Some(format!("the key is not unique ({} rows)", summary.rows));
    }

    // A repair must not pick one of several rows.
    if summary.flaw.is_some() && matches!(summary.origin, Origin::Row(_)) {
        summary.origin = Origin::Unknown;
    }
    Ok(summary)
}

fn side_name(side: &Side) -> String {
    let of = side.database.as_ref().map(|database| format!(" of {database}")).unwrap_or_default();
    match &side.source {
        Source::Table { name, .. } => format!("{name}{of}"),
        Source::Events(event_type) => format!("the {event_type} events{of}"),
    }
}
