//! `[destination.NAME]`. The types are in [`crate::broker`].

use std::collections::BTreeMap;

use consign_core::relay::RelaySettings;
use consign_core::route::DestinationName;

use crate::broker::{Destinations, TYPES};
use crate::checker::Checker;
use crate::raw::RawDestination;

/// Validates every `[destination.NAME]`. Invalid destinations are reported and omitted.
pub fn read_destinations(
    checker: &mut Checker<'_>,
    raw: BTreeMap<String, RawDestination>,
    relay: &RelaySettings,
) -> Destinations {
    let mut destinations = BTreeMap::new();
    for (name, raw) in raw {
        let key = format!("destination.{name}");
        checker.name(&key, &name);
        let Some(broker) = raw.broker else {
            reject_type(checker, &format!("{key}.type"), raw.kind);
            continue;
        };
        destinations.extend(broker.read(checker, &key, relay).map(|it| (DestinationName::new(name), it)));
    }
    destinations
}

fn reject_type(checker: &mut Checker<'_>, key: &str, kind: Option<String>) {
    let names: Vec<String> = TYPES.iter().map(|(name, _)| format!("{name:?}")).collect();
    let (last, others) = names.split_last().expect("the list of types is not empty");
    if let Some(kind) = checker.required(key, kind, &format!("type = {} or {last}", others.join(", "))) {
        checker.choice(key, &kind, TYPES);
    }
}
