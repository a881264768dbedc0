//! Finds outbox rows that no relay can claim, at a cost that does not grow with the table.

use consign_core::finding::Finding;

use crate::driver::dialect::Dialect;
use crate::driver::session::{Session, query};
use crate::driver::unit::UnitError;
use crate::findings::{duplicate_ids, status_column, subject};
use crate::operators::status::{UNTAKEN_MAX, UntakenRows};
use crate::outbox::settling::count;
use crate::sql::{File, UNTAKEN_ROWS, UNTAKEN_WORD};
use crate::statement::text::Text;
use crate::table::ids::IdKind;
use crate::table::introspection::TableShape;
use crate::table::mapping::OutboxMapping;

/// Maximum number of distinct status values that are examined.
const STATUS_VALUES_MAX: usize = 32;

/// The fix for producers that write timestamps in a format or time zone that SQLite does not expect.
const TIMESTAMP_FIX: &str =
    "make producers write UTC timestamps in the format of strftime('%Y-%m-%d %H:%M:%f000', 'now')";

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
    let mut search = Search { session, mapping, shape, found: Vec::new() };
    for word in search.unknown_statuses().await? {
        search.unknown(&word).await?;
    }
    search.incomplete().await?;
    search.late().await?;
    let Search { session, mut found, .. } = search;
    found.extend(duplicate_ids::waiting(session, mapping, shape).await?);
    Ok(found)
}

struct Search<'l, 's> {
    session: &'l mut Session<'s>,
    mapping: &'l OutboxMapping,
    shape: &'l TableShape,
    found: Vec<UntakenRows>,
}

struct Counted {
    rows: u64,
    example: Option<String>,
    /// How many minutes in the future the rows were created; 0 unless the query has the flag `ahead`.
    minutes: i64,
}

impl Counted {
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

impl Search<'_, '_> {
    /// Returns the values of the status column that map to no status. Servers cannot range-scan an ENUM, so
    /// its declared values are used, plus the empty string that non-strict mode stores for an invalid value.
    async fn unknown_statuses(&mut self) -> Result<Vec<String>, UnitError> {
        let statuses = self.mapping.statuses();
        if let Some(mut words) = self.shape.column("status").and_then(status_column::declared) {
            words.push(String::new());
            words.retain(|word| statuses.status(word).is_none());
            return Ok(words);
        }
        let (mut unknown, mut last) = (Vec::new(), None::<String>);
        for _ in 0..STATUS_VALUES_MAX {
            let text = self.text(UNTAKEN_WORD, &["after"][..usize::from(last.is_some())]);
            let mut select = query(&text);
            if let Some(last) = &last {
                select = select.bind(last);
            }
            let Some(row) = select.fetch_optional(self.session).await? else { break };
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

    async fn unknown(&mut self, word: &str) -> Result<(), UnitError> {
        let Some(counted) = self.count(&["word"], Some(word)).await? else { return Ok(()) };
        let column = &self.shape.columns["status"];
        let sentence = format!("no relay claims {{}} with the status {word:?}, which consign does not know");
        // An unknown status may be deliberate, unless it is a misspelled status or the column's default.
        let is_misspelled = self.mapping.statuses().status(word.trim()).is_some();
        let graded = if is_misspelled || column.default.as_deref() == Some(word) {
            Finding::error
        } else {
            Finding::warning
        };
        let finding = graded(
            "outbox-status-unknown",
            format!("{} {word:?}", subject(self.mapping.table(), column)),
            counted.describe(&sentence),
            format!(
                "if these rows should be sent, set statuses = {{ NEW = {word:?} }} for this outbox in the \
                 config; otherwise map the value to SENDING, SENT, DEAD or DISCARDED"
            ),
        );
        self.add(counted, finding);
        Ok(())
    }

    /// Reports waiting rows that lack a status, a due time or a usable id.
    async fn incomplete(&mut self) -> Result<(), UnitError> {
        let new = self.mapping.statuses().word("NEW");
        let [status, available_at, event_id] =
            ["status", "available_at", "event_id"].map(|column| self.quoted(column));
        let table = self.mapping.table().quoted(self.session.dialect().quote);
        let sqlite = self.session.dialect() == Dialect::Sqlite;
        // The fix also sets a column default, so that future rows can be claimed.
        let default = |column: &str, value: &str| {
            if sqlite {
                String::new()
            } else {
                format!("; ALTER TABLE {table} ALTER {column} SET DEFAULT {value}")
            }
        };
        if self.nullable("status")
            && let Some(counted) = self.count(&["wordless"], None).await?
        {
            let text = counted.describe("no relay claims {} whose status is NULL");
            let default = default(&status, &format!("'{new}'"));
            let fix = format!(
                "if these rows should be sent: UPDATE {table} SET {status} = '{new}' WHERE {status} IS \
                 NULL{default}"
            );
            self.add(counted, Finding::error("outbox-status-null", self.subject("status"), text, fix));
        }
        if self.nullable("available_at")
            && let Some(counted) = self.count(&["dateless"], None).await?
        {
            let text = counted.describe("no relay claims {} with status NEW whose due time is NULL");
            let now = if sqlite { "strftime('%Y-%m-%d %H:%M:%f000', 'now')" } else { "NOW(6)" };
            let default = default(&available_at, "(NOW(6))");
            let fix = format!(
                "UPDATE {table} SET {available_at} = {now} WHERE {status} = '{new}' AND {available_at} IS NULL{default}"
            );
            self.add(counted, Finding::error("outbox-date-null", self.subject("available_at"), text, fix));
        }
        if (sqlite || self.nullable("event_id"))
            && let Some(counted) = self.count(&["nameless", "ordered"], None).await?
        {
            let (text, fix) = if sqlite {
                let column = &self.shape.columns["event_id"];
                let kind = IdKind::of(column, self.mapping.ids().bytes).unwrap_or(IdKind::Text);
                let meaning = kind.meaning();
                let fix = if kind == IdKind::Text {
                    format!(
                        "UPDATE {table} SET {event_id} = CAST({event_id} AS TEXT) WHERE typeof({event_id}) <> 'text'"
                    )
                } else {
                    format!("store each id as {meaning}")
                };
                (
                    counted
                        .describe(&format!("no relay claims {{}} with status NEW whose id is not {meaning}")),
                    fix,
                )
            } else {
                let fix = format!("UPDATE {table} SET {event_id} = UUID() WHERE {event_id} IS NULL");
                (counted.describe("no relay claims {} with status NEW whose id is NULL"), fix)
            };
            self.add(counted, Finding::error("outbox-key-type", self.subject("event_id"), text, fix));
        }
        Ok(())
    }

    /// Reports rows with malformed timestamps, or with a due time or lease expiry far in the future.
    async fn late(&mut self) -> Result<(), UnitError> {
        let sqlite = self.session.dialect() == Dialect::Sqlite;
        let [status, due, created] =
            ["status", "available_at", "created_at"].map(|column| self.quoted(column));
        let table = self.mapping.table().quoted(self.session.dialect().quote);
        let waiting = format!("{status} = '{}'", self.mapping.statuses().word("NEW"));
        let (now, tomorrow) = if sqlite {
            ("strftime('%Y-%m-%d %H:%M:%f000', 'now')", "strftime('%Y-%m-%d %H:%M:%f000', 'now', '+1 day')")
        } else {
            ("NOW(6)", "NOW(6) + INTERVAL 1 DAY")
        };
        if sqlite && let Some(counted) = self.count(&["misdated"], None).await? {
            let text = counted.describe(
                "found {} with status NEW whose timestamps are not in the format YYYY-MM-DD HH:MM:SS",
            );
            let read = format!("COALESCE(strftime('%Y-%m-%d %H:%M:%f000', {due}, 'auto'), {now})");
            let other = format!("{due} NOT GLOB '[0-9][0-9][0-9][0-9]-[0-9][0-9]-[0-9][0-9] [0-9][0-9]:*'");
            let fix = format!(
                "{TIMESTAMP_FIX}, and: UPDATE {table} SET {due} = {read} WHERE {waiting} AND {other}"
            );
            self.add(counted, Finding::error("outbox-date-form", self.subject("available_at"), text, fix));
        }
        if let Some(counted) = self.count(&["ahead", "ordered"], None).await? {
            let (hours, minutes) = (counted.minutes / 60, counted.minutes % 60);
            let text = counted.describe(&format!(
                "found {{}} with status NEW created in the future, up to {hours} h {minutes} min from now: \
                 producers write timestamps in another time zone, so their events are published late"
            ));
            let fix = if sqlite {
                format!(
                    "{TIMESTAMP_FIX}, and: UPDATE {table} SET {created} = {now}, {due} = {now} WHERE {waiting} AND {created} > {now}"
                )
            } else {
                "set store.time_zone to the time zone in which producers write timestamps, such as \
                 \"+00:00\" for UTC"
                    .into()
            };
            self.add(counted, Finding::error("outbox-time-zone", self.subject("created_at"), text, fix));
        }
        if let Some(counted) = self.count(&["far"], None).await? {
            let text = counted.describe("found {} with status NEW due more than a day from now");
            let fix = format!(
                "if the delay is not intended: UPDATE {table} SET {due} = {now} WHERE {waiting} AND {due} > \
                 {tomorrow}"
            );
            self.add(counted, Finding::warning("outbox-due-far", self.subject("available_at"), text, fix));
        }
        if let Some(counted) = self.count(&["leased"], None).await? {
            let text = counted.describe(
                "found {} with status SENDING leased for more than a day: no relay retries an event \
                     until its lease expires",
            );
            let locked_until = self.quoted("locked_until");
            let sending = self.mapping.statuses().word("SENDING");
            let fix = format!(
                "unless another program is processing these rows: UPDATE {table} SET {locked_until} = NULL \
                 WHERE {status} = '{sending}'"
            );
            self.add(counted, Finding::warning("outbox-lease-far", self.subject("locked_until"), text, fix));
        }
        Ok(())
    }

    /// Counts the rows that the template flags `words` select; `None` if there are none.
    async fn count(&mut self, words: &[&str], status: Option<&str>) -> Result<Option<Counted>, UnitError> {
        let text = self.text(UNTAKEN_ROWS, words);
        let mut select = query(&text);
        if let Some(status) = status {
            select = select.bind(status);
        }
        let row = select.bind(UNTAKEN_MAX).fetch_one(self.session).await?;
        let counted = Counted {
            rows: count(row.get("found")?),
            example: row
                .get::<Option<Vec<u8>>>("example")?
                .map(|id| String::from_utf8_lossy(&id).into_owned()),
            minutes: if words.contains(&"ahead") {
                row.get::<Option<i64>>("minutes")?.unwrap_or(0)
            } else {
                0
            },
        };
        Ok((counted.rows > 0).then_some(counted))
    }

    fn text(&self, file: File, words: &[&str]) -> Text {
        let words = words.iter().map(|word| (*word, true));
        Text::with_words(self.session.dialect(), file, self.mapping.names(), self.shape, words)
    }

    fn add(&mut self, counted: Counted, finding: Finding) {
        let Counted { rows, example, .. } = counted;
        self.found.push(UntakenRows { rows, example, finding });
    }

    fn nullable(&self, column: &str) -> bool {
        self.shape.columns[column].nullable
    }

    fn subject(&self, column: &str) -> String {
        subject(self.mapping.table(), &self.shape.columns[column])
    }

    fn quoted(&self, column: &str) -> String {
        self.mapping.names()[column].quoted(self.session.dialect().quote)
    }
}
