//! Shutdown signals as other programs send them.

use consign_conformance::proxy::{Direction, Flow};

use crate::harness::{Child, World};
use crate::post::{SOON, must};

/// `timeout 10 consign relay` signals the relay and, within a millisecond, its whole process group.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn two_simultaneous_signals_start_one_drain() {
    let world = World::migrated().await;
    let (proxy, through) = world.proxy().await;
    let config = world.config().broker(through).write("twice.toml");
    must(&["topology", "apply"], &config);
    let mut relay = Child::monitored("relay", &config, &[]);
    relay.until_destination_available().await;
    // An in-flight publish keeps the drain from finishing immediately.
    proxy.set(Direction::ToClient, Flow::Hold);
    world.insert("e-1", "OrderPaid", "{}").await;
    world.until_status(SOON, "SENDING", 1).await;

    // Freeze the relay so that both signals arrive together. Two equal signals would be merged.
    relay.stop();
    relay.terminate();
    relay.interrupt();
    relay.go_on();

    relay.until_draining().await;
    proxy.heal();
    let status = relay.wait(SOON).await;
    assert_eq!(status.code(), Some(0), "{}", relay.log());
    assert_eq!(world.count("SENDING").await, 0, "the relay waited for the confirm");
}
