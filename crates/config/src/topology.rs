//! Compares the configured exchanges, queues, topics and groups with the brokers, or creates them.

use std::io::Write;

use anyhow::Context;
use consign_core::finding::Finding;
use consign_core::route::DestinationName;

use crate::{At, Config};

pub mod publish_path;

/// Compares every destination with the config.
pub async fn check(config: &Config) -> anyhow::Result<Vec<Finding>> {
    let mut findings = crate::section::order::findings(config);
    for name in config.destinations.keys() {
        findings.extend(check_destination(config, name).await?);
    }
    Ok(findings)
}

/// Compares one destination with the config.
pub async fn check_destination(config: &Config, name: &DestinationName) -> anyhow::Result<Vec<Finding>> {
    let Some(destination) = config.destinations.get(name) else { return Ok(Vec::new()) };
    destination.check(At { config, name }).await
}

/// Returns the reason why a broker or provider is unreachable. Returns `None` if it is reachable or local.
pub async fn unreachable(config: &Config, name: &DestinationName) -> Option<String> {
    config.destinations.get(name)?.unreachable(At { config, name }).await.ok()?
}

/// Returns the errors that [`check`] would report after [`apply`], without changing anything.
pub async fn errors_if_applied(config: &Config) -> anyhow::Result<Vec<Finding>> {
    let mut errors = Vec::new();
    for (name, destination) in &config.destinations {
        let found = destination.errors_if_applied(At { config, name }).await;
        errors.extend(found.with_context(|| format!("destination {name}"))?);
    }
    Ok(errors)
}

/// Creates the configured topology at every destination, even if [`errors_if_applied`] reports errors.
pub async fn apply(config: &Config) -> anyhow::Result<()> {
    apply_reporting(config, |line| drop(writeln!(std::io::stderr(), "{line}"))).await
}

pub(crate) async fn apply_reporting(config: &Config, report: fn(&str)) -> anyhow::Result<()> {
    for (name, destination) in &config.destinations {
        let applied = destination.apply(At { config, name }).await;
        let place = format!("destination {name}");
        let named = |error: anyhow::Error| {
            if error.to_string().starts_with(&place) { error } else { error.context(place) }
        };
        if let Some(summary) = applied.map_err(named)? {
            report(&format!("topology: {name}: {summary}"));
        }
    }
    Ok(())
}
