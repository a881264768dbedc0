//! The append-only table of `bench relay`, which has Debezium's columns and random keys.

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use consign_store::mapping::Identifier;
use consign_store::record::Audit;
use consign_store::{ExistingRows, Intake, PayloadColumn, Schema, SourceTable};

use super::measure::{DEADLINE, POLL_INTERVAL};
use super::scratch::{APPEND_ONLY, OUTBOX, Scratch};
use crate::database::mapping;

/// The deletes that a drain postponed.
#[derive(Clone, Copy, Debug, Default)]
pub struct Postponed {
    /// The sent rows that were still in the table when the last event was sent.
    pub rows: f64,
    /// The further time until the table was empty.
    pub seconds: f64,
}

fn source(scratch: &Scratch) -> anyhow::Result<Intake> {
    Ok(scratch.database.outbox(OUTBOX)?.intake(SourceTable::new(Identifier::table(APPEND_ONLY)?)))
}

/// Creates the table with the events of [`OUTBOX`], which is left empty to serve as the retry table.
pub async fn take_rows(scratch: &Scratch) -> anyhow::Result<()> {
    let database = &scratch.database;
    let [uuid, json, random] = database
        .either(["CHAR(36)", "JSON", "LEFT(SHA2(UUID(), 256), 36)"], ["uuid", "jsonb", "gen_random_uuid()"]);
    let schema = Schema::new(database.store()).with_outbox(mapping(OUTBOX)?, PayloadColumn::Json);
    schema.with_append_only().apply().await?;
    database.drop_tables(&[APPEND_ONLY]).await?;
    let create = format!(
        "CREATE TABLE {APPEND_ONLY} (id {uuid} PRIMARY KEY, aggregatetype VARCHAR(255) NOT NULL,
            aggregateid VARCHAR(255) NOT NULL, type VARCHAR(255) NOT NULL, payload {json});
         INSERT INTO {APPEND_ONLY}
         SELECT {random}, 'Order', aggregate_id, event_type, CAST(payload AS {json}) FROM {OUTBOX};
         TRUNCATE TABLE {OUTBOX}"
    );
    database.sql(create).await?;
    source(scratch)?.adopt(ExistingRows::Publish, &Audit { actor: "bench".into(), detail: None }).await?;
    Ok(())
}

/// Like [`draining`](super::measure::draining), and then waits until the table is empty.
pub async fn draining(scratch: &Scratch) -> anyhow::Result<((Duration, u32), Postponed)> {
    let database = &scratch.database;
    let source = source(scratch)?;
    let outbox = scratch.database.outbox(OUTBOX)?;
    let last = database.text(&format!("SELECT id FROM {APPEND_ONLY} ORDER BY id DESC LIMIT 1")).await?;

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
    while source.is_waiting(last.as_deref().context("the backlog is empty")?).await? {
        pause().await?;
    }

    let (sent, rows) = loop {
        let at = started.elapsed();
        let status = source.status(1).await?;
        if status.waiting == 0 && database.is_drained(OUTBOX).await? {
            break (at, f64::from(u32::try_from(status.receipted)?));
        }
        pause().await?;
    };

    while database.text(&format!("SELECT id FROM {APPEND_ONLY} LIMIT 1")).await?.is_some() {
        pause().await?;
    }
    let seconds = if rows > 0.0 { started.elapsed().saturating_sub(sent).as_secs_f64() } else { 0.0 };
    Ok(((sent, polls), Postponed { rows, seconds }))
}
