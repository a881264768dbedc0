//! Finds the messages that hold back later messages of their aggregates at consumers, for `status` and the metrics.

use std::collections::BTreeMap;

use consign_config::Config;
use consign_core::ports::StoreError;
use consign_store::Inbox;
use consign_store::inbox::blockers::ParkedBlocker;

use crate::stuck::GRACE;

/// Returns the dead messages that hold back others, and the failing ones that have done so for [`GRACE`].
pub async fn read(config: &Config, inbox: &Inbox) -> Result<Vec<ParkedBlocker>, StoreError> {
    // The queues of consumers that the config lacks are unknown. As one queue, they hide no wait.
    let mut queues: BTreeMap<Option<(&str, &str)>, Vec<String>> = BTreeMap::new();
    for name in inbox.parked_consumers().await? {
        let consumer = config.consumers.iter().find(|it| it.consumer.name() == name);
        let queue = consumer.map(|it| (it.source.as_str(), it.queue.as_str()));
        queues.entry(queue).or_default().push(name);
    }

    let queues: Vec<Vec<String>> = queues.into_values().collect();
    let mut blockers = Vec::new();
    for consumers in &queues {
        blockers.extend(inbox.parked_blockers(consumers, GRACE).await?);
    }
    Ok(blockers)
}
