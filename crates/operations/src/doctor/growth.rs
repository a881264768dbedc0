//! The `doctor` checks for unbounded growth: tables that nothing purges, queues that nothing reads, and dead
//! letters that wait at a broker.

use std::collections::BTreeSet;
use std::time::Duration;

use consign_config::parts::Store;
use consign_config::{Config, OutboxConfig};
use consign_core::finding::{Finding, counted};
use consign_core::route::DestinationName;
use consign_socket::lookup;
use consign_store::inbox::purge::find_old_marker;
use consign_store::outbox::maintenance::retention::{Expired, PurgePage, run_purge_step};
use consign_store::record::PurgeMarkers;
use futures_util::future::join_all;

use crate::dead::dead_letter_queues;
use crate::external::{DeadQueue, dead_queues};
use crate::places::query_within;
use crate::problems::consumers::dead_queue_problem;

/// A row that is kept this much longer than needed shows that nothing purges its table.
const GRACE: Duration = Duration::from_hours(7 * 24);
const SAMPLED_ROWS: u32 = 1_000;

/// Warns of old sent events, or else of old results of HTTP calls. Other findings report a table that cannot be read.
pub(super) async fn outbox_finding(config: &Config, store: &Store, outbox: &OutboxConfig) -> Option<Finding> {
    if !config.produces() {
        return None;
    }
    let table = store.outbox(outbox).ok()?;
    let before = table.moment(outbox.retention.unwrap_or(config.inbox.replay_horizon) + GRACE).await.ok()?;
    let page = PurgePage { before: &before, after: None, rows: SAMPLED_ROWS, deletes: false };

    let (subject, rows) =
        if let Some(oldest) = run_purge_step(&table, Expired::Events, page).await.ok()?.oldest {
            (outbox.table.as_str(), format!("events that were sent at {oldest}"))
        } else {
            let oldest = run_purge_step(&table, Expired::Results, page).await.ok()?.oldest?;
            (
                "consign_effect_result",
                format!("results of pushes or HTTP calls that outbox {:?} made at {oldest}", outbox.name),
            )
        };

    let fix = if outbox.retention.is_some() {
        "start a relay, or look for \"purge failed\" and \"purge waits\" in its log; `consign purge --sent --yes` deletes them at once"
    } else if outbox.source.is_some() {
        "set retention_days in [[outbox]], such as 7, which deletes no row of your source table; or 36500 to keep them on purpose"
    } else {
        "set retention_days in [[outbox]], such as 7, or 36500 to keep them on purpose"
    };
    let text = format!("the table only grows: it still has {rows}");
    Some(Finding::warning("table-only-grows", subject, text, fix))
}

/// Warns of old markers among the first ones in key order, or of a purge that covers none.
pub(super) async fn marker_finding(config: &Config, store: &Store) -> Option<Finding> {
    if !config.needs_markers() {
        return config.inbox.purges_in_background.then(|| {
            Finding::warning(
                "markers-not-purged",
                &config.inbox.table,
                "background_purge deletes no marker, because this config has no consumer",
                "in [inbox], list the names under which this service writes markers in other_names, or remove background_purge",
            )
        });
    }
    let retention = config.inbox.retention.unwrap_or_else(|| config.horizon.total()).saturating_add(GRACE);
    let purge = PurgeMarkers { retention, page: SAMPLED_ROWS, limit: None };
    let oldest = find_old_marker(&store.inbox(config).ok()?, &purge).await.ok()??;
    let fix = if config.background_marker_retention().is_some() {
        "start consign, or look for \"cannot purge\" in its log; `consign purge --markers --yes` deletes them at once"
    } else {
        "set retention_days = 36500 in [inbox] to keep them on purpose; or, if no operation can return after 30 days, \
         set retention_days = 30 and background_purge = true"
    };
    let text = format!("the table only grows: it still has markers that were written at {oldest}");
    Some(Finding::warning("table-only-grows", &config.inbox.table, text, fix))
}

/// Warns of queues with messages and no consumer.
pub(super) async fn queue_findings(config: &Config) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (name, destination) in &config.destinations {
        // The topology's findings report a broker that is unreachable.
        let backlogs = destination.unread_backlogs(queues_without_consumer(config, name));
        for (queue, messages) in query_within(lookup::timeout(), backlogs).await.unwrap_or_default() {
            findings.push(Finding::warning(
                "queue-unread",
                format!("destination {name}, queue {queue:?}"),
                format!(
                    "the queue has {} and no consumer, so it only grows; an event that reaches no other queue still \
                     counts as sent",
                    counted(messages, "message")
                ),
                "start its consumer, or remove the queue from the config and delete it",
            ));
        }
    }
    findings
}

/// Warns of the messages that a broker has moved to a consumer's dead-letter queue.
pub(super) async fn dead_queue_findings(config: &Config) -> Vec<Finding> {
    let queues: Vec<_> = dead_queues(config).collect();
    let depths = join_all(queues.iter().map(DeadQueue::depth)).await;
    let findings = queues.iter().zip(depths).filter_map(|(queue, depth)| {
        // The topology's findings report a broker that is unreachable, and a queue that is missing.
        Some(dead_queue_problem(queue, depth.ok()?)?.into_finding())
    });
    findings.collect()
}

/// Returns the declared queues that no consumer of the config reads, except those for dead letters.
fn queues_without_consumer<'c>(config: &'c Config, name: &DestinationName) -> Vec<&'c str> {
    let destination = &config.destinations[name];
    let mut queues = destination.queue_names();
    let mut in_use: BTreeSet<String> =
        queues.iter().filter_map(|queue| destination.dead_letter_queue(queue)).map(str::to_owned).collect();
    for consumer in &config.consumers {
        in_use.extend((consumer.source == *name).then(|| consumer.queue.clone()));
        if consumer.dead_letter.as_ref().is_some_and(|route| route.destination == *name) {
            in_use.extend(dead_letter_queues(config, consumer));
        }
    }
    queues.retain(|queue| !in_use.contains(*queue));
    queues
}
