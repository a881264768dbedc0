//! Writes the SQL fragments that depend on the settings of a source table. `source_macros.sql` lists them.
//!
//! A fragment is template text. Its column names and literals were validated, and all other values are bound.
//!
//! A source table is the application's own outbox, so its columns and its markers for pending, sent and
//! failed rows come from the config. For example, a row may be pending while its column `status` is `'new'`,
//! and `@is_pending` then tests that. In the text, `@source` is the table's alias, `@name` calls a macro, and
//! `:name` is a parameter. A *pass* is the leader's scan of the pending rows, page by page.

use super::columns::{Columns, is_binary_uuid};
use super::expression::SqlExpression;
use super::filter::{RowFilter, row_filters};
use super::key::ID_PARTS;
use super::row::{Field, FieldOrigin};
use super::table::{ColumnValue, ID_COLUMNS_MAX, SourceTable, TypeSource};
use crate::flag::Flag;
use crate::outbox::source::checks::contradictions::CLOCK_SKEW_SECONDS_MAX;
use crate::table::introspection::ColumnKind;
use crate::table::mapping::Identifier;
use crate::table::status_column;

/// The parameters for the position of a pass: one for `sequence`, and one for each id column.
pub(super) const CURSOR_PARTS: [&str; ID_COLUMNS_MAX + 1] =
    ["after0", "after1", "after2", "after3", "after4", "after5", "after6", "after7", "after8"];

/// Writes the fragments of one table, when `layout.rs` inspects it. Each method returns SQL text.
pub(super) struct Fragments<'a> {
    pub(super) table: &'a SourceTable,
    pub(super) columns: &'a Columns,
    /// The lower-case names of the timestamps that every UPDATE changes unless it assigns them.
    pub(super) on_update: &'a [String],
    /// Whether the payload's expression has a type that must be converted to text.
    pub(super) payload_needs_cast: bool,
}

fn qualified(name: &Identifier) -> String {
    format!("@source.\"{name}\"")
}

fn unqualified(name: &Identifier) -> String {
    format!("\"{name}\"")
}

fn join(items: impl IntoIterator<Item = String>, separator: &str) -> String {
    items.into_iter().collect::<Vec<_>>().join(separator)
}

fn object(entries: impl IntoIterator<Item = String>) -> String {
    format!("@json_object({})", join(entries, ", "))
}

/// Joins conditions with AND, or returns `otherwise` if there are none.
fn all(conditions: impl IntoIterator<Item = String>, otherwise: &str) -> String {
    let joined = join(conditions, " AND ");
    if joined.is_empty() { otherwise.into() } else { format!("({joined})") }
}

/// Returns the columns by which a pass reads the table.
pub(super) fn sort_columns(table: &SourceTable) -> Vec<&Identifier> {
    let sequence = table.sequence.iter().filter(|name| **name != table.event_id);
    sequence.chain(table.id_columns()).collect()
}

/// Returns the column that shows whether a row is sent, with the value that the relay writes, unless there are several.
pub(super) fn sole_sent_marker(table: &SourceTable) -> Option<&(Identifier, ColumnValue)> {
    let mut markers = table.sent_values().iter().filter(|(name, _)| table.pending_values(name).is_some());
    markers.next().filter(|_| markers.next().is_none())
}

impl Fragments<'_> {
    /// Returns all fragments by name.
    ///
    /// The relay reads `fields` as text. `inputs` are the columns that the config's SQL expressions use. They serve
    /// only the checksum that shows whether a row has changed since it was read, so they are selected only if the
    /// database cannot compute that checksum itself.
    pub(super) fn write(
        &self,
        fields: &[(Field, FieldOrigin)],
        inputs: &[Identifier],
    ) -> Vec<(&'static str, String)> {
        let table = self.table;
        let time =
            |name: &Option<Identifier>| name.as_ref().map_or("@timestamp(NULL)".into(), |it| self.time(it));
        let fields = fields.iter().map(|(_, origin)| format!("@source_text({}),", self.value(origin)));
        let inputs = inputs.iter().map(|name| {
            format!("-- ? !{}: @bytes({}) AS input,", Flag::SQL_CHECKSUM.name(), qualified(name))
        });
        let column = |standard| table.column(standard).map_or("NULL".into(), qualified);
        let kind_columns = ["event_type", "route_key"]
            .map(|standard| format!("@left(@text({}), 255) AS {standard}", column(standard)));
        let by_age = table.created_at.iter().filter(|_| table.sequence.is_none()).chain(sort_columns(table));
        let sequence = table.sequence.as_ref().map_or("NULL".into(), |name| self.reversible_text(name));

        let mut fragments = vec![
            ("id_value", self.id_value()),
            ("is_listed", self.is_listed()),
            ("payload", self.payload()),
            ("created_at", time(&table.created_at)),
            ("scheduled_at", time(&table.available_at)),
            ("available_at", self.available_at()),
            ("aggregate_type", column("aggregate_type")),
            ("aggregate_id", column("aggregate_id")),
            ("event_type", column("event_type")),
            ("sequence", table.sequence.as_ref().map_or("NULL".into(), qualified)),
            ("sequence_text", sequence),
            ("text_columns", join(fields.chain(inputs), "\n")),
            (
                "stored_payload",
                if table.expression("payload").is_some() { "NULL" } else { "@payload" }.into(),
            ),
            ("kind_columns", join(kind_columns, ", ")),
            ("latest_first", join(by_age.map(|name| format!("{} DESC", qualified(name))), ", ")),
            ("is_pending", self.has_values(&table.pending, qualified, "TRUE")),
            ("is_rarely_pending", self.is_rarely_pending()),
            ("may_be_unsent", self.may_be_unsent()),
            ("index_condition", self.has_values(&table.pending, unqualified, "TRUE")),
            ("passes_filters", self.passes(&row_filters(table))),
            ("is_ignored", self.is_ignored()),
            ("is_sent", self.is_marked(table.sent_values())),
            ("has_failed_values", self.is_marked(&table.failed)),
            ("set_sent", self.set_sent()),
            ("set_failed", self.set_progress(&table.failed)),
            ("set_retrying", self.set_progress(&self.restored_values())),
            ("kept_columns", self.kept_columns()),
        ];
        fragments.extend(self.pass_fragments());
        fragments
    }

    /// Returns the fragments for keyset pagination over the sort columns, and for the index that supports it.
    fn pass_fragments(&self) -> [(&'static str, String); 8] {
        let sorted = sort_columns(self.table);
        let columns = || sorted.iter().map(|name| qualified(name));
        let aliases = || (0..sorted.len()).map(|place| format!("sort{place}"));
        let pairs = || columns().zip(aliases());
        // Spells out `(a, b) > (:after0, :after1)` as `a > :after0 OR (a = :after0 AND b > :after1)`.
        let expanded = columns().zip(CURSOR_PARTS).rev().fold(None, |rest, (column, after)| {
            Some(match rest {
                None => format!("{column} > :{after}"),
                Some(rest) => format!("({column} > :{after} OR ({column} = :{after} AND {rest}))"),
            })
        });
        [
            ("sort_columns", join(columns(), ", ")),
            ("index_columns", join(sorted.iter().copied().map(unqualified), ", ")),
            ("deciding_columns", join(self.table.pending.iter().map(|(name, _)| unqualified(name)), ", ")),
            (
                "cursor_values",
                join(CURSOR_PARTS[..sorted.len()].iter().map(|after| format!(":{after}")), ", "),
            ),
            ("is_after_expanded", expanded.unwrap_or_default()),
            ("page_columns", join(pairs().map(|(column, alias)| format!("{column} AS {alias}")), ", ")),
            ("page_aliases", join(aliases().map(|alias| format!("page.{alias}")), ", ")),
            ("is_page_row", all(pairs().map(|(column, alias)| format!("@same({column}, page.{alias})")), "")),
        ]
    }

    /// Returns the fragments that read the sent rows in the order of the column `name`.
    pub(super) fn position_fragments(&self, name: &Identifier) -> [(&'static str, String); 4] {
        let is_serial = self.columns[name].numbered;
        let order = |direction: &str| {
            let columns = std::iter::once("@position").chain((!is_serial).then_some("@id_value"));
            join(columns.map(|column| format!("{column} {direction}")), ", ")
        };
        [
            ("position", qualified(name)),
            ("position_time", if is_serial { "@timestamp(NULL)".into() } else { self.time(name) }),
            ("position_ascending", order("ASC")),
            ("position_descending", order("DESC")),
        ]
    }

    /// A value as text that [`bind_text`](super::key::bind_text) converts back.
    fn reversible_text(&self, name: &Identifier) -> String {
        let convert = if self.columns[name].kind == ColumnKind::Bytes { "hex" } else { "text" };
        format!("@{convert}({})", qualified(name))
    }

    /// The event id. The parts of a composite id are joined with colons, after percent-encoding `%` and `:`.
    fn id_value(&self) -> String {
        if self.table.more_id_columns.is_empty() {
            return qualified(&self.table.event_id);
        }
        let escaped =
            |name| format!("REPLACE(REPLACE({}, '%', '%25'), ':', '%3A')", self.reversible_text(name));
        let parts = self.table.id_columns().map(escaped);
        parts.reduce(|left, right| format!("@concat({left}, @concat(':', {right}))")).unwrap_or_default()
    }

    /// The condition that a row is one of the bound ids. For a composite id, the template repeats the text
    /// between `@row` and `@end` for each id.
    fn is_listed(&self) -> String {
        if self.table.more_id_columns.is_empty() {
            return format!("{} IN (:ids)", qualified(&self.table.event_id));
        }
        let parts = self.table.id_columns().zip(ID_PARTS);
        let row = all(parts.map(|(name, part)| format!("{} = :{part}", qualified(name))), "");
        format!("(\n-- @row OR\n{row}\n-- @end\n)")
    }

    /// A column as a part of a message. An append-only table's bytes stay bytes, as they do with Debezium.
    fn message_part(&self, name: &Identifier) -> String {
        if is_binary_uuid(&self.columns[name]) && !self.table.is_append_only() {
            format!("@uuid_text(@hex({}))", qualified(name))
        } else {
            qualified(name)
        }
    }

    /// An SQL expression from the config, by the number under which `expression::prepare` has registered it.
    fn computed(&self, expression: &SqlExpression) -> String {
        let number = self.table.all_expressions().position(|(_, other)| other == expression);
        format!("@computed({})", number.expect("the expression belongs to the table"))
    }

    fn value(&self, origin: &FieldOrigin) -> String {
        match origin {
            FieldOrigin::Column(name) => self.message_part(name),
            FieldOrigin::Expression { sql, .. } => self.computed(sql),
        }
    }

    /// A standard column or its expression, for the queries of operators. `@unless_skipped` gives NULL for a row
    /// that the relay skips, because the expression may fail on that row.
    fn shown_to_operators(&self, standard: &str) -> String {
        match FieldOrigin::of(self.table, standard) {
            Some(FieldOrigin::Column(name)) => self.message_part(&name),
            Some(FieldOrigin::Expression { sql, .. }) => format!("@unless_skipped({})", self.computed(&sql)),
            None => "NULL".into(),
        }
    }

    /// A column as a timestamp. An integer column holds a Unix time.
    fn time(&self, name: &Identifier) -> String {
        let convert =
            if self.columns[name].kind == ColumnKind::Integer { "unix_time" } else { "stored_time" };
        format!("@{convert}({})", qualified(name))
    }

    /// The time at which a row is due: the later of its scheduled time and the end of its minimum age. A creation time
    /// in the future shows a wrong time zone or bad data, for which no row must wait.
    fn available_at(&self) -> String {
        if self.table.min_age.is_zero() {
            return "@scheduled_at".into();
        }
        let aged = format!("@after(@created_at, {})", self.table.min_age.as_micros());
        let is_plausible = format!("@created_at <= @after(@now, {})", CLOCK_SKEW_SECONDS_MAX * 1_000_000);
        format!(
            "CASE WHEN {is_plausible} AND COALESCE(@scheduled_at < {aged}, TRUE) THEN {aged} ELSE @scheduled_at END"
        )
    }

    /// A key of a JSON object, with a column as its value. Bytes other than UUIDs are written in hexadecimal.
    fn json_entry(&self, key: &str, name: &Identifier) -> String {
        let value = match self.columns[name].kind {
            ColumnKind::Bytes if !is_binary_uuid(&self.columns[name]) => self.reversible_text(name),
            _ => self.message_part(name),
        };
        format!("'{key}', {value}")
    }

    fn payload(&self) -> String {
        match (self.table.expression("payload"), &self.table.payload_columns[..]) {
            (Some(sql), _) if self.payload_needs_cast => format!("@text({})", self.computed(sql)),
            (Some(sql), _) => self.computed(sql),
            (None, []) => qualified(&self.table.payload),
            (None, columns) => object(columns.iter().map(|name| self.json_entry(name.as_str(), name))),
        }
    }

    /// A configured value as an SQL literal that suits the type of the column `name`.
    fn literal(&self, name: &Identifier, value: &ColumnValue) -> String {
        let column = &self.columns[name];
        match value {
            ColumnValue::Null => "NULL".into(),
            // A server would round the fraction, possibly into the future.
            ColumnValue::Now if column.fraction == Some(0) => "@now_in_whole_seconds".into(),
            ColumnValue::Now => "@now".into(),
            ColumnValue::NowUnixSeconds => "(@epoch_micros(@now) / 1000000)".into(),
            ColumnValue::NowUnixMillis => "(@epoch_micros(@now) / 1000)".into(),
            ColumnValue::Later(now, interval) => {
                let start = self.literal(name, now);
                let seconds = interval.as_secs();
                match **now {
                    ColumnValue::NowUnixSeconds => format!("({start} + {seconds})"),
                    ColumnValue::NowUnixMillis => format!("({start} + {})", seconds * 1000),
                    _ => format!("@after({start}, {})", seconds * 1_000_000),
                }
            }
            // MySQL would compare text with a number as a number, and take it as the position in an ENUM.
            ColumnValue::Integer(number) if column.kind == ColumnKind::Text => format!("'{number}'"),
            ColumnValue::Integer(number) => number.to_string(),
            ColumnValue::Boolean(truth) if column.kind == ColumnKind::Text => format!("'{truth}'"),
            ColumnValue::Boolean(truth) if column.kind == ColumnKind::Integer => u8::from(*truth).to_string(),
            ColumnValue::Boolean(truth) => format!("@{truth}"),
            ColumnValue::Text(text) => match text.parse::<i64>() {
                Ok(number) if column.kind == ColumnKind::Integer => number.to_string(),
                _ => format!("'{text}'"),
            },
        }
    }

    /// The condition that a column has one of `values`. The current time matches any value but NULL. `spell`
    /// writes the column's name, with or without the table's alias.
    fn has_value(
        &self,
        name: &Identifier,
        values: &[ColumnValue],
        spell: fn(&Identifier) -> String,
    ) -> String {
        let column = spell(name);
        let constants = values.iter().filter(|value| value.text().is_some());
        let literals: Vec<String> = constants.map(|value| self.literal(name, value)).collect();
        let alternatives = [
            values.contains(&ColumnValue::Null).then(|| format!("{column} IS NULL")),
            values.iter().any(ColumnValue::is_time).then(|| format!("{column} IS NOT NULL")),
            match &literals[..] {
                [] => None,
                [only] => Some(format!("{column} = {only}")),
                several => Some(format!("{column} IN ({})", several.join(", "))),
            },
        ];
        match &alternatives.into_iter().flatten().collect::<Vec<_>>()[..] {
            [only] => only.clone(),
            several => format!("({})", several.join(" OR ")),
        }
    }

    /// The condition that each column has one of its values, or `otherwise` if there are no columns.
    fn has_values(
        &self,
        conditions: &[(Identifier, Vec<ColumnValue>)],
        spell: fn(&Identifier) -> String,
        otherwise: &str,
    ) -> String {
        all(conditions.iter().map(|(name, values)| self.has_value(name, values, spell)), otherwise)
    }

    /// Whether a row has the written values, in the columns that decide whether it is pending.
    fn is_marked(&self, values: &[(Identifier, ColumnValue)]) -> String {
        let has_written = |(name, value): &(Identifier, ColumnValue)| {
            let pending = self.table.pending_values(name)?;
            let written = self.has_value(name, std::slice::from_ref(value), qualified);
            // A pending row may have a zero time in place of NULL.
            Some(if value.is_time() && pending != [ColumnValue::Null] {
                format!("{written} AND NOT ({})", self.has_value(name, pending, qualified))
            } else {
                written
            })
        };
        all(values.iter().filter_map(has_written), "FALSE")
    }

    fn is_rarely_pending(&self) -> String {
        let conditions =
            self.table.pending.iter().map(|(name, values)| self.has_value(name, values, qualified));
        all(conditions.map(|condition| format!("@rarely ({condition})")), "TRUE")
    }

    /// A condition that every row meets unless it is sent or filtered out. Unlike `NOT @is_sent`, an index can serve it.
    fn may_be_unsent(&self) -> String {
        let Some((name, sent)) = sole_sent_marker(self.table) else { return "TRUE".into() };
        let column = qualified(name);
        let definition = &self.columns[name];
        let enum_values =
            status_column::declared(definition).filter(|_| definition.declared.starts_with("enum"));

        let mut ranges = if *sent == ColumnValue::Null {
            vec![format!("{column} IS NOT NULL")]
        } else if sent.is_time() {
            vec![self.has_value(name, self.table.pending_values(name).unwrap_or_default(), qualified)]
        } else if let Some(values) = enum_values {
            // MySQL searches an ENUM only for equal values. A number is a position, and 0 that of an invalid value.
            let sent_position =
                values.iter().position(|value| sent.text().as_ref() == Some(value)).map(|it| it + 1);
            let others = (0..=values.len()).filter(|position| Some(*position) != sent_position);
            vec![format!("{column} IN ({})", join(others.map(|position| position.to_string()), ", "))]
        } else {
            let sent = self.literal(name, sent);
            vec![format!("{column} < {sent}"), format!("{column} > {sent}")]
        };
        if definition.nullable && *sent != ColumnValue::Null {
            ranges.push(format!("{column} IS NULL"));
        }

        format!(
            "@passes_filters AND ({})",
            join(ranges.iter().map(|range| format!("@rarely ({range})")), " OR ")
        )
    }

    /// The condition that a row is meant for consign; see `filter.rs`.
    pub(super) fn passes(&self, filters: &[RowFilter]) -> String {
        self.has_values(filters, qualified, "TRUE")
    }

    /// Whether a row has the ignored values, or a filter excludes it.
    fn is_ignored(&self) -> String {
        let table = self.table;
        let passes = self.passes(&row_filters(table));
        format!("({} OR NOT COALESCE({passes}, FALSE))", self.has_values(&table.ignored, qualified, "FALSE"))
    }

    /// The values that make a failed row pending again.
    fn restored_values(&self) -> Vec<(Identifier, ColumnValue)> {
        let restored =
            |name: &Identifier| Some((name.clone(), self.table.pending_values(name)?.first()?.clone()));
        self.table.failed.iter().filter_map(|(name, _)| restored(name)).collect()
    }

    /// The SET list that writes `values`, followed by the ready-made assignments `others`.
    fn assignments(&self, values: &[(Identifier, ColumnValue)], others: Vec<String>) -> String {
        let assigned =
            values.iter().map(|(name, value)| format!("\"{name}\" = {}", self.literal(name, value)));
        let assigned: Vec<String> = assigned.chain(others).collect();
        // `created_at` and `sequence` identify the event and its place in the order. Assigning such a column to
        // itself keeps `ON UPDATE` from changing it.
        let mut kept: Vec<&Identifier> = self.table.created_at.iter().chain(&self.table.sequence).collect();
        kept.dedup();
        kept.retain(|name| {
            !assigned.is_empty() && self.on_update.contains(&name.as_str().to_ascii_lowercase())
        });
        join(assigned.into_iter().chain(kept.iter().map(|name| format!("\"{name}\" = \"{name}\""))), ", ")
    }

    /// The assignments that mark a row as sent and clear its error.
    fn set_sent(&self) -> String {
        let error = self.table.last_error.iter().filter(|name| self.columns[name].nullable);
        self.assignments(self.table.sent_values(), error.map(|name| format!("\"{name}\" = NULL")).collect())
    }

    /// The assignments for an event that has failed. Empty if the table records nothing of that.
    fn set_progress(&self, values: &[(Identifier, ColumnValue)]) -> String {
        let attempts =
            self.table.attempts.iter().map(|it| format!("\"{it}\" = COALESCE(\"{it}\", 0) + :attempts"));
        let error = self.table.last_error.iter().map(|it| format!("\"{it}\" = COALESCE(:error, \"{it}\")"));
        self.assignments(values, attempts.chain(error).collect())
    }

    /// The select list that presents a source row with the columns of an ordinary outbox, for the queries of
    /// operators (`@kept_rows`). A column that the table lacks is NULL.
    fn kept_columns(&self) -> String {
        let table = self.table;
        let text = |standard| format!("@text({})", self.shown_to_operators(standard));
        let number = |standard| format!("@integer({})", self.shown_to_operators(standard));
        let is_computed = table.expression("payload").is_some();
        let payload = if is_computed { "@unless_skipped(@payload)" } else { "@payload" };

        let event_type = match &table.type_source {
            TypeSource::Column => text("event_type"),
            TypeSource::Constant(name) => format!("@text('{name}')"),
            TypeSource::PayloadField(path) => {
                let is_bytes = is_computed && !self.payload_needs_cast
                    || table.column("payload").is_some_and(|it| self.columns[it].kind == ColumnKind::Bytes);
                let convert = if is_bytes { "utf8" } else { "text" };
                format!("@json_field(@{convert}({payload}), '{path}')")
            }
        };

        let stored = table.header_columns.iter().map(|(header, name)| self.json_entry(header, name));
        let computed = (table.header_expressions.iter())
            .map(|(header, sql)| format!("'{header}', @unless_skipped({})", self.computed(sql)));
        let entries: Vec<String> = stored.chain(computed).collect();
        let headers = if FieldOrigin::of(table, "headers").is_none() && !entries.is_empty() {
            object(entries)
        } else {
            text("headers")
        };

        let sent_at = table.sent_values().iter().find(|(_, value)| value.is_now());
        // The time of sending is the best estimate of a missing creation time.
        let created_at = table.created_at.as_ref().or(sent_at.map(|(name, _)| name));

        let columns = [
            ("payload", payload.into()),
            // The column itself, so that a search can use its index.
            (
                "aggregate_id",
                table.column("aggregate_id").map_or(text("aggregate_id"), |name| self.message_part(name)),
            ),
            ("aggregate_type", text("aggregate_type")),
            ("aggregate_version", number("aggregate_version")),
            ("event_type", event_type),
            ("business_key", text("business_key")),
            ("route_key", format!("NULLIF({}, '')", text("route_key"))),
            ("headers", headers),
            ("attempts", format!("COALESCE({}, 0)", number("attempts"))),
            ("last_error", text("last_error")),
            ("sent_at", sent_at.map_or("@timestamp(NULL)".into(), |(name, _)| self.time(name))),
            ("created_at", created_at.map_or("@timestamp(NULL)".into(), |name| self.time(name))),
            ("available_at", self.due_time(created_at)),
        ];
        join(columns.map(|(name, value)| format!("{value} AS {name}")), ",\n")
    }

    /// The time by which operators list rows.
    fn due_time(&self, created_at: Option<&Identifier>) -> String {
        let known = self.table.available_at.iter().chain(created_at);
        // The application may have sent a row before its minimum age.
        let waiting = (!self.table.min_age.is_zero())
            .then(|| "CASE WHEN @is_pending THEN @available_at END".to_owned());
        match &waiting.into_iter().chain(known.map(|name| self.time(name))).collect::<Vec<_>>()[..] {
            [] => "@timestamp(NULL)".into(),
            [only] => only.clone(),
            several => format!("COALESCE({})", several.join(", ")),
        }
    }
}
