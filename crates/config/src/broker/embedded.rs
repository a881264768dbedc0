//! `type = "embedded"`: a queue file on this machine.

use std::path::PathBuf;

use consign_core::relay::RelaySettings;

use crate::checker::Checker;
use crate::section::envelope::check_short_string;

pub mod keys;
pub mod open;
mod routes;

/// The settings of an embedded destination, which keeps its queues in a local file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EmbeddedConfig {
    pub path: PathBuf,
    /// The queues in the file.
    pub queues: Vec<EmbeddedQueueConfig>,
}

/// One queue of an embedded destination.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EmbeddedQueueConfig {
    pub name: String,
    /// The route keys that this queue receives. A trailing `*` matches a prefix.
    pub bindings: Vec<String>,
}

pub fn read(
    checker: &mut Checker<'_>,
    key: &str,
    raw: keys::Keys,
    _: &RelaySettings,
) -> Option<EmbeddedConfig> {
    let mut queues = Vec::new();
    for (index, queue) in raw.queue.into_iter().enumerate() {
        let key = format!("{key}.queue[{index}]");
        for (index, topic) in queue.bindings.iter().enumerate() {
            let key = format!("{key}.bindings[{index}]");
            check_short_string(checker, &key, topic);
            if topic.find('*').is_some_and(|at| at + 1 < topic.len()) {
                checker.reject(
                    &key,
                    format!("{topic:?} has a misplaced wildcard: * is allowed only at the end"),
                );
            }
        }

        if let Some(name) = checker.required(&format!("{key}.name"), queue.name, "name = \"orders\"") {
            check_short_string(checker, &format!("{key}.name"), &name);
            queues.push(EmbeddedQueueConfig { name, bindings: queue.bindings });
        }
    }
    let names: Vec<&str> = queues.iter().map(|queue| queue.name.as_str()).collect();
    checker.unique(&names, |index| format!("{key}.queue[{index}].name"));

    let path = checker.required(&format!("{key}.path"), raw.path, "path = \"queue.db\"")?;
    Some(EmbeddedConfig { path: checker.path(&path), queues })
}
