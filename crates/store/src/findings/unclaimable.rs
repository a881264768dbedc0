//! Finds outbox rows that no relay can claim, at a cost that does not grow with the table.
//!
//! Such rows are usually written by hand or by a faulty producer: with an unknown status, a NULL, or a
//! timestamp in the wrong time zone. They cause no error and just stay in the table. Each check here counts
//! them up to [`UNTAKEN_MAX`], and returns a finding with a fix.
//!
//! The SQL in a fix is a template. [`fix_sql`] substitutes the configured names, and expands macros such as
//! `@now` for the database.
//!
//! The names of the SQL files and of [`UntakenRows`] say *untaken* for unclaimable. A *word* is a value of the
//! status column.

use consign_core::finding::Finding;

use crate::driver::checks::subject;
use crate::driver::dialect::Typing;
use crate::driver::rendered::Sql;
use crate::driver::session::{Session, query};
use crate::driver::unit::UnitError;
use crate::findings::{duplicate_ids, fix_sql};
use crate::flag::Flag;
use crate::operators::status::{UNTAKEN_MAX, UntakenRows};
use crate::sql::{self, File};
use crate::table::ids::IdKind;
use crate::table::introspection::TableShape;
use crate::table::mapping::OutboxMapping;
use crate::table::numbers::count;
use crate::table::status_column;

/// Maximum number of distinct status values that are examined.
pub(crate) const STATUS_VALUES_MAX: usize = 32;

/// The codes of the findings that this module defines.
pub(crate) const CODES: [&str; 8] = [
    "outbox-status-unknown",
    "outbox-status-null",
    "outbox-date-null",
    "outbox-date-form",
    "outbox-key-type",
    "outbox-time-zone",
    "outbox-due-far",
    "outbox-lease-far",
];

/// Finds the rows that no relay can claim, either at all or for a long time.
pub(crate) async fn find(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
    shape: &TableShape,
) -> Result<Vec<UntakenRows>, UnitError> {
    let any_type = session.dialect().typing == Typing::Affinity;
    let mut search = UnclaimableSearch { session, mapping, shape, any_type, found: Vec::new() };
    for word in search.unknown_statuses().await? {
        search.report_unknown_status(&word).await?;
    }
    search.report_incomplete_rows().await?;
    search.report_late_rows().await?;
    let UnclaimableSearch { session, mut found, .. } = search;
    found.extend(duplicate_ids::unsent_duplicates_finding(session, mapping, shape).await?);
    Ok(found)
}

/// The table that is examined, and the findings so far.
struct UnclaimableSearch<'l, 's> {
    session: &'l mut Session<'s>,
    mapping: &'l OutboxMapping,
    shape: &'l TableShape,
    /// Whether a column accepts values of any type. Timestamps are then text in UTC.
    any_type: bool,
    found: Vec<UntakenRows>,
}

/// The rows that one check found.
struct MatchedRows {
    rows: u64,
    /// The event id of one of the rows.
    example: Option<String>,
    /// How many minutes in the future the rows were created; 0 unless the query measures that.
    minutes_ahead: i64,
}

impl MatchedRows {
    /// Replaces `{}` in `sentence` with the row count, and appends an example id.
    fn describe(&self, sentence: &str) -> String {
        let number = match self.rows {
            1 => "1 row".to_owned(),
            rows if rows >= UNTAKEN_MAX.into() => format!("{rows} rows or more"),
            rows => format!("{rows} rows"),
        };
        let example =
            self.example.as_ref().map(|id| format!("; for example, event {id:?}")).unwrap_or_default();
        sentence.replacen("{}", &number, 1) + &example
    }
}

impl UnclaimableSearch<'_, '_> {
    /// Returns the values of the status column that map to no status. An inline ENUM has no range scans, so
    /// its declared values are used, plus the empty string that non-strict mode stores for an invalid value.
    async fn unknown_statuses(&mut self) -> Result<Vec<String>, UnitError> {
        let statuses = self.mapping.statuses();
        if let Some(mut words) = self.shape.column("status").and_then(status_column::declared) {
            words.push(String::new());
            words.retain(|word| statuses.status(word).is_none());
            return Ok(words);
        }
        // Fetch the distinct values one at a time, each after the last one, so that no query reads the whole
        // table.
        let mut unknown = Vec::new();
        let mut last = None::<String>;
        for _ in 0..STATUS_VALUES_MAX {
            let select = query(&self.text(sql::UNTAKEN_WORD, (Flag::AFTER, last.is_some())))
                .set("after", last.as_deref());
            let Some(row) = select.once().fetch_optional(self.session).await? else { break };
            let word = String::from_utf8_lossy(&row.get::<Vec<u8>>("word")?).into_owned();
            if last.as_ref() == Some(&word) {
                break;
            }
            if row.get::<i64>("known")? == 0 {
                unknown.push(word.clone());
            }
            last = Some(word);
        }
        Ok(unknown)
    }

    async fn report_unknown_status(&mut self, word: &str) -> Result<(), UnitError> {
        let Some(matches) = self.count(sql::UNTAKEN_STATUS, Some(word)).await? else { return Ok(()) };
        let column = &self.shape.columns["status"];
        let sentence = format!("no relay claims {{}} with the status {word:?}, which consign does not know");
        // An unknown status may be deliberate, unless it is a misspelled status or the column's default.
        let is_misspelled = self.mapping.statuses().status(word.trim()).is_some();
        let with_severity = if is_misspelled || column.default.as_deref() == Some(word) {
            Finding::error
        } else {
            Finding::warning
        };
        let finding = with_severity(
            "outbox-status-unknown",
            format!("{} {word:?}", subject(self.mapping.table(), column)),
            matches.describe(&sentence),
            format!(
                "if these rows should be sent, set statuses = {{ NEW = {word:?} }} for this outbox in the \
                 config; otherwise map the value to SENDING, SENT, DEAD or DISCARDED"
            ),
        );
        self.add(matches, finding);
        Ok(())
    }

    /// Reports waiting rows that lack a status, a due time or a usable id.
    async fn report_incomplete_rows(&mut self) -> Result<(), UnitError> {
        if self.nullable("status")
            && let Some(matches) = self.count(sql::UNTAKEN_NULL_STATUS, None).await?
        {
            let text = matches.describe("no relay claims {} whose status is NULL");
            let unsent = if self.shape.has("sent_at") { r#" AND "sent_at" IS NULL"# } else { "" };
            let update = self.update(&format!(
                r#""status" = 'NEW' WHERE "status" IS NULL{unsent}@and_set_default("status", 'NEW')"#
            ));
            let fix = format!(
                "first give the status SENT to the rows that another program has already published; then, if the \
                 others should be sent: {update}"
            );
            self.add(matches, Finding::error("outbox-status-null", self.subject("status"), text, fix));
        }

        if self.nullable("available_at")
            && let Some(matches) = self.count(sql::UNTAKEN_NULL_DUE, None).await?
        {
            let text = matches.describe("no relay claims {} with status NEW whose due time is NULL");
            let fix = self.update(concat!(
                r#""available_at" = @now WHERE "status" = 'NEW' AND "available_at" IS NULL"#,
                r#"@and_set_default("available_at", (@now))"#
            ));
            self.add(matches, Finding::error("outbox-date-null", self.subject("available_at"), text, fix));
        }

        if (self.any_type || self.nullable("event_id"))
            && let Some(matches) = self.count(sql::UNTAKEN_ID, None).await?
        {
            let kind =
                IdKind::of(&self.shape.columns["event_id"], self.mapping.ids().bytes).unwrap_or(IdKind::Text);
            let (wrong, fix) = match (self.any_type, kind) {
                (false, _) => {
                    ("NULL".into(), self.update(r#""event_id" = @random_uuid WHERE "event_id" IS NULL"#))
                }
                (true, IdKind::Text) => (
                    format!("not {}", kind.describe_type()),
                    self.update(r#""event_id" = @text("event_id") WHERE NOT (@usable_id("event_id"))"#),
                ),
                (true, _) => (
                    format!("not {}", kind.describe_type()),
                    format!("store each id as {}", kind.describe_type()),
                ),
            };
            let text = matches.describe(&format!("no relay claims {{}} with status NEW whose id is {wrong}"));
            self.add(matches, Finding::error("outbox-key-type", self.subject("event_id"), text, fix));
        }
        Ok(())
    }

    /// Reports rows with malformed timestamps, or with a due time or lease expiry far in the future.
    async fn report_late_rows(&mut self) -> Result<(), UnitError> {
        let dialect = self.session.dialect();
        let mapping = self.mapping;
        let with_producer_advice = |update: String| {
            let now = fix_sql(dialect, mapping, &[], "@now");
            format!("make producers write UTC timestamps in the format of {now}, and: {update}")
        };

        if self.any_type
            && let Some(matches) = self.count(sql::UNTAKEN_MISDATED, None).await?
        {
            let text = matches.describe(
                "found {} with status NEW whose timestamps are not in the format YYYY-MM-DD HH:MM:SS",
            );
            let fix = with_producer_advice(self.update("@repair_due_times"));
            self.add(matches, Finding::error("outbox-date-form", self.subject("available_at"), text, fix));
        }

        if let Some(matches) = self.count(sql::UNTAKEN_AHEAD, None).await? {
            let hours = matches.minutes_ahead / 60;
            let minutes = matches.minutes_ahead % 60;
            let text = matches.describe(&format!(
                "found {{}} with status NEW created in the future, up to {hours} h {minutes} min from now: \
                 producers write timestamps in another time zone, so their events are published late"
            ));
            let fix = if self.any_type {
                with_producer_advice(self.update(
                    r#""created_at" = @now, "available_at" = @now WHERE "status" = 'NEW' AND "created_at" > @now"#,
                ))
            } else {
                "set store.time_zone to the time zone in which producers write timestamps, such as \
                 \"+00:00\" for UTC"
                    .into()
            };
            self.add(matches, Finding::error("outbox-time-zone", self.subject("created_at"), text, fix));
        }

        if let Some(matches) = self.count(sql::UNTAKEN_FAR, None).await? {
            let text = matches.describe("found {} with status NEW due more than a day from now");
            let fix =
                self.update(r#""available_at" = @now WHERE "status" = 'NEW' AND "available_at" > @tomorrow"#);
            let fix = format!("if the delay is not intended: {fix}");
            self.add(matches, Finding::warning("outbox-due-far", self.subject("available_at"), text, fix));
        }

        if let Some(matches) = self.count(sql::UNTAKEN_LEASED, None).await? {
            let text = matches.describe(
                "found {} with status SENDING leased for more than a day: no relay retries an event \
                     until its lease expires",
            );
            let fix = self.update(r#""locked_until" = NULL WHERE "status" = 'SENDING'"#);
            let fix = format!("unless another program is processing these rows: {fix}");
            self.add(matches, Finding::warning("outbox-lease-far", self.subject("locked_until"), text, fix));
        }
        Ok(())
    }

    /// Counts the rows that `file` finds; `None` if there are none.
    async fn count(&mut self, file: File, status: Option<&str>) -> Result<Option<MatchedRows>, UnitError> {
        let select = query(&self.text(file, (Flag::ANY_TYPE, self.any_type))).set("status", status);
        let row = select.set("limit", UNTAKEN_MAX).once().fetch_one(self.session).await?;
        let ahead: Option<i64> = if row.has("ahead_micros") { row.get("ahead_micros")? } else { None };
        let matches = MatchedRows {
            rows: count(row.get("found")?),
            example: row
                .get::<Option<Vec<u8>>>("example")?
                .map(|id| String::from_utf8_lossy(&id).into_owned()),
            minutes_ahead: ahead.unwrap_or(0) / 60_000_000,
        };
        Ok((matches.rows > 0).then_some(matches))
    }

    fn text(&self, file: File, flag: (Flag, bool)) -> Sql {
        Sql::with_flags(self.session.dialect(), file, self.mapping.names(), self.shape, [flag])
    }

    /// Renders an UPDATE of the outbox from the part that follows SET.
    fn update(&self, template: &str) -> String {
        fix_sql(
            self.session.dialect(),
            self.mapping,
            &[],
            &format!(r#"UPDATE "outbox_event" SET {template}"#),
        )
    }

    fn add(&mut self, matches: MatchedRows, finding: Finding) {
        let MatchedRows { rows, example, .. } = matches;
        self.found.push(UntakenRows { rows, example, finding });
    }

    fn nullable(&self, column: &str) -> bool {
        self.shape.columns[column].nullable
    }

    fn subject(&self, column: &str) -> String {
        subject(self.mapping.table(), &self.shape.columns[column])
    }
}
