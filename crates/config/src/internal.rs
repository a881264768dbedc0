//! Plumbing between consign's own crates. It is not part of the API, and may change in any release.

use consign_broker::internal::WireMessage;
use consign_core::delivery::Message;
use consign_core::event::Event;
use consign_core::route::Route;

use crate::Config;
use crate::broker::{At, DestinationConfig};
pub use crate::reference::key_paths;

/// Builds the message that the relay would publish on a route of this config, or says why it could not. Does not connect.
pub fn preview(config: &Config, event: &Event, route: &Route) -> Result<WireMessage, String> {
    let name = &route.destination;
    config.destinations[name].previewer().preview(At { config, name }, event, &route.key)
}

/// Returns the newest records of a topic, or `None` if reading them would take them from their consumers.
pub async fn last_records(
    destination: &DestinationConfig,
    topic: &str,
    count: u16,
) -> anyhow::Result<Option<Vec<Message>>> {
    destination.previewer().last_records(topic, count).await
}
