//! The consumer group through which proxies in cluster mode share their client lists. The proxies create its
//! topic but not the group. Without the group, consumers on different proxies cannot see each other
//! (`AbstractSystemMessageSyncer`, apache/rocketmq#7306).

use std::collections::BTreeMap;

use consign_core::finding::Finding;
use consign_rocketmq::admin::{Admin, AdminError, Broker, BrokerSettings, GroupConfig};

/// The default of the proxies' `heartbeatSyncerTopicName`.
const TOPIC: &str = "DefaultHeartBeatSyncerTopic";
const GROUP: &str = "CID_DefaultHeartBeatSyncerTopic";
/// The broker's default for auto-created groups.
const RETRIES: u32 = 16;

pub(super) async fn create_sync_group(admin: &Admin, broker: &Broker) -> Result<(), AdminError> {
    let missing = admin.topic(&broker.address, TOPIC).await?.is_some()
        && admin.group(&broker.address, GROUP).await?.is_none();
    if missing {
        admin.put_group(&broker.address, &GroupConfig::new(GROUP, false, RETRIES)).await?;
    }
    Ok(())
}

/// Returns an error if the proxies' topic exists, but their group is missing and cannot be auto-created.
pub(super) async fn check(
    admin: &Admin,
    broker: &Broker,
    settings: &BrokerSettings,
    groups: &BTreeMap<String, GroupConfig>,
) -> Result<Option<Finding>, AdminError> {
    let finding = judge(&broker.name, settings, groups);
    Ok(if finding.is_some() && admin.topic(&broker.address, TOPIC).await?.is_some() { finding } else { None })
}

/// Returns the finding that applies if the cluster has proxies in cluster mode.
fn judge(broker: &str, settings: &BrokerSettings, groups: &BTreeMap<String, GroupConfig>) -> Option<Finding> {
    let missing = settings.flag("autoCreateSubscriptionGroup") == Some(false) && !groups.contains_key(GROUP);
    missing.then(|| {
        Finding::error(
            "proxies-apart",
            format!("broker {broker:?}"),
            format!(
                "group {GROUP:?} is missing and the broker does not auto-create groups: proxies in cluster \
                 mode need it to share their client lists, so consumers on different proxies cannot see \
                 each other"
            ),
            "run `consign topology apply`, then restart the proxies",
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_sync_group_is_an_error_unless_the_broker_creates_it() {
        let judge = |lines: &str, groups: &[GroupConfig]| {
            let groups = groups.iter().map(|group| (group.name.clone(), group.clone())).collect();
            judge("a", &BrokerSettings::from_lines(lines), &groups).map(|finding| finding.code)
        };
        let closed = "autoCreateSubscriptionGroup=false";

        assert_eq!(judge(closed, &[]), Some("proxies-apart"));
        assert_eq!(judge(closed, &[GroupConfig::new(GROUP, false, RETRIES)]), None);
        assert_eq!(judge("", &[]), None, "the broker auto-creates the group");
    }
}
