//! Shutdown signals as other programs send them.

use consign_conformance::proxy::{Direction, Flow};

use crate::harness::command::run_command;
use crate::harness::{Child, Deployment, WAIT_LIMIT};

/// `timeout 10 consign relay` signals the relay and, within a millisecond, its whole process group.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn two_simultaneous_signals_start_one_drain() {
    let deployment = Deployment::migrated().await;
    let (proxy, through) = deployment.start_broker_proxy().await;
    let config = deployment.config_builder().broker(through).write("twice.toml");
    run_command(&["topology", "apply"], &config).assert_success();
    let mut relay = Child::monitored("relay", &config, &[]);
    relay.until_destination_available().await;
    // An in-flight publish keeps the drain from finishing immediately.
    proxy.set(Direction::ToClient, Flow::Hold);
    deployment.insert_event("e-1", "OrderPaid", "{}").await;
    deployment.until_status(WAIT_LIMIT, "SENDING", 1).await;

    // Freeze the relay so that both signals arrive together. Two equal signals would be merged.
    relay.freeze();
    relay.terminate();
    relay.interrupt();
    relay.resume();

    relay.until_draining().await;
    proxy.heal();
    let status = relay.wait(WAIT_LIMIT).await;
    assert_eq!(status.code(), Some(0), "{}", relay.log());
    assert_eq!(deployment.count_status("SENDING").await, 0, "the relay waited for the confirm");
}
