//! What differs between the event types of one push consumer: which of them a process takes, and their timeouts.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The settings of a consumer that gets its events straight from the outbox.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PushTypes {
    /// The types that this process takes.
    pub selection: TypeSelection,
    /// The timeouts that replace the destination's, by event type.
    pub timeouts: BTreeMap<String, Duration>,
}

/// The event types that a process takes. It leaves the other events in their table, for other processes.
///
/// Running processes store it as JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TypeSelection {
    /// Every type.
    #[default]
    All,
    /// Only these types.
    Only(BTreeSet<String>),
    /// All other types.
    Except(BTreeSet<String>),
}

impl TypeSelection {
    /// Returns whether the process takes this type.
    pub fn takes(&self, event_type: &str) -> bool {
        match self {
            Self::All => true,
            Self::Only(types) => types.contains(event_type),
            Self::Except(types) => !types.contains(event_type),
        }
    }
}
