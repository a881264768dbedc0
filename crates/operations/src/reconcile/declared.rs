//! The checks of `[[reconcile.check]]`. No index need lead to a key, so the second look is a second walk: a suspect counts when
//! both sides said the very same about it twice.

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
use super::walk::{Stretch, Window, events_kept};
use super::{Reconciler, key};
use crate::places::Sender;

const COLLISION: &str = "different values of the key's columns give this same key";

/// What one side says about a key.
#[derive(Debug, Default)]
struct Tally {
    rows: u64,
    /// That of its heaviest row; `None` without any.
    weight: Option<Weight>,
    has_young: bool,
    /// Those of its first row.
    parts: Vec<Cell>,
    /// `None` without rows, unless it is a sum.
    value: Option<Cell>,
    /// Why the rows cannot be compared.
    flaw: Option<String>,
    origin: Origin,
}

pub async fn check(run: &Reconciler<'_>, check: &DeclaredCheck, folder: &Folder) -> anyhow::Result<Outcome> {
    let left = stretches(run, check, "left", [&check.left, &check.right]).await.context("left")?;
    let right = stretches(run, check, "right", [&check.right, &check.left]).await.context("right")?;
    let (mut outcome, mut looks) = (Outcome::default(), Vec::new());
    for look in ["first", "second"] {
        let (folder, name) = (folder.inner(look)?, &check.name);
        let right = run
            .walk(&format!("{name}, {look} look, right"), &right, folder.inner("right")?)
            .await
            .context("right")?;
        let left = run
            .walk(&format!("{name}, {look} look, left"), &left, folder.inner("left")?)
            .await
            .context("left")?;
        outcome = compare(check, left, right, &folder).await?;
        consign_failpoint::pass("reconcile.after_compare");
        if folder.read::<Discrepancy>("suspects")?.is_none() {
            return Ok(outcome);
        }
        looks.push(folder.lines("suspects")?);
    }
    let mut earlier: Option<Discrepancy> = looks[0].next()?;
    while let Some(suspect) = looks[1].next::<Discrepancy>()? {
        while earlier.as_ref().is_some_and(|earlier| earlier.key < suspect.key) {
            earlier = looks[0].next()?;
        }
        if earlier.as_ref() == Some(&suspect) {
            outcome.add(suspect);
        } else {
            outcome.counts.unjudged += 1;
        }
        tokio::task::coop::consume_budget().await;
    }
    Ok(outcome)
}

/// The outboxes of a side of events; none for a table.
fn senders<'r>(run: &'r Reconciler<'_>, side: &Side) -> Vec<(usize, &'r Sender)> {
    let is_meant =
        |sender: &Sender| matches!(side.source, Source::Events(_)) && sender.neighbour == side.database;
    run.places.senders.iter().enumerate().filter(|(_, sender)| is_meant(sender)).collect()
}

/// What to read of a side that is a table.
pub fn rows(side: &Side) -> Option<Rows> {
    let Source::Table { name, condition, at } = side.source.clone() else { return None };
    Some(Rows { table: name, only: None, condition, columns: fields(side).map(str::to_owned).collect(), at })
}

/// Those of the key, then that of the value.
fn fields(side: &Side) -> impl Iterator<Item = &str> {
    side.key.names().chain(side.measure.field())
}

async fn stretches(
    run: &Reconciler<'_>,
    check: &DeclaredCheck,
    label: &'static str,
    [side, other]: [&Side; 2],
) -> anyhow::Result<Vec<Stretch>> {
    let window = Window { grace: run.options.grace, kept: events_kept(&senders(run, other)) };
    let neighbour =
        side.database.as_ref().and_then(|name| run.places.neighbours.get(name)).cloned().transpose()?;
    if let Some(rows) = rows(side) {
        let by_url = side.database.as_ref().and_then(|name| run.config.neighbours[name].store.as_ref());
        let store = by_url.unwrap_or(&neighbour.as_deref().unwrap_or(run.config).store);
        let table = parts::open_to_look(store, None).await?.walk(rows).await?;
        let (side, is_repaired, walk) = (side.clone(), check.repair.is_some(), table.clone());
        let entry = move |TypedRow { position, cells, age, .. }| {
            let is_whole = !cells.contains(&Cell::Null);
            let row = || format!("the row {}", walk.describe(&position));
            let mut entry = entry(&side, cells, window.weigh(age), (&(label, &position), row));
            if is_repaired && is_whole && key::is_plain(&entry.key) {
                entry.origin = Origin::Row(position);
            }
            Some(entry)
        };
        return Ok(vec![Stretch::Rows(Box::new(table), Box::new(entry))]);
    }
    let mut stretches = Vec::new();
    for (number, sender) in senders(run, side) {
        let side = side.clone();
        let entry = move |OutboxRow { walked: WalkedEvent { event, age, .. }, garbled, .. }| {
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
        stretches.push(Stretch::Events(sender.store.clone()?, Arc::new(entry)));
    }
    ensure!(
        !stretches.is_empty(),
        "no outbox is known there: give its [database.NAME] the config of a service with routes"
    );
    Ok(stretches)
}

/// `None` for a place in a payload that is not JSON. An absent field is NULL.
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

/// The entry for the cells of [`fields`]. A row without a usable key is sorted by its `identity` and reported by its `name`.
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
    Entry { key, parts: if is_ambiguous { cells } else { Vec::new() }, value, weight, origin: Origin::Untold }
}

/// Counts the keys, and writes down the suspects.
async fn compare(
    check: &DeclaredCheck,
    mut lefts: Sorted,
    mut rights: Sorted,
    folder: &Folder,
) -> anyhow::Result<Outcome> {
    let (mut outcome, mut suspects) = (Outcome::default(), folder.draft("suspects")?);
    // Templates of different shapes, such as "{shop}/{id}" and "{reference}", have only their text in common.
    let shape = |side: &Side| side.key.fill(std::iter::repeat("{}"));
    let are_shaped_alike = shape(&check.left) == shape(&check.right);
    while let Some(key) = lefts.next_key(&rights) {
        let (left, right) =
            (tally(&mut lefts, &key, &check.left).await?, tally(&mut rights, &key, &check.right).await?);
        outcome.counts.left += u64::from(left.rows > 0);
        outcome.counts.right += u64::from(right.rows > 0);
        let Some((kind, detail)) = disagreement(check, &left, &right, are_shaped_alike) else { continue };
        let weight = match kind {
            Kind::Missing => left.weight,
            Kind::Extra => right.weight,
            Kind::Different if left.has_young || right.has_young => Some(Weight::Doubtful),
            Kind::Different => Some(Weight::Due),
        };
        outcome.counts.unjudged += u64::from(weight == Some(Weight::Doubtful));
        if weight == Some(Weight::Due) {
            suspects.add(&Discrepancy {
                kind,
                key,
                place: None,
                detail,
                origin: left.origin.max(right.origin),
            })?;
        }
    }
    suspects.finish()?;
    Ok(outcome)
}

/// `None` only if the sides are proved to agree about a key.
fn disagreement(
    check: &DeclaredCheck,
    left: &Tally,
    right: &Tally,
    are_shaped_alike: bool,
) -> Option<(Kind, String)> {
    let (here, there) = (|| called(&check.left), || called(&check.right));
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
        _ if are_shaped_alike && !are_same_key(&left.parts, &right.parts) => {
            Some((Kind::Different, format!("between {} and {}, {COLLISION}", here(), there())))
        }
        (Some(one), Some(other)) if are_equal(one, other) => None,
        (Some(one), Some(other)) => {
            let [one, other] = contrasted([one, other]);
            Some((Kind::Different, format!("{one} in {}, {other} in {}", here(), there())))
        }
        (Some(_), None) => Some((Kind::Missing, format!("it is in {}, and not in {}", here(), there()))),
        (None, _) => Some((Kind::Extra, format!("it is in {}, and not in {}", there(), here()))),
    }
}

async fn tally(entries: &mut Sorted, key: &str, side: &Side) -> anyhow::Result<Tally> {
    let (mut tally, mut sum) = (Tally::default(), None::<BigDecimal>);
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
                        called(side),
                        key::shown(key)
                    );
                };
                *sum.get_or_insert_default() += number.parse::<BigDecimal>()?;
            }
            (Ok(value), Measure::Presence | Measure::Value(_)) => tally.value = Some(value),
        }
        tally.rows += 1;
        tally.weight = tally.weight.max(Some(weight));
        tally.has_young |= weight == Weight::Doubtful;
        tally.origin = origin;
    }
    if matches!(side.measure, Measure::Sum(_)) {
        // No rows add up to 0. Rows that are all NULL add up to NULL, as in SQL: they do not prove a balance of 0.
        let sum = sum.or_else(|| (tally.rows == 0).then(BigDecimal::default));
        tally.value = Some(sum.map_or(Cell::Null, |sum| Cell::Number(sum.normalized().to_plain_string())));
    } else if tally.rows > 1 && tally.flaw.is_none() {
        tally.flaw = Some(format!("the key is not unique ({} rows)", tally.rows));
    }
    // A repair must not pick one of several rows.
    if tally.flaw.is_some() && matches!(tally.origin, Origin::Row(_)) {
        tally.origin = Origin::Untold;
    }
    Ok(tally)
}

fn called(side: &Side) -> String {
    let of = side.database.as_ref().map(|database| format!(" of {database}")).unwrap_or_default();
    match &side.source {
        Source::Table { name, .. } => format!("{name}{of}"),
        Source::Events(event_type) => format!("the events {event_type}{of}"),
    }
}
