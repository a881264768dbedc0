//! Compares business rows, events and effects key by key.
//!
//! ```text
//! right side ─ scan ─► sorted keys ─┐
//!                                   ├ compare ─► candidates ─ recheck ─► discrepancies ─► history
//! left side ── scan ─► sorted keys ─┘
//! ```
//!
//! Keys are sorted here, on disk, so collations and indexes do not matter (`docs/internals/decisions/0016`).
//!
//! - Checks: `effects` for each consumer, `provider` for each HTTP provider, `declared` for those in the
//!   config.
//! - `key` pairs rows, `equality` compares values, `outcome` holds results, and [`repair`] makes safe
//!   repairs.
//! - `walk` scans one side, `sorted` sorts its keys, and `folder` stores finished work.

use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use consign_config::Config;
use consign_config::reconcile::DeclaredCheck;
use consign_core::route::DestinationName;
use consign_store::Database;

use crate::places::{self, Places, QueryError, Receiver};

mod declared;
mod effects;
mod equality;
mod folder;
mod key;
mod outcome;
mod provider;
mod push;
pub mod repair;
mod sorted;
mod walk;

use folder::{Folder, Work};
pub use outcome::{Checked, Discrepancy, Kind, Outcome, Place};

/// Timeout for connecting to a database or broker.
const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone, Debug)]
pub struct Options {
    /// The checks to run. Empty means all.
    pub checks: Vec<String>,
    /// Rows newer than this are skipped.
    pub grace: Duration,
    pub rows_per_second: Option<NonZeroU32>,
    /// Whether to resume an interrupted run.
    pub continues: bool,
}

/// Runs checks and repairs.
pub struct Reconciler<'r> {
    config: &'r Config,
    places: Places,
    options: Options,
    /// Called with a progress line after each page.
    progress: &'r (dyn Fn(String) + Sync),
}

enum Check<'c> {
    /// The comparison of a consumer's markers with the sent events.
    Effects(&'c Receiver),
    /// The pushes of a consumer without a queue, which has this name and destination.
    Direct(&'c str, &'c DestinationName),
    /// A `[[reconcile.check]]` of the config.
    Declared(&'c DeclaredCheck),
    /// The HTTP calls to a destination.
    Provider(&'c str),
    /// A placeholder for the consumers of a neighbour whose config cannot be read.
    Unread(&'c QueryError),
}

impl Options {
    /// Returns the options for a fresh run of all checks with the configured settings.
    pub const fn of(config: &Config) -> Self {
        let settings = &config.reconcile;
        Self {
            checks: Vec::new(),
            grace: settings.grace,
            rows_per_second: settings.rows_per_second,
            continues: false,
        }
    }
}

/// Returns the names of all checks. Consumers have a check only if they push, or if there is an outbox to compare them with.
pub fn checks(config: &Config) -> Vec<String> {
    let neighbours = places::load_other_services(config);
    let mut names: Vec<String> = config.reconcile.checks.iter().map(|check| check.name.clone()).collect();
    names.extend(config.providers().map(|(name, _)| provider::name(name)));
    names.extend(config.direct_consumers().map(|(name, _)| name.to_owned()));
    let mut services = vec![(None, config)];
    for (name, neighbour) in &neighbours {
        match neighbour {
            Ok(config) => services.push((Some(name), config)),
            Err(_) => names.push(places::name(Some(name), "*")),
        }
    }
    let has_events = services.iter().any(|(_, config)| config.publishes());
    for (neighbour, config) in services {
        let checked = config.consumers.iter().filter(|consumer| has_events || consumer.push_to().is_some());
        names.extend(checked.map(|consumer| places::name(neighbour, consumer.consumer.name())));
    }
    names
}

impl<'r> Reconciler<'r> {
    /// Opens all databases. An unavailable database fails only the checks that need it.
    pub async fn open(
        config: &'r Arc<Config>,
        mut options: Options,
        progress: &'r (dyn Fn(String) + Sync),
    ) -> Self {
        if options.checks.is_empty() {
            options.checks = checks(config);
        }
        Self { config, places: Places::open(config, TIMEOUT).await, options, progress }
    }

    /// Runs the checks in sequence and records each in `history`. Finished work stays in the work folder if
    /// the future is dropped or the process is killed. Fails if that folder is unusable or the run cannot be
    /// resumed.
    pub async fn run(&self, history: &Database) -> anyhow::Result<Vec<Checked>> {
        let neighbours: Vec<_> =
            self.places.neighbours.values().flatten().map(|config| &config.written).collect();
        // Everything that affects the results. An interrupted run can be resumed only with the same plan.
        let plan = (
            (env!("CARGO_PKG_VERSION"), sorted::FORMAT),
            &self.config.written,
            neighbours,
            &self.options.checks,
            self.options.grace,
        );
        let work = Work::take(self.config)?;
        let folder = if self.options.continues { work.resume(&plan)? } else { work.begin(&plan)? };
        let mut all = Vec::new();
        for (number, name) in self.options.checks.iter().enumerate() {
            let finished = format!("outcome-{number}");
            // The interrupted run has already finished this check.
            if let Some(outcome) = folder.read(&finished)? {
                all.push(Checked { name: name.clone(), outcome: Ok(outcome) });
                continue;
            }
            let keys = folder.inner(&number.to_string())?;
            let outcome = self.compare(name, &keys).await.map_err(|error| format!("{error:#}"));
            consign_failpoint::pass("reconcile.after_second_look");
            let found = outcome.iter().flat_map(|outcome| &outcome.named).map(Discrepancy::record).collect();
            let counts = outcome.as_ref().map(|outcome| outcome.counts).map_err(Clone::clone);
            if let Err(error) = history.record_run(name, counts, found).await {
                tracing::warn!(
                    check = name, %error,
                    "cannot record the run, so metrics and the dashboard will not show it"
                );
            }
            if let Ok(outcome) = &outcome {
                folder.write(&finished, outcome)?;
                keys.remove()?;
            }
            all.push(Checked { name: name.clone(), outcome });
        }
        // After a failed check, the folder stays, so that a resumed run repeats only what is unfinished.
        if all.iter().all(|checked| checked.outcome.is_ok()) {
            folder.remove()?;
        }
        Ok(all)
    }

    /// Runs the check `name`, with `folder` for its sorted keys.
    async fn compare(&self, name: &str, folder: &Folder) -> anyhow::Result<Outcome> {
        match self.check(name)? {
            Check::Effects(receiver) if receiver.consumer.push_to().is_some() => {
                push::check(self, receiver, folder).await
            }
            Check::Effects(receiver) => effects::check(self, receiver, folder).await,
            Check::Direct(name, destination) => push::check_direct(self, name, destination, folder).await,
            Check::Declared(check) => declared::check(self, check, folder).await,
            Check::Provider(destination) => provider::check(self, destination).await,
            Check::Unread(failure) => Err(failure.clone().into()),
        }
    }

    /// Finds the check with this name.
    fn check(&self, name: &str) -> anyhow::Result<Check<'_>> {
        let declared =
            self.config.reconcile.checks.iter().find(|check| check.name == name).map(Check::Declared);
        let effects =
            || self.places.receivers.iter().find(|receiver| receiver.name == name).map(Check::Effects);
        let unread =
            || self.places.neighbours.get(name.split_once('/')?.0)?.as_ref().err().map(Check::Unread);
        let provider = self
            .config
            .providers()
            .find(|(own, _)| provider::name(own) == name)
            .map(|(own, _)| Check::Provider(own.as_str()));
        let direct = self.config.direct_consumers().find(|(own, _)| *own == name);
        declared
            .or(provider)
            .or(direct.map(|(own, destination)| Check::Direct(own, destination)))
            .or_else(effects)
            .or_else(unread)
            .with_context(|| format!("there is no check {name:?}"))
    }
}
