//! The last check of a source table in `consign init`: asks about the rows that contradict the inferred settings.
//!
//! A *contradiction* is a column whose values suggest a wrong setting. For example, an unused column with future
//! times may mean that rows must wait. The store finds them, as it does for `consign doctor`. The user either
//! *accepts* the column, or runs `init` again with the flags that [`correction`] suggests.

use anyhow::{Context, bail};
use consign_core::ports::StoreError;
use consign_core::printed::shell_word;
use consign_store::mapping::Identifier;
use consign_store::outbox::source::checks::contradictions::{
    Contradiction, ContradictionKind as Kind, find_contradictions,
};

use super::marker::SentMarker;
use crate::command::init::arguments::Arguments;
use crate::command::init::draft::{Draft, Usage};
use crate::command::init::existing::Existing;

/// Fails unless the user accepts every contradiction. Adds `accepted` to the source table's section, which must be the
/// draft's last, so that `doctor` does not ask again.
pub async fn confirm(
    draft: &mut Draft,
    arguments: &Arguments,
    table: &Existing<'_>,
    marker: &SentMarker<'_>,
) -> anyhow::Result<()> {
    // A column by which `--pending` selects rows is already explained.
    let mut accepted: Vec<String> = marker.filters.iter().map(|(name, _)| name.as_str().into()).collect();
    for name in &arguments.accept {
        accepted.push(table.column(name)?.name.clone());
    }

    let mut source = draft.config()?.outboxes.remove(0).source.expect("the section was just written");
    source.accepted = accepted.iter().filter_map(|name| Identifier::column(name).ok()).collect();
    let searches_all_rows = true;
    let found = match find_contradictions(table.database, &source, searches_all_rows).await {
        Err(StoreError::Contended(why)) => {
            draft.notes.push(format!(
                "the rows of {} were not compared with the config ({why}). Run `consign doctor` before the relay.",
                table.name
            ));
            Vec::new()
        }
        found => found.with_context(|| {
            format!("cannot read all columns of {} (--accept COLUMN leaves one out)", table.name)
        })?,
    };

    let is_given = |standard: &str| arguments.column.iter().any(|(name, _)| name == standard);
    let mut unanswered = Vec::new();
    for contradiction in found {
        let Contradiction { column, kind, text } = &contradiction;
        // Do not question a choice that the user has made with a flag.
        let is_answered = *kind == Kind::NoDocument && is_given("payload")
            || *kind == Kind::SecondStatus && is_given("status")
            || arguments.poller.exchange_column.as_ref() == Some(column);
        let problem = format!("{}.{column}: {text}.", table.name);
        let flags = format!(
            "{}, or --accept {} to go on regardless",
            correction(table, &contradiction),
            shell_word(column)
        );
        let question = format!("{problem} Go on regardless (yes), or show how to correct it (no)?");
        let can_ask = !arguments.yes && Draft::has_terminal();
        if is_answered || can_ask && draft.ask(None, &question, &flags, None)? == "yes" {
            accepted.push(contradiction.column);
        } else {
            unanswered.push(format!("{problem}\nPass {flags}."));
        }
    }
    if !unanswered.is_empty() {
        bail!(Usage(format!("an answer is needed, and nothing was written.\n{}", unanswered.join("\n"))));
    }

    accepted.sort();
    accepted.dedup();
    if !accepted.is_empty() {
        draft.comment("You have confirmed how these columns are used, so `consign doctor` does not report their values.");
        draft.set("accepted", accepted);
    }
    Ok(())
}

/// Returns the flags that would make the settings agree with the rows.
fn correction(table: &Existing<'_>, Contradiction { column, kind, .. }: &Contradiction) -> String {
    // The user pastes this into a shell, and the value comes from a row.
    let pair = |value: &str| shell_word(&format!("{column}={value}"));
    let column = shell_word(column);
    let schedule = format!("--column available_at={column} if rows must wait for that time");

    match kind {
        Kind::TimeZone if table.is_file => {
            format!("{schedule} (otherwise make producers write times in UTC)")
        }
        Kind::TimeZone => format!("--time-zone ZONE with the producers' zone, such as +08:00, or {schedule}"),
        Kind::FutureTime => schedule,
        Kind::UnusedDelay => "--column available_at=NAME for a generated column with the delivery time \
                              (docs/guides/replace-your-poller.md#delayed-messages)"
            .into(),
        Kind::ImpossibleCreationTime => {
            "--column created_at=NAME for another column, or --column created_at= for none".into()
        }
        Kind::ImpossibleSentTime { value } => format!("--pending {} if these rows are pending", pair(value)),
        Kind::HeldRows { usual } => {
            format!("--pending {} only if your poller never publishes those rows", pair(&usual.join(",")))
        }
        Kind::UnwrittenMarker { value } => {
            format!("the value that your poller writes, such as --sent {}", pair(value))
        }
        Kind::SecondStatus => format!("--column status={column} if it is the marker"),
        Kind::NoDocument => {
            "--column payload=NAME for another column, or --column payload= to publish the row as JSON".into()
        }
    }
}
