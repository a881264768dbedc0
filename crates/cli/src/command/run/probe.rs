//! `consign run --worker --probe VALUE`: stores a random value in `consign_process`, and exits.
//!
//! A worker runs this before it starts the relay, and then reads the value through its handlers' pool. If the value is
//! missing, the handlers would apply one database's events in another. Comparing the databases' names is not enough,
//! because a copy on another server often has the same name.
//!
//! For the Spring Boot starter, the probe also makes the relay's own checks, so that a failure stops the application's start.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow};
use consign::opening::retry_while_unavailable;
use consign_config::Config;
use consign_config::parts::store::relayed::first_usable_outbox;
use consign_config::parts::{Reach, open_store_to};
use consign_operations::output::Exit;
use tokio::time::timeout;

use super::worker::{self, Worker};
use super::{Arguments, Controls, ProcessRole, opening, until_idle};

/// Starts the row's subject. The client packages know it too.
const SUBJECT: &str = "probe ";
/// After this time, any process may delete the row.
const LIFETIME: Duration = Duration::from_mins(10);

/// Waits for the database as the relay does, but not for longer than `limit`.
pub(super) async fn run(arguments: Arguments, value: &str, limit: Option<Duration>) -> anyhow::Result<Exit> {
    // The relay logs the config's findings afterwards.
    let config = Arc::new(arguments.config.load()?);
    let controls = Controls::watch(arguments, &config, Some(Worker::new(&config, false)?))?;
    let stop = &controls.shutdown;

    let storing = async {
        if Box::pin(opening::set_up(&config, stop, worker::is_transient)).await?.is_some() {
            let store = || async {
                if worker::is_starter() {
                    Box::pin(check_as_relay(&config, controls.worker.as_ref())).await?;
                }
                Box::pin(store_value(&config, value)).await
            };
            Box::pin(retry_while_unavailable("store", stop.clone(), worker::is_transient, store)).await?;
        }
        Ok(Exit::Fine)
    };

    match timeout(limit.unwrap_or(Duration::MAX), Box::pin(storing)).await {
        Ok(exit) => exit,
        Err(_) => until_idle::report_no_answer(&config),
    }
}

async fn check_as_relay(config: &Config, worker: Option<&Worker>) -> anyhow::Result<()> {
    let store = Box::pin(opening::prepare(config, ProcessRole::Both, worker)).await?.store;
    worker::require_markers(config, &store).await.map_err(worker::with_table_advice)?;
    Box::pin(worker::refuse_foreign_outbox(config, &store)).await
}

/// Leaves the checks of the tables to the relay, unless they can explain a failure.
async fn store_value(config: &Config, value: &str) -> anyhow::Result<()> {
    let store = open_store_to(config, Reach::Home).await.context(worker::advice().cannot_connect)?;
    let Err(error) = store.home.hold(&format!("{SUBJECT}{value}"), value, "", LIFETIME).await else {
        return Ok(());
    };
    let error = first_usable_outbox(&store, config).await.err().unwrap_or_else(|| {
        anyhow!(error).context("cannot check whether the worker's handlers use the same database")
    });
    Err(worker::with_table_advice(error))
}
