//! Converts the validated config of an embedded destination, whose queues are in a local file, to the clients and
//! options of its adapter in `consign_broker`. Other code calls it through [`BrokerConfig`], which
//! documents the methods.
//!
//! A queue receives the events whose route key matches one of its `bindings`.

use consign::adapters::AnyBroker;
use consign_broker::admin::{BrokerAdmin, DepthCounter, Inspector};
use consign_broker::embedded;
use consign_broker::embedded::destination::preview;
use consign_broker::envelope::WireMessage;
use consign_core::event::Event;
use consign_core::finding::{Finding, Severity};
use consign_store::sqlite::place;

use super::{EmbeddedConfig, routes};
use crate::broker::{At, BrokerConfig, Reach, RouteTarget, Work};

impl EmbeddedConfig {
    fn to_administration(&self) -> embedded::Administration {
        let queues = self.queues.iter().map(|queue| (queue.name.clone(), queue.bindings.clone()));
        embedded::Administration::new(self.path.clone(), queues.collect())
    }
}

impl BrokerConfig for EmbeddedConfig {
    fn queue_names(&self) -> Vec<&str> {
        self.queues.iter().map(|queue| queue.name.as_str()).collect()
    }

    fn address(&self) -> Option<String> {
        Some(self.path.display().to_string())
    }

    fn identity(&self) -> Option<String> {
        Some(self.path.file_name()?.display().to_string())
    }

    fn reach(&self, key: &str, _: &str, queue: &str) -> Reach {
        let declared = self.queues.iter().find(|declared| declared.name == queue);
        Reach::gets(declared.is_some_and(|it| it.bindings.iter().any(|topic| is_prefix_match(topic, key))))
    }

    fn open<'a>(&'a self, _: At<'a>) -> Work<'a, Option<AnyBroker>> {
        Box::pin(async { Ok(Some(AnyBroker::Embedded(self.to_administration().open_file().await?))) })
    }

    fn create_admin(&self, _: At<'_>) -> anyhow::Result<Option<Box<dyn BrokerAdmin>>> {
        Ok(Some(Box::new(self.to_administration())))
    }

    fn unread_backlogs<'a>(&'a self, queues: Vec<&'a str>) -> Work<'a, Vec<(&'a str, u64)>> {
        /// The file does not know its consumers, so only a backlog of this size suggests that a queue has none.
        const BACKLOG: u64 = 10_000;
        Box::pin(async move {
            if queues.is_empty() || !self.path.exists() {
                return Ok(Vec::new());
            }
            let counts = self.to_administration().open_file().await?.counts().await?;
            let backlog = |queue| {
                let counts = counts.iter().find(|counts| counts.queue == queue)?;
                (counts.ready >= BACKLOG && counts.leased == 0).then_some((queue, counts.ready))
            };
            Ok(queues.into_iter().filter_map(backlog).collect())
        })
    }

    fn create_inspector(&self) -> anyhow::Result<Option<Box<dyn Inspector>>> {
        Ok(Some(Box::new(self.to_administration())))
    }

    fn check<'a>(&'a self, at: At<'a>) -> Work<'a, Vec<Finding>> {
        Box::pin(async move {
            let mut findings = self.to_administration().check_topology(at.name).await?;
            if findings.iter().all(|finding| finding.severity == Severity::Fine) {
                findings.extend(routes::find_unbound(self, at).await?);
            }
            findings.extend(place::finding(&self.path));
            Ok(findings)
        })
    }

    fn counter(&self, opened: &AnyBroker) -> anyhow::Result<Option<Box<dyn DepthCounter>>> {
        Ok(if let AnyBroker::Embedded(file) = opened { Some(Box::new(file.clone())) } else { None })
    }

    fn preview(&self, at: At<'_>, event: &Event, key: &str) -> Result<WireMessage, String> {
        Ok(preview(&at.sender(), event, key))
    }

    /// Every queue of the file can get the events, whatever their key is.
    fn route_targets(&self, _: String) -> Vec<RouteTarget> {
        // The file may not exist yet, unlike its folder.
        let path = std::path::absolute(&self.path).unwrap_or_else(|_| self.path.clone());
        let folder = path.parent().and_then(|folder| folder.canonicalize().ok());
        let resolved = folder.zip(path.file_name()).map(|(folder, name)| folder.join(name));
        let server = format!("embedded:{}", resolved.as_ref().unwrap_or(&path).display());
        let target = |name: &str| RouteTarget::Queue { server: server.clone(), name: name.into() };
        self.queue_names().into_iter().map(target).collect()
    }

    fn rules_out_delivery(&self, is_same_broker: bool, key: &str, queue: &str) -> bool {
        !is_same_broker || !self.subscribed_keys(queue).iter().any(|binding| routes::may_match(binding, key))
    }

    fn subscribed_keys(&self, queue: &str) -> Vec<&str> {
        let declared = self.queues.iter().filter(|it| it.name == queue);
        declared.flat_map(|it| &it.bindings).map(String::as_str).collect()
    }
}

/// Matches like the embedded queue: exactly, or by the prefix before a trailing `*`.
pub(super) fn is_prefix_match(topic: &str, key: &str) -> bool {
    topic == key || topic.strip_suffix('*').is_some_and(|prefix| key.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_embedded_topic_is_exact_or_a_beginning() {
        assert!(
            is_prefix_match("dead", "dead")
                && is_prefix_match("dead.*", "dead.sms")
                && is_prefix_match("*", "x")
        );
        assert!(!is_prefix_match("dead", "dead.sms") && !is_prefix_match("dead.*", "dead"));
    }
}
