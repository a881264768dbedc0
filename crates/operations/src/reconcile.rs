//! Business rows, events and effects, compared key by key.
//!
//! ```text
//! right side ─ walk ─► sorted keys ─┐
//!                                   ├ compare ─► suspects ─ second look ─► discrepancies ─► history
//! left side ── walk ─► sorted keys ─┘
//! ```
//!
//! Keys are sorted here, on disk, so that neither collations nor indexes matter (`docs/internals/decisions/0016`).
//!
//! - `effects`: the check that each consumer has, `provider`: that of each provider.
//!   `declared`: the checks of the config. [`repair`]: what can be mended safely.
//! - `key` says which rows are paired, and `equality` which values agree.
//! - `walk` reads a side, `sorted` keeps its keys, `folder` keeps whatever is finished, and `outcome` is what comes of a check.

use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use consign_config::Config;
use consign_config::reconcile::DeclaredCheck;
use consign_store::Database;

use crate::places::{self, Places, Receiver, Silence};

mod declared;
mod effects;
mod equality;
mod folder;
mod key;
mod outcome;
mod provider;
pub mod repair;
mod sorted;
mod walk;

use folder::{Folder, Work};
pub use outcome::{Checked, Discrepancy, Kind, Outcome, Place};

/// How long a database or a broker may take to let a run in.
const PATIENCE: Duration = Duration::from_secs(30);

/// How a run goes.
#[derive(Clone, Debug)]
pub struct Options {
    /// The names of the checks; none for all.
    pub checks: Vec<String>,
    /// What is younger is not judged.
    pub grace: Duration,
    pub rows_per_second: Option<NonZeroU32>,
    /// Whether to go on where the last run ended early.
    pub continues: bool,
}

/// Compares, and repairs.
pub struct Reconciler<'r> {
    config: &'r Config,
    places: Places,
    options: Options,
    /// Hears how far the work is, after each page.
    progress: &'r (dyn Fn(String) + Sync),
}

enum Check<'c> {
    Effects(&'c Receiver),
    Declared(&'c DeclaredCheck),
    /// The effects at a destination.
    Provider(&'c str),
    /// Stands for the consumers of a neighbour whose config cannot be read.
    Unread(&'c Silence),
}

impl Options {
    /// All checks from the beginning, as the config says.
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

/// The names of all checks. Consumers have one only where an outbox is known to compare them with.
pub fn checks(config: &Config) -> Vec<String> {
    let neighbours = places::neighbours(config);
    let mut names: Vec<String> = config.reconcile.checks.iter().map(|check| check.name.clone()).collect();
    names.extend(config.providers().map(|(name, _)| provider::name(name)));
    let mut services = vec![(None, config)];
    for (name, neighbour) in &neighbours {
        match neighbour {
            Ok(config) => services.push((Some(name), config)),
            Err(_) => names.push(places::name(Some(name), "*")),
        }
    }
    if services.iter().any(|(_, config)| config.produces()) {
        for (neighbour, config) in services {
            names.extend(
                config.consumers.iter().map(|consumer| places::name(neighbour, consumer.consumer.name())),
            );
        }
    }
    names
}

impl<'r> Reconciler<'r> {
    /// Opens every place that the config leads to. One that is away fails its own checks.
    pub async fn open(
        config: &'r Arc<Config>,
        mut options: Options,
        progress: &'r (dyn Fn(String) + Sync),
    ) -> Self {
        if options.checks.is_empty() {
            options.checks = checks(config);
        }
        Self { config, places: Places::open(config, PATIENCE).await, options, progress }
    }

    /// Runs the checks one after another, and records each in `history`. Dropping the future loses no more than a kill does: what
    /// is finished stays in the work folder.
    ///
    /// # Errors
    /// The work folder cannot be used, or holds nothing to continue.
    pub async fn run(&self, history: &Database) -> anyhow::Result<Vec<Checked>> {
        let neighbours: Vec<_> =
            self.places.neighbours.values().flatten().map(|config| &config.written).collect();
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
                tracing::warn!(check = name, %error, "the run is not recorded, so metrics and pages will not tell of it");
            }
            if let Ok(outcome) = &outcome {
                folder.write(&finished, outcome)?;
                keys.remove()?;
            }
            all.push(Checked { name: name.clone(), outcome });
        }
        if all.iter().all(|checked| checked.outcome.is_ok()) {
            folder.remove()?;
        }
        Ok(all)
    }

    async fn compare(&self, name: &str, folder: &Folder) -> anyhow::Result<Outcome> {
        match self.check(name)? {
            Check::Effects(receiver) => effects::check(self, receiver, folder).await,
            Check::Declared(check) => declared::check(self, check, folder).await,
            Check::Provider(destination) => provider::check(self, destination).await,
            Check::Unread(silence) => Err(silence.clone().into()),
        }
    }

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
        declared
            .or(provider)
            .or_else(effects)
            .or_else(unread)
            .with_context(|| format!("there is no check {name:?}"))
    }
}
