//! Alternates claims between a large table and a baseline, so that background load affects them equally.

use std::time::Duration;

use anyhow::ensure;
use consign_store::Outbox;

use crate::median;

use super::purge::Purge;
use super::scratch::{BACKLOG, EMPTY, LOCKED, SENT, Scratch};
use crate::database::{CLAIM_ROWS, Fill, timed_claim};
use crate::rounded;
use crate::runner::Report;

/// Claims per table. Every 32nd claim scans the index from its start, so use a multiple of 32.
const CLAIMS: u32 = 128;
/// Unmeasured claims that open connections and prepare statements.
const WARMING: u32 = 4;
/// Maximum number of rows to purge.
const PURGED: u32 = 1_000_000;
/// Number of times that the purge is paused to measure a baseline.
const RESTS: u32 = 8;
/// Interval between claims in the purge measurement.
const PAUSE: Duration = Duration::from_millis(100);
/// Claims during each pause of the purge.
const RESTING_CLAIMS: u32 = 40;
/// Maximum number of claims while the purge runs, since each claim uses up rows.
const PURGING_CLAIMS_MAX: u32 = 1_000;

pub async fn scale(scratch: &Scratch, sent: u32, backlog: u32, locked: u32) -> anyhow::Result<Report> {
    fill(scratch, sent, backlog, locked).await?;

    eprintln!("bench: claims with {locked} locked rows and as many delayed rows");
    let release = scratch.hold(LOCKED, "locked", locked).await?;
    let behind = in_turns(scratch, LOCKED).await?;
    release.await?;

    eprintln!("bench: claims with a backlog of {backlog} rows");
    let beside = in_turns(scratch, BACKLOG).await?;

    eprintln!("bench: claims with {sent} SENT rows");
    let among = in_turns(scratch, SENT).await?;
    let empty = [&behind.empty[..], &beside.empty, &among.empty].concat();

    eprintln!("bench: claims during a purge of {} SENT rows", sent.min(PURGED));
    let report = Report::default()
        .detail("sent", sent)
        .detail("backlog", backlog)
        .detail("locked", locked)
        .figure("claim_ms_empty", rounded(median(&empty) * 1000.0))
        .figure("claim_ratio_sent", rounded(median(&among.table) / median(&among.empty)))
        .figure("claim_ratio_backlog", rounded(median(&beside.table) / median(&beside.empty)))
        .figure("claim_ratio_locked", rounded(mean(&behind.table) / mean(&behind.empty)));
    Box::pin(purge(scratch, report)).await
}

async fn fill(scratch: &Scratch, sent: u32, backlog: u32, locked: u32) -> anyhow::Result<()> {
    const HOUR: i32 = 3_600;
    let taken = (CLAIMS + WARMING) * CLAIM_ROWS;
    let purging = (PURGING_CLAIMS_MAX + (RESTS + 1) * RESTING_CLAIMS) * CLAIM_ROWS;
    let old = sent.min(PURGED);
    let new = |table, rows| Fill { table, prefix: "event", status: "NEW", rows, due_seconds: -HOUR };
    let backlog_claimed = taken.min(backlog);

    // Insert the rows to claim last, so that they are cached in every table, as they are in production.
    let behind =
        Fill { due_seconds: -HOUR + 60, prefix: "waiting", ..new(BACKLOG, backlog - backlog_claimed) };
    for fill in [
        Fill { table: SENT, prefix: "a-old", status: "SENT", rows: old, due_seconds: -72 * HOUR },
        Fill { table: SENT, prefix: "b-sent", status: "SENT", rows: sent - old, due_seconds: -4 * HOUR },
        behind,
        Fill { table: LOCKED, prefix: "locked", status: "NEW", rows: locked, due_seconds: -2 * HOUR },
        Fill { table: LOCKED, prefix: "delayed", status: "NEW", rows: locked, due_seconds: 24 * HOUR },
        new(SENT, taken + purging),
        new(BACKLOG, backlog_claimed),
        new(LOCKED, taken),
        new(EMPTY, 3 * taken),
    ] {
        scratch.database.fill(fill).await?;
    }

    for table in [EMPTY, SENT, BACKLOG, LOCKED] {
        scratch.database.analyze(table).await?;
    }
    Ok(())
}

/// Duration of each claim in seconds.
struct Costs {
    table: Vec<f64>,
    empty: Vec<f64>,
}

async fn in_turns(scratch: &Scratch, table: &str) -> anyhow::Result<Costs> {
    let table = scratch.database.outbox(table)?;
    let empty = scratch.database.outbox(EMPTY)?;
    for _ in 0..WARMING {
        timed_claim(&table).await?;
        timed_claim(&empty).await?;
    }
    let mut costs = Costs { table: Vec::new(), empty: Vec::new() };
    for _ in 0..CLAIMS {
        costs.table.push(timed_claim(&table).await?);
        costs.empty.push(timed_claim(&empty).await?);
    }
    Ok(costs)
}

/// Compares claim time while a purge runs and while it is paused.
async fn purge(scratch: &Scratch, report: Report) -> anyhow::Result<Report> {
    let outbox = scratch.database.outbox(SENT)?;
    for _ in 0..WARMING {
        timed_claim(&outbox).await?;
    }
    let mut purge = Purge::new(scratch.database.outbox(SENT)?).await?;
    let mut resting = Vec::new();
    let mut purging = Vec::new();
    for round in 1..=RESTS {
        for _ in 0..RESTING_CLAIMS {
            resting.push(timed_claim(&outbox).await?);
            tokio::time::sleep(PAUSE).await;
        }
        let claims_max = (PURGING_CLAIMS_MAX / RESTS * round) as usize;
        let deleting = purge.go_on(u64::from(PURGED / RESTS));
        tokio::pin!(deleting);
        let more = loop {
            tokio::select! {
                more = &mut deleting => break more?,
                cost = paused(&outbox), if purging.len() < claims_max => purging.push(cost?),
            }
        };
        if !more {
            break;
        }
    }
    ensure!(!purging.is_empty(), "the purge finished before the first claim: raise --sent");

    let rows = f64::from(u32::try_from(purge.rows).unwrap_or(u32::MAX));
    Ok(report
        .figure("purge_slowdown", rounded(mean(&purging) / mean(&resting)))
        .figure("purged", purge.rows)
        .figure("purged_per_second", rounded(rows / purge.spent.as_secs_f64())))
}

async fn paused(outbox: &Outbox) -> anyhow::Result<f64> {
    tokio::time::sleep(PAUSE).await;
    timed_claim(outbox).await
}

fn mean(figures: &[f64]) -> f64 {
    let count = u32::try_from(figures.len()).unwrap_or(u32::MAX);
    figures.iter().sum::<f64>() / f64::from(count)
}
