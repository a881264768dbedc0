//! Where pauses are stored: with the tables whose work they stop, so that a relay depends on no other database.

use std::sync::PoisonError;

use consign::pause::{Pausable, Pauses};
use consign_store::Database;

use super::Store;
use crate::Config;

impl Store {
    /// Returns the databases that store pauses of this kind. Each comes with the name of an outbox that it
    /// holds, or `None` for the inbox.
    pub fn pause_places<'s>(
        &'s self,
        config: &'s Config,
        kind: Pausable,
    ) -> Vec<(Option<&'s str>, &'s Database)> {
        if kind == Pausable::Consumer {
            return config.consumes().then_some((None, &self.home)).into_iter().collect();
        }
        let at_home = config.outboxes.iter().find(|outbox| outbox.database.is_none());
        let at_home = at_home.map(|outbox| (Some(outbox.name.as_str()), &self.home));
        let elsewhere = self.elsewhere.iter().map(|(name, database)| (Some(name.as_str()), database));
        at_home.into_iter().chain(elsewhere).filter(|_| config.produces()).collect()
    }

    /// Follows the pauses in the database of an outbox, or else of `[store]`. Callers share one check per database.
    pub fn pauses(&self, outbox: Option<&str>) -> Pauses {
        let own = outbox.and_then(|name| self.elsewhere.get_key_value(name));
        let mut watched = self.pauses.lock().unwrap_or_else(PoisonError::into_inner);
        let watch = || Pauses::watch(own.map_or(&self.home, |(_, database)| database).clone());
        watched.entry(own.map(|(name, _)| name.clone())).or_insert_with(watch).clone()
    }
}
