//! The checks of `[[reconcile.check]]`. Keys may be unindexed, so the recheck is a second full scan. A
//! candidate becomes a discrepancy if both scans give the same result for it.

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
use super::outcome::{Discrepancy, Kind, Origin, Outcome};
use super::sorted::{Entry, Sorted, Weight};
use super::walk::{Segment, Window, events_kept};
use super::{Reconciler, key};
use crate::places::Sender;

const COLLISION: &str = "different values of the key's columns give this same key";

/// The rows of one side that share a key.
#[derive(Debug, Default)]
struct Tally {
    rows: u64,
    /// The highest weight of the rows, or `None` if there are no rows.
    weight: Option<Weight>,
    has_young: bool,
    /// The key values of the first row.
    parts: Vec<Cell>,
    /// `None` if there are no rows, except for a sum.
    value: Option<Cell>,
    /// Why the rows cannot be compared.
    flaw: Option<String>,
    origin: Origin,
}

pub async fn check(run: &Reconciler<'_>, check: &DeclaredCheck, folder: &Folder) -> anyhow::Result<Outcome> {
    let left = segments(run, check, "left", [&check.left, &check.right]).await.context("left")?;
    let right = segments(run, check, "right", [&check.right, &check.left]).await.context("right")?;
    let mut outcome = Outcome::default();
    let mut passes = Vec::new();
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
        if folder.read::<Discrepancy>("suspects")?.is_none() {
            return Ok(outcome);
        }
        passes.push(folder.lines("suspects")?);
    }
    let mut earlier: Option<Discrepancy> = passes[0].next()?;
    while let Some(candidate) = passes[1].next::<Discrepancy>()? {
        while earlier.as_ref().is_some_and(|earlier| earlier.key < candidate.key) {
            earlier = passes[0].next()?;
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

/// Returns the outboxes for a side that reads events, and none for a side that reads a table.
fn senders<'r>(run: &'r Reconciler<'_>, side: &Side) -> Vec<(usize, &'r Sender)> {
    let is_meant =
        |sender: &Sender| matches!(side.source, Source::Events(_)) && sender.neighbour == side.database;
    run.places.senders.iter().enumerate().filter(|(_, sender)| is_meant(sender)).collect()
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

async fn segments(
    run: &Reconciler<'_>,
    check: &DeclaredCheck,
    label: &'static str,
    [side, other]: [&Side; 2],
) -> anyhow::Result<Vec<Segment>> {
    let window = Window { grace: run.options.grace, kept: events_kept(&senders(run, other)) };
    let neighbour =
        side.database.as_ref().and_then(|name| run.places.neighbours.get(name)).cloned().transpose()?;
    if let Some(rows) = rows(side) {
        let by_url = side.database.as_ref().and_then(|name| run.config.neighbours[name].store.as_ref());
        let store = by_url.unwrap_or(&neighbour.as_deref().unwrap_or(run.config).store);
        let table = parts::open_to_look(store, None).await?.walk(rows).await?;
        let side = side.clone();
        let is_repaired = check.repair.is_some();
        let walk = table.clone();
        let entry = move |TypedRow { position, cells, age, .. }| {
            let is_whole = !cells.contains(&Cell::Null);
            let row = || format!("the row {}", walk.describe(&position));
            let mut entry = entry(&side, cells, window.weigh(age), (&(label, &position), row));
            if is_repaired && is_whole && key::is_plain(&entry.key) {
                entry.origin = Origin::Row(position);
            }
            Some(entry)
        };
        return Ok(vec![Segment::Rows(Box::new(table), Box::new(entry))]);
    }
    let mut segments = Vec::new();
    for (number, sender) in senders(run, side) {
        let side = side.clone();
        let entry = move |OutboxRow { walked: WalkedEvent { event, age, .. }, garbled, .. }| {
            // A pushed message repeats the type and payload of its original.
            if event.headers.iter().any(|(name, _)| name == consign_core::declared::PUSHED_HEADER) {
                return None;
            }
            let id = event.id.as_str();
            let not_utf8 = |column| format!("{column} of the event {id} is not UTF-8");
            // An event whose type cannot be read may belong to this side.
            let mut flaw = garbled.contains(&"event_type").then(|| not_utf8("event_type"));
            if flaw.is_none() && !matches!(&side.source, Source::Events(meant) if *meant == event.event_type)
            {
                return None;
            }
            let cells = fields(&side).map(|name| {
                let cell = if garbled.contains(&name) {
                    Err(not_utf8(name))
                } else {
                    field(&event, name).ok_or_else(|| format!("the payload of the event {id} is not JSON"))
                };
                cell.map_err(|why| flaw = Some(why)).unwrap_or(Cell::Null)
            });
            let identity = (&(label, number, id), || format!("the event {id}"));
            let entry = entry(&side, cells.collect(), window.weigh(age), identity);
            let origin = Origin::Event(number, id.to_owned());
            Some(Entry { value: flaw.map_or(entry.value, Err), origin, ..entry })
        };
        segments.push(Segment::Events(sender.store.clone()?, Arc::new(entry)));
    }
    ensure!(
        !segments.is_empty(),
        "that database has no known outbox: set config in its [database.NAME] to the config of a service \
         with routes"
    );
    Ok(segments)
}

/// Reads an event field, which is NULL if absent. Returns `None` for a pointer into a non-JSON payload.
fn field(event: &Event, name: &str) -> Option<Cell> {
    let text = match (name, &event.payload) {
        ("event_id", _) => Some(event.id.as_str().to_owned()),
        ("aggregate_id", _) => event.aggregate.id.clone(),
        ("aggregate_type", _) => event.aggregate.kind.clone(),
        ("business_key", _) => event.business_key.clone(),
        (_, None) => None,
        (pointer, Some(payload)) => match Json::parse(payload).ok()?.pointer(pointer) {
            None | Some(Json::Null) => None,
            Some(Json::Text(text)) => Some(text.clone()),
            Some(Json::Boolean(truth)) => return Some(Cell::Number(u8::from(*truth).to_string())),
            Some(number @ Json::Number(_)) => return Some(Cell::Number(number.canonical())),
            Some(nested @ (Json::Array(_) | Json::Object(_))) => Some(nested.canonical()),
        },
    };
    Some(text.map_or(Cell::Null, Cell::Text))
}

/// Builds an entry from the cells of [`fields`]. A row without a usable key is sorted by `identity` and
/// reported by `name`.
fn entry(
    side: &Side,
    mut cells: Vec<Cell>,
    weight: Weight,
    (identity, name): (&impl std::fmt::Debug, impl FnOnce() -> String),
) -> Entry {
    let value = side.measure.field().and_then(|_| cells.pop()).unwrap_or(Cell::Null);
    let text = side.key.fill(cells.iter().map(key::text));
    let (key, value) = match key::flaw(&cells) {
        Some(flaw) => (key::unmatched(text, identity), Err(format!("the key of {} is {flaw}", name()))),
        None => (key::of(text, &cells), Ok(value)),
    };
    let is_ambiguous = matches!(cells[..], [_, _, ..] | [Cell::Timestamp(..)]);
    Entry {
        key,
        parts: if is_ambiguous { cells } else { Vec::new() },
        value,
        weight,
        origin: Origin::Unknown,
    }
}

/// Counts the keys and writes the candidate discrepancies to a file.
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
        let left = tally(&mut lefts, &key, &check.left).await?;
        let right = tally(&mut rights, &key, &check.right).await?;
        outcome.counts.left += u64::from(left.rows > 0);
        outcome.counts.right += u64::from(right.rows > 0);
        let Some((kind, detail)) = disagreement(check, &left, &right, same_shape) else { continue };
        let weight = match kind {
            Kind::Missing => left.weight,
            Kind::Extra => right.weight,
            Kind::Different if left.has_young || right.has_young => Some(Weight::Undecided),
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
            })?;
        }
    }
    candidates.finish()?;
    Ok(outcome)
}

/// Describes how the sides differ for a key. Returns `None` only if they provably agree.
fn disagreement(
    check: &DeclaredCheck,
    left: &Tally,
    right: &Tally,
    same_shape: bool,
) -> Option<(Kind, String)> {
    let here = || side_name(&check.left);
    let there = || side_name(&check.right);
    if left.flaw.is_some() || right.flaw.is_some() {
        let flaws = [(&left.flaw, here()), (&right.flaw, there())];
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
            Some((Kind::Different, format!("between {} and {}, {COLLISION}", here(), there())))
        }
        (Some(one), Some(other)) if are_equal(one, other) => None,
        (Some(one), Some(other)) => {
            let [one, other] = contrasted([one, other]);
            Some((Kind::Different, format!("{one} in {}, {other} in {}", here(), there())))
        }
        (Some(_), None) => Some((Kind::Missing, format!("the key is in {}, but not in {}", here(), there()))),
        (None, _) => Some((Kind::Extra, format!("the key is in {}, but not in {}", there(), here()))),
    }
}

async fn tally(entries: &mut Sorted, key: &str, side: &Side) -> anyhow::Result<Tally> {
    let mut tally = Tally::default();
    let mut sum = None::<BigDecimal>;
    while let Some(Entry { parts, value, weight, origin, .. }) = entries.next_of(key).await? {
        if tally.rows == 0 {
            tally.parts = parts;
        } else if !are_same_key(&tally.parts, &parts) {
            tally.flaw = Some(COLLISION.into());
        }
        match (value, &side.measure) {
            (Err(flaw), _) => tally.flaw = Some(flaw),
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
            (Ok(value), Measure::Presence | Measure::Value(_)) => tally.value = Some(value),
        }
        tally.rows += 1;
        tally.weight = tally.weight.max(Some(weight));
        tally.has_young |= weight == Weight::Undecided;
        tally.origin = origin;
    }
    if matches!(side.measure, Measure::Sum(_)) {
        // No rows sum to 0. Only NULLs sum to NULL, as in SQL, since they do not prove a balance of 0.
        let sum = sum.or_else(|| (tally.rows == 0).then(BigDecimal::default));
        tally.value = Some(sum.map_or(Cell::Null, |sum| Cell::Number(sum.normalized().to_plain_string())));
    } else if tally.rows > 1 && tally.flaw.is_none() {
        tally.flaw = Some(format!("the key is not unique ({} rows)", tally.rows));
    }
    // A repair must not pick one of several rows.
    if tally.flaw.is_some() && matches!(tally.origin, Origin::Row(_)) {
        tally.origin = Origin::Unknown;
    }
    Ok(tally)
}

fn side_name(side: &Side) -> String {
    let of = side.database.as_ref().map(|database| format!(" of {database}")).unwrap_or_default();
    match &side.source {
        Source::Table { name, .. } => format!("{name}{of}"),
        Source::Events(event_type) => format!("the {event_type} events{of}"),
    }
}
