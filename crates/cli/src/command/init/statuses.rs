//! Maps the values of an existing status column. A wrong mapping would resend or skip events, so only a standard
//! name, or a default such as `pending`, is mapped without asking.
//!
//! `consign init` does this for a table that has or gets consign's own columns. The relay needs exactly one value
//! for each of its five statuses. A value other than the standard word becomes a line such as
//! `statuses.NEW = "pending"`.

use std::collections::BTreeMap;

use anyhow::ensure;
use consign_core::ports::StoreError;
use consign_store::Database;
use consign_store::introspection::{Column, ColumnKind};
use consign_store::mapping::{OutboxMapping, STATUSES, Statuses};

use super::arguments::Arguments;
use super::draft::{Draft, Usage, usage};

/// The column defaults that certainly mean NEW.
const NEW_DEFAULTS: [&str; 7] =
    ["pending", "waiting", "ready", "created", "unsent", "unpublished", "unprocessed"];

const MEANINGS: &str = "NEW, SENDING, SENT, DEAD, DISCARDED or ignore";

/// The answers so far.
#[derive(Default)]
struct StatusAnswers {
    /// The table's value for each standard status.
    mapped: BTreeMap<&'static str, String>,
    /// The values of rows that the relay never publishes.
    ignored: Vec<String>,
}

impl StatusAnswers {
    fn add(&mut self, meaning: &str, value: &str) -> anyhow::Result<()> {
        if meaning.eq_ignore_ascii_case("ignore") {
            self.ignored.push(value.into());
            return Ok(());
        }
        let status =
            standard(meaning).ok_or_else(|| usage(format!("{meaning:?} is not one of {MEANINGS}")))?;
        let other = self.mapped.entry(status).or_insert_with(|| value.into()).as_str();
        ensure!(
            other == value,
            Usage(format!("{status} cannot be both {other:?} and {value:?}: ignore one of them"))
        );
        Ok(())
    }

    fn has(&self, value: &str) -> bool {
        self.mapped.values().chain(&self.ignored).any(|known| known == value)
    }
}

/// Returns the standard status that `word` spells in any case.
fn standard(word: &str) -> Option<&'static str> {
    STATUSES.into_iter().find(|status| status.eq_ignore_ascii_case(word))
}

/// Writes and returns `statuses`: the table's value for each of consign's statuses. `column` is the status column, if
/// the table has one. `is_consign_table` means that the table was made for consign.
pub async fn map(
    draft: &mut Draft,
    arguments: &Arguments,
    database: &Database,
    mapping: &OutboxMapping,
    column: Option<&Column>,
    is_consign_table: bool,
) -> anyhow::Result<Statuses> {
    let subject = format!("{}.{}", mapping.table(), mapping.names()["status"]);
    let Some(column) = column else {
        ensure!(
            arguments.status.is_empty(),
            Usage("--status needs a status column: pass --column status=NAME".into())
        );
        draft.notes.push(format!(
            "`consign migrate` adds {subject}. Existing rows get no status and are not published: set it to 'NEW' in \
             the rows to publish, and to 'SENT' in the others."
        ));
        return Ok(Statuses::default());
    };

    let (mut values, was_read) = match database.status_values(mapping.clone()).await {
        // A large table without an index on its status takes too long to read.
        Err(StoreError::Contended(_) | StoreError::Unavailable(_)) => (Vec::new(), false),
        values => (values?, true),
    };
    values.extend(column.default.clone().filter(|default| !values.contains(default)));

    // Take the meanings from `--status`, then from the values that leave no doubt, and ask about the rest.
    let mut meanings = StatusAnswers::default();
    for (meaning, value) in &arguments.status {
        meanings.add(meaning, value)?;
    }
    for value in &values {
        let is_default_for_new =
            column.default.as_ref() == Some(value) && NEW_DEFAULTS.contains(&value.to_lowercase().as_str());
        let known = standard(value).or(is_default_for_new.then_some("NEW"));
        if let Some(status) =
            known.filter(|status| !meanings.has(value) && !meanings.mapped.contains_key(status))
        {
            meanings.add(status, value)?;
        }
    }

    values.retain(|value| !meanings.has(value));
    for value in &values {
        let question = format!("What does {value:?} in {subject} mean: {MEANINGS}?");
        let flag = format!(
            "--status MEANING=VALUE for each of {values:?}; rows with an ignored value are never published"
        );
        draft.insist(&question, &flag, |meaning| meanings.add(meaning, value))?;
    }

    // Ask for the values of NEW and SENT if they are still unknown, and the standard words may be wrong for them.
    let is_number = column.kind == ColumnKind::Integer;
    for (status, what, needed) in
        [("NEW", "new", !is_consign_table || is_number), ("SENT", "published", is_number || !was_read)]
    {
        if needed && !meanings.mapped.contains_key(status) {
            let question = format!("Which value of {subject} marks a {what} event?");
            meanings.add(status, &draft.ask(None, &question, &format!("--status {status}=VALUE"), None)?)?;
        }
    }

    if is_number {
        // Give each remaining status a number above 100, because the application may use small numbers that no row
        // has now. These still fit a TINYINT.
        let free: Vec<String> =
            (101..).map(|number: u32| number.to_string()).filter(|it| !meanings.has(it)).take(5).collect();
        for (status, number) in STATUSES.into_iter().zip(free) {
            meanings.mapped.entry(status).or_insert(number);
        }
    }

    let statuses = Statuses::new(meanings.mapped.iter().map(|(status, value)| (*status, value.as_str())))
        .map_err(usage)?;
    for value in &meanings.ignored {
        ensure!(
            statuses.status(value).is_none(),
            Usage(format!(
                "{value:?} is the value of a status: map that status to another value, or do not ignore it"
            ))
        );
        draft.comment(&format!("The relay ignores rows with the status {value:?}."));
    }

    for (status, value) in
        STATUSES.into_iter().zip(statuses.words()).filter(|(status, value)| status != value)
    {
        draft.set(&format!("statuses.{status}"), value);
    }
    Ok(statuses)
}
