//! Which event types the running workers take, so that `status` can name a type that none of them takes.
//!
//! Each worker, and each relay that takes only some types, keeps an expiring entry in `consign_process`.

use std::collections::BTreeMap;
use std::time::Duration;

use consign_config::Config;
use consign_core::ports::StoreError;
use consign_core::push_types::TypeSelection;
use consign_store::Database;
use consign_store::driver::failure::is_missing;

/// Begins an entry's subject and its facts. Facts that are plain JSON would pass for the report of a process.
const PREFIX: &str = "types ";

/// One process's selection for each of its direct consumers, by the name of the destination.
type Selections = BTreeMap<String, TypeSelection>;

/// Announces for `duration` which types this `process` takes.
pub(crate) async fn announce(
    home: &Database,
    process: &str,
    config: &Config,
    duration: Duration,
) -> Result<(), StoreError> {
    let selections: Selections = config
        .direct_consumers()
        .map(|(_, to)| (to.to_string(), config.routes.selection(to).clone()))
        .collect();
    let facts = serde_json::to_string(&selections).expect("the keys are strings");
    home.hold(&format!("{PREFIX}{process}"), process, &format!("{PREFIX}{facts}"), duration).await.map(drop)
}

/// Ends the announcement of this `process`.
pub(crate) async fn withdraw(home: &Database, process: &str) -> Result<(), StoreError> {
    home.hold(&format!("{PREFIX}{process}"), process, "", Duration::ZERO).await.map(drop)
}

/// The announcements of all running processes.
#[derive(Debug, Default)]
pub(crate) struct TakenTypes(Vec<Selections>);

impl TakenTypes {
    pub(crate) async fn read(database: &Database) -> Result<Self, StoreError> {
        let entries = match database.held().await {
            Err(error) if is_missing(&error) => Vec::new(),
            entries => entries?,
        };
        let facts = entries.iter().filter_map(|(_, facts)| facts.strip_prefix(PREFIX));
        Ok(Self(facts.filter_map(|facts| serde_json::from_str(facts).ok()).collect()))
    }

    pub(crate) fn has_process(&self, destination: &str) -> bool {
        self.0.iter().any(|process| process.contains_key(destination))
    }

    /// Returns whether workers of this destination are running, and none of them takes the type.
    pub(crate) fn lacks(&self, destination: &str, event_type: &str) -> bool {
        let mut selections = self.0.iter().filter_map(|process| process.get(destination)).peekable();
        selections.peek().is_some() && !selections.any(|selection| selection.takes(event_type))
    }
}
