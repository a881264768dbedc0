//! Describes and starts the relay of one outbox, with its background tasks.
//!
//! The builder or the config fills a [`RelaySpec`], and `Service::start` runs it. Beside the relay, that spawns
//! tasks which purge old rows, listen for PostgreSQL notifications, renew leases, and report problems.
//!
//! The relay reaches its table through these wrappers:
//!
//! ```text
//! RelayRuntime ─► MeasuredStore ─► WatchedOutbox ─────────► RelayOutbox
//!                 metrics          stalls and byte limit    the store of the mode
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;

use consign_core::ports::Destination;
use consign_core::problem::{Problem, ProblemKind};
use consign_core::route::{DestinationName, RouteTable};
use consign_store::Database;
use consign_store::outbox::maintenance::decide::without_kept_rows;
use consign_store::outbox::source::copy_facts::set_makes_calls;
use futures_util::FutureExt;
use futures_util::future::join_all;
use tokio::sync::watch;

use super::tasks::{Ended, Service, TaskKind};
use super::{ModeOrigin, Monitor, RelayMode, RelayOptions};
use crate::adapters::AnyDestination;
use crate::clock::ProcessClock;
use crate::group::{RelayGroup, RelayMember, shard_subject};
use crate::metrics::measured::measured;
use crate::partitions::{self, RelayOutbox};
use crate::pause::Pauses;
use crate::problems::outage::OutageWatch;
use crate::problems::pending::SourceRelay;
use crate::problems::stalls::{Stalls, WatchedOutbox};
use crate::relay::RelayRuntime;
use crate::reload::Reload;
use crate::retention::RetentionPeriods;
use crate::retention::reported::ReportedPurge;
use crate::retention::unapplied::UnappliedEvents;
use crate::shutdown::Shutdown;
use crate::wakeup::Wakeup;

/// The relay of one outbox.
#[non_exhaustive]
pub struct RelaySpec {
    pub options: RelayOptions,
    /// The result of [`RelayOptions::open_outbox`].
    pub outbox: RelayOutbox,
    pub destinations: BTreeMap<DestinationName, Arc<AnyDestination>>,
    pub routes: RouteTable,
    /// The pauses of the outbox's database.
    pub pauses: Pauses,
    /// The database in which `status` and `doctor` look for the relay's problems. By default, the outbox's.
    pub home: Database,
    /// Wakes the relay when an event is appended, so that it need not wait for its next poll.
    pub wakeup: Wakeup,
    /// A PostgreSQL channel whose notifications wake the relay.
    pub listen_channel: Option<String>,
    /// Whether an ordered relay may sleep until its outbox's trigger wakes it, which takes a connection.
    pub may_sleep: bool,
    /// Delivers a changed config to the running relay.
    pub reload: Reload,
    /// The limits that the relays of this process share.
    pub group: Arc<RelayGroup>,
    /// Whether the outbox is in another database than `home`.
    pub is_shard: bool,
    /// The results of verification, which limit the purge of sent events.
    pub unapplied: Option<Arc<UnappliedEvents>>,
}

impl RelaySpec {
    pub fn new(
        options: RelayOptions,
        outbox: RelayOutbox,
        destinations: BTreeMap<DestinationName, Arc<AnyDestination>>,
        routes: RouteTable,
        pauses: Pauses,
    ) -> Self {
        Self {
            home: outbox.table().database().clone(),
            options,
            outbox,
            destinations,
            routes,
            pauses,
            wakeup: Wakeup::default(),
            listen_channel: None,
            may_sleep: true,
            reload: Reload::default(),
            group: Arc::default(),
            is_shard: false,
            unapplied: None,
        }
    }

    /// Spawns the relay and its background tasks on `service`.
    pub(super) fn start(
        mut self,
        service: &mut Service,
        clock: ProcessClock,
        monitor: &Arc<dyn Monitor>,
        shutdown: &Shutdown,
    ) {
        // A broker that drops duplicates by id needs a publication label on each event, or it would drop replays
        // too.
        if self.destinations.values().any(|destination| destination.deduplicates()) {
            self.outbox.table().label_publications();
        }
        set_makes_calls(self.outbox.table(), self.destinations.values().any(|it| it.is_http()));

        // See `RelayOptions::admit`.
        if matches!(self.outbox, RelayOutbox::Competing(_)) {
            self.options.settings.order = consign_core::relay::Order::Pipelined;
        }
        self.outbox.record_start(self.options.mode_origin != ModeOrigin::Stated);
        self.start_purge(service, shutdown.clone());
        #[cfg(feature = "postgres")]
        self.start_listening(service, shutdown.clone());
        self.start_following_changes(service, shutdown.clone());
        self.start_lease_renewal(service, shutdown.clone());
        let stalls = Arc::new(Stalls::default());
        monitor.watch_stalls(&self.options.outbox_name, Arc::clone(&stalls));
        self.start_reporting(service, Arc::clone(&stalls), shutdown.clone());

        let name = self.options.outbox_name;
        let table = self.outbox.table().clone();
        let has_leases = !matches!(self.outbox, RelayOutbox::Competing(_));
        let lease = has_leases.then_some(self.options.partition_lease);
        let member = RelayMember::new(self.group, name.clone(), self.wakeup.clone());
        let (store, destinations) = measured(
            monitor.registry(),
            &name,
            Arc::new(WatchedOutbox::new(self.outbox, stalls, member)),
            &self.destinations,
            &self.routes,
        );

        let runtime = RelayRuntime {
            name: name.clone(),
            store: Arc::new(store),
            destinations,
            routes: self.routes.of_outbox(&name),
            settings: self.options.settings,
            clock,
            wakeup: self.wakeup,
            reload: self.reload,
        };
        let relay = runtime.run_in_service(shutdown.clone(), self.pauses, table, lease).boxed();
        let relay = Arc::clone(monitor).watch_relay(&name, relay);
        service.spawn(TaskKind::Relay, relay.map(|totals| Ended::Relay(name, totals)).boxed());
    }

    /// Starts the task that deletes sent events and logged attempts after their retention.
    fn start_purge(&self, service: &mut Service, shutdown: Shutdown) {
        let name = self.options.outbox_name.clone();
        let table = self.outbox.table().clone();
        let attempts = self.options.retention.attempts.filter(|_| self.options.purges_attempts);
        let periods = RetentionPeriods { attempts, ..self.options.retention };
        let purge = ReportedPurge {
            name,
            table,
            periods,
            unapplied: self.unapplied.clone(),
            home: self.home.clone(),
            is_shard: self.is_shard,
        };
        service.spawn_support(TaskKind::Purge, purge.run(shutdown).boxed());
    }

    #[cfg(feature = "postgres")]
    fn start_listening(&self, service: &mut Service, shutdown: Shutdown) {
        let database = self.outbox.table().database().clone();
        if let (Some(channel), Database::Postgres(database)) = (self.listen_channel.clone(), database) {
            let listening = crate::wakeup::listen_postgres(database, channel, self.wakeup.clone(), shutdown);
            service.spawn_support(TaskKind::RelaySupport, listening.boxed());
        }
    }

    fn start_following_changes(&self, service: &mut Service, mut shutdown: Shutdown) {
        let (RelayOutbox::Ordered(outbox, _), true) = (self.outbox.clone(), self.may_sleep) else { return };
        let wakeup = self.wakeup.clone();
        let following = async move {
            tokio::select! {
                () = outbox.follow_changes(|| wakeup.wake()) => {}
                () = shutdown.requested() => {}
            }
        };
        service.spawn_support(TaskKind::RelaySupport, following.boxed());
    }

    /// Starts the task that renews the relay's partition leases or its leader lease.
    fn start_lease_renewal(&self, service: &mut Service, shutdown: Shutdown) {
        let renewing = partitions::keep(
            self.options.outbox_name.clone(),
            Arc::new(self.outbox.clone()),
            self.destinations.values().cloned().collect(),
            self.options.partition_lease,
            shutdown,
        );
        service.spawn_support(TaskKind::RelaySupport, renewing.boxed());
    }

    /// Starts the task that logs the faults of the outbox's tables, and stores the problems of the relay and its
    /// destinations for `status` and `doctor`.
    fn start_reporting(&self, service: &mut Service, stalls: Arc<Stalls>, shutdown: Shutdown) {
        let name = self.options.outbox_name.clone();
        let outbox = self.outbox.clone();
        let home = self.home.clone();
        let destinations = self.destinations.clone();
        let is_shard = self.is_shard;
        let source =
            if let RelayMode::Source(table) = &self.options.mode { Some(table.clone()) } else { None };
        let outage_watch = OutageWatch {
            outbox: without_kept_rows(outbox.table()),
            source: source.clone(),
            destinations: destinations.clone(),
            routes: self.routes.clone(),
            reload: self.reload.clone(),
        };

        let reporting = async move {
            let table = outbox.table().mapping().table().as_str();
            // Two watchers keep their latest result in a channel, from which `current_problems` reads it. The first
            // looks for relays with another `pending` setting, and the second for destinations that are down.
            let pending_conflict = watch::Sender::new(None);
            let comparing_pending = async {
                let Some(source) = &source else { return };
                let database = outbox.table().database().clone();
                let relay = SourceRelay { outbox: &name, table: source, database: &database, home: &home };
                relay.compare_pending(&pending_conflict, shutdown.clone()).await;
            };

            let outage = watch::Sender::new(None::<String>);
            let watching_outages = async {
                // In these modes, rows wait out an outage without a write, so no table shows their error.
                let keeps_rows_in_place = || source.is_some() || outbox.reads_in_sequence();
                let mut stop = shutdown.clone();
                tokio::select! {
                    () = outage_watch.run(keeps_rows_in_place, &outage).boxed() => {}
                    () = stop.requested() => {}
                }
            };

            let current_problems = || {
                let outage = outage.borrow().clone();
                let outage = outage.map(|detail| Problem::new(ProblemKind::WaitingRows, table, detail));
                let stall =
                    stalls.current().map(|detail| Problem::new(ProblemKind::StalledRelay, table, detail));
                let conflict = pending_conflict.borrow().clone();
                let conflict =
                    conflict.map(|detail| Problem::new(ProblemKind::PendingDiffers, table, detail));
                stall.into_iter().chain(conflict).chain(outage).collect()
            };
            let write = |reporter: String, mut problem: Problem, duration| {
                // The subject is a table name, which several shards may have in common.
                if is_shard {
                    problem.subject = shard_subject(&problem.subject, &name);
                }
                let home = &home;
                async move { home.report_problem(&reporter, &problem, duration).await }
            };

            let report =
                |(name, destination)| report_unbound_queues(name, destination, &home, shutdown.clone());
            tokio::join!(
                join_all(destinations.clone().into_iter().map(report)),
                outbox.report(&name, write, shutdown.clone()),
                crate::problems::report(current_problems, write, shutdown.clone()),
                comparing_pending,
                watching_outages
            );
        };
        service.spawn_support(TaskKind::RelaySupport, reporting.boxed());
    }
}

/// Reports a problem for as long as a configured queue may be missing events that the destination confirms.
async fn report_unbound_queues(
    name: DestinationName,
    destination: Arc<AnyDestination>,
    home: &Database,
    stop: Shutdown,
) {
    let problem = |detail| Problem::new(ProblemKind::UnboundQueue, name.as_str(), detail);
    let current_problems = || Vec::from_iter(destination.binding_failure().map(problem));
    let write = |reporter: String, problem, duration| async move {
        home.report_problem(&reporter, &problem, duration).await
    };
    crate::problems::report(current_problems, write, stop).await;
}
