//! Finds out whether a relay, possibly of another service, reads an outbox table or has read it.
//!
//! A relay that waits for its broker holds no lease and no claim. Where a search path can hide one outbox behind
//! another, each relay process therefore *announces* its tables in an expiring row of `consign_process`. Leases and
//! claims show the relays that make no announcement, such as those of the Rust library.

use std::time::Duration;

use consign_core::ports::StoreError;

use crate::driver::catalog::search_path::{SchemaTables, readable_copies};
use crate::driver::database::Database;
use crate::driver::failure::is_missing;
use crate::driver::rendered::Sql;
use crate::driver::session::{Row, query};
use crate::operators::process::find_in_all_schemas;
use crate::outbox::Outbox;
use crate::sql::{OWNER_RIVALS, PARTITION_LEASES, SENT_OUTCOME};
use crate::table::introspection::TableShape;
use crate::table::mapping::{Identifier, Names};

/// Starts the subject of an announcement. The id of its process follows.
const SUBJECT: &str = "relay ";

/// What the database shows about the relays of an outbox.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RelayActivity {
    None,
    /// A relay has used the table, and nothing shows that one runs now.
    Past,
    Running,
}

/// Announces for `duration` that a process relays these tables, whose names must have their schemas. A duration of zero
/// ends the announcement. Does nothing if the database has no search path.
pub async fn announce_relay(
    database: &Database,
    process: &str,
    tables: &[Identifier],
    duration: Duration,
) -> Result<(), StoreError> {
    if !database.dialect().has_search_path {
        return Ok(());
    }
    let names: Vec<&str> = tables.iter().map(Identifier::as_str).collect();
    database.hold(&format!("{SUBJECT}{process}"), process, &names.join("\n"), duration).await.map(drop)
}

/// Fails with a schema error if the table does not have the columns of an outbox.
pub async fn relay_activity(outbox: &Outbox) -> Result<RelayActivity, StoreError> {
    let database = outbox.store();
    let prepared = outbox.prepared().await?;
    let on_outbox = |file| {
        let flags = prepared.table_flags();
        query(&Sql::with_flags(database.dialect(), file, &prepared.names, &prepared.shape, flags))
    };
    let table = outbox.mapping().table();
    let table = SchemaTables::find(database, vec![table.local()]).await?.qualify(table);

    let announcements = find_in_all_schemas(database, &format!("{SUBJECT}%")).await?;
    let is_announced = announcements.iter().any(|(tables, _)| tables.lines().any(|it| it == table.as_str()));
    let leases = read_leases(database, &table).await?;
    let claims = database.list(on_outbox(OWNER_RIVALS), |_| Ok(())).await?;
    if is_announced || leases.contains(&true) || !claims.is_empty() {
        return Ok(RelayActivity::Running);
    }

    // An application's own poller marks rows as sent too, but writes no outcome.
    let decode = |row: &Row| row.get::<Option<String>>("last_outcome");
    let has_sent = prepared.optional.last_outcome
        && database.list(on_outbox(SENT_OUTCOME), decode).await?.pop().flatten().is_some();
    Ok(if has_sent || !leases.is_empty() { RelayActivity::Past } else { RelayActivity::None })
}

/// Returns for each lease on the table whether it is live.
async fn read_leases(database: &Database, table: &Identifier) -> Result<Vec<bool>, StoreError> {
    const TABLE: &str = "consign_partition";
    let mut leases = Vec::new();
    for copy in readable_copies(database, TABLE).await? {
        // In the leases of another schema, the name without a schema means another table.
        let is_beside = copy.name.schema() == table.schema();
        let short_name = if is_beside { Identifier::joined(None, table.local()) } else { table.clone() };
        let names = Names::from([(TABLE, copy.name)]);
        let select = query(&Sql::new(database.dialect(), PARTITION_LEASES, &names, &TableShape::default()))
            .set("outbox", table.as_str())
            .set("spelled", short_name.as_str());

        match database.list(select, |row: &Row| row.get::<bool>("live")).await {
            Err(error) if is_missing(&error) => {}
            rows => leases.extend(rows?),
        }
    }
    Ok(leases)
}
