//! The source table of `bench relay`, which has the events of the other modes and a nullable `sent_at`.

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use consign_store::mapping::Identifier;
use consign_store::{ColumnValue, PayloadColumn, Schema, SourceTable, WhenSent};

use super::measure::{DEADLINE, POLL_INTERVAL};
use super::scratch::{OUTBOX, SOURCE_TABLE, Scratch};
use crate::database::mapping;

pub fn section() -> String {
    format!(
        "[outbox.source]\ntable = \"{SOURCE_TABLE}\"\npending.sent_at = \"NULL\"\nsent.sent_at = \"NOW\"\n\
         columns = {{ aggregate_id = \"aggregate_id\", event_type = \"type\", created_at = \"created_at\" }}\n"
    )
}

/// Creates the table with the events of [`OUTBOX`], which is left empty to serve as the retry table.
pub async fn take_rows(scratch: &Scratch) -> anyhow::Result<()> {
    let database = &scratch.database;
    let [id, time] = database.either(
        ["VARCHAR(64) COLLATE utf8mb4_bin", "DATETIME(6)"],
        ["varchar(64) COLLATE \"C\"", "timestamptz"],
    );
    database.drop_tables(&[SOURCE_TABLE]).await?;
    let create = format!(
        "CREATE TABLE {SOURCE_TABLE} (id {id} PRIMARY KEY, aggregate_id VARCHAR(128), type VARCHAR(64) NOT NULL,
            payload JSON, created_at {time} NOT NULL, sent_at {time})"
    );
    database.sql(create).await?;

    let sent_at = Identifier::column("sent_at")?;
    let sent = WhenSent::Set(vec![(sent_at.clone(), ColumnValue::Now)]);
    let table = SourceTable::minimal(
        Identifier::table(SOURCE_TABLE)?,
        vec![(sent_at, vec![ColumnValue::Null])],
        sent,
    );
    let schema = Schema::new(database.store()).with_outbox(mapping(OUTBOX)?, PayloadColumn::Json);
    schema.with_source(&table).apply().await?;
    let index = database.store().survey_source(&table).await?.missing_index;
    database.sql(index.context("no index is suggested for the source table")?).await?;
    let fill = format!(
        "INSERT INTO {SOURCE_TABLE} SELECT event_id, aggregate_id, event_type, payload, created_at, NULL FROM {OUTBOX};
         TRUNCATE TABLE {OUTBOX}"
    );
    database.sql(fill).await?;
    Ok(())
}

/// Like [`draining`](super::measure::draining): returns the time from the start of the leader to the last marker, and the number
/// of polls.
pub async fn draining(scratch: &Scratch) -> anyhow::Result<(Duration, u32)> {
    let database = &scratch.database;
    let outbox = database.outbox(OUTBOX)?;
    let last = database
        .text(&format!("SELECT MAX(id) FROM {SOURCE_TABLE}"))
        .await?
        .context("the backlog is empty")?;

    let asked = Instant::now();
    let mut polls = 0;
    let mut pause = async || {
        ensure!(asked.elapsed() < DEADLINE, "the backlog was not drained within {DEADLINE:?}");
        polls += 1;
        tokio::time::sleep(POLL_INTERVAL).await;
        Ok(())
    };

    while outbox.owner().await?.is_none() {
        pause().await?;
    }
    let started = Instant::now();
    // The lookup of one row costs the database less while the relay is busy.
    for condition in [format!("AND id = '{last}'"), String::new()] {
        let pending = format!("SELECT type FROM {SOURCE_TABLE} WHERE sent_at IS NULL {condition} LIMIT 1");
        while database.text(&pending).await?.is_some() {
            pause().await?;
        }
    }
    Ok((started.elapsed(), polls))
}
