//! The faults of the rows with pushes. They are judged by the calls that the endpoint has received.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use consign_testkit::process::Signal;
use consign_testkit::waiting::poll;
use tokio::time::sleep;

use super::{Outage, among, event_ids, record_waiting, schedule, wait_for_progress, write_waiting_backlog};
use crate::load::SECOND_ID_PREFIX;
use crate::promises::deployment::{Deployment, POLL_INTERVAL, PROGRESS_LIMIT};
use crate::promises::endpoint::{Behaviour, Call, count_unapplied};
use crate::promises::table::{Extra, Table};

/// How long a deployment refuses connections, and how long it then answers 503.
const DEPLOYMENT_STEP: Duration = Duration::from_secs(10);
/// Longer than a consumer's five attempts with their default delays.
const HANDLER_OUTAGE: Duration = Duration::from_secs(40);
const ENDPOINT_OUTAGE: Duration = Duration::from_mins(1);

/// Stops the endpoint between a handler's commit and its answer. The new version answers 503 while it starts.
pub async fn redeploy(deployment: &mut Deployment) -> Result<()> {
    // In a source table, a due time may be the backoff of a former poller, and so keeps the row's place.
    let has_schedule = deployment.row.has(Extra::Ordered) && deployment.row.table == Table::New;

    let unanswered = hold_answers(deployment).await?;
    deployment.endpoint.stop().await;
    if has_schedule {
        schedule::write_before_due_time(deployment).await?;
    }
    write_waiting_backlog(deployment).await?;
    sleep(DEPLOYMENT_STEP).await;
    deployment.endpoint.set(Behaviour::Unavailable);
    deployment.endpoint.listen().await?;
    sleep(DEPLOYMENT_STEP).await;
    if has_schedule {
        schedule::write_after_due_time(deployment).await?;
    }

    recover(deployment).await?;
    wait_for_duplicate(deployment, &unanswered).await?;
    if has_schedule {
        schedule::check_order(deployment).await?;
    }
    Ok(())
}

pub async fn fail_one_handler(deployment: &mut Deployment) -> Result<()> {
    deployment.endpoint.set(Behaviour::SecondTypeUnavailable);
    let outage = Outage::pass(deployment, HANDLER_OUTAGE).await;
    let calls = deployment.endpoint.calls();
    recover(deployment).await?;

    record_waiting(deployment, SECOND_ID_PREFIX, &among(&outage.early)).await?;
    wait_for_progress(deployment, "after the outage").await?;
    // With a queue, SENT does not mean that the event has been pushed.
    if !deployment.row.pushes_from_queue() {
        outage.record_healthy_waits(deployment, "", "TRUE").await?;
    }

    let healthy = event_ids(deployment, "", &among(&outage.early)).await?;
    let held = count_unapplied(&calls, &healthy);
    ensure!(
        held == 0,
        "events of the healthy type did not keep moving: {held} of the {} from the first third of the outage waited \
         until its end",
        healthy.len()
    );
    Ok(())
}

pub async fn fail_endpoint(deployment: &mut Deployment) -> Result<()> {
    deployment.endpoint.set(Behaviour::Unavailable);
    let outage = Outage::pass(deployment, ENDPOINT_OUTAGE).await;
    recover(deployment).await?;
    record_waiting(deployment, "", &among(&outage.early)).await
}

/// Kills a relay between a handler's commit and its answer. The other relay must finish the work alone.
pub async fn kill_sender(deployment: &mut Deployment) -> Result<()> {
    let (relay, unanswered) = catch_sender(deployment).await?;
    write_waiting_backlog(deployment).await?;
    deployment.fleet.signal(relay, Signal::KILL)?;
    deployment.fleet.ended(relay, PROGRESS_LIMIT).await.context("the relay did not exit")?;
    deployment.endpoint.set(Behaviour::Working);
    let taken_over = async {
        wait_for_duplicate(deployment, &unanswered).await?;
        wait_for_progress(deployment, "although the other relay was healthy").await
    }
    .await;
    deployment.fleet.restart(relay)?;
    taken_over?;
    deployment.wait_until_running(relay).await
}

/// Holds the endpoint's answers. Returns the slot of a relay, and a call for which that relay waits.
async fn catch_sender(deployment: &Deployment) -> Result<(usize, Unanswered)> {
    /// The time for the endpoint to read what a frozen relay had already sent.
    const LAST_REQUEST: Duration = Duration::from_secs(1);
    if deployment.row.has_leader() {
        let unanswered = hold_answers(deployment).await?;
        return Ok((deployment.leader().await?, unanswered));
    }
    // Neither a request nor a claimed row names its relay, so the second relay pauses until the first one has called.
    deployment.fleet.signal(1, Signal::STOP)?;
    sleep(LAST_REQUEST).await;
    let unanswered = hold_answers(deployment).await;
    deployment.fleet.signal(1, Signal::CONT)?;
    Ok((0, unanswered?))
}

/// A call that the endpoint has accepted, but not answered.
struct Unanswered {
    call: Call,
    /// Its index among the endpoint's calls.
    index: usize,
}

async fn hold_answers(deployment: &Deployment) -> Result<Unanswered> {
    deployment.endpoint.set(Behaviour::Silent);
    let index = deployment.endpoint.calls().len();
    let call = wait_for_call(deployment, index, |_| true).await.context("no relay pushed an event")?;
    Ok(Unanswered { call, index })
}

async fn wait_for_duplicate(deployment: &Deployment, unanswered: &Unanswered) -> Result<()> {
    let id = &unanswered.call.event_id;
    wait_for_call(deployment, unanswered.index + 1, |call| call.is_accepted && call.event_id == *id)
        .await
        .with_context(|| format!("event {id} was not pushed again, although its call got no answer"))?;
    Ok(())
}

/// Ends an outage, once a call has failed in it.
async fn recover(deployment: &Deployment) -> Result<()> {
    wait_for_call(deployment, 0, |call| !call.is_accepted)
        .await
        .context("the fault had no effect: no call got a 503")?;
    deployment.endpoint.set(Behaviour::Working);
    Ok(())
}

/// Waits for a call from the index `first` on.
async fn wait_for_call(
    deployment: &Deployment,
    first: usize,
    is_wanted: impl Fn(&Call) -> bool,
) -> Option<Call> {
    let find = async || deployment.endpoint.calls().into_iter().skip(first).find(&is_wanted);
    poll(PROGRESS_LIMIT, POLL_INTERVAL, find).await
}
