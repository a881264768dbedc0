//! The setup `backlogs`: the memory of a relay that starts with a backlog of large events in every outbox.

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use consign_operations::output::Progress;
use sqlx::{AssertSqlSafe, Connection, PgConnection};
use tokio::time::sleep;

use super::deployment::{Deployment, Events, Layout};
use super::queue_file::STALLED;
use super::server::Server;
use super::{Arguments, EVENTS, GoalVerdict, Measurement};
use crate::relay_process::peak_mib;
use crate::rounded;
use crate::runner::Report;

const OUTBOXES: u32 = 50;
const PAYLOAD_BYTES: u32 = 12_000;
const GOAL_MIB: f64 = 200.0;
const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub(super) async fn measure(server: &Server, arguments: &Arguments) -> anyhow::Result<Measurement> {
    let outboxes = arguments.outboxes.unwrap_or(OUTBOXES);
    let events = outboxes * arguments.events;
    let deployment = Deployment::create(server, Layout::SchemaPerOutbox, outboxes).await?;
    let mut connection = server.connect(1).await?;

    let mut progress = Progress::start();
    for outbox in 1..=outboxes {
        progress.update(|| format!("inserting backlog {outbox} of {outboxes}"));
        let backlog = Events { count: arguments.events, payload_bytes: PAYLOAD_BYTES, due: "now()" };
        deployment.insert(&mut connection, outbox, backlog).await?;
    }
    drop(progress);

    let mut queue = deployment.queue().await?;
    let began = Instant::now();
    let mut relay = deployment.start_relay("")?;
    queue.wait_for(events, &mut relay).await?;
    let seconds = began.elapsed().as_secs_f64();

    let published = queue.events().await?;
    if published == events {
        until_all_sent(&deployment, &mut connection, outboxes).await?;
    }
    connection.close().await?;
    let peak = peak_mib(relay.process.id()?).context("cannot read the relay's memory from /proc")?;
    relay.stop().await?;

    let duplicates = queue.messages().await? - queue.events().await?;
    let figures = Report::default()
        .figure("outboxes", outboxes)
        .detail("payload_bytes", PAYLOAD_BYTES)
        .figure("events", events)
        .figure("published", published)
        .figure("duplicates", duplicates)
        .figure("drain_seconds", rounded(seconds))
        .figure("relay_peak_rss_mib", rounded(peak));
    let verdict = if published < events {
        GoalVerdict::unpublished(published, events)
    } else {
        GoalVerdict::of(
            outboxes == OUTBOXES && arguments.events == EVENTS,
            peak <= GOAL_MIB && duplicates == 0,
        )
    };
    Ok(Measurement { figures, goal: "at most 200 MiB, and no duplicate", verdict })
}

/// Waits until every row is SENT. Until then, an event that is already in the queue can still become a duplicate.
async fn until_all_sent(
    deployment: &Deployment<'_>,
    connection: &mut PgConnection,
    outboxes: u32,
) -> anyhow::Result<()> {
    let began = Instant::now();
    for outbox in 1..=outboxes {
        let table = deployment.table(&outbox.to_string());
        let query = format!("SELECT EXISTS (SELECT 1 FROM {table} WHERE status <> 'SENT')");
        while sqlx::query_scalar(AssertSqlSafe(query.clone())).fetch_one(&mut *connection).await? {
            ensure!(began.elapsed() < STALLED, "published events in {table} are not SENT after a minute");
            sleep(POLL_INTERVAL).await;
        }
    }
    Ok(())
}
