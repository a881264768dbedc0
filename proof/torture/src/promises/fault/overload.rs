//! The rows in which no server fails, but handlers or the database are slow or busy.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use consign_testkit::proxy::{Direction, Flow};
use consign_testkit::waiting::poll;
use sqlx::{Connection, PgConnection};
use tokio::time::{Instant, sleep, timeout};

use super::{Outage, among, event_ids, record_waiting, wait_for_progress};
use crate::load::scattered_id;
use crate::promises::deployment::{Deployment, POLL_INTERVAL};
use crate::promises::endpoint::{Behaviour, Call, JOB_PREFIX, POOL_SIZE, count_unapplied};

/// Three timeouts of a push, each of which could free the slots for further jobs.
const LONG_HANDLERS: Duration = Duration::from_secs(45);
/// How long the application's own query may wait for a connection. It allows for a machine that stalls a process.
const QUERY_WAIT_MAX: Duration = Duration::from_secs(12);
const DISTANT_PERIOD: Duration = Duration::from_mins(1);
/// The jobs that must be SENT in that period. Two relays have the slots for about 200.
const DISTANT_JOBS_MIN: u64 = 100;
/// A relay postpones a slow backlog by up to five minutes, and does not always recall all of it earlier.
const POSTPONEMENT_MAX: Duration = Duration::from_secs(330);
/// Longer than the three minutes after which consign replaces a connection.
const FULL_PERIOD: Duration = Duration::from_secs(200);
/// PostgreSQL's `too_many_connections`.
const SERVER_IS_FULL: &str = "53300";

/// Runs thirty jobs of a minute, while the application queries its database through the handlers' pool.
pub async fn outlast_timeout(deployment: &mut Deployment) -> Result<()> {
    deployment.endpoint.set(Behaviour::SlowJobsInPool(Duration::from_mins(1)));
    write_jobs(deployment, 30, 1).await?;

    let began = Instant::now();
    let first = deployment.load.next_number();
    let mut early = first..first;
    while began.elapsed() < LONG_HANDLERS {
        let connection = timeout(QUERY_WAIT_MAX, deployment.endpoint.take_connection()).await;
        let _connection = connection.with_context(|| {
            format!(
                "the application's own query got none of its {POOL_SIZE} connections in {QUERY_WAIT_MAX:?}"
            )
        })?;
        deployment.database.number("SELECT COUNT(*) FROM purchase_order").await?;
        if began.elapsed() < LONG_HANDLERS / 2 {
            early.end = deployment.load.next_number();
        }
        sleep(POLL_INTERVAL).await;
    }
    let outage = Outage::ending_now(LONG_HANDLERS, first..deployment.load.next_number(), early);
    let calls = deployment.endpoint.calls();
    let pushed_jobs = calls.iter().filter(|call| call.is_job()).count();
    let sent_jobs = count_sent_jobs(deployment).await?;
    finish_jobs(deployment).await?;

    ensure!(pushed_jobs > 0 && sent_jobs == 0, "the fault had no effect: no job outlasted the timeout");
    ensure!(pushed_jobs < POOL_SIZE - 1, "{pushed_jobs} jobs ran at once, although `concurrency` is 8");
    outage.record_healthy_waits(deployment, "", "TRUE").await?;
    let held = count_unapplied(&calls, &event_ids(deployment, "", &among(&outage.early)).await?);
    ensure!(held == 0, "events of the quick types did not keep moving: {held} waited for the jobs");
    Ok(())
}

/// Drains a part of a backlog that the relays have to postpone, while each of their statements is slow.
pub async fn postpone_from_afar(deployment: &mut Deployment) -> Result<()> {
    for links in &deployment.links {
        for direction in [Direction::ToServer, Direction::ToClient] {
            links.store.set(direction, Flow::Delay(Duration::from_millis(20)));
        }
    }
    deployment.endpoint.set(Behaviour::SlowJobs(Duration::from_secs(4)));
    write_jobs(deployment, 1000, 6).await?;

    sleep(DISTANT_PERIOD).await;
    let sent = count_sent_jobs(deployment).await?;
    let mut seen = BTreeSet::new();
    let jobs = deployment.endpoint.calls().into_iter().filter(Call::is_job);
    let repeated = jobs.filter(|call| !seen.insert(call.event_id.clone())).count();
    super::heal(deployment);
    finish_jobs(deployment).await?;

    ensure!(
        sent >= DISTANT_JOBS_MIN,
        "the backlog did not keep moving: {sent} jobs were sent in {DISTANT_PERIOD:?}, instead of {DISTANT_JOBS_MIN}"
    );
    ensure!(repeated == 0, "{repeated} answered jobs were pushed again, because their results came too late");
    Ok(())
}

/// Logs in with consign's role whenever the server admits that, and keeps each connection.
pub async fn fill_server(deployment: &mut Deployment) -> Result<()> {
    let url = deployment.process_url.clone();
    let first = deployment.load.next_number();
    let mut refusals = 0;
    let filling = async {
        let mut connections = Vec::new();
        loop {
            match PgConnection::connect(&url).await {
                Ok(connection) => connections.push(connection),
                Err(sqlx::Error::Database(error)) if error.code().as_deref() == Some(SERVER_IS_FULL) => {
                    refusals += 1;
                    sleep(Duration::from_millis(100)).await;
                }
                Err(error) => return Err(error).context("the application cannot log in"),
            }
        }
    };
    let waiting = async {
        sleep(FULL_PERIOD).await;
        wait_for_progress(deployment, "while the server was full").await
    };
    let moved = tokio::select! {
        failed = filling => failed,
        moved = waiting => moved,
    };

    record_waiting(deployment, "", &among(&(first..deployment.load.next_number()))).await?;
    ensure!(refusals > 0, "the fault had no effect: the server refused no login");
    moved
}

/// Commits jobs of several types at once, each with its own aggregate.
async fn write_jobs(deployment: &mut Deployment, count: u64, types: u64) -> Result<()> {
    let id = |number| format!("{JOB_PREFIX}{}", scattered_id(number));
    let row = |number| {
        let id = id(number);
        format!(r#"('{id}', '{id}', '{JOB_PREFIX}{}', '{{"number": {number}}}')"#, number % types)
    };
    let rows: Vec<_> = (1..=count).map(row).collect();
    let table = deployment.row.table.name();
    let insert = format!(
        "INSERT INTO {table} (event_id, aggregate_id, event_type, payload) VALUES {}",
        rows.join(", ")
    );

    deployment.waiting_events.extend((1..=count).map(id));
    Ok(deployment.database.run(&insert).await?)
}

fn jobs(deployment: &Deployment) -> String {
    format!("{} WHERE event_id LIKE '{JOB_PREFIX}%'", deployment.row.table.name())
}

async fn count_sent_jobs(deployment: &Deployment) -> Result<u64> {
    deployment
        .database
        .number(&format!("SELECT COUNT(*) FROM {} AND sent_at IS NOT NULL", jobs(deployment)))
        .await
}

/// Makes the jobs quick, and waits until all of them are applied.
async fn finish_jobs(deployment: &Deployment) -> Result<()> {
    deployment.endpoint.set(Behaviour::Working);
    let ids = deployment.database.column(&format!("SELECT event_id FROM {}", jobs(deployment))).await?;
    let unapplied = || count_unapplied(&deployment.endpoint.calls(), &ids);

    let applied = poll(POSTPONEMENT_MAX, POLL_INTERVAL, async || (unapplied() == 0).then_some(())).await;
    applied.with_context(|| {
        format!("{} jobs still waited {POSTPONEMENT_MAX:?} after they became quick", unapplied())
    })
}
