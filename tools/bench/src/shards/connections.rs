//! The setups `databases` and `many-databases`: the connections of one relay to many databases on one server.

use std::convert::Infallible;
use std::time::{Duration, Instant};

use consign_operations::output::Progress;
use sqlx::Connection;
use tokio::time::{interval, sleep, timeout};

use super::deployment::{Deployment, Events, Layout, Relay};
use super::server::Server;
use super::{Arguments, EVENTS, GoalVerdict, Measurement};
use crate::runner::Report;

const FEW: u32 = 10;
const MANY: u32 = 50;
const GOAL_CONNECTIONS: i64 = 30;
/// PostgreSQL's default, which the goal of `many-databases` is for.
const GOAL_MAX_CONNECTIONS: i64 = 100;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(50);
const LOGIN_INTERVAL: Duration = Duration::from_millis(250);
const LOGIN_TIMEOUT: Duration = Duration::from_secs(15);

/// What the server showed during one phase.
#[derive(Default)]
struct Observed {
    peak_connections: i64,
    logins: u32,
    refused_logins: u32,
    /// Whether only reserved connections were left at some time. The login of a superuser would not show that.
    was_full: bool,
}

struct Outcome {
    figures: Report,
    peak_connections: i64,
    could_log_in: bool,
    max_connections: i64,
    failure: Option<GoalVerdict>,
}

pub(super) async fn few_databases(server: &Server, arguments: &Arguments) -> anyhow::Result<Measurement> {
    let databases = arguments.outboxes.unwrap_or(FEW);
    let Outcome { figures, peak_connections, failure, .. } = measure(server, databases, arguments).await?;
    let is_standard = databases == FEW && arguments.events >= EVENTS;
    let verdict =
        failure.unwrap_or_else(|| GoalVerdict::of(is_standard, peak_connections <= GOAL_CONNECTIONS));
    Ok(Measurement { figures, goal: "at most 30 connections", verdict })
}

pub(super) async fn many_databases(server: &Server, arguments: &Arguments) -> anyhow::Result<Measurement> {
    let databases = arguments.outboxes.unwrap_or(MANY);
    let Outcome { figures, could_log_in, max_connections, failure, .. } =
        measure(server, databases, arguments).await?;
    let verdict = match failure {
        Some(failure) => failure,
        None if max_connections != GOAL_MAX_CONNECTIONS => GoalVerdict::Measured(format!(
            "the goal is for max_connections = {GOAL_MAX_CONNECTIONS}, and this server has {max_connections}"
        )),
        None => GoalVerdict::of(databases == MANY && arguments.events >= EVENTS, could_log_in),
    };
    Ok(Measurement { figures, goal: "all publish, and the application can log in", verdict })
}

async fn measure(server: &Server, databases: u32, arguments: &Arguments) -> anyhow::Result<Outcome> {
    let deployment = Deployment::create(server, Layout::DatabasePerOutbox, databases).await?;
    let mut queue = deployment.queue().await?;
    let events = databases * arguments.events;

    let mut relay = deployment.start_relay("")?;
    let idle = observe(server, stay_idle(&mut relay, arguments.seconds)).await?;
    let publishing = observe(server, async {
        insert_backlogs(server, &deployment, databases, arguments.events).await?;
        queue.wait_for(events, &mut relay).await
    })
    .await?;
    relay.stop().await?;

    let published = queue.events().await?;
    let max_connections = server.max_connections().await?;
    let refused_logins = idle.refused_logins + publishing.refused_logins;
    let could_log_in = refused_logins == 0 && !idle.was_full && !publishing.was_full;
    let figures = Report::default()
        .figure("databases", databases)
        .figure("max_connections", max_connections)
        .figure("idle_connections", idle.peak_connections)
        .figure("publishing_connections", publishing.peak_connections)
        .figure("events", events)
        .figure("published", published)
        .detail("logins", idle.logins + publishing.logins)
        .detail("refused_logins", refused_logins)
        .figure("application_could_log_in", could_log_in);

    Ok(Outcome {
        figures,
        peak_connections: idle.peak_connections.max(publishing.peak_connections),
        could_log_in,
        max_connections,
        failure: (published < events).then(|| GoalVerdict::unpublished(published, events)),
    })
}

/// Lasts from the relay's start until `seconds` after it is ready.
async fn stay_idle(relay: &mut Relay, seconds: u32) -> anyhow::Result<()> {
    relay.until_ready().await?;
    let mut progress = Progress::start();
    let mut ticks = interval(Duration::from_secs(1));
    ticks.tick().await;
    for second in 0..seconds {
        progress.update(|| format!("idle for {second} of {seconds} s"));
        ticks.tick().await;
    }
    relay.process.check()
}

/// The events are due at one moment in the near future, so that all databases need connections at once.
async fn insert_backlogs(
    server: &Server,
    deployment: &Deployment<'_>,
    databases: u32,
    count: u32,
) -> anyhow::Result<()> {
    let due_at = Instant::now() + Duration::from_millis(150) * databases;
    let mut progress = Progress::start();
    for number in 1..=databases {
        progress.update(|| format!("inserting the events of database {number} of {databases}"));
        let mut connection = server.connect(number).await?;
        let delay = due_at.saturating_duration_since(Instant::now());
        let due = format!("now() + INTERVAL '{} milliseconds'", delay.as_millis());
        deployment.insert(&mut connection, number, Events { count, payload_bytes: 200, due: &due }).await?;
        connection.close().await?;
    }
    Ok(())
}

/// Counts connections and tries to log in for as long as `phase` runs.
async fn observe(
    server: &Server,
    phase: impl Future<Output = anyhow::Result<()>>,
) -> anyhow::Result<Observed> {
    let mut observed = Observed::default();
    let Observed { peak_connections, logins, refused_logins, was_full } = &mut observed;
    let counting = async {
        loop {
            let connections = match server.connections().await {
                Ok(connections) => connections,
                Err(error) => break error,
            };
            *peak_connections = connections.of_relay.max(*peak_connections);
            *was_full |= connections.free <= 0;
            sleep(SAMPLE_INTERVAL).await;
        }
    };
    tokio::select! {
        ended = Box::pin(phase) => ended?,
        error = Box::pin(counting) => return Err(error),
        never = Box::pin(keep_logging_in(server, logins, refused_logins)) => match never {},
    }
    Ok(observed)
}

async fn keep_logging_in(server: &Server, logins: &mut u32, refused: &mut u32) -> Infallible {
    loop {
        let login = async { anyhow::Ok(server.connect(1).await?.close().await?) };
        *refused += u32::from(!matches!(timeout(LOGIN_TIMEOUT, login).await, Ok(Ok(()))));
        *logins += 1;
        sleep(LOGIN_INTERVAL).await;
    }
}
