//! Keeps the pauses of destinations equal in the databases of all outboxes, each of which stores its own copy.
//!
//! `consign migrate` copies the pauses to a new database, and `consign doctor` reports copies that differ.

use consign_config::Config;
use consign_config::parts::Store;
use consign_config::parts::store::connect::has_shards;
use consign_config::parts::store::for_each_outbox;
use consign_core::finding::{Finding, counted};
use consign_store::Database;
use consign_store::driver::failure::is_missing;

use super::{Pausable, Pause};

/// The pauses of destinations in each available database, at one time.
pub struct StoredPauses<'s>(Vec<PauseDatabase<'s>>);

/// One database, named by an outbox in it.
struct PauseDatabase<'s> {
    outbox: &'s str,
    database: &'s Database,
    /// `None` if the table is missing.
    pauses: Option<Vec<Pause>>,
}

impl<'s> StoredPauses<'s> {
    /// Skips the databases that cannot be read. The result is empty if the config has only one database.
    pub async fn read(config: &'s Config, store: &'s Store) -> Self {
        let databases = store.pause_places(config, Pausable::Destination);
        let database_of =
            |name: &str| databases.iter().find(|(outbox, _)| *outbox == Some(name)).map(|it| it.1);
        let outboxes =
            config.outboxes.iter().filter(|it| has_shards(config) && database_of(&it.name).is_some());
        let answers = for_each_outbox(outboxes, |outbox| async {
            let database = database_of(&outbox.name)?;
            Some((database, database.pauses().await))
        });
        let places = answers.await.into_iter().filter_map(|(outbox, answer)| {
            let (database, pauses) = match answer? {
                (database, Ok(pauses)) => (database, Some(pauses)),
                (database, Err(error)) if is_missing(&error) => (database, None),
                (_, Err(_)) => return None,
            };
            Some(PauseDatabase { outbox: &outbox.name, database, pauses })
        });
        Self(places.collect())
    }

    /// Returns one pause for each destination that any database has paused.
    fn all(&self) -> Vec<&Pause> {
        let mut all: Vec<&Pause> = self.0.iter().flat_map(|place| place.pauses.iter().flatten()).collect();
        all.retain(|pause| pause.kind == Pausable::Destination);
        all.sort_by_key(|pause| &pause.name);
        all.dedup_by_key(|pause| &pause.name);
        all
    }

    /// Copies the pauses into the databases that had no table for them. Call it after their migration. Returns the
    /// errors of the databases that were not changed.
    pub async fn copy_to_new_databases(&self) -> Vec<anyhow::Error> {
        let mut failures = Vec::new();
        for PauseDatabase { outbox, database, .. } in self.0.iter().filter(|place| place.pauses.is_none()) {
            for Pause { kind, name, by, .. } in self.all() {
                if let Err(error) = database.set_paused(*kind, name, true, by).await {
                    let text =
                        format!("cannot pause {name} for the new outbox {outbox:?}; repeat `consign pause`");
                    failures.push(anyhow::Error::from(error).context(text));
                }
            }
        }
        failures
    }

    /// Reports the destinations that are paused for only some outboxes.
    pub(crate) fn findings(&self) -> Vec<Finding> {
        let finding = |Pause { kind, name, .. }: &Pause| {
            let lacks = |place: &&PauseDatabase<'_>| {
                !place.pauses.iter().flatten().any(|pause| pause.is(*kind, name))
            };
            let running: Vec<&str> = self.0.iter().filter(lacks).map(|place| place.outbox).collect();
            let example = running.first()?;
            let databases = counted(running.len(), "database");
            Some(Finding::warning(
                "pause-incomplete",
                format!("destination {name}"),
                format!(
                    "the destination is paused, but not in {databases}, such as that of outbox {example:?}"
                ),
                "repeat `consign pause` or `consign resume` with this config",
            ))
        };
        self.all().into_iter().filter_map(finding).collect()
    }
}
