//! Brief Kafka errors. A client that gives up its oldest record just before such an error ends delivers the younger ones first.

use std::time::Duration;

use anyhow::{Context, Result};
use consign_testkit::kafka::Failure;
use consign_testkit::waiting::{QUICKLY, poll};
use tokio::time::sleep;

use super::{among, record_waiting, wait_for_progress};
use crate::promises::deployment::{Deployment, PROGRESS_LIMIT};

/// How long each lack of replicas lasts after its first error. These end between librdkafka's second and third retry.
const REPLICA_ERRORS_MILLIS: [u64; 10] = [350, 400, 450, 500, 550, 400, 450, 500, 550, 600];
const LOSSES_IN_A_ROW: u64 = 3;
const LOSS_ROUNDS: u32 = 10;
/// The pause between the events of the busy aggregate. It is shorter than the client's first backoff.
const BUSY_INTERVAL: Duration = Duration::from_millis(30);

pub async fn lack_replicas(deployment: &mut Deployment) -> Result<()> {
    for length in REPLICA_ERRORS_MILLIS.map(Duration::from_millis) {
        fail_briefly(deployment, Failure::NotEnoughReplicas, 1, length).await?;
    }
    Ok(())
}

pub async fn lose_connections(deployment: &mut Deployment) -> Result<()> {
    for _ in 0..LOSS_ROUNDS {
        fail_briefly(deployment, Failure::ClosedConnection, LOSSES_IN_A_ROW, Duration::ZERO).await?;
    }
    Ok(())
}

/// Fails so many produce `requests` of the main type, and then all further ones for `length`. Keeps one aggregate busy meanwhile.
async fn fail_briefly(
    deployment: &mut Deployment,
    failure: Failure,
    requests: u64,
    length: Duration,
) -> Result<()> {
    // Kafka checks no sequence number of a producer that is new to a partition, so each aggregate first gets a record.
    deployment.load.write_at_once(1, &mut deployment.random).await;
    wait_for_progress(deployment, "between the errors").await?;

    let first = deployment.load.next_number();
    let faults = deployment.destination.produce_faults.clone();
    let wanted = faults.failed() + requests;
    faults.fail(&deployment.destination.topic, failure);

    // The error ends beside the writes, so that a slow commit cannot prolong it.
    let end_error = async {
        let failed = poll(PROGRESS_LIMIT, QUICKLY, async || (faults.failed() >= wanted).then_some(())).await;
        sleep(length).await;
        faults.heal();
        failed
    };
    let write = async {
        while faults.is_failing() {
            deployment.load.write_at_once(1, &mut deployment.random).await;
            sleep(BUSY_INTERVAL).await;
        }
    };
    let (failed, ()) = tokio::join!(end_error, write);
    failed.context("the fault had no effect: too few produce requests failed")?;

    let written = first..deployment.load.next_number();
    record_waiting(deployment, "", &among(&written)).await
}
