//! The checks of `consign doctor`.
//!
//! This file has the checks of the config, of the consumers and of stuck events. `growth` finds tables and queues
//! that only grow. `by_outbox` runs them all, together with the checks of the databases and brokers.

use consign_config::parts::Store;
use consign_config::{Config, OutboxConfig};
use consign_core::finding::{Finding, counted};
use consign_core::ports::StoreError;
use consign_store::inbox::cutoff::future_cutoff_findings;
use consign_store::inbox::unfilled::unfilled_column_findings;

use crate::changes::consumer_changes;
use crate::changes::left_pushes::left_push_findings;
use crate::changes::routes::{diverted_applied_types, diverted_declared_types};
use crate::problems::RuntimeProblem;
use crate::problems::waiting::{stuck_events, stuck_messages};
use crate::stuck::{self, Cause, Group, SAMPLED_MAX};

pub mod by_outbox;
mod growth;

/// Returns the findings that need no server.
fn config_findings(config: &Config) -> Vec<Finding> {
    let summary = [
        counted(config.outboxes.len(), "outbox"),
        counted(config.destinations.len(), "destination"),
        counted(config.consumers.len() + config.direct_consumers().count(), "consumer"),
    ];
    let mut findings = vec![Finding::fine("config", "config", summary.join(", "))];
    findings.extend(config.findings.iter().cloned());
    findings.extend(colliding_ids_finding(config));
    findings.extend(nested_prefix_finding(config));
    findings.extend(diverted_declared_types(config));
    findings
}

/// Returns the findings about the consumers' markers and parked messages.
async fn consumer_findings(config: &Config, store: &Store) -> anyhow::Result<Vec<Finding>> {
    let mut findings = unfilled_marker_columns(config, store).await?;
    findings.extend(growth::marker_finding(config, store).await);
    if config.needs_markers() {
        findings.extend(ignore_reported_errors(
            future_cutoff_findings(&store.home, &config.marker_names()).await,
        )?);
    }
    findings.extend(ignore_reported_errors(consumer_changes(config, &store.inbox(config)?).await)?);
    if config.consumes() {
        for found in [diverted_applied_types(config, store).await, left_push_findings(config, store).await] {
            findings.extend(match found {
                Ok(found) => found,
                Err(error) => ignore_reported_errors(Err(error.downcast()?))?,
            });
        }
        let parked = ignore_reported_errors(stuck::messages(&store.inbox(config)?, SAMPLED_MAX).await)?;
        // The store's own findings cover the messages that failed while no other succeeded.
        let groups = parked.shown().iter().filter(|group| group.cause != Cause::Held);
        findings.extend(
            groups
                .filter_map(|group| stuck_messages(group, parked.truncated))
                .map(RuntimeProblem::into_finding),
        );
    }
    Ok(findings)
}

/// Warns if two outboxes may give different events the same id. Nothing but a prefix rules that out.
fn colliding_ids_finding(config: &Config) -> Option<Finding> {
    // Stop if every route leads straight to a consumer's HTTP handler. The id of such a push includes the outbox's
    // name, so it cannot collide.
    let mut rules = config.routes.rules().iter();
    rules.find(|rule| config.direct_consumer(rule.destination.as_str()).is_none())?;
    let without_prefix = config.outboxes.iter().filter(|outbox| outbox.ids.prefix.is_none());
    let names: Vec<&str> = without_prefix.map(|outbox| outbox.name.as_str()).collect();
    let [first, second, others @ ..] = &names[..] else { return None };
    let others = if others.is_empty() { String::new() } else { format!(", like {} more,", others.len()) };
    Some(Finding::warning(
        "outbox-ids-may-collide",
        "config",
        format!(
            "outboxes {first:?} and {second:?}{others} have no id_prefix: if both use an event id, a consumer that \
             deduplicates by id reports the second event as a conflict, or skips it"
        ),
        "give each [[outbox]] its own id_prefix while no event is pending, or write id_prefix = \"\" if its ids are \
         unique anyway, as random UUIDs are",
    ))
}

/// Warns if one prefix begins another, as in `acme-` and `acme-eu-`.
fn nested_prefix_finding(config: &Config) -> Option<Finding> {
    let mut prefixes: Vec<&str> = id_prefixes(config).collect();
    prefixes.sort_unstable();
    let [short, long] = prefixes.array_windows().find(|[short, long]| long.starts_with(short))?;
    Some(Finding::warning(
        "outbox-ids-may-collide",
        "config",
        format!(
            "the id_prefix {short:?} begins the id_prefix {long:?}, so two events can get the same id, and a consumer \
             that deduplicates by id then applies only one"
        ),
        "end the prefixes with a character that none has elsewhere, as in \"{each}:\", while no event is pending",
    ))
}

fn id_prefixes(config: &Config) -> impl Iterator<Item = &str> {
    config
        .outboxes
        .iter()
        .filter_map(|outbox| outbox.ids.prefix.as_deref())
        .filter(|prefix| !prefix.is_empty())
}

/// Returns the findings about an outbox's stuck and old events, and the destinations at which events fail.
async fn event_findings(
    config: &Config,
    store: &Store,
    outbox: &OutboxConfig,
) -> anyhow::Result<(Vec<Finding>, Vec<String>)> {
    let mut stuck = ignore_reported_errors(stuck::events(config, &store.outbox(outbox)?, SAMPLED_MAX).await)?;
    // If this service only consumes, other problems in the outbox belong to another service's relay.
    stuck.groups.retain(|group| config.produces() || group.cause == Cause::NoRoute);
    let finding = |group| stuck_events_finding(config, &outbox.name, group, stuck.truncated);
    let mut findings: Vec<Finding> = stuck.shown().iter().map(finding).collect();
    findings.extend(growth::outbox_finding(config, store, outbox).await);
    let failed = stuck.groups.into_iter().filter(|group| group.cause == Cause::Failed);
    Ok((findings, failed.filter_map(|group| group.target).collect()))
}

/// Ignores missing tables and unavailable databases, which other findings report.
fn ignore_reported_errors<T: Default>(found: Result<T, StoreError>) -> Result<T, StoreError> {
    match found {
        Err(StoreError::Schema(_) | StoreError::Unavailable(_) | StoreError::Contended(_)) => {
            Ok(T::default())
        }
        found => found,
    }
}

fn stuck_events_finding(config: &Config, outbox: &str, group: &Group, truncated: bool) -> Finding {
    let subject = match &group.target {
        Some(destination) => format!("outbox {outbox:?}, destination {destination}"),
        None => format!("outbox {outbox:?}"),
    };
    Finding { subject, ..stuck_events(config, outbox, group, truncated).into_finding() }
}

/// Reports the NOT NULL columns of the marker table that a consumer of the config does not fill.
pub async fn unfilled_marker_columns(config: &Config, store: &Store) -> anyhow::Result<Vec<Finding>> {
    let consumers: Vec<_> = config.own_consumers().map(|it| &*it.consumer).collect();
    Ok(unfilled_column_findings(&store.inbox(config)?, &consumers).await?)
}
