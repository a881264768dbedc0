//! Finds the sent marker of a source table: the columns that show whether a row was sent. A wrong marker would resend
//! or skip events, so anything ambiguous is a question.
//!
//! A marker has up to three parts, all recognised by their names and types:
//!
//! - the *state*: a status column such as `status`, or else a flag such as `is_published`;
//! - a second *sent flag* beside a status column;
//! - a *sent time* such as `published_at`, which is the whole marker if the table has no state.
//!
//! For example, a table with `status` and `published_at` may get `pending = { status = "new" }` and
//! `sent = { status = "done", published_at = "NOW" }`.
//!
//! A list of words is one string: `name.has("status state")` is true if the name has either word.
//!
//! This is a step of `consign init`. [`Facts`] has the table's definition, samples of its rows and the user's
//! answers. If one is missing, a function returns [`Stop`], and the caller gets it and calls again.

use std::collections::BTreeMap;

use consign_store::ColumnValue;
use consign_store::introspection::{Column, ColumnKind};
use consign_store::mapping::Identifier;
use consign_store::outbox::source::checks::spellings::{is_boolean, is_version, truth};
use consign_store::outbox::source::filter::RowFilter;
use toml::Value;

use super::facts::{ALL_ROWS, Facts, GroupQuery, MANY_ROWS, Stop};
use super::given::{Given, given};
use super::name::{Name, holds_time, is_attempts, is_last_error, is_usable};
use super::values::{NEGATED_STEMS, SENT_STEMS, ValueMeanings};
use crate::command::init::arguments::Arguments;
use crate::command::init::draft::{Draft, one_or_list};

/// The words that the name of a status column may consist of. A column with any other word, such as `order_status`,
/// may be business data.
const STATUS_WORDS: &str = "status state name code id outbox event message msg publish publication processing process \
                            delivery send dispatch relay";

/// The settings `pending`, `sent`, `failed` and `ignored` of `[outbox.source]`. All are empty if the table has no
/// marker.
#[derive(Default)]
pub struct SentMarker<'t> {
    /// A row is pending while each of these columns has one of its values.
    pub pending: Vec<(&'t Column, Vec<Value>)>,
    /// The values that the relay writes after a publish. Empty if sent rows are deleted.
    sent: Vec<(&'t Column, Value)>,
    /// The values that the relay writes when an event becomes a dead letter.
    failed: Vec<(&'t Column, Value)>,
    /// The values of rows that are not pending on purpose, and that `status` and `doctor` do not report.
    ignored: Vec<(&'t Column, Vec<Value>)>,
    /// The columns of `pending` that only select rows, such as `blocked`, with their values.
    pub filters: Vec<RowFilter>,
}

/// Returns whether the column looks like the status of the event's delivery, such as `status` or `publish_state`.
fn is_status(column: &Column) -> bool {
    let name = Name::new(&column.name);
    let is_delivery_status = name.has("status state") && name.has_only(STATUS_WORDS);
    is_delivery_status
        && matches!(
            column.kind,
            ColumnKind::Text | ColumnKind::Integer | ColumnKind::Other | ColumnKind::Decimal
        )
}

/// Returns whether the column looks like a yes or no for "sent", such as `is_published`, `sent_yn` or `pending`.
fn is_flag(column: &Column, is_sqlite: bool) -> bool {
    let name = Name::new(&column.name);
    let mentions_sending = name.has_stem(SENT_STEMS) || name.has_stem(NEGATED_STEMS);
    // A number or a letter can be a flag too, but not in `processed_by` or `sent_count`.
    let is_small = column.kind == ColumnKind::Integer || column.length.is_some_and(|length| length <= 5);
    let has_flag_ending = name.ends_with(SENT_STEMS) || name.ends_with("flag yn");
    mentions_sending && !holds_time(column, is_sqlite) && (is_boolean(column) || is_small && has_flag_ending)
}

/// Returns whether the column is a time that stays NULL until a program sets it. SQLite has no type for times, so
/// more columns qualify there.
fn is_unset_time(column: &Column, is_sqlite: bool) -> bool {
    holds_time(column, is_sqlite) && column.nullable && column.default.is_none()
}

fn is_last_change(column: &Column) -> bool {
    Name::new(&column.name).time_subject("updated update modified lastupdated lastmodified").is_some()
}

impl<'t> SentMarker<'t> {
    /// Infers the marker, and adds the values of `--sent` and `--pending`.
    pub fn find(arguments: &Arguments, table: &'t Facts) -> Result<Self, Stop> {
        let mut marker = Self::infer(arguments, table)?;
        for (name, value) in &arguments.sent {
            let column = table.column(name)?;
            marker.sent.retain(|(other, _)| *other != column);
            marker.sent.push((column, typed(column, value)));
        }
        for (name, values) in &arguments.pending {
            let column = table.column(name)?;
            let values = values.split(',').map(|value| typed(column, value));
            match marker.pending.iter_mut().find(|(other, _)| *other == column) {
                Some((_, known)) => known.extend(values),
                None => marker.pending.push((column, values.collect())),
            }
        }
        Ok(marker)
    }

    /// Infers the marker from the table's columns and rows. `--column` and `--status` override the inference, and the
    /// user is asked about anything that stays ambiguous.
    fn infer(arguments: &Arguments, table: &'t Facts) -> Result<Self, Stop> {
        // Collect the candidates, without the columns to which `--column` has already given a meaning.
        let is_named_by_user = |column: &Column| {
            let mut names = arguments.column.iter().flat_map(|(_, names)| names.split(','));
            names.any(|name| name.eq_ignore_ascii_case(&column.name))
        };
        let matching = |test: &dyn Fn(&Column) -> bool| -> Vec<&'t Column> {
            let columns = table.columns.iter().map(|(column, _)| column);
            columns.filter(|column| is_usable(column) && !is_named_by_user(column) && test(column)).collect()
        };
        let statuses = matching(&is_status);
        let flags = matching(&|column| is_flag(column, table.is_file));
        let sent_times =
            matching(&|it| is_unset_time(it, table.is_file) && Name::new(&it.name).has_stem(SENT_STEMS));

        // A flag is the state only if the table has no status column.
        let state = choose(arguments, table, "status", &[statuses, flags.clone()])?;
        let time = choose(arguments, table, "sent_at", &[sent_times])?;
        // If a single boolean such as `is_sent` exists beside the status, the relay sets it to true as well.
        let sent_flag = match &flags[..] {
            &[flag] if state.is_some_and(|state| state != flag) && is_boolean(flag) => Some(flag),
            _ => None,
        };
        let sent_flag = sent_flag.filter(|flag| Name::new(&flag.name).has_stem(SENT_STEMS));

        // The relay also maintains a time such as `dead_at` and one such as `updated_at`, but only if it marks sent
        // rows, and only if exactly one column fits.
        let marks_sent_rows = state.or(time).is_some() && !arguments.delete_sent;
        let only = |columns: Vec<&'t Column>| (marks_sent_rows && columns.len() == 1).then(|| columns[0]);
        let dead = only(matching(&|it| is_unset_time(it, table.is_file) && Name::new(&it.name).has("dead")));
        let updated = only(matching(&|it| holds_time(it, table.is_file) && is_last_change(it)));
        let marker_columns =
            if marks_sent_rows { vec![state, sent_flag, time, dead, updated] } else { vec![state.or(time)] };
        let mut marker =
            Self { filters: find_filters(arguments, table, &marker_columns)?, ..Self::default() };

        // Decide which rows are pending: by the state, or else by a sent time that is NULL.
        if let Some(state) = state {
            marker.add_state(arguments, table, state, sent_flag, time)?;
        } else {
            if !arguments.status.is_empty() {
                return Err(Stop::Invalid(
                    "--status needs a status column: pass --column status=NAME".into(),
                ));
            }
            marker.pending.extend(time.map(|time| (time, vec!["NULL".into()])));
        }
        if arguments.delete_sent {
            marker.switch_to_deleting();
            return Ok(marker);
        }
        if marker.pending.is_empty() {
            return Ok(marker);
        }
        // Add the other columns that the relay writes.
        marker.sent.extend(sent_flag.map(|flag| (flag, true.into())));
        if let Some(time) = time {
            marker.sent.push((time, now(table, time)?));
        }
        // A time such as `dead_at` marks a dead letter, so a row that has one is no longer pending.
        if let Some(dead) = dead {
            marker.pending.push((dead, vec!["NULL".into()]));
            marker.failed.push((dead, now(table, dead)?));
        }
        // Clean-up jobs often go by the time of the last change.
        if let Some(updated) = updated {
            let now = now(table, updated)?;
            marker.sent.push((updated, now.clone()));
            if !marker.failed.is_empty() {
                marker.failed.push((updated, now));
            }
        }
        Ok(marker)
    }

    /// Applies `--delete-sent`, with which the relay writes no values. Rows that the earlier poller has marked as
    /// sent stay in the table, so the state's sent value joins its ignored values.
    fn switch_to_deleting(&mut self) {
        let sent = self.sent.drain(..).map(|(column, value)| (column, vec![value]));
        self.ignored = sent.take(1).chain(self.ignored.drain(..)).reduce(merge_values).into_iter().collect();
        self.failed.clear();
    }

    /// Adds the values of `state` that mean pending, sent, failed and ignored. Asks the user if some rows are pending
    /// by `state`, although their `sent_flag` or `time` is set.
    fn add_state(
        &mut self,
        arguments: &Arguments,
        table: &Facts,
        state: &'t Column,
        sent_flag: Option<&Column>,
        time: Option<&Column>,
    ) -> Result<(), Stop> {
        let mut sample =
            GroupQuery { presence: time.cloned(), ..GroupQuery::of(state, &self.filters, ALL_ROWS) };
        sample.columns.extend(sent_flag.cloned());
        // Each entry is a combination of values with its number of rows. `values[0]` is the state, and the rest are
        // those of `sent_flag` and `time`, if the table has them.
        let counts = table.counts(sample)?;
        let stored: Vec<Option<String>> = counts.iter().map(|(values, _)| values[0].clone()).collect();
        let meanings = ValueMeanings::find(arguments, table, state, &stored)?;

        let is_contradiction = |values: &[Option<String>]| {
            let is_set = |value: &Option<String>| value.as_ref().is_some_and(|it| truth(it) != Some(false));
            meanings.is_pending(values[0].as_deref()) && values[1..].iter().any(is_set)
        };
        let contradictions: u64 =
            counts.iter().filter(|(values, _)| is_contradiction(values)).map(|(_, rows)| *rows).sum();
        if contradictions > 0 && matches!(given(arguments, table, "status")?, Given::Nothing) {
            let others: Vec<&str> =
                sent_flag.iter().chain(&time).map(|column| column.name.as_str()).collect();
            let state = &state.name;
            let question = format!(
                "{contradictions} rows of {} are pending by {state}, but sent by {others:?}. Are they pending (yes)?",
                table.name
            );
            let options = format!(
                "--column status={state} if they are, or else --column status= to leave {state} unused"
            );
            if !table.answer(&question, &options, |answer| Ok(answer == "yes"))? {
                return Err(format!("nothing was written: pass {options}").into());
            }
        }

        self.pending.push((state, meanings.pending()));
        self.sent.extend(meanings.sent().map(|value| (state, value)));
        self.failed.extend(meanings.failed().map(|value| (state, value)));
        self.ignored.extend(Some((state, meanings.ignored())).filter(|(_, values)| !values.is_empty()));
        Ok(())
    }

    /// Returns whether the relay marks sent rows instead of deleting them.
    pub const fn keeps_rows(&self) -> bool {
        !self.sent.is_empty()
    }

    pub fn is_filter(&self, column: &Column) -> bool {
        self.filters.iter().any(|(name, _)| name.as_str() == column.name)
    }

    /// Returns the names of the columns that decide whether a row is pending, or that the relay writes.
    pub fn used(&self) -> Vec<&'t str> {
        let written = self.sent.iter().chain(&self.failed).map(|(column, _)| *column);
        self.pending
            .iter()
            .map(|(column, _)| *column)
            .chain(written)
            .map(|column| column.name.as_str())
            .collect()
    }

    /// Writes the settings into the draft's current section.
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

/// Returns the conditions of `--pending`, except those on `marker_columns` and on those of `--sent`.
fn find_filters(
    arguments: &Arguments,
    table: &Facts,
    marker_columns: &[Option<&Column>],
) -> Result<Vec<RowFilter>, String> {
    let mut filters = BTreeMap::<Identifier, Vec<ColumnValue>>::new();
    for (name, values) in &arguments.pending {
        let column = table.column(name)?;
        if marker_columns.contains(&Some(column))
            || arguments.sent.iter().any(|(name, _)| table.column(name) == Ok(column))
        {
            continue;
        }
        let values = values.split(',').map(|value| match typed(column, value) {
            Value::Boolean(truth) => ColumnValue::Boolean(truth),
            Value::Integer(number) => ColumnValue::Integer(number),
            _ if value == "NULL" => ColumnValue::Null,
            _ => ColumnValue::Text(value.into()),
        });
        let name = Identifier::column(&column.name).map_err(|problem| format!("--pending: {problem}"))?;
        filters.entry(name).or_default().extend(values);
    }
    Ok(filters.into_iter().collect())
}

/// Converts a value from the command line to the TOML type that matches the column.
fn typed(column: &Column, value: &str) -> Value {
    match (value.parse::<bool>(), value.parse::<i64>()) {
        _ if column.kind == ColumnKind::Text => value.into(),
        (Ok(truth), _) => truth.into(),
        (_, Ok(number @ (0 | 1))) if is_boolean(column) => (number == 1).into(),
        (_, Ok(number)) => number.into(),
        _ => value.into(),
    }
}

/// Joins two lists of values of the same column.
fn merge_values<'t>(
    mut first: (&'t Column, Vec<Value>),
    second: (&'t Column, Vec<Value>),
) -> (&'t Column, Vec<Value>) {
    first.1.extend(second.1);
    first
}

/// Chooses the column for the meaning `standard`, which is `status` or `sent_at`. `--column` decides if it is given.
/// Otherwise the first list in `candidates` that is not empty does, and the user is asked if it has several columns.
fn choose<'t>(
    arguments: &Arguments,
    table: &'t Facts,
    standard: &str,
    candidates: &[Vec<&'t Column>],
) -> Result<Option<&'t Column>, Stop> {
    match (given(arguments, table, standard)?, candidates.iter().find(|kind| !kind.is_empty())) {
        (Given::Columns(columns), _) => Ok(Some(columns[0])),
        (Given::Unused, _) | (Given::Nothing, None) => Ok(None),
        (Given::Nothing, Some(only)) if only.len() == 1 => Ok(Some(only[0])),
        (Given::Nothing, Some(several)) => {
            let names: Vec<&str> = several.iter().map(|column| column.name.as_str()).collect();
            let question =
                format!("Which column of {} shows that an event was sent: one of {names:?}?", table.name);
            table.answer(&question, &format!("--column {standard}=NAME"), |name| table.column(name)).map(Some)
        }
    }
}

/// Returns the keyword for the current time in the form in which the table stores times.
fn now(table: &Facts, column: &Column) -> Result<Value, Stop> {
    /// Until the year 5138, a smaller Unix time is in seconds.
    const MILLIS_MIN: u64 = 100_000_000_000;
    if column.kind != ColumnKind::Integer && !table.is_file {
        return Ok("NOW".into());
    }
    let columns = table.columns.iter().map(|(column, _)| column);
    let alike = columns.filter(|it| it.kind == column.kind && holds_time(it, table.is_file) && is_usable(it));
    // Take the unit from a stored time: of this column, or else of another time column of the same type.
    for column in std::iter::once(column).chain(alike) {
        if let Some(value) = table.values(column, &[])?.into_iter().find(|value| value != "0") {
            let unit = |time: u64| if time < MILLIS_MIN { "NOW_UNIX_SECONDS" } else { "NOW_UNIX_MILLIS" };
            return Ok(value.parse::<u64>().map_or("NOW", unit).into());
        }
    }
    // No time is stored yet. Milliseconds need a 64-bit column.
    let is_wide = column.declared.to_ascii_lowercase().starts_with("bigint");
    let unit = if is_wide { "NOW_UNIX_MILLIS" } else { "NOW_UNIX_SECONDS" };
    Ok(if column.kind == ColumnKind::Integer { unit } else { "NOW" }.into())
}

/// Returns whether a column's name or type suggests a sent marker.
pub fn is_defined_like_marker(column: &Column, is_sqlite: bool) -> bool {
    let name = Name::new(&column.name);
    let is_state = name.has("status state flag") && !name.has("trace");
    let is_unknown_time = is_unset_time(column, is_sqlite) && !name.has("lock locked lease claimed expires");
    is_state || is_boolean(column) || is_unknown_time || name.has_stem(SENT_STEMS)
}

/// Returns whether a column's values could divide the rows into sent and pending ones, whatever its name: it is a flag,
/// is set in only some rows, or has a few states.
pub fn has_marker_values(table: &Facts, column: &Column) -> Result<bool, Stop> {
    const STATES_MAX: usize = 5;
    const ZERO_TIMES: [&str; 3] = ["0000-00-00", "0001-01-01", "1970-01-01"];
    let is_document = matches!(column.kind, ColumnKind::Json | ColumnKind::Bytes);
    if is_document || !is_usable(column) || is_attempts(column) || is_last_error(column) || is_version(column)
    {
        return Ok(false);
    }
    let counts = table.counts(GroupQuery::of(column, &[], MANY_ROWS))?;
    let values: Vec<&str> = counts.iter().filter_map(|(values, _)| values[0].as_deref()).collect();
    // `values` lacks only the entry for NULL.
    let is_partly_set = !values.is_empty() && values.len() < counts.len();
    if holds_time(column, table.is_file) {
        let is_zero = |value: &&str| *value == "0" || ZERO_TIMES.iter().any(|zero| value.starts_with(zero));
        return Ok(is_partly_set || values.iter().any(is_zero));
    }
    // A column with only zeros may be a counter, so it is a flag only if it has a default such as 0 or false.
    let is_flag = values.iter().all(|value| truth(value).is_some())
        && (values.iter().any(|value| *value != "0") || column.default.as_deref().and_then(truth).is_some());
    let is_repeated = counts.iter().any(|(_, rows)| *rows > 1);
    let has_states = (2..=STATES_MAX).contains(&values.len()) && (is_repeated || column.default.is_some());
    Ok(is_partly_set || is_flag || has_states || !table.allowed_values(column)?.is_empty())
}
