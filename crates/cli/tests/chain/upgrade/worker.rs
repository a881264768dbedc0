//! What the current release does with the tables of a worker, which `worker.toml` describes.

use super::dump::Upgrade;
use super::in_flight::{PAST_ALL_LEASES, until_effects_include};
use crate::harness::WAIT_LIMIT;
use crate::harness::command::run_command;
use crate::worker::Worker;

pub async fn each_unfinished_event_is_pushed_once(upgrade: Upgrade) {
    upgrade.let_time_pass(PAST_ALL_LEASES).await;

    let worker = Worker::start(&upgrade.deployment.config, &[]);
    let all = upgrade.ids(|_| true);
    until_effects_include(&upgrade, &all).await;
    upgrade.deployment.until_sent(WAIT_LIMIT, i64::try_from(all.len()).unwrap()).await;
    worker.run_briefly().await;

    let mut requested: Vec<_> = upgrade.later_requests().into_iter().map(|request| request.name).collect();
    requested.sort();
    assert_eq!(requested, upgrade.ids(|event| event.id != "sent"));
}

/// A handler without a `key` recognizes a duplicate only by this id.
pub async fn a_replayed_push_has_the_id_in_its_marker(upgrade: Upgrade) {
    let deployment = &upgrade.deployment;
    let id = deployment.first_value("SELECT event_id FROM consumed_operation").await;
    run_command(&["replay", "--id", "sent"], &deployment.config).assert_success();

    let worker = Worker::start(&deployment.config, &[]);
    let find = || upgrade.later_requests().into_iter().find(|request| request.name == "sent");
    deployment.eventually(WAIT_LIMIT, "the replayed push", async || find().is_some()).await;
    worker.run_briefly().await;

    assert_eq!(find().unwrap().idempotency_key, id);
}

pub async fn the_outbox_stays_reserved_for_its_inbox(upgrade: Upgrade) {
    upgrade.let_time_pass(PAST_ALL_LEASES).await;
    upgrade.deployment.replace_in_config("\"app\"", "\"mail\"");

    let mut worker = Worker::start(&upgrade.deployment.config, &[]);

    worker.assert_exit(2, &["its events go to the worker of the inbox \"app\""]).await;
}
