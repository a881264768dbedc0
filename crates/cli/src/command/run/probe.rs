//! `consign run --worker --probe VALUE`: stores a random value in `consign_process`, and exits.
//!
//! A worker runs this before it starts the relay, and then reads the value through its handlers' pool. If the value is
//! missing, the handlers would apply one database's events in another. Comparing the databases' names is not enough,
//! because a copy on another server often has the same name.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use consign::opening::retry_while_unavailable;
use consign_dashboard::Dashboard;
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
    let role = ProcessRole::Both;
    let dashboard = Dashboard::new(&config, role.part(&config), controls.shutdown.clone());
    let subject = format!("{SUBJECT}{value}");

    let storing = async {
        let opening = opening::open_without_reserving(&config, role, &controls, &dashboard);
        let Some(opened) = Box::pin(opening).await? else { return Ok(Exit::Fine) };

        let store = || async {
            let stored = opened.store.home.hold(&subject, value, "", LIFETIME).await;
            stored.context("cannot check whether the worker's handlers use the same database")
        };
        let stop = controls.shutdown.clone();
        let stored = Box::pin(retry_while_unavailable("store", stop, worker::is_transient, store)).await;
        stored.map(|_| Exit::Fine).map_err(worker::with_table_advice)
    };

    match timeout(limit.unwrap_or(Duration::MAX), Box::pin(storing)).await {
        Ok(exit) => exit,
        Err(_) => until_idle::report_no_answer(&config),
    }
}
