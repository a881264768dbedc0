//! Compares routes with the bindings of an embedded queue. A binding is exact or a prefix, so the start of a key can
//! prove a miss although its rest depends on the event.

use consign_broker::embedded::search::read_bindings;
use consign_core::finding::Finding;
use consign_core::route::Rule;

use super::EmbeddedConfig;
use super::open::is_prefix_match;
use crate::broker::At;
use crate::topology::publish_path::rules_that_need_a_target;

/// Reports the routes whose keys can match no binding. It reads the file, because another service may have added queues.
/// That service may also start later, so the findings are only warnings.
pub(super) async fn find_unbound(broker: &EmbeddedConfig, at: At<'_>) -> anyhow::Result<Vec<Finding>> {
    let bindings = read_bindings(&broker.path).await?;
    let name = at.name;
    let is_unbound = |rule: &&Rule| {
        let event_type = rule.event_type.replace('*', "{rest}");
        let key = rule.key.to_string().replace("{event_type}", &event_type);
        !bindings.iter().any(|binding| may_match(binding, &key))
    };

    let findings = rules_that_need_a_target(at).filter(is_unbound).map(|rule| {
        Finding::warning(
            "route-target-missing",
            format!("destination {name}, route {:?}", rule.event_type),
            format!("no queue is bound to the route's key {:?}, so its events wait in the outbox", rule.key.to_string()),
            format!(
                "correct the route's key, or add it to the `bindings` of a queue in [destination.{name}]; if no queue \
                 needs these events, give the route `subscribers = \"optional\"`"
            ),
        )
    });
    Ok(findings.collect())
}

/// Returns false if the binding cannot match `key`, whatever replaces its placeholders.
pub(super) fn may_match(binding: &str, key: &str) -> bool {
    match key.split_once('{') {
        Some((start, _)) => binding.starts_with(start) || is_prefix_match(binding, start),
        None => is_prefix_match(binding, key),
    }
}
