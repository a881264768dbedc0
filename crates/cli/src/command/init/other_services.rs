//! The last step of `consign init`, which keeps the new config from taking the outbox of another service.
//!
//! A relay publishes every row of its table, so the events of two services that share one would all go to the
//! destination of either. Relays record where they send a table's events. For an existing table, the first case that
//! applies decides:
//!
//! 1. The replaced config has named the table: it is this service's own.
//! 2. There is no record: a note says so if a relay has used the table.
//! 3. The new config sends events only where the record says: this is probably the same `init` again.
//! 4. The user has named the table with `--table`: a note gives the recorded destinations.
//! 5. Otherwise the user must confirm, or gets the command for a separate table.

use std::collections::BTreeSet;

use anyhow::{Context, bail};
use consign_config::{Config, RouteTarget, parts};
use consign_core::ports::StoreError;
use consign_operations::relayed_tables::{RelayedTable, describe_targets, qualify_tables};
use consign_store::driver::failure::is_missing;
use consign_store::mapping::Identifier;
use consign_store::outbox::queries::relays::{RelayActivity, relay_activity};
use consign_store::{Database, Outbox};

use super::arguments::Arguments;
use super::draft::{Draft, Usage};
use super::own_table::OwnTable;
use super::replaced::ReplacedConfig;

const SEPARATE_TABLE: &str =
    "If that relay belongs to another service, run init again with --force --table NAME --new-table";

/// Checks the finished draft. `names` lists the database's tables.
pub async fn check(draft: &mut Draft, arguments: &Arguments, names: &[String]) -> anyhow::Result<()> {
    // This connection has the search path of the new config.
    let config = draft.config()?;
    let outbox = parts::outbox_to_look(&config, &config.outboxes[0]).await?;
    let result = compare(draft, arguments, names, &config, &outbox).await;
    outbox.database().close().await;

    match result.map_err(anyhow::Error::downcast::<StoreError>) {
        // An account that may not read consign's tables can still write a config.
        Err(Ok(StoreError::Schema(reason))) => {
            draft.notes.push(format!("init cannot tell whether another service uses this outbox: {reason}."));
            Ok(())
        }
        Err(Ok(error)) => Err(error).context("cannot check whether another service uses this outbox"),
        Err(Err(other)) => Err(other),
        Ok(()) => Ok(()),
    }
}

async fn compare(
    draft: &mut Draft,
    arguments: &Arguments,
    names: &[String],
    config: &Config,
    outbox: &Outbox,
) -> anyhow::Result<()> {
    let records = RelayedTable::read_all(outbox.database()).await?;
    let new = RelayedTable::of_config(config, outbox.database()).await?.remove(0);
    draft.notes.extend(shared_consumer_note(&new, &records));

    let table = config.outboxes[0].source.as_ref().map_or(outbox.mapping().table(), |it| &it.table);
    let is_own = ReplacedConfig::read(arguments.config.file()).names_table(table.as_str(), names);
    if draft.new_table.is_some() || is_own {
        return Ok(());
    }

    let of_table = records.iter().filter(|record| record.table == new.table);
    let recorded: BTreeSet<RouteTarget> = of_table.flat_map(|record| record.targets.clone()).collect();
    if recorded.is_empty() {
        if has_had_relay(outbox).await? {
            draft.notes.push(format!("a relay has already used {table}. {SEPARATE_TABLE}."));
        }
        return Ok(());
    }
    if new.targets.is_subset(&recorded) {
        draft.notes.push(format!(
            "a relay already sends the events of {table} to {}. {SEPARATE_TABLE}, and another --name.",
            describe_targets(&recorded)
        ));
        return Ok(());
    }

    let conflict = describe_conflict(table, &recorded, &new.targets);
    if arguments.table.is_some() {
        draft.notes.push(format!("{conflict} {SEPARATE_TABLE}."));
        return Ok(());
    }
    let question = format!("Warning: {conflict} Is {table} the outbox of this service (yes or no)?");
    if draft.can_ask() && draft.ask(None, &question, "", Some("no"))? == "yes" {
        return Ok(());
    }
    bail!(Usage(format!(
        "{conflict} Nothing was written, because two services that share an outbox get each other's events.\n\
         If the table belongs to this service, add --table {table}. {}",
        OwnTable::propose(arguments, draft, table, names, &records).advice(draft)?
    )))
}

/// Returns the table among `candidates` that relays have recorded first.
pub async fn first_relayed<'n>(
    database: &Database,
    candidates: &[&'n str],
) -> Result<Option<&'n str>, StoreError> {
    let valid = candidates.iter().filter_map(|name| Some((*name, Identifier::table(name).ok()?)));
    let (candidates, tables): (Vec<&str>, Vec<Identifier>) = valid.unzip();
    let tables = qualify_tables(database, &tables).await?;
    let records = RelayedTable::read_all(database).await?;
    let place = records.iter().find_map(|record| tables.iter().position(|it| it.as_str() == record.table));
    Ok(place.map(|place| candidates[place]))
}

async fn has_had_relay(outbox: &Outbox) -> Result<bool, StoreError> {
    match relay_activity(outbox).await {
        // A relay needs the columns, or the retry table, that a migration adds.
        Err(error) if is_missing(&error) => Ok(false),
        activity => Ok(activity? != RelayActivity::None),
    }
}

/// Warns if the handlers of two services would store their markers under one name.
fn shared_consumer_note(new: &RelayedTable, records: &[RelayedTable]) -> Option<String> {
    let mut others = records.iter().filter(|record| {
        record.shares_tables && record.table != new.table && record.targets.is_disjoint(&new.targets)
    });
    let name = others.find_map(|record| record.push_consumers.intersection(&new.push_consumers).next())?;
    Some(format!(
        "another service on this database has a consumer named {name:?}. With one name, both share their \
         deduplication records, and an event is skipped if the other service has used its id. Run init again with \
         --force --name NAME."
    ))
}

fn describe_conflict(
    table: &Identifier,
    recorded: &BTreeSet<RouteTarget>,
    new: &BTreeSet<RouteTarget>,
) -> String {
    let [before, mut after] = [recorded, new].map(describe_targets);
    // The description of an HTTP endpoint omits its path.
    if after == before {
        after = "another URL on that server".into();
    }
    format!("a relay sends the events of {table} to {before}, but this config would send them to {after}.")
}
