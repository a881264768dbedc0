//! `type = "sns"`: topics, and the SQS queues that subscribe to them. The rest is shared with [`super::sqs`].

use consign_broker::aws::Service;
use consign_core::relay::RelaySettings;

use self::keys::Keys;
use super::sqs::{self, AwsConfig};
use crate::checker::Checker;

pub mod keys;

pub fn read(checker: &mut Checker<'_>, key: &str, raw: Keys, _: &RelaySettings) -> Option<AwsConfig> {
    let Keys { url, linger_milliseconds, message_bytes_max, content_type, topic, queue } = raw;
    let mut topics = Vec::new();
    for (index, raw) in topic.into_iter().enumerate() {
        let key = format!("{key}.topic[{index}].name");
        topics.extend(sqs::read_name(checker, &key, Service::Sns, raw.name, topics.iter()));
    }
    let shared = sqs::keys::Keys { url, linger_milliseconds, message_bytes_max, content_type, queue };
    sqs::read_for(checker, key, Service::Sns, shared, topics)
}
