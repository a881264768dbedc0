//! Rows that no relay takes as they are. Whatever is in an outbox is sent, counted or named here, at a cost that does not grow
//! with the table.

use consign_core::finding::Finding;

use crate::dialect::Dialect;
use crate::findings::{repeated, subject, words};
use crate::ids::IdKind;
use crate::introspection::TableShape;
use crate::mapping::OutboxMapping;
use crate::session::{Session, query};
use crate::settling::count;
use crate::sql::{File, UNTAKEN_ROWS, UNTAKEN_WORD};
use crate::status::{UNTAKEN_MAX, UntakenRows};
use crate::text::Text;
use crate::unit::UnitError;

/// More words than this are not looked for.
const WORDS_MAX: usize = 32;

/// How SQLite's dates must look.
const DATES: &str = "let producers write UTC, as strftime('%Y-%m-%d %H:%M:%f000', 'now') does";

/// The codes of what is found here.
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

/// Looks for rows that no relay takes, or not for long.
pub(crate) async fn look(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
    shape: &TableShape,
) -> Result<Vec<UntakenRows>, UnitError> {
    let mut looking = Looking { session, mapping, shape, found: Vec::new() };
    for word in looking.unknown_words().await? {
        looking.unknown(&word).await?;
    }
    looking.incomplete().await?;
    looking.late().await?;
    let Looking { session, mut found, .. } = looking;
    found.extend(repeated::waiting(session, mapping, shape).await?);
    Ok(found)
}

struct Looking<'l, 's> {
    session: &'l mut Session<'s>,
    mapping: &'l OutboxMapping,
    shape: &'l TableShape,
    found: Vec<UntakenRows>,
}

/// Rows as one statement counts them.
struct Counted {
    rows: u64,
    example: Option<String>,
    /// How many minutes in the future they were created, where that was asked.
    minutes: i64,
}

impl Counted {
    /// The sentence about them, with their number for `{}` and one of them at its end.
    fn tell(&self, sentence: &str) -> String {
        let number = match self.rows {
            1 => "1 row".to_owned(),
            rows if rows >= UNTAKEN_MAX.into() => format!("{rows} rows or more"),
            rows => format!("{rows} rows"),
        };
        let example = self.example.as_ref().map(|id| format!(", such as {id:?}")).unwrap_or_default();
        sentence.replacen("{}", &number, 1) + &example
    }
}

impl Looking<'_, '_> {
    /// Words that stand for no status. No server reads an ENUM by ranges; it has the words that it was declared with, and the
    /// empty one for what was refused without strict mode.
    async fn unknown_words(&mut self) -> Result<Vec<String>, UnitError> {
        let statuses = self.mapping.statuses();
        if let Some(mut words) = self.shape.column("status").and_then(words::declared) {
            words.push(String::new());
            words.retain(|word| statuses.status(word).is_none());
            return Ok(words);
        }
        let (mut unknown, mut last) = (Vec::new(), None::<String>);
        for _ in 0..WORDS_MAX {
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
        let sentence = format!("no relay takes {{}} with the status {word:?}, which consign does not know");
        // A spelling of a known word, or what every new row gets, is nobody's way to put rows aside.
        let meant = self.mapping.statuses().status(word.trim()).is_some();
        let graded =
            if meant || column.default.as_deref() == Some(word) { Finding::error } else { Finding::warning };
        let finding = graded(
            "outbox-status-unknown",
            format!("{} {word:?}", subject(self.mapping.table(), column)),
            counted.tell(&sentence),
            format!(
                "if they wait to be sent, write statuses = {{ NEW = {word:?} }} for this outbox in the config; otherwise \
                 name the status that the word stands for: SENDING, SENT, DEAD or DISCARDED"
            ),
        );
        self.add(counted, finding);
        Ok(())
    }

    /// Rows that lack what a claim needs.
    async fn incomplete(&mut self) -> Result<(), UnitError> {
        let new = self.mapping.statuses().word("NEW");
        let [status, available_at, event_id] =
            ["status", "available_at", "event_id"].map(|column| self.quoted(column));
        let table = self.mapping.table().quoted(self.session.dialect().quote());
        let sqlite = self.session.dialect() == Dialect::Sqlite;
        // What a producer leaves out gets a default, so that the next row is taken.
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
            let text = counted.tell("no relay takes {} without a status");
            let default = default(&status, &format!("'{new}'"));
            let fix = format!(
                "if they wait to be sent: UPDATE {table} SET {status} = '{new}' WHERE {status} IS NULL{default}"
            );
            self.add(counted, Finding::error("outbox-status-null", self.subject("status"), text, fix));
        }
        if self.nullable("available_at")
            && let Some(counted) = self.count(&["dateless"], None).await?
        {
            let text = counted.tell("no relay takes {} that wait without a date from which on they are due");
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
                    format!("write each id as {meaning}")
                };
                (
                    counted.tell(&format!("no relay takes {{}} that wait with an id that is not {meaning}")),
                    fix,
                )
            } else {
                let fix = format!("UPDATE {table} SET {event_id} = UUID() WHERE {event_id} IS NULL");
                (counted.tell("no relay takes {} that wait without an id"), fix)
            };
            self.add(counted, Finding::error("outbox-key-type", self.subject("event_id"), text, fix));
        }
        Ok(())
    }

    /// Rows that are due, or free, much later than they should be.
    async fn late(&mut self) -> Result<(), UnitError> {
        let sqlite = self.session.dialect() == Dialect::Sqlite;
        let [status, due, created] =
            ["status", "available_at", "created_at"].map(|column| self.quoted(column));
        let table = self.mapping.table().quoted(self.session.dialect().quote());
        let waiting = format!("{status} = '{}'", self.mapping.statuses().word("NEW"));
        let (now, tomorrow) = if sqlite {
            ("strftime('%Y-%m-%d %H:%M:%f000', 'now')", "strftime('%Y-%m-%d %H:%M:%f000', 'now', '+1 day')")
        } else {
            ("NOW(6)", "NOW(6) + INTERVAL 1 DAY")
        };
        if sqlite && let Some(counted) = self.count(&["misdated"], None).await? {
            let text = counted.tell("the dates of {} that wait are not of the form YYYY-MM-DD HH:MM:SS");
            let read = format!("COALESCE(strftime('%Y-%m-%d %H:%M:%f000', {due}, 'auto'), {now})");
            let other = format!("{due} NOT GLOB '[0-9][0-9][0-9][0-9]-[0-9][0-9]-[0-9][0-9] [0-9][0-9]:*'");
            let fix = format!("{DATES}, and: UPDATE {table} SET {due} = {read} WHERE {waiting} AND {other}");
            self.add(counted, Finding::error("outbox-date-form", self.subject("available_at"), text, fix));
        }
        if let Some(counted) = self.count(&["ahead", "ordered"], None).await? {
            let (hours, minutes) = (counted.minutes / 60, counted.minutes % 60);
            let text = counted.tell(&format!(
                "{{}} that wait were created in the future, up to {hours} h {minutes} min from now: producers write dates in \
                 another time zone, and their events go out late"
            ));
            let fix = if sqlite {
                format!(
                    "{DATES}, and: UPDATE {table} SET {created} = {now}, {due} = {now} WHERE {waiting} AND {created} > {now}"
                )
            } else {
                "set store.time_zone to the zone in which producers write their dates: for UTC \"+00:00\""
                    .into()
            };
            self.add(counted, Finding::error("outbox-time-zone", self.subject("created_at"), text, fix));
        }
        if let Some(counted) = self.count(&["far"], None).await? {
            let text = counted.tell("{} that wait are due more than a day from now");
            let fix = format!(
                "if they were not meant to wait: UPDATE {table} SET {due} = {now} WHERE {waiting} AND {due} > {tomorrow}"
            );
            self.add(counted, Finding::warning("outbox-due-far", self.subject("available_at"), text, fix));
        }
        if let Some(counted) = self.count(&["leased"], None).await? {
            let text =
                counted.tell("{} on their way are leased for more than a day, and nobody takes them before");
            let locked_until = self.quoted("locked_until");
            let sending = self.mapping.statuses().word("SENDING");
            let fix = format!(
                "unless another program is at work on them: UPDATE {table} SET {locked_until} = NULL WHERE {status} = '{sending}'"
            );
            self.add(counted, Finding::warning("outbox-lease-far", self.subject("locked_until"), text, fix));
        }
        Ok(())
    }

    /// The rows that these words of the file choose; `None` without any.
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
        self.mapping.names()[column].quoted(self.session.dialect().quote())
    }
}
