//! Opens the databases that the process's role needs.

use anyhow::Context;
use consign::opening::{is_unavailable, retry_while_unavailable};
use consign::partitions::RelayOutbox;
use consign::shutdown::Shutdown;
use consign_broker::admin::is_broker_outage;
use consign_store::Inbox;

use super::worker::{self, Worker};
use super::{Controls, ProcessRole};
use consign_config::Config;
use consign_config::parts::store::connect::has_shards;
use consign_config::parts::store::relayed::first_usable_outbox;
use consign_config::parts::{self, Reach, Store};
use consign_config::setup::{set_up_databases, set_up_topology};
use consign_dashboard::Dashboard;

pub struct OpenedStores {
    pub store: Store,
    /// The first outbox that has passed its check. `None` if the process relays nothing.
    pub outbox: Option<(String, RelayOutbox)>,
    pub inbox: Option<Inbox>,
}

/// Opens the store, runs the configured setup and inspects the tables. Waits while a server that it needs is
/// unavailable, and returns `None` if the shutdown begins first. Fails on permanent errors, such as an incompatible
/// table. Of several outboxes, one must be usable. A worker also reserves its outbox.
pub async fn open(
    config: &Config,
    role: ProcessRole,
    controls: &Controls,
    dashboard: &Dashboard,
) -> anyhow::Result<Option<OpenedStores>> {
    let stop = &controls.shutdown;
    let is_unavailable = |error: &anyhow::Error| {
        let is_unavailable = is_unavailable(&**error);
        if is_unavailable {
            dashboard.mark_stores_unavailable();
        }
        is_unavailable
    };
    let Some(()) = Box::pin(set_up(config, stop, is_unavailable)).await? else { return Ok(None) };

    let prepare = || prepare(config, role, controls.worker.as_ref());
    let opening = retry_while_unavailable("store", stop.clone(), is_unavailable, prepare);
    let Some(opened) = Box::pin(opening).await? else { return Ok(None) };
    let Some(worker) = &controls.worker else { return Ok(Some(opened)) };

    let reserve = || worker.reserve_outbox(config, &opened.store);
    let reserving = retry_while_unavailable("store", stop.clone(), worker::is_transient, reserve);
    Ok(Box::pin(reserving).await.map_err(worker::with_table_advice)?.map(|()| opened))
}

/// Runs the setup, if the config asks for it at each start. Returns `None` if the shutdown begins first.
pub(super) async fn set_up(
    config: &Config,
    stop: &Shutdown,
    is_unavailable: impl Fn(&anyhow::Error) -> bool,
) -> anyhow::Result<Option<()>> {
    if !config.setup.on_start {
        return Ok(Some(()));
    }
    let databases =
        retry_while_unavailable("store", stop.clone(), is_unavailable, || set_up_databases(config));
    let Some(failures) = Box::pin(databases).await? else { return Ok(None) };
    for error in failures {
        tracing::error!(error = %format_args!("{error:#}"), "the setup failed for one outbox");
    }

    let topology =
        retry_while_unavailable("broker", stop.clone(), is_broker_outage, || set_up_topology(config));
    Ok(topology.await?.map(drop))
}

/// Makes one attempt to connect and to check the tables.
pub(super) async fn prepare(
    config: &Config,
    role: ProcessRole,
    worker: Option<&Worker>,
) -> anyhow::Result<OpenedStores> {
    // A relay for several outboxes can start with any one database. Consumers need the one in `[store]`.
    let only_relays = !(role.consumes() && config.consumes()) && config.transaction.is_none();
    let must_reach = if only_relays && (config.outboxes.len() > 1 || has_shards(config)) {
        Reach::Nothing
    } else {
        Reach::Home
    };
    let store = parts::open_store_to(config, must_reach).await;
    let store = if worker.is_some() { store.context(worker::advice().cannot_connect) } else { store }?;
    // `migrate` creates no outbox for a config that only consumes. If one exists, it is still relayed, because a row
    // can name its destination without a route.
    let has_one_outbox = matches!(&config.outboxes[..], [only] if only.database.is_none());
    let needs_outbox = role == ProcessRole::Relay || config.produces() || !has_one_outbox;
    let mut outbox = None;
    if role.relays() {
        let usable = first_usable_outbox(&store, config).await;
        let usable = if worker.is_some() { usable.map_err(worker::with_table_advice) } else { usable };
        // Unless `needs_outbox` is set, a missing table gives `None` instead of an error.
        outbox = parts::of_half(needs_outbox, usable.map(Some))?;
    }
    if must_reach == Reach::Home {
        store.reject_open_inbox(config).await?;
    }
    if role.consumes() {
        store.check_pushes(config).await?;
    }
    let inbox = if role.consumes() { Some(store.inbox(config)?) } else { None };
    Ok(OpenedStores { store, outbox, inbox })
}
