//! Compares the rows of a source table with its settings. `consign init` asks about each contradiction, and
//! `consign doctor` reports it, until the settings use the column or list it in `accepted`.
//!
//! The checks are heuristics on a sample of pending and sent rows, from `outbox/source/sample.rs`. [`check`]
//! chooses the rules for a column by its *role*, the meaning that the config gives it. A column without a role may
//! be one that the application's old *poller* reads or writes, and that the relay would ignore.
//!
//! A *flag* is a column with only true and false values, in any spelling. A value is *set* unless it is NULL, a
//! false flag, or a *zero time* such as the year 1.

use consign_core::finding::Finding;
use consign_core::ports::StoreError;

use super::spellings::{PENDING_VALUES, SENT_VALUES, TRUTHS, TimePurpose, is_boolean, is_version, truth};
use crate::driver::database::Database;
use crate::outbox::source::sample::{self, Sampled, SampledValue, Time};
use crate::outbox::source::{ColumnValue, SourceTable};
use crate::table::introspection::ColumnKind;

/// Clocks may differ by minutes, whereas time zones differ by at least half an hour and at most 26 hours.
pub(crate) const CLOCK_SKEW_SECONDS_MAX: i64 = 600;
const ZONE_SECONDS_MAX: i64 = 26 * 3600;
/// A longer Unix time is taken for milliseconds.
const UNIX_SECONDS_DIGITS_MAX: usize = 11;

/// A column whose values suggest that the settings are wrong or incomplete.
#[derive(Clone, Debug)]
pub struct Contradiction {
    pub column: String,
    pub kind: ContradictionKind,
    /// What the rows show, and what would go wrong.
    pub text: String,
}

/// The values in these variants are spelled as in a config, without quotes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ContradictionKind {
    /// Rows were created some hours in the future.
    TimeZone,
    /// Rows have a future time for which the relay does not wait.
    FutureTime,
    /// Rows have the level or the length of a delay, for which the relay does not wait.
    UnusedDelay,
    /// Pending rows have a creation time that stands for "not set".
    ImpossibleCreationTime,
    /// Rows count as sent because of a `value` that cannot be the time of sending.
    ImpossibleSentTime { value: String },
    /// A flag or a time may hold back some pending rows. The other rows have one of the `usual` values.
    HeldRows { usual: Vec<String> },
    /// All sent rows have a value that no pending row has, and the relay does not write it.
    UnwrittenMarker { value: String },
    /// Another column than the marker may show which rows are sent.
    SecondStatus,
    /// No sampled payload looks like JSON or XML.
    NoDocument,
}

/// The result of one rule: the contradiction and its text, if there is one.
type RuleResult = Option<(ContradictionKind, String)>;

/// Returns at most one contradiction for each column, from a sample of the rows. With `searches_all`, it also searches
/// the whole table for impossible sent times, until the statement times out.
pub async fn find_contradictions(
    database: &Database,
    table: &SourceTable,
    searches_all: bool,
) -> Result<Vec<Contradiction>, StoreError> {
    let mut found = Vec::new();
    for sampled in sample::read(database, table, searches_all).await? {
        found.extend(check(table, &sampled).map(|(kind, text)| Contradiction {
            column: sampled.column.name,
            kind,
            text,
        }));
    }
    Ok(found)
}

/// Applies the rules that belong to the column's role. The first role that matches decides:
///
/// | The column is | The rules look for |
/// |---|---|
/// | the sent time | impossible times |
/// | the payload | values that are no documents |
/// | mapped in another way, used in `pending`, or auto-increment | nothing |
/// | the creation time | a wrong time zone, future times and zero times |
/// | written by `sent` or `failed` | a sent flag that is false in sent rows |
/// | a version | nothing |
/// | without a role | signs that the poller delays, marks or holds back rows by it |
fn check(table: &SourceTable, sampled: &Sampled) -> RuleResult {
    let written = table.sent_values().iter().chain(&table.failed).find(|(name, _)| sampled.is_among([name]));
    // A time may give the order and also be a schedule, so the sequence is checked like an unused column.
    let roles =
        SourceTable::COLUMNS.into_iter().filter(|standard| !["sequence", "created_at"].contains(standard));
    let used = (roles.filter_map(|standard| table.column(standard)))
        .chain(&table.more_id_columns)
        .chain(table.header_columns.iter().map(|(_, name)| name))
        .chain(table.pending.iter().map(|(name, _)| name));

    if sampled.is_among(table.sent_time()) {
        impossible_sent_time(sampled)
    } else if sampled.is_among(table.column("payload")) {
        // Debezium publishes any payload as it is.
        no_document(sampled).filter(|_| !table.has_debezium_layout())
    } else if sampled.is_among(used) || sampled.column.numbered {
        None
    } else if sampled.is_among(&table.created_at) {
        time_zone(sampled).or_else(|| future_time(sampled)).or_else(|| impossible_creation_time(sampled))
    } else if let Some(assignment) = written {
        let is_sent_flag =
            assignment.1 == ColumnValue::Boolean(true) && table.sent_values().contains(assignment);
        unset_sent_flag(sampled).filter(|_| is_sent_flag)
    } else if is_version(&sampled.column) {
        None
    } else {
        // This includes columns that are only fields of the payload, because `init` makes every unused column
        // one.
        let rules = [future_time, future_delivery, second_status, unwritten_marker, held_rows];
        unused_delay(table, sampled).or_else(|| rules.into_iter().find_map(|rule| rule(sampled)))
    }
}

fn is_ahead(cell: &SampledValue, seconds: i64) -> bool {
    matches!(cell.time, Some(Time::SecondsAhead(ahead)) if ahead > seconds)
}

/// Finds creation times that are ahead by no more than a time zone explains. That cannot be the cause if the value
/// has its own zone or is a Unix time.
fn time_zone(sampled: &Sampled) -> RuleResult {
    let cell = sampled.cells().find(|cell| is_ahead(cell, CLOCK_SKEW_SECONDS_MAX))?;
    let is_absolute = sampled.column.declared.ends_with("with time zone") || cell.text.parse::<i64>().is_ok();
    let is_too_far = sampled.cells().any(|cell| is_ahead(cell, ZONE_SECONDS_MAX));
    let text = format!(
        "rows were created in the future, such as at {:?}: producers may write times in another time zone, so the \
         relay would misread when events were created and are due",
        cell.text
    );
    (!is_absolute && !is_too_far).then_some((ContradictionKind::TimeZone, text))
}

fn future_time(sampled: &Sampled) -> RuleResult {
    let cell = sampled.pending.iter().flatten().find(|cell| is_ahead(cell, CLOCK_SKEW_SECONDS_MAX))?;
    let text = format!(
        "pending rows have a future time, such as {:?}, and the relay does not wait for it",
        cell.text
    );
    holds_times(sampled).then_some((ContradictionKind::FutureTime, text))
}

/// A poller that lets the broker delay its messages sends each row at once, so only sent rows show the delay.
fn future_delivery(sampled: &Sampled) -> RuleResult {
    let margin = match TimePurpose::of(&sampled.column.name) {
        // Many delays are shorter than the allowance for clock skew.
        TimePurpose::Delivery => 0,
        TimePurpose::Unknown if unwritten_marker(sampled).is_none() => CLOCK_SKEW_SECONDS_MAX,
        TimePurpose::Unknown | TimePurpose::Bookkeeping => return None,
    };
    let cell = sampled.sent.iter().flatten().find(|cell| is_ahead(cell, margin))?;
    let text = format!(
        "sent rows have a future time, such as {:?}: the poller may let the broker delay their messages, and the \
         relay does not wait for that time",
        cell.text
    );
    holds_times(sampled).then_some((ContradictionKind::FutureTime, text))
}

/// Finds positive numbers in a column such as `delay_seconds`, while the config delays no row.
fn unused_delay(table: &SourceTable, sampled: &Sampled) -> RuleResult {
    let may_delay = |name: &str| TimePurpose::of(name) != TimePurpose::Bookkeeping;
    let name = sampled.column.name.to_ascii_lowercase();
    // `available_at` is often the time of the next retry, which delays no first attempt.
    let is_delayed =
        !table.min_age.is_zero() || table.available_at.as_ref().is_some_and(|it| may_delay(it.as_str()));
    if is_delayed || !name.contains("delay") || !may_delay(&name) {
        return None;
    }
    let cell =
        sampled.cells().find(|cell| cell.time.is_none() && matches!(cell.text.parse::<u64>(), Ok(1..)))?;
    let text = format!("rows have a delay, such as {}, and the relay does not wait for it", cell.text);
    Some((ContradictionKind::UnusedDelay, text))
}

fn impossible_creation_time(sampled: &Sampled) -> RuleResult {
    let cell = sampled.pending.iter().flatten().find(|cell| cell.time == Some(Time::Zero))?;
    let text =
        format!("pending rows have the impossible creation time {:?}, so their age is wrong", cell.text);
    Some((ContradictionKind::ImpossibleCreationTime, text))
}

fn impossible_sent_time(sampled: &Sampled) -> RuleResult {
    let is_impossible =
        |cell: &&SampledValue| cell.time == Some(Time::Zero) || is_ahead(cell, ZONE_SECONDS_MAX);
    let value = sampled.sent.iter().flatten().find(is_impossible)?.text.clone();
    let text = format!("rows with the impossible time {value:?} count as sent, so no relay publishes them");
    Some((ContradictionKind::ImpossibleSentTime { value }, text))
}

/// Finds a payload column without any JSON or XML. The text does not quote a payload, which may be personal data.
fn no_document(sampled: &Sampled) -> RuleResult {
    let is_document = |cell: &SampledValue| {
        cell.text.trim_start_matches('\u{feff}').trim_start().starts_with(['{', '[', '<'])
    };
    // Some pollers clear the payload of a sent row.
    let has_payloads = !sampled.pending.is_empty() || sampled.cells().any(|cell| !cell.text.is_empty());
    let text = "no sampled payload is a JSON object, a JSON array or XML, so the column may hold a reference, a single \
                field or an encoded message";
    (sampled.column.kind != ColumnKind::Bytes && has_payloads && !sampled.cells().any(is_document))
        .then(|| (ContradictionKind::NoDocument, text.into()))
}

/// Finds sent rows in which a flag is false that the config's `sent` sets to true.
fn unset_sent_flag(sampled: &Sampled) -> RuleResult {
    sampled.sent.iter().flatten().find(|cell| truth(&cell.text) == Some(false))?;
    let text = "the flag is false in rows that count as sent, and no relay publishes them";
    Some((ContradictionKind::SecondStatus, text.into()))
}

/// Finds a column with usual words for both pending and sent. One of the two is enough if it is named like a
/// status.
fn second_status(sampled: &Sampled) -> RuleResult {
    let find = |words: &str| {
        sampled.cells().find(|cell| {
            let value = cell.text.replace(['_', '-', ' '], "");
            words.split(' ').any(|word| word.eq_ignore_ascii_case(&value))
        })
    };
    let name = sampled.column.name.to_ascii_lowercase();
    let cell = match (find(PENDING_VALUES), find(SENT_VALUES)) {
        (Some(cell), Some(_)) => cell,
        (pending, sent) => pending.or(sent).filter(|_| name.contains("status") || name.contains("state"))?,
    };
    let text = format!(
        "values such as {:?} may show which rows are sent, and the relay does not go by them",
        cell.text
    );
    Some((ContradictionKind::SecondStatus, text))
}

fn holds_times(sampled: &Sampled) -> bool {
    sampled.cells().all(|cell| cell.time.is_some() || cell.text.is_empty())
}

fn holds_flags(sampled: &Sampled) -> bool {
    sampled.cells().all(|cell| truth(&cell.text).is_some())
}

/// Returns for each cell whether it is set: not NULL, a false flag or a zero time.
fn which_are_set(sampled: &Sampled, cells: &[Option<SampledValue>]) -> Vec<bool> {
    let is_flag_or_time = holds_flags(sampled) || holds_times(sampled);
    let is_zero = |cell: &SampledValue| {
        is_flag_or_time && (cell.time == Some(Time::Zero) || truth(&cell.text) == Some(false))
    };
    cells.iter().map(|cell| cell.as_ref().is_some_and(|cell| !is_zero(cell))).collect()
}

/// Returns the value if all rows have the same.
fn constant(cells: &[Option<SampledValue>]) -> Option<&str> {
    let first = &cells.first()?.as_ref()?.text;
    cells.iter().all(|cell| cell.as_ref().is_some_and(|cell| cell.text == *first)).then_some(first)
}

/// Finds a column that the poller seems to write when it sends a row. Either it is set in all sent rows and in no
/// pending row, like `sent_at`, or it changes from one constant to another, like a status.
fn unwritten_marker(sampled: &Sampled) -> RuleResult {
    let Sampled { pending, sent, column, .. } = sampled;
    let first = sent.first()?.as_ref()?;
    let is_time = holds_times(sampled) && first.time.is_some();
    let is_expiry = is_time && sent.iter().flatten().any(|cell| is_ahead(cell, CLOCK_SKEW_SECONDS_MAX));

    // A poller that keeps up leaves no pending row to compare with. Then only an expiry time stands out.
    let is_set_when_sent = !which_are_set(sampled, sent).contains(&false)
        && !which_are_set(sampled, pending).contains(&true)
        && (!pending.is_empty() || is_expiry && column.nullable);

    // Any column may differ between two single rows. So require several rows on each side, or that the pending rows
    // have the column's default.
    let changes_when_sent = constant(pending).zip(constant(sent)).is_some_and(|(before, after)| {
        before != after && (column.default.as_deref() == Some(before) || pending.len().min(sent.len()) > 1)
    });
    let is_state = changes_when_sent && !is_time && !holds_flags(sampled);
    if !is_set_when_sent && !is_state {
        return None;
    }

    // Suggest the value for the config's `sent`.
    let value = if is_time {
        let unit = first.text.parse::<i64>().map(|_| {
            if first.text.len() > UNIX_SECONDS_DIGITS_MAX { "_UNIX_MILLIS" } else { "_UNIX_SECONDS" }
        });
        format!("NOW{}{}", unit.unwrap_or_default(), if is_expiry { " + 1 day" } else { "" })
    } else {
        constant(sent).filter(|value| !value.is_empty()).unwrap_or("VALUE").into()
    };

    let text = "all sampled sent rows have a value that no pending row has, and the relay does not write it, so a \
                clean-up job or the old poller may take the relay's rows for unsent";
    Some((ContradictionKind::UnwrittenMarker { value }, text.into()))
}

/// Finds a flag or a time, such as `is_ready` or `cancelled_at`, by which the poller may hold rows back.
///
/// The sent rows, or else the column's default, show whether the column is usually set in a row that may be
/// published. A pending row that differs from that may be held back.
fn held_rows(sampled: &Sampled) -> RuleResult {
    let column = &sampled.column;
    let pending = which_are_set(sampled, &sampled.pending);
    let sent = which_are_set(sampled, &sampled.sent);
    let is_flag = holds_flags(sampled);
    // A flag such as `is_ready` holds a row back while it is false.
    let is_usually_set = if sent.is_empty() {
        column.default.as_deref().and_then(truth) == Some(true)
    } else {
        !sent.contains(&false)
    };
    let is_ever_unset = pending.contains(&false) || sent.contains(&false);
    let may_hold = if is_flag {
        // A number or a letter is ordinary data if it never varies, or if rows with both values were sent.
        is_boolean(column) || is_ever_unset && !sent.contains(&!is_usually_set)
    } else {
        // A time such as `cancelled_at` holds a row back while it is set.
        holds_times(sampled)
            && sampled.cells().any(|cell| cell.time.is_some())
            && is_ever_unset
            && !is_usually_set
    };
    let unusual_row = pending.iter().position(|is_set| may_hold && *is_set != is_usually_set)?;
    let held = sampled.pending[unusual_row].as_ref().map_or("NULL", |cell| &cell.text);

    // Suggest the values for the config's `pending`, in the column's own spelling.
    let value = if is_flag {
        let stored = sampled.cells().find(|cell| truth(&cell.text) == Some(is_usually_set));
        stored.map(|cell| cell.text.clone()).or_else(|| opposite(held)).or_else(|| column.default.clone())
    } else {
        sampled.cells().find(|cell| cell.time == Some(Time::Zero)).map(|cell| cell.text.clone())
    };
    let usual =
        value.into_iter().chain((column.nullable && !is_usually_set).then(|| "NULL".into())).collect();
    let text = format!(
        "pending rows have the value {held:?}, which may hold them back, and the relay publishes them"
    );
    Some((ContradictionKind::HeldRows { usual }, text))
}

/// Returns the other value of a flag, in the same spelling.
fn opposite(value: &str) -> Option<String> {
    let mut pairs = TRUTHS.into_iter().flat_map(|(no, yes)| [(no, yes), (yes, no)]);
    let (word, other) = pairs.find(|(word, _)| word.eq_ignore_ascii_case(value))?;
    Some(if word == value { other.into() } else { other.to_uppercase() })
}

/// Returns the contradictions as findings of `consign doctor`.
pub async fn contradiction_findings(
    database: &Database,
    table: &SourceTable,
) -> Result<Vec<Finding>, StoreError> {
    match find_contradictions(database, table, false).await {
        Ok(found) => Ok(found.into_iter().map(|it| finding(database, table, it)).collect()),
        Err(StoreError::Schema(why) | StoreError::Data(why) | StoreError::Contended(why)) => {
            Ok(vec![Finding::warning(
                "source-rows-unchecked",
                table.table.as_str(),
                format!("cannot compare the rows with the config: {why}"),
                "remove that cause, or list the columns that cannot be read in `accepted`",
            )])
        }
        Err(error) => Err(error),
    }
}

fn finding(database: &Database, table: &SourceTable, found: Contradiction) -> Finding {
    use ContradictionKind as Kind;
    let Contradiction { column, kind, text } = found;
    let spell = |value: &String| {
        let is_bare = value.parse::<i64>().is_ok() || value.parse::<bool>().is_ok();
        if is_bare { value.clone() } else { format!("{value:?}") }
    };

    let (code, change) = match &kind {
        Kind::TimeZone if database.dialect().has_loose_types() => {
            ("outbox-time-zone", "make producers write times in UTC".into())
        }
        Kind::TimeZone => (
            "outbox-time-zone",
            "set store.time_zone to the zone in which producers write times, such as \"+08:00\"".into(),
        ),
        Kind::FutureTime => (
            "source-time-future",
            format!("if rows must wait for it, set columns.available_at = {column:?} in [outbox.source]"),
        ),
        Kind::UnusedDelay => (
            "source-time-future",
            "set columns.available_at in [outbox.source] to a generated column with the delivery time \
             (docs/guides/replace-your-poller.md#delayed-messages)"
                .into(),
        ),
        Kind::ImpossibleCreationTime => {
            ("source-time-impossible", "correct or remove columns.created_at".into())
        }
        Kind::ImpossibleSentTime { value } => (
            "source-time-impossible",
            format!("if these rows are pending, add {} to the values of {column} in `pending`", spell(value)),
        ),
        Kind::HeldRows { usual } => (
            "source-rows-held",
            format!(
                "to hold them back, add {column} = [{}] to `pending` of [outbox.source], and {column:?} to `accepted`",
                usual.iter().map(spell).collect::<Vec<_>>().join(", ")
            ),
        ),
        Kind::UnwrittenMarker { value } => (
            "source-marker-incomplete",
            format!("add the poller's value to `sent`, such as {column} = {}", spell(value)),
        ),
        Kind::SecondStatus => (
            "source-marker-ambiguous",
            format!("if {column} is the marker, use it in `pending` and `sent` of [outbox.source]"),
        ),
        Kind::NoDocument => ("source-payload-form", "correct columns.payload".into()),
    };

    let subject = format!("{}.{column}", table.table);
    let fix = format!("{change}; or, if the config is right, list {column:?} in the table's `accepted`");
    // In these two cases, events are not published.
    if matches!(kind, Kind::ImpossibleSentTime { .. })
        || kind == Kind::TimeZone && table.available_at.is_some()
    {
        Finding::error(code, subject, text, fix)
    } else {
        Finding::warning(code, subject, text, fix)
    }
}
