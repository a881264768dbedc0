//! Finds outbox columns that relays expect to stay constant, but that the database changes on UPDATE.
//!
//! For example, a trigger that sets `created_at` would move a retried event behind later ones. Relays suppress
//! MySQL's `ON UPDATE` in their own statements (`outbox_macros.sql`), but cannot suppress triggers or generated
//! columns.

use consign_core::finding::Finding;
use consign_core::statement::scan::{Lexicon, SqlPiece, code_pieces};

use crate::driver::catalog;
use crate::driver::checks::subject;
use crate::driver::session::Session;
use crate::driver::unit::UnitError;
use crate::sql::INTROSPECT_UPDATE_TRIGGERS;
use crate::table::introspection::TableShape;
use crate::table::mapping::OutboxMapping;

const WRITTEN_BY_RELAYS: [&str; 8] = [
    "status",
    "attempts",
    "available_at",
    "lease_token",
    "locked_until",
    "last_outcome",
    "last_error",
    "sent_at",
];

/// A standard column that changes when its row is updated.
struct Changing<'s> {
    column: &'s str,
    /// Whether a relay's own UPDATE changes the column too.
    by_relays: bool,
    cause: String,
    fix: String,
}

/// Warns about each column that changes on UPDATE, with the consequence for its events.
pub(crate) async fn columns(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
    shape: &TableShape,
) -> Result<Vec<Finding>, UnitError> {
    let finding = |Changing { column, cause, fix, .. }| {
        let consequence = match column {
            "created_at" => {
                "the event's age and timestamp change, and so does its order in a table without sequence"
            }
            "available_at" => "delays and the backoff between attempts are lost",
            "locked_until" | "lease_token" => "a claim may end early, so that the event is published twice",
            "sequence" => "the event's order changes",
            "event_id" => "relays cannot find the row again",
            _ => "a retry may publish a different message from the one that the producer wrote",
        };
        let subject = subject(mapping.table(), &shape.columns[column]);
        Finding::warning("outbox-column-changes", subject, format!("{cause}: {consequence}"), fix)
    };
    Ok(find_changing_columns(session, mapping, shape).await?.into_iter().map(finding).collect())
}

/// Reports the ordering columns that a relay's own UPDATE changes.
pub(crate) async fn order(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
    shape: &TableShape,
) -> Result<Vec<Finding>, UnitError> {
    let order =
        ["aggregate_type", "aggregate_id", if shape.has("sequence") { "sequence" } else { "created_at" }];
    let mut changing = find_changing_columns(session, mapping, shape).await?;
    changing.retain(|found| found.by_relays && order.contains(&found.column));
    let finding = |Changing { column, cause, fix, .. }| {
        let text =
            format!("{cause}: an event that is retried can be published after later events of its aggregate");
        Finding::error("outbox-order-changes", subject(mapping.table(), &shape.columns[column]), text, fix)
    };
    Ok(changing.into_iter().map(finding).collect())
}

/// Finds the three causes of a change: an `ON UPDATE` clause, a generated column whose source changes, and a
/// trigger that assigns the column.
async fn find_changing_columns<'s>(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
    shape: &'s TableShape,
) -> Result<Vec<Changing<'s>>, UnitError> {
    let table = mapping.table();
    let automatic = catalog::automatic_columns(session, table).await?;
    let target = session.alter_target(table).await?;
    let lexicon = session.dialect().lexicon;
    // The name of each UPDATE trigger, and the columns that it assigns.
    let mut triggers: Vec<(String, Vec<String>)> = Vec::new();
    for row in catalog::introspect_table(session, INTROSPECT_UPDATE_TRIGGERS, table).await? {
        triggers.push((
            row.get("name")?,
            columns_assigned_by(&row.get::<String>("body")?, table.local(), lexicon),
        ));
    }
    // A generated column changes if its expression uses any of these columns.
    let written_by_relays = WRITTEN_BY_RELAYS.iter().filter_map(|column| shape.column(column));
    let mut changing_on_update: Vec<String> =
        written_by_relays.map(|column| column.name.to_ascii_lowercase()).collect();
    changing_on_update
        .extend(automatic.on_update.iter().chain(triggers.iter().flat_map(|(_, set)| set)).cloned());

    let mut found = Vec::new();
    // Applications may maintain these columns themselves, and relays do not need them to stay constant.
    let harmless = ["status", "attempts", "last_outcome", "last_error", "sent_at"];
    for (standard_name, column) in shape.columns.iter().filter(|(name, _)| !harmless.contains(&name.as_str()))
    {
        let name = column.name.to_ascii_lowercase();
        let mut add =
            |by_relays, cause, fix| found.push(Changing { column: standard_name, by_relays, cause, fix });
        if automatic.on_update.contains(&name) {
            let cause =
                "the column has ON UPDATE, so it changes whenever a program other than consign updates the \
                 row"
                .into();
            add(false, cause, session.without_on_update(&target, column));
        }
        let expression = automatic.generated.iter().find(|(generated, _)| *generated == name);
        let source = |(_, sql): &(String, String)| {
            let names = code_pieces(sql, lexicon).filter_map(SqlPiece::name);
            names.map(str::to_ascii_lowercase).find(|name| changing_on_update.contains(name))
        };
        if let Some(source) = expression.and_then(source) {
            let fix = format!(
                "map {standard_name} to a column that only the producer writes, in `columns` of this outbox"
            );
            add(
                true,
                format!("the column is generated from {source}, which changes when a relay updates the row"),
                fix,
            );
        }
        for (trigger, _) in triggers.iter().filter(|(_, set)| set.contains(&name)) {
            let fix = format!("remove the assignment to {} from the trigger {trigger}", column.name);
            add(
                true,
                format!("the column is set by the trigger {trigger} when a relay updates the row"),
                fix,
            );
        }
    }
    Ok(found)
}

/// Returns the columns that a trigger assigns in its own row, by `SET NEW.x =` or by updating `table`.
fn columns_assigned_by(body: &str, table: &str, lexicon: Lexicon) -> Vec<String> {
    let significant = |piece: SqlPiece<'_>| match piece.text() {
        sign @ (";" | "," | "=" | "(" | ")") => Some(sign.to_owned()),
        _ => piece.name().map(str::to_ascii_lowercase),
    };
    let tokens: Vec<String> = code_pieces(body, lexicon).filter_map(significant).collect();

    let mut columns = Vec::new();
    for statement in tokens.split(|token| token == ";") {
        let Some(set) = statement.iter().position(|token| token == "set") else { continue };
        let own_table = statement[..set].last().is_some_and(|name| name.eq_ignore_ascii_case(table));
        // Split the SET list at the commas outside parentheses.
        let mut depth = 0;
        let list = statement[set + 1..].split(|token| {
            depth += i32::from(token == "(") - i32::from(token == ")");
            token == "," && depth == 0
        });
        for assignment in list {
            match assignment.iter().map(String::as_str).collect::<Vec<_>>()[..] {
                // `NEW.x = OLD.x` protects the column instead of changing it.
                ["new", column, "=", "old", same] if column == same => {}
                ["new", column, "=", ..] => columns.push(column.to_owned()),
                [column, "=", ..] if own_table => columns.push(column.to_owned()),
                _ => {}
            }
        }
    }
    columns
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::driver::DIALECTS;

    #[test]
    fn only_assignments_to_the_triggers_own_row_count() {
        for (body, columns) in [
            ("SET NEW.created_at = NOW(6)", "created_at"),
            (
                "BEGIN IF NEW.status = 'SENT' THEN SET new.`A` := IF(x, NEW.c = 1, 2), NEW.b = 1; END IF; END",
                "a b",
            ),
            ("BEGIN UPDATE \"outbox\" SET created_at = 1, b = 2 WHERE id = NEW.id; END", "created_at b"),
            ("BEGIN UPDATE audit SET created_at = NEW.created_at; END", ""),
            ("BEGIN /* keep the row's time current */ SET NEW.created_at = NOW(6); END", "created_at"),
            ("BEGIN -- SET NEW.a = 1, as it's old\n SET NEW.b = 1; END", "b"),
            ("SET NEW.created_at = OLD.created_at", ""),
            ("INSERT INTO audit VALUES ('SET NEW.created_at = 1', NEW.created_at = 2)", ""),
        ] {
            for dialect in DIALECTS {
                let body = body.replace('`', &dialect.quote.to_string());
                assert_eq!(
                    columns_assigned_by(&body, "outbox", dialect.lexicon).join(" "),
                    columns,
                    "{body}"
                );
            }
        }
    }
}
