//! Finds the read-only databases in which consign must write. A process stores its problems in such a database, so it
//! cannot report this one.

use consign_config::Config;
use consign_config::parts::Store;
use consign_config::parts::store::{for_each_outbox, outboxes_by_database};
use consign_store::driver::identity::is_read_only;

use super::notes::Notes;
use super::outboxes::OutboxesStatus;
use crate::problems::{RuntimeProblem, Subject};

const LOOKUP: &str = "the database's read-only setting";

/// Checks the database of `[store]`.
pub(super) async fn check_home(
    config: &Config,
    store: &Store,
    outboxes: &mut OutboxesStatus,
    notes: &mut Notes,
) {
    let must_write = has_relay(config) || config.own_consumers().next().is_some();
    if must_write && notes.unless_failed(LOOKUP, is_read_only(&store.home).await) {
        notes.problems.insert(0, RuntimeProblem::read_only(Subject::Other("[store]".into())));
        for outbox in config.outboxes.iter().filter(|outbox| outbox.database.is_none()) {
            mark(outboxes, &outbox.name);
        }
    }
}

/// Checks each other database once, and names it by its first outbox. It omits the outboxes that were not read, so
/// that a silent server costs no second timeout.
pub(super) async fn check_shards(
    config: &Config,
    store: &Store,
    outboxes: &mut OutboxesStatus,
    notes: &mut Notes,
) {
    if !has_relay(config) {
        return;
    }
    let was_read = |name: &str| outboxes.rows.iter().any(|row| row.name == name && row.counts.is_some());
    let mut shards = Vec::new();
    let mut firsts = Vec::new();
    for (_, mut members) in outboxes_by_database(store, config) {
        members.retain(|outbox| outbox.database.is_some() && was_read(&outbox.name));
        if let Some(first) = members.first() {
            firsts.push(*first);
            shards.push(members);
        }
    }

    let answers = for_each_outbox(firsts, |outbox| async move {
        anyhow::Ok(is_read_only(store.outbox(outbox)?.database()).await?)
    });
    for ((first, answer), members) in answers.await.into_iter().zip(shards) {
        let subject = Subject::Outbox(first.name.clone());
        if notes.unless_failed(&format!("{subject}: {LOOKUP}"), answer) {
            notes.problems.insert(0, RuntimeProblem::read_only(subject));
            for outbox in members {
                mark(outboxes, &outbox.name);
            }
        }
    }
}

/// A config with checks and without a destination only compares tables, which it may read from a replica.
fn has_relay(config: &Config) -> bool {
    let only_reconciles = config.destinations.is_empty() && !config.reconcile.checks.is_empty();
    config.produces() && !only_reconciles
}

fn mark(outboxes: &mut OutboxesStatus, name: &str) {
    let row = outboxes.rows.iter_mut().find(|row| row.name == name);
    if let Some(counts) = row.and_then(|row| row.counts.as_mut()) {
        counts.is_read_only = true;
    }
}
