//! Checks that a relay could publish, for `doctor` and `init`: each broker answers, and each route's *target*, the
//! queue or topic that its key names, exists. No message is published.

use std::collections::BTreeMap;

use consign_broker::admin::BrokerAdmin;
use consign_core::finding::{Finding, Severity};
use consign_core::route::Rule;

use crate::{At, Config};

/// The most undeclared queues or topics of one destination that are looked up. Each needs a connection.
const PROBES_MAX: usize = 20;

/// Finds out whether one queue or topic exists.
pub struct TargetProbe {
    /// A client whose topology has only that object.
    pub admin: Box<dyn BrokerAdmin>,
    /// `queue` or `topic`.
    pub noun: &'static str,
    /// The code of the finding with which the client reports that the object does not exist.
    pub missing_code: &'static str,
}

/// Connects to each destination over the protocol that publishes, compares its topology with the config, and looks up
/// the other queues and topics that routes name.
pub async fn check_publish_paths(config: &Config) -> anyhow::Result<Vec<Finding>> {
    let mut all = Vec::new();
    for name in config.destinations.keys() {
        let mut findings = super::check_destination(config, name).await?;
        // The check of a destination that declares nothing may have sent no request.
        if findings.is_empty()
            && let Some(reason) = super::unreachable(config, name).await
        {
            let fix = format!("check the network, the credentials, and url in [destination.{name}]");
            findings.push(Finding::error("broker-unreachable", format!("destination {name}"), reason, fix));
        }
        if !findings.iter().any(is_unreachable) {
            findings.extend(find_missing_targets(At { config, name }).await?);
        }
        all.extend(findings);
    }
    Ok(all)
}

/// Returns whether the finding shows that no request gets through to a broker.
pub fn is_unreachable(finding: &Finding) -> bool {
    finding.severity == Severity::Error && ["broker-unreachable", "broker-address"].contains(&finding.code)
}

/// Looks up the targets that the destination does not declare. The check of its topology covers the others.
async fn find_missing_targets(at: At<'_>) -> anyhow::Result<Vec<Finding>> {
    let At { config, name } = at;
    let destination = &config.destinations[name];

    // A *probe* here is a topology with only one queue or topic, whose check reports `missing_code` if that target
    // does not exist. A declared target gets no probe.
    let mut probes = Vec::new();
    for (key, severity) in known_keys(at) {
        probes.extend(destination.probe_for(&key)?.map(|probe| (key, severity, probe)));
    }
    probes.truncate(PROBES_MAX);

    let mut findings = Vec::new();
    for (key, severity, TargetProbe { admin, noun, missing_code }) in probes {
        let found = admin.check_topology(name).await?;
        if let Some(failure) = found.iter().find(|finding| is_unreachable(finding)) {
            findings.push(failure.clone());
            break;
        }
        if found.iter().any(|finding| finding.code == missing_code) {
            let finding = Finding::error(
                "route-target-missing",
                format!("destination {name}, {noun} {key:?}"),
                format!(
                    "a route leads to this {noun}, which does not exist, so its events wait in the outbox"
                ),
                format!(
                    "correct the route's key, or add the {noun} to [destination.{name}] and run `consign topology apply`"
                ),
            );
            findings.push(Finding { severity, ..finding });
        }
    }
    Ok(findings)
}

/// Returns the destination's routes whose keys must lead to a queue or topic.
pub(crate) fn rules_that_need_a_target(At { config, name }: At<'_>) -> impl Iterator<Item = &Rule> {
    let mut sources = config.outboxes.iter().filter_map(|outbox| outbox.source.as_ref());
    // A row's own key replaces the route's.
    let rows_have_keys =
        sources.any(|table| table.route_key.is_some() || table.expression("route_key").is_some());
    config.routes.rules().iter().filter(move |rule| {
        !rows_have_keys && rule.destination == *name && !config.routes.has_optional_subscribers(rule)
    })
}

/// Returns the route keys that follow from the config alone, each with the severity of a missing target.
fn known_keys(at: At<'_>) -> BTreeMap<String, Severity> {
    let mut keys = BTreeMap::new();
    for rule in rules_that_need_a_target(at) {
        let template = rule.key.to_string();
        let key = template.replace("{event_type}", &rule.event_type);
        if !template.contains('{') {
            keys.insert(key, Severity::Error);
        } else if rule.prefix().is_none() && !key.contains('{') {
            // The route has one exact event type, so its template gives one key. This is only a warning, because
            // the events may all have their own `route_key`, and never use the template.
            keys.entry(key).or_insert(Severity::Warning);
        }
    }
    keys
}
