//! How other programs end a process.

use consign_conformance::proxy::{Direction, Flow};

use crate::harness::{Child, World};
use crate::post::{SOON, must};

/// `timeout 10 consign relay` signals the relay, and within a millisecond the whole group that it is in.
#[tokio::test(flavor = "multi_thread")]
async fn a_signal_that_is_sent_twice_at_once_asks_for_one_drain() {
    let world = World::migrated().await;
    let (proxy, through) = world.proxy().await;
    let config = world.config().broker(through).write("twice.toml");
    must(&["topology", "apply"], &config);
    let mut relay = Child::start("relay", &config, &[]);
    let connected = async || relay.log().contains("destination is available");
    world.eventually(SOON, "the relay is connected", connected).await;
    // What is in flight keeps the drain from ending at once.
    proxy.set(Direction::ToClient, Flow::Hold);
    world.insert("e-1", "OrderPaid", "{}").await;
    world.eventually(SOON, "the event is on its way", async || world.count("SENDING").await == 1).await;

    // A frozen process gets both at once, however slow this test is. Two of one kind would be one.
    relay.stop();
    relay.terminate();
    relay.interrupt();
    relay.go_on();

    world.eventually(SOON, "the relay drains", async || relay.log().contains("draining")).await;
    proxy.heal();
    let status = relay.wait(SOON).await;
    assert_eq!(status.code(), Some(0), "{}", relay.log());
    assert_eq!(world.count("SENDING").await, 0, "the relay waited for the confirm");
}
