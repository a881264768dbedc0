//! Finds the sent marker of a source table: the columns that show whether a row was sent. A wrong marker would resend
//! or skip events, so anything ambiguous is a question.

use anyhow::{bail, ensure};
use consign_core::ports::StoreError;
use consign_store::ValueCounts;
use consign_store::introspection::{Column, ColumnKind};
use toml::Value;

use super::name::{Name, holds_time, is_boolean, is_usable};
use super::values::{self, Meanings, NEGATED_STEMS, SENT_STEMS};
use super::{Given, given, one_or_list, sample};
use crate::command::init::Arguments;
use crate::command::init::draft::{Draft, Usage};
use crate::command::init::table::Existing;

/// The words that the name of the delivery's status may have. With any other, it may be the status of an order.
const STATUS_WORDS: &str = "status state name code id outbox event message msg publish publication processing process \
                            delivery send dispatch relay";
/// The rows whose values are counted if the database cannot count all in time.
const SAMPLED_ROWS: u64 = 100_000;

/// The settings `pending`, `sent`, `failed` and `ignored`. All are empty if the table has no marker.
#[derive(Default)]
pub struct Marker<'t> {
    pub pending: Vec<(&'t Column, Vec<Value>)>,
    /// Empty if sent rows are deleted.
    sent: Vec<(&'t Column, Value)>,
    failed: Vec<(&'t Column, Value)>,
    ignored: Vec<(&'t Column, Vec<Value>)>,
}

fn is_status(column: &Column) -> bool {
    let name = Name::new(&column.name);
    let is_own = name.has("status state") && name.has_only(STATUS_WORDS);
    is_own
        && matches!(
            column.kind,
            ColumnKind::Text | ColumnKind::Integer | ColumnKind::Other | ColumnKind::Decimal
        )
}

fn is_flag(column: &Column, is_file: bool) -> bool {
    let name = Name::new(&column.name);
    let is_named_so = name.has_stem(SENT_STEMS) || name.has_stem(NEGATED_STEMS);
    // A number or a letter can be a flag too, but not in `processed_by` or `sent_count`.
    let is_small = column.kind == ColumnKind::Integer || column.length.is_some_and(|length| length <= 5);
    let ends_so = name.ends_with(SENT_STEMS) || name.ends_with("flag yn");
    is_named_so && !holds_time(column, is_file) && (is_boolean(column) || is_small && ends_so)
}

fn is_unset_time(column: &Column, is_file: bool) -> bool {
    holds_time(column, is_file) && column.nullable && column.default.is_none()
}

impl<'t> Marker<'t> {
    pub async fn find(draft: &Draft, arguments: &Arguments, table: &'t Existing<'_>) -> anyhow::Result<Self> {
        let is_named = |column: &Column| {
            let mut names = arguments.column.iter().flat_map(|(_, names)| names.split(','));
            names.any(|name| name.eq_ignore_ascii_case(&column.name))
        };
        let matching = |test: &dyn Fn(&Column) -> bool| -> Vec<&'t Column> {
            let columns = table.columns.iter().map(|(column, _)| column);
            columns.filter(|column| is_usable(column) && !is_named(column) && test(column)).collect()
        };
        let statuses = matching(&is_status);
        let flags = matching(&|column| is_flag(column, table.is_file));
        let times =
            matching(&|it| is_unset_time(it, table.is_file) && Name::new(&it.name).has_stem(SENT_STEMS));

        let state = choose(draft, arguments, table, "status", &[statuses, flags.clone()])?;
        let time = choose(draft, arguments, table, "sent_at", &[times])?;
        // A flag beside a status is written too.
        let flag = match &flags[..] {
            &[flag] if state.is_some_and(|state| state != flag) && is_boolean(flag) => Some(flag),
            _ => None,
        };
        let flag = flag.filter(|flag| Name::new(&flag.name).has_stem(SENT_STEMS));

        let mut marker = Self::default();
        if let Some(state) = state {
            marker.add_state(draft, arguments, table, state, flag, time).await?;
        } else {
            ensure!(
                arguments.status.is_empty(),
                Usage("--status needs a status column: pass --column status=NAME".into())
            );
            marker.pending.extend(time.map(|time| (time, vec!["NULL".into()])));
        }
        if arguments.delete_sent {
            // Rows that the earlier poller has marked stay in the table.
            let sent = marker.sent.drain(..).map(|(column, value)| (column, vec![value]));
            marker.ignored = sent.take(1).chain(marker.ignored.drain(..)).reduce(merge).into_iter().collect();
            marker.failed.clear();
            return Ok(marker);
        }
        if marker.pending.is_empty() {
            return Ok(marker);
        }
        marker.sent.extend(flag.map(|flag| (flag, true.into())));
        if let Some(time) = time {
            marker.sent.push((time, now(table, time).await?));
        }
        if let [dead] =
            matching(&|it| is_unset_time(it, table.is_file) && Name::new(&it.name).has("dead"))[..]
        {
            marker.pending.push((dead, vec!["NULL".into()]));
            marker.failed.push((dead, now(table, dead).await?));
        }
        // Clean-up jobs often go by the time of the last change.
        let is_last_change = |column: &Column| {
            let subject =
                Name::new(&column.name).time_subject("updated update modified lastupdated lastmodified");
            holds_time(column, table.is_file) && subject.is_some()
        };
        if let [updated] = matching(&is_last_change)[..] {
            let now = now(table, updated).await?;
            marker.sent.push((updated, now.clone()));
            if !marker.failed.is_empty() {
                marker.failed.push((updated, now));
            }
        }
        Ok(marker)
    }

    /// Adds the status or flag that decides whether a row is pending. `flag` and `time` must agree with it.
    async fn add_state(
        &mut self,
        draft: &Draft,
        arguments: &Arguments,
        table: &Existing<'_>,
        state: &'t Column,
        flag: Option<&Column>,
        time: Option<&Column>,
    ) -> anyhow::Result<()> {
        let read: Vec<&Column> = std::iter::once(state).chain(flag).collect();
        let counts = count_values(table, &read, time.as_slice()).await?;
        let stored: Vec<Option<String>> = counts.iter().map(|(values, _)| values[0].clone()).collect();
        let meanings = Meanings::find(draft, arguments, table, state, &stored).await?;
        let is_contradiction = |values: &[Option<String>]| {
            let is_set = |value: &Option<String>| value.as_ref().is_some_and(|it| !values::is_false(it));
            meanings.is_pending(values[0].as_deref()) && values[1..].iter().any(is_set)
        };
        let contradictions: u64 = counts.iter().filter(|it| is_contradiction(&it.0)).map(|it| it.1).sum();
        if contradictions > 0 && matches!(given(arguments, table, "status")?, Given::Nothing) {
            let others: Vec<&str> = flag.iter().chain(&time).map(|column| column.name.as_str()).collect();
            let state = &state.name;
            let question = format!(
                "{contradictions} rows of {} are pending by {state}, but sent by {others:?}. Are they pending (yes)?",
                table.name
            );
            let flag = format!(
                "--column status={state} if they are, or else --column status= to leave {state} unused"
            );
            ensure!(
                draft.ask(None, &question, &flag, None)? == "yes",
                Usage(format!("nothing was written: pass {flag}"))
            );
        }
        self.pending.push((state, meanings.pending()));
        self.sent.extend(meanings.sent().map(|value| (state, value)));
        self.failed.extend(meanings.failed().map(|value| (state, value)));
        self.ignored.extend(Some((state, meanings.ignored())).filter(|(_, values)| !values.is_empty()));
        Ok(())
    }

    pub const fn keeps_rows(&self) -> bool {
        !self.sent.is_empty()
    }

    pub fn used(&self) -> Vec<&'t str> {
        let written = self.sent.iter().chain(&self.failed).map(|(column, _)| *column);
        self.pending
            .iter()
            .map(|(column, _)| *column)
            .chain(written)
            .map(|column| column.name.as_str())
            .collect()
    }

    pub fn write(&self, draft: &mut Draft) {
        let lists = |conditions: &[(&Column, Vec<Value>)]| -> toml::Table {
            conditions
                .iter()
                .map(|(column, values)| (column.name.clone(), one_or_list(values.clone())))
                .collect()
        };
        let values = |assignments: &[(&Column, Value)]| -> toml::Table {
            assignments.iter().map(|(column, value)| (column.name.clone(), value.clone())).collect()
        };
        for (key, table) in [
            ("pending", lists(&self.pending)),
            ("sent", values(&self.sent)),
            ("failed", values(&self.failed)),
            ("ignored", lists(&self.ignored)),
        ] {
            if !table.is_empty() {
                draft.set(key, table);
            } else if key == "sent" {
                draft.set(key, "delete");
            }
        }
    }
}

fn merge<'t>(
    mut first: (&'t Column, Vec<Value>),
    second: (&'t Column, Vec<Value>),
) -> (&'t Column, Vec<Value>) {
    first.1.extend(second.1);
    first
}

/// Returns the column that `--column` names, or else the only one of the first kind of `candidates` that the table has.
fn choose<'t>(
    draft: &Draft,
    arguments: &Arguments,
    table: &'t Existing<'_>,
    standard: &str,
    candidates: &[Vec<&'t Column>],
) -> anyhow::Result<Option<&'t Column>> {
    match (given(arguments, table, standard)?, candidates.iter().find(|kind| !kind.is_empty())) {
        (Given::Columns(columns), _) => Ok(Some(columns[0])),
        (Given::Unused, _) | (Given::Nothing, None) => Ok(None),
        (Given::Nothing, Some(only)) if only.len() == 1 => Ok(Some(only[0])),
        (Given::Nothing, Some(several)) => {
            let names: Vec<&str> = several.iter().map(|column| column.name.as_str()).collect();
            let question =
                format!("Which column of {} shows that an event was sent: one of {names:?}?", table.name);
            draft.insist(&question, &format!("--column {standard}=NAME"), |name| table.column(name)).map(Some)
        }
    }
}

async fn count_values(
    table: &Existing<'_>,
    columns: &[&Column],
    presence: &[&Column],
) -> anyhow::Result<ValueCounts> {
    let count = |depth| table.database.value_counts(&table.name, columns, presence, depth);
    match count(i64::MAX.unsigned_abs()).await {
        // `doctor` reports any value that the sample lacks.
        Err(StoreError::Contended(_)) => Ok(count(SAMPLED_ROWS).await?),
        counts => Ok(counts?),
    }
}

/// Returns the keyword for the current time in the form in which the table stores times.
async fn now(table: &Existing<'_>, column: &Column) -> anyhow::Result<Value> {
    /// Until the year 5138, a smaller Unix time is in seconds.
    const MILLIS_MIN: u64 = 100_000_000_000;
    if column.kind != ColumnKind::Integer && !table.is_file {
        return Ok("NOW".into());
    }
    let columns = table.columns.iter().map(|(column, _)| column);
    let alike = columns.filter(|it| it.kind == column.kind && holds_time(it, table.is_file) && is_usable(it));
    for column in std::iter::once(column).chain(alike) {
        if let Some(value) = sample(table, column).await?.into_iter().find(|value| value != "0") {
            let unit = |time: u64| if time < MILLIS_MIN { "NOW_UNIX_SECONDS" } else { "NOW_UNIX_MILLIS" };
            return Ok(value.parse::<u64>().map_or("NOW", unit).into());
        }
    }
    let is_wide = column.declared.to_ascii_lowercase().starts_with("bigint");
    let unit = if is_wide { "NOW_UNIX_MILLIS" } else { "NOW_UNIX_SECONDS" };
    Ok(if column.kind == ColumnKind::Integer { unit } else { "NOW" }.into())
}

/// Fails if a table without a known marker has a column that may be one, unless the user says otherwise. The relay
/// would delete the rows of such a table.
pub fn confirm_absence(draft: &Draft, table: &Existing<'_>, used: &[&str]) -> anyhow::Result<()> {
    let may_be_marker = |column: &&Column| {
        let name = Name::new(&column.name);
        let is_state = name.has("status state flag") && !name.has("trace");
        let is_unknown_time =
            is_unset_time(column, table.is_file) && !name.has("lock locked lease claimed expires");
        !used.contains(&column.name.as_str())
            && (is_state || is_boolean(column) || is_unknown_time || name.has_stem(SENT_STEMS))
    };
    let columns = table.columns.iter().map(|(column, _)| column).filter(may_be_marker);
    let names: Vec<&str> = columns.map(|column| column.name.as_str()).collect();
    if names.is_empty() {
        return Ok(());
    }
    let question = format!(
        "One of {names:?} may show that a row of {} was sent. If none does, may the relay delete sent rows (yes)?",
        table.name
    );
    let flags = "--column status=NAME or --column sent_at=NAME for the column that does, or --delete-sent";
    if draft.ask(None, &question, flags, None)? != "yes" {
        bail!(Usage(format!("nothing was written: pass {flags}")));
    }
    Ok(())
}
