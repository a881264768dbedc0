//! Prints the times of dead letters, which may come from databases in different time zones.

use std::collections::BTreeMap;

use consign_config::Config;
use consign_config::parts::Store;
use consign_store::operators::local_time::LocalTimes;

use super::letter::{self, Letter};

/// The times of some dead letters, by outbox. Dead deliveries have no outbox.
#[derive(Debug)]
pub struct LetterTimes(BTreeMap<Option<String>, LocalTimes>);

impl LetterTimes {
    pub async fn read(store: &Store, config: &Config, letters: &[Letter]) -> anyhow::Result<Self> {
        let mut stored: BTreeMap<Option<String>, Vec<&str>> = BTreeMap::new();
        for letter in letters {
            let times = stored.entry(outbox_of(letter)).or_default();
            times.push(letter.at());
            if let Letter::Delivery(delivery) = letter {
                times.push(&delivery.first_seen_at);
                times.extend(delivery.resolved_at.as_deref());
            }
        }
        let mut converted = BTreeMap::new();
        for (outbox, times) in stored {
            let database = match &outbox {
                Some(name) => store.outbox(letter::outbox(config, Some(name))?)?.database().clone(),
                None => store.home.clone(),
            };
            converted.insert(outbox, LocalTimes::read(&database, times).await);
        }
        Ok(Self(converted))
    }

    /// Formats one of the letter's times for display.
    pub fn printed(&self, letter: &Letter, stored: &str) -> String {
        self.0.get(&outbox_of(letter)).map_or_else(|| stored.to_owned(), |times| times.printed(stored))
    }
}

fn outbox_of(letter: &Letter) -> Option<String> {
    match letter {
        Letter::Event { outbox, .. } => Some(outbox.clone()),
        Letter::Delivery(_) => None,
    }
}
