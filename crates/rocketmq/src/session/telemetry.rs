//! Keeps a gRPC client registered with one proxy. The session runs [`keep_registered`] for each proxy that it uses.
//!
//! Despite its name, RocketMQ's *telemetry stream* is a control channel in both directions. The client registers by
//! sending its *settings*: its type, and its topics or subscriptions. The proxy answers with its own settings, and
//! later forwards the broker's status checks for unresolved transactions. Heartbeats are separate calls.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout_at};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

use super::SharedSession;
use crate::error::CallError;
use crate::generated::messages::telemetry_command::Command;
use crate::generated::messages::{
    HeartbeatRequest, RecoverOrphanedTransactionCommand, RetryPolicy, Settings, TelemetryCommand,
};
use crate::group_settings::GroupSettings;
use crate::identity::ClientIdentity;
use crate::message::duration;
use crate::status::check;
use crate::transport::ProxyLink;

/// The heartbeat interval. Proxies drop a client after two minutes without a heartbeat.
const HEARTBEAT_EVERY: Duration = Duration::from_secs(10);
/// The interval for resending settings. A proxy that lost them may never report it
/// (apache/rocketmq-clients#1137).
const SETTINGS_EVERY: Duration = Duration::from_mins(5);
const BACKOFF: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_secs(5);
/// A stream that stays open this long resets the backoff.
const BACKOFF_RESET_AFTER: Duration = Duration::from_secs(10);

/// A transaction status check and the proxy that sent it.
pub(crate) struct Recovered {
    pub(crate) command: RecoverOrphanedTransactionCommand,
    pub(crate) link: Arc<ProxyLink>,
}

/// Keeps the client registered with one proxy until the future is dropped.
pub(super) async fn keep_registered(shared: Arc<SharedSession>, link: Arc<ProxyLink>) {
    // Notified each time the proxy accepts the settings, which triggers a heartbeat at once.
    let registered = Notify::new();
    tokio::join!(keep_stream(&shared, &link, &registered), send_heartbeats(&shared, &link, &registered));
}

/// Reopens the telemetry stream whenever it ends (apache/rocketmq-clients#903).
async fn keep_stream(shared: &SharedSession, link: &Arc<ProxyLink>, registered: &Notify) {
    let mut pause = BACKOFF;
    loop {
        let opened = Instant::now();
        let ended = run_stream(shared, link, registered).await;
        let reason = match ended {
            Ok(()) => format!("{}: the proxy ended the telemetry stream", link.address()),
            Err(error) => error.to_string(),
        };
        tracing::debug!(%reason, "telemetry stream ended");
        shared.proxies.mark_lost(link.address(), &reason);
        if opened.elapsed() >= BACKOFF_RESET_AFTER {
            pause = BACKOFF;
        }
        sleep(pause).await;
        pause = (pause * 2).min(BACKOFF_MAX);
    }
}

/// Opens the stream, sends the client's settings and waits for the proxy to accept them. Then handles the
/// proxy's commands, and resends the settings when needed. Returns `Ok` if the proxy ends the stream.
async fn run_stream(
    shared: &SharedSession,
    link: &Arc<ProxyLink>,
    registered: &Notify,
) -> Result<(), CallError> {
    let deadline = Instant::now() + shared.options.connection_timeout + shared.options.request_timeout;
    let (commands, outgoing) = mpsc::channel(4);
    // The server sends its response headers only after the first command.
    let first = commands.try_send(settings_command(shared));
    first.map_err(|_| CallError::not_sent("cannot queue the client's settings"))?;
    let mut incoming = link.telemetry(ReceiverStream::new(outgoing), deadline).await?;

    let answer = timeout_at(deadline, next(&mut incoming)).await;
    let answer = answer.unwrap_or_else(|_| {
        Err(CallError::unknown("timed out waiting for the proxy to accept the client's settings"))
    })?;
    let Some(answer) = answer else { return Ok(()) };
    handle_command(shared, link, answer)?;
    shared.proxies.mark_registered(link.address());
    registered.notify_one();

    let mut repeat = interval(SETTINGS_EVERY);
    repeat.set_missed_tick_behavior(MissedTickBehavior::Delay);
    repeat.reset();
    loop {
        tokio::select! {
            command = next(&mut incoming) => match command? {
                Some(command) => handle_command(shared, link, command)?,
                None => return Ok(()),
            },
            () = async { tokio::select! { () = link.settings_wanted() => {}, _ = repeat.tick() => {} } } => {
                // If the queue is full, it already holds unsent settings.
                drop(commands.try_send(settings_command(shared)));
            }
        }
    }
}

async fn next(incoming: &mut Streaming<TelemetryCommand>) -> Result<Option<TelemetryCommand>, CallError> {
    let next = incoming.message().await;
    next.map_err(|status| CallError::unknown(format!("{} {}", status.code(), status.message())))
}

/// Handles a command from the proxy. Never blocks, so that the stream and heartbeats keep running.
fn handle_command(
    shared: &SharedSession,
    link: &Arc<ProxyLink>,
    command: TelemetryCommand,
) -> Result<(), CallError> {
    if command.status.is_some() {
        check(command.status.as_ref())?;
    }
    match command.command {
        Some(Command::Settings(settings)) => {
            shared.group_settings.send_replace(Some(GroupSettings::new(&settings)));
        }
        Some(Command::RecoverOrphanedTransactionCommand(command)) => {
            if let Some(orphans) = &shared.role.orphans {
                let recovered = Recovered { command, link: link.clone() };
                if orphans.try_send(recovered).is_err() {
                    // The broker repeats the check in its next round.
                    tracing::warn!(
                        "dropped a transaction status check because too many are queued; the broker will \
                         repeat it"
                    );
                }
            }
        }
        // Ignore diagnostic commands and any that a newer protocol adds.
        Some(_) | None => {}
    }
    Ok(())
}

async fn send_heartbeats(shared: &SharedSession, link: &ProxyLink, registered: &Notify) {
    let mut ticks = interval(HEARTBEAT_EVERY);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // The proxy cannot attribute a heartbeat until it has the client's settings.
    ticks.reset();
    loop {
        tokio::select! { () = registered.notified() => ticks.reset(), _ = ticks.tick() => {} }
        let request = HeartbeatRequest {
            group: shared.role.group.clone(),
            client_type: shared.role.client_type.into(),
        };
        let deadline = Instant::now() + shared.options.request_timeout;
        match link.call(request, deadline).await.and_then(|response| check(response.status.as_ref())) {
            Ok(()) => {}
            // UNRECOGNIZED_CLIENT_TYPE means that the proxy lost the settings. Other errors may mean the
            // same.
            Err(CallError::Answered { code, message }) => {
                tracing::debug!(
                    %code, message,
                    "the proxy rejected a heartbeat; resending the client's settings"
                );
                link.want_settings();
            }
            Err(error) => tracing::debug!(%error, "heartbeat failed"),
        }
    }
}

fn settings_command(shared: &SharedSession) -> TelemetryCommand {
    let settings = Settings {
        client_type: Some(shared.role.client_type.into()),
        access_point: Some(shared.access_point()),
        // A producer makes one attempt, because retrying is up to the caller. A consumer must omit the
        // policy: there it would set the delivery limit before dead-lettering, which is the group's setting.
        backoff_policy: shared
            .role
            .group
            .is_none()
            .then_some(RetryPolicy { max_attempts: 1, strategy: None }),
        request_timeout: Some(duration(shared.options.request_timeout)),
        pub_sub: Some(shared.role.pub_sub.clone()),
        user_agent: Some(ClientIdentity::user_agent()),
        ..Settings::default()
    };
    TelemetryCommand { status: None, command: Some(Command::Settings(settings)) }
}
