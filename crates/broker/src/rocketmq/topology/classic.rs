//! The topology of a destination without a proxy. Its topics usually exist already, and its consumers use the classic
//! client, so the settings that only matter to proxies are not checked.
//!
//! Such a topic may be on only some of the cluster's master brokers, as its *route* at the name server shows. So
//! each master is compared with its *share* of the topology: the topics that belong on it, and their consumer
//! groups.

use std::collections::BTreeMap;

use consign_core::finding::Finding;
use consign_rocketmq::TopicKind;
use consign_rocketmq::admin::{Admin, AdminError, Broker};
use consign_rocketmq::classic::route::{PublishRoute, publish_route};

use super::{Applied, Setup, Topology, TopologyError, durability, groups, topics, unreachable};
use crate::rocketmq::destination::classic::KeyPlacement;

/// The routes of the topics that exist, or whose brokers the config lists.
type Routes = BTreeMap<String, PublishRoute>;

pub(in crate::rocketmq) struct ClassicTopology<'a> {
    pub topology: &'a Topology,
    pub admin: &'a Admin,
    pub placement: &'a KeyPlacement,
    /// The groups that external consumers read.
    pub external_groups: &'a [String],
}

impl ClassicTopology<'_> {
    /// Like [`Topology::apply`].
    pub async fn apply(&self) -> Result<Applied, TopologyError> {
        let routes = self.routes().await?;
        let masters = self.admin.masters().await?;
        let mut setup = Setup::begin(&self.topology.groups, self.admin, &masters).await?;
        for broker in masters {
            self.share_of(&broker, &routes).await?.apply_to(self.admin, &broker, &mut setup).await?;
        }
        setup.finish(self.admin).await
    }

    /// Like [`Topology::check`]. The requests use the addresses, credentials and TLS settings of a publish.
    pub async fn check(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        if let Err(error) = self.check_cluster(&mut findings).await {
            findings.push(unreachable(&self.admin.options().name_servers.join(";"), &error));
        }
        findings.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
        findings
    }

    async fn check_cluster(&self, findings: &mut Vec<Finding>) -> Result<(), AdminError> {
        let masters = self.admin.masters().await?;
        let routes = self.routes().await?;
        for broker in &masters {
            if let Err(error) = self.check_broker(broker, &routes, findings).await {
                findings.push(unreachable(&broker.name, &error));
            }
        }
        for (topic, route) in &routes {
            findings.extend(judge_route(topic, route, self.placement));
        }
        topics::check_routes(self.topology, self.admin, findings).await
    }

    async fn check_broker(
        &self,
        broker: &Broker,
        routes: &Routes,
        findings: &mut Vec<Finding>,
    ) -> Result<(), AdminError> {
        let share = self.share_of(broker, routes).await?;
        if share.topics.is_empty() && !self.topology.topics.is_empty() {
            return Ok(());
        }
        let settings = self.admin.settings(&broker.address).await?;
        let runtime = self.admin.runtime(&broker.address).await?;
        findings.extend(durability::judge_for_classic(&broker.name, &settings, runtime));
        findings.extend(topics::delays(&self.topology.topics, &broker.name, &settings, runtime));
        share.compare_with(self.admin, broker, self.external_groups, findings).await?;
        for group in &share.groups {
            if let Some(members) = self.admin.consumers(&broker.address, &group.name).await? {
                findings.extend(groups::subscription_mismatch(
                    group,
                    &format!("on broker {:?}", broker.name),
                    &members,
                ));
            }
        }
        Ok(())
    }

    async fn routes(&self) -> Result<Routes, AdminError> {
        let mut routes = Routes::new();
        for topic in &self.topology.topics {
            let mut route = publish_route(self.admin, &topic.name).await?;
            if let Some(list) = self.placement.fixed.get(&topic.name) {
                route = Some(route.unwrap_or_default().fixed_to(list));
            }
            routes.extend(route.map(|route| (topic.name.clone(), route)));
        }
        Ok(routes)
    }

    /// Returns the topics and groups that one master must have. A topic without a route belongs on every master. An
    /// existing topic is not added to further masters, because aggregates would then move to other queues and lose
    /// their order.
    async fn share_of(&self, broker: &Broker, routes: &Routes) -> Result<Topology, AdminError> {
        let belongs = |topic: &String| {
            routes.get(topic).is_none_or(|route| route.brokers.iter().any(|known| known.name == broker.name))
        };
        let mut share = self.topology.clone();
        share.topics.retain(|topic| belongs(&topic.name));
        share.groups.retain(|group| group.subscriptions.iter().any(|it| belongs(&it.topic)));
        for topic in share.topics.iter_mut().filter(|topic| topic.kind != TopicKind::Normal) {
            // Only proxies enforce a topic's type, and RocketMQ 4 cannot store one.
            if self
                .admin
                .topic(&broker.address, &topic.name)
                .await?
                .is_some_and(|found| found.attributes.is_empty())
            {
                topic.kind = TopicKind::Normal;
            }
        }
        Ok(share)
    }
}

/// Reports a topic whose events wait for a master, or could be reordered by the loss of one.
fn judge_route(topic: &str, route: &PublishRoute, placement: &KeyPlacement) -> Option<Finding> {
    let subject = format!("topic {topic:?}");
    let names: Vec<&str> = route.brokers.iter().map(|broker| broker.name.as_str()).collect();
    let closed: Vec<&str> = names.iter().copied().filter(|name| route.master_of(name).is_none()).collect();
    if !closed.is_empty() && (route.is_fixed || closed == names) {
        return Some(Finding::error(
            "topic-closed",
            subject,
            format!("has no writable master on {}, so events wait in the outbox", closed.join(" and ")),
            "start the master, allow writes to it and run `consign topology apply`; or correct the topic's brokers",
        ));
    }
    placement.check_listed(topic, route)
}

#[cfg(test)]
mod tests {
    use consign_rocketmq::classic::route::BrokerQueues;

    use super::*;
    use crate::rocketmq::destination::classic::KeyMoves;

    #[test]
    fn an_ordered_topic_on_several_brokers_must_list_them_correctly() {
        let broker =
            |name: &str| BrokerQueues { name: name.into(), queues: 4, master: Some("host:1".into()) };
        let route = PublishRoute { brokers: vec![broker("a"), broker("b")], is_fixed: false };
        let judge = |route: &PublishRoute, moves| {
            judge_route("t", route, &KeyPlacement { moves, ..KeyPlacement::default() })
        };
        let listed = |names: [&str; 2]| {
            judge(&route.fixed_to(&names.map(|name| (name.to_owned(), 4))), KeyMoves::Never).map(|it| it.code)
        };

        let finding = judge(&route, KeyMoves::Never).unwrap();

        assert_eq!(finding.code, "topic-brokers-unlisted");
        assert_eq!(finding.fix, r#"write brokers = ["a", "b"] in the topic"#);
        assert_eq!(listed(["a", "b"]), None);
        assert_eq!(listed(["a", "mistyped"]), Some("topic-closed"));
        assert_eq!(judge(&route, KeyMoves::WithRoute).unwrap().fix, finding.fix);
        assert_eq!(judge(&route, KeyMoves::OnFailure), None);
    }
}
