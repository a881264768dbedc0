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
//! The modules share these terms:
//!
//! - A *check* compares two sets of rows, its *sides*. For a consumer, the events are left and its records right.
//! - A *recipient* is a consumer or a push handler. Its *record* of an event is a marker, or a row of the table that
//!   the config names in `applied`.
//! - A recipient is *foreign* if the user's service writes its records: an external consumer, or a push handler.
//! - A *neighbour* is another service, named in `[database.NAME]`. `home` is the database of `[store]`.
//!
//! The modules are:
//!
//! - Checks: `consumer` for each consumer, `provider` for each HTTP provider, `declared` for those in the
//!   config.
//! - A consumer's check combines `effects` (markers), `foreign` (records of the user's service) and `push`.
//!   `superseded` excuses the events that a compacted topic may drop.
//! - `recipient` says which events a consumer or handler expects, and `records` looks them up by index.
//! - `continuous` checks only the new events, in running processes.
//! - `key` pairs rows, `equality` compares values, `outcome` holds results, and [`repair`] makes safe
//!   repairs.
//! - `walk` scans one side, `sorted` sorts its keys, and `folder` stores finished work.

use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use consign_config::Config;
use consign_config::reconcile::DeclaredCheck;
use consign_socket::lookup;
use consign_store::Database;

use crate::places::{self, Places, QueryError, Sender};

mod consumer;
pub mod continuous;
mod declared;
mod effects;
mod equality;
mod folder;
mod foreign;
mod key;
pub mod outcome;
mod provider;
mod push;
mod recipient;
pub(crate) mod records;
pub mod repair;
mod shared_ids;
mod sorted;
mod superseded;
mod walk;

use folder::{Folder, WorkFolder};
pub use outcome::{Checked, Discrepancy, Kind, Outcome, Place, Unverified};
use records::Recipient;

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
    recipients: Vec<Recipient>,
    options: Options,
    /// Called with a progress line after each page.
    progress: &'r (dyn Fn(String) + Sync),
}

enum Check<'c> {
    /// The comparison of the sent events with the records of a consumer and of its push handler.
    Consumer,
    /// A `[[reconcile.check]]` of the config.
    Declared(&'c DeclaredCheck),
    /// The HTTP calls to a destination.
    Provider(&'c str),
    /// A placeholder for the consumers of a neighbour whose config cannot be read.
    UnreadableNeighbour(&'c QueryError),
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
        let places = Places::open(config, lookup::timeout()).await;
        Self { config, recipients: Recipient::all(&places), places, options, progress }
    }

    /// Runs the checks in sequence and records each in `history`. Finished work stays in the work folder if
    /// the future is dropped or the process is killed. Fails if that folder is unusable or the run cannot be
    /// resumed.
    pub async fn run(&self, history: &Database) -> anyhow::Result<Vec<Checked>> {
        let neighbours: Vec<_> =
            self.places.neighbours.values().flatten().map(|config| &config.written).collect();
        // Everything that affects the results. An interrupted run can be resumed only with the same plan.
        // `written` holds a config's raw values.
        let plan = (
            (env!("CARGO_PKG_VERSION"), sorted::FORMAT),
            &self.config.written,
            neighbours,
            &self.options.checks,
            self.options.grace,
        );
        let work = WorkFolder::take(self.config)?;
        let folder = if self.options.continues { work.resume(&plan)? } else { work.begin(&plan)? };

        let mut all = Vec::new();
        for (number, name) in self.options.checks.iter().enumerate() {
            let outcome_file = format!("outcome-{number}");
            // The interrupted run has already finished this check.
            if let Some(outcome) = folder.read(&outcome_file)? {
                all.push(Checked { name: name.clone(), outcome: Ok(outcome) });
                continue;
            }

            let keys_folder = folder.inner(&number.to_string())?;
            let mut outcome =
                self.compare(name, history, &keys_folder).await.map_err(|error| format!("{error:#}"));
            // The commands in the details are about the records and the queue of the check's consumer.
            let owner = self.places.owner(name);
            for found in outcome.iter_mut().flat_map(|outcome| &mut outcome.named) {
                found.detail = owner.advice(&found.detail);
            }
            consign_failpoint::pass("reconcile.after_second_look");

            let found = outcome.as_ref().map(Outcome::records).unwrap_or_default();
            let counts = outcome.as_ref().map(|outcome| outcome.counts).map_err(Clone::clone);
            if let Err(error) = history.record_run(name, counts, found).await {
                tracing::warn!(
                    check = name, %error,
                    "cannot record the run, so metrics and the dashboard will not show it"
                );
            }

            if let Ok(outcome) = &outcome {
                folder.write(&outcome_file, outcome)?;
                keys_folder.remove()?;
            }
            all.push(Checked { name: name.clone(), outcome });
        }

        // After a failed check, the folder stays, so that a resumed run repeats only what is unfinished.
        if all.iter().all(|checked| checked.outcome.is_ok()) {
            folder.remove()?;
        }
        Ok(all)
    }

    /// Returns the outboxes that a recipient reads from, each with its index in `Places::senders`.
    fn senders_of(&self, recipient: &Recipient) -> Vec<(usize, &Sender)> {
        self.places.senders.iter().enumerate().filter(|(_, sender)| recipient.reads_from(sender)).collect()
    }

    /// Runs the check `name`, with `folder` for its sorted keys.
    async fn compare(&self, name: &str, home: &Database, folder: &Folder) -> anyhow::Result<Outcome> {
        match self.check(name)? {
            Check::Consumer => Box::pin(consumer::check(self, name, home, folder)).await,
            Check::Declared(check) => declared::check(self, check, folder).await,
            Check::Provider(destination) => provider::check(self, destination).await,
            Check::UnreadableNeighbour(failure) => Err(failure.clone().into()),
        }
    }

    /// Finds the check with this name.
    fn check(&self, name: &str) -> anyhow::Result<Check<'_>> {
        let declared =
            self.config.reconcile.checks.iter().find(|check| check.name == name).map(Check::Declared);
        let consumer = self.recipients.iter().any(|it| it.check == name).then_some(Check::Consumer);
        let unread = || {
            self.places
                .neighbours
                .get(name.split_once('/')?.0)?
                .as_ref()
                .err()
                .map(Check::UnreadableNeighbour)
        };
        let provider = self
            .config
            .providers()
            .find(|(own, _)| provider::name(own) == name)
            .map(|(own, _)| Check::Provider(own.as_str()));
        declared
            .or(provider)
            .or(consumer)
            .or_else(unread)
            .with_context(|| format!("there is no check {name:?}"))
    }
}
