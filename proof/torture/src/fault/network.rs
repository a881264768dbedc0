//! Network faults, injected by proxies between the processes and the servers.

use std::time::Duration;

use anyhow::Result;
use consign_testkit::proxy::{Cut, Direction, Flow, Proxy};
use tokio::time::sleep;

use crate::stage::Stage;

/// Duration of a network fault.
const FAULT_DURATION: Duration = Duration::from_secs(3);
const DELAY: Duration = Duration::from_millis(300);
const BYTES_PER_SECOND: u64 = 64 * 1024;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NetworkFault {
    /// Resets all connections from relays to the database.
    StoreReset,
    /// Silently drops all traffic between relays and the database.
    StoreHalfOpen,
    /// Delivers the relays' statements, including COMMIT, but drops the replies.
    StoreAnswersLost,
    /// Delays every reply from the database to the relays.
    StoreDelay,
    /// Resets all connections from relays to the broker.
    BrokerReset,
    /// Resets a relay's broker connection in the middle of a frame.
    BrokerCutInFrame,
    /// Silently drops all traffic between relays and the broker.
    BrokerHalfOpen,
    /// Delivers messages but drops their confirms.
    ConfirmsLost,
    /// Delays confirms beyond the publish deadline.
    ConfirmsLate,
    /// Limits traffic to the broker to 64 KiB per second.
    BrokerSlow,
    /// Drops the consumers' acknowledgements.
    AcksLost,
    /// Delivers the consumers' statements, including COMMIT, but drops the replies.
    InboxAnswersLost,
}

impl NetworkFault {
    pub fn is_of_database(self) -> bool {
        use NetworkFault::{InboxAnswersLost, StoreAnswersLost, StoreDelay, StoreHalfOpen, StoreReset};
        matches!(self, StoreReset | StoreHalfOpen | StoreAnswersLost | StoreDelay | InboxAnswersLost)
    }
}

pub async fn inject(stage: &mut Stage, fault: NetworkFault) -> Result<()> {
    use Direction::{ToClient, ToServer};
    let network = &stage.network;
    match fault {
        NetworkFault::StoreReset => network.relays_store.cut(Cut::Reset),
        NetworkFault::StoreHalfOpen => lose(&network.relays_store, &[ToServer, ToClient]).await,
        NetworkFault::StoreAnswersLost => lose(&network.relays_store, &[ToClient]).await,
        NetworkFault::StoreDelay => disturb(&network.relays_store, ToClient, Flow::Delay(DELAY)).await,
        NetworkFault::BrokerReset => network.relays_broker.cut(Cut::Reset),
        NetworkFault::BrokerCutInFrame => {
            let bytes = stage.random.between(1000, 20_000);
            disturb(&network.relays_broker, ToServer, Flow::CutAfter(bytes)).await;
        }
        NetworkFault::BrokerHalfOpen => lose(&network.relays_broker, &[ToServer, ToClient]).await,
        NetworkFault::ConfirmsLost => lose(&network.relays_broker, &[ToClient]).await,
        NetworkFault::ConfirmsLate => disturb(&network.relays_broker, ToClient, Flow::Hold).await,
        NetworkFault::BrokerSlow => {
            disturb(&network.relays_broker, ToServer, Flow::Slow(BYTES_PER_SECOND)).await;
        }
        NetworkFault::AcksLost => lose(&network.consumers_broker, &[ToServer]).await,
        NetworkFault::InboxAnswersLost => lose(&network.consumers_store, &[ToClient]).await,
    }
    Ok(())
}

async fn disturb(proxy: &Proxy, direction: Direction, flow: Flow) {
    proxy.set(direction, flow);
    sleep(FAULT_DURATION).await;
    proxy.heal();
}

/// Drops traffic for a while, then resets the connections, because a stream with a gap cannot be parsed.
async fn lose(proxy: &Proxy, directions: &[Direction]) {
    for &direction in directions {
        proxy.set(direction, Flow::Swallow);
    }
    sleep(FAULT_DURATION).await;
    proxy.cut(Cut::Reset);
    proxy.heal();
}
