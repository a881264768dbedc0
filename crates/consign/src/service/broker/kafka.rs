//! A service on Kafka: one topic, and for each queue name a consumer group that skips other event types.

use std::collections::BTreeMap;

use consign_broker::kafka::{
    Admin, DestinationOptions, KafkaError, SourceOptions, Topology, check_topic_name,
};

use super::BrokerNeeds;
use crate::adapters::AnyBroker;
use crate::opening::retry_while_unavailable;

/// Returns the settings of the producer and the groups for `Consign::start`, and creates the topic if the service
/// declares its queues. `options` is an error if the builder was given an invalid URL.
pub async fn open(
    options: Result<Box<DestinationOptions>, KafkaError>,
    topic: &str,
    needs: BrokerNeeds<'_>,
) -> Result<AnyBroker, KafkaError> {
    let mut options = options?;
    options.fit_deadline(needs.relay.publish.deadline);
    check_topic_name(topic)?;
    let mut groups = BTreeMap::new();
    for (_, wanted) in needs.subscriptions {
        let new = || SourceOptions::new(options.connect.clone(), topic, &wanted.queue);
        groups.entry(&wanted.queue).or_insert_with(new).event_types.extend_from_slice(&wanted.event_types);
    }
    if needs.declares {
        let admin = Admin::new(options.connect.clone())?;
        let declare = || async {
            Topology { topics: vec![admin.topic_or_default(topic).await?], groups: Vec::new() }
                .apply(&admin)
                .await
        };
        retry_while_unavailable("broker", needs.stop, KafkaError::is_unreachable, declare).await?;
    }
    Ok(AnyBroker::Kafka(options, groups.into_values().collect()))
}
