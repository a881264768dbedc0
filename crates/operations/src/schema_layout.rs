//! Detects a PostgreSQL database in which the config and the application may mean different tables by one name.
//!
//! That happens if consign's tables were first created in `public`, and the config later names a schema of their own.
//! Only the database of `[store]` is checked.

use std::time::Duration;

use consign_config::parts::Store;
use consign_config::{Config, OutboxConfig};
use consign_core::finding::Finding;
use consign_core::ports::StoreError;
use consign_store::driver::catalog::search_path::SchemaTables;
use consign_store::mapping::Identifier;
use consign_store::outbox::queries::relays::{RelayActivity, relay_activity};

use crate::problems::LATE;
use crate::relayed_tables::{home_outboxes, relay_table};

/// The separate schema that `consign init` proposes, and that the guides use.
pub const GUIDES_SCHEMA: &str = "consign";

/// Reports the tables that have the name of an outbox and late events, but no relay. It looks in the other schemas of
/// the search path, and in the schema of the guides, which a config without `schema` does not see.
pub async fn unread_outbox_findings(config: &Config, store: &Store) -> anyhow::Result<Vec<Finding>> {
    let outboxes: Vec<(&OutboxConfig, Identifier)> =
        home_outboxes(config).filter(|_| config.produces()).map(|it| (it, relay_table(it))).collect();
    let names = outboxes.iter().map(|(_, table)| table.local()).collect();
    let tables = SchemaTables::find(&store.home, names).await?;
    let own_tables: Vec<Identifier> = outboxes.iter().map(|(_, table)| tables.qualify(table)).collect();

    let mut findings = Vec::new();
    for other in tables.iter().filter(|it| it.is_on_path || it.name.schema() == Some(GUIDES_SCHEMA)) {
        // A table that the account may not read belongs to another service.
        if own_tables.contains(&other.name) || !other.is_readable {
            continue;
        }
        let Some(place) = own_tables.iter().position(|own| own.local() == other.name.local()) else {
            continue;
        };
        let as_outbox =
            OutboxConfig { table: other.name.to_string(), source: None, ..outboxes[place].0.clone() };

        match read_unattended_age(&store.outbox(&as_outbox)?).await {
            Ok(age) => findings.extend(age.map(|age| unread_finding(&other.name, &own_tables[place], age))),
            // The table has other columns, so it is no copy of this outbox.
            Err(StoreError::Schema(_)) => {}
            Err(error) => return Err(anyhow::Error::new(error).context(format!("table {}", other.name))),
        }
    }
    Ok(findings)
}

/// Returns the age of the oldest pending event, if it is late and no relay is running.
async fn read_unattended_age(table: &consign_store::Outbox) -> Result<Option<Duration>, StoreError> {
    let Some(age) = table.oldest_pending().await?.filter(|age| *age > LATE) else { return Ok(None) };
    Ok((relay_activity(table).await? != RelayActivity::Running).then_some(age))
}

fn unread_finding(unread: &Identifier, own: &Identifier, age: Duration) -> Finding {
    Finding::warning(
        "outbox-unread",
        unread.as_str(),
        format!(
            "this table has events that have waited for up to {} s, and no relay was found that reads it; this \
             config reads {own}",
            age.as_secs()
        ),
        format!(
            "make your application write to {own}, and publish the waiting events as docs/guides/migrations.md \
             shows under \"An unread outbox\"; if the table belongs to another service, start that service's relay"
        ),
    )
}

/// Returns a note if consign's tables exist, but not in the first schema that the config names.
pub async fn unmoved_tables_note(config: &Config, store: &Store) -> Result<Option<String>, StoreError> {
    let url = config.store.database.postgres_url();
    let path = url.and_then(|url| url.parameter("schema").or(url.parameter("currentSchema")));
    let first = path.and_then(|path| path.split(',').next()).map(str::trim);
    // The server replaces `$user` with the role's name.
    let Some(wanted) = first.filter(|schema| *schema != "$user") else { return Ok(None) };

    // Every migration creates this table.
    let copies = SchemaTables::find(&store.home, vec!["consign_process"]).await?;
    let actual = copies.iter().find(|copy| copy.is_visible).and_then(|copy| copy.name.schema());
    Ok(actual.filter(|actual| *actual != wanted).map(|actual| {
        format!(
            "the config names the schema {wanted} first, but consign's tables are in {actual}. A migration does not \
             move them, so consign keeps using them there. Name {actual} first, or move the tables as \
             docs/guides/migrations.md shows"
        )
    }))
}
