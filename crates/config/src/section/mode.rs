//! `relay.mode`: the stated mode, or else the default for the receivers of the config's events.

use std::collections::BTreeSet;

use consign::service::assembly::{DefaultMode, ModeChoice, ModeOrigin, Receiver, TableKind, default_mode};

use consign_core::route::{DestinationName, RouteTable};

use super::push;
use crate::checker::Checker;
use crate::raw::Raw;
use crate::{Database, OutboxConfig, StoreConfig};

const MODES: [(&str, ModeChoice); 3] = [
    ("competing", ModeChoice::Competing),
    ("ordered", ModeChoice::Ordered),
    ("exclusive", ModeChoice::Exclusive),
];

/// The mode of all relays of a config.
#[derive(Clone, Copy, Debug)]
pub struct Mode {
    pub choice: ModeChoice,
    pub origin: ModeOrigin,
    has_separate_orders: bool,
}

impl Mode {
    /// Returns the value of `relay.mode` that selects this mode, unless it is undecided.
    pub fn word(self) -> Option<&'static str> {
        let (word, _) = MODES.iter().find(|(_, choice)| *choice == self.choice)?;
        (self.origin != ModeOrigin::Undecided).then_some(word)
    }

    /// Gives each destination its own order, if the mode does. `third_parties` get calls, and no pushes.
    pub fn apply_to(self, routes: RouteTable, third_parties: Vec<DestinationName>) -> RouteTable {
        if self.has_separate_orders { routes.with_separate_orders(third_parties) } else { routes }
    }
}

pub fn read_mode(
    checker: &mut Checker<'_>,
    raw: &Raw,
    store: Option<&StoreConfig>,
    outboxes: &[OutboxConfig],
) -> Mode {
    let is_sqlite = store.is_some_and(|store| matches!(store.database, Database::Sqlite { .. }));
    let DefaultMode { choice, origin, has_separate_orders } = if let Some(word) = &raw.relay.mode {
        let choice = checker.choice("relay.mode", word, &MODES);
        if choice == Some(ModeChoice::Exclusive) && is_sqlite {
            checker.reject(
                "relay.mode",
                "\"exclusive\" requires a database server: with SQLite, use \"ordered\" to keep the order of events",
            );
        }
        DefaultMode {
            choice: choice.unwrap_or(ModeChoice::Competing),
            origin: ModeOrigin::Stated,
            has_separate_orders: false,
        }
    } else {
        let tables: Vec<_> =
            outboxes.iter().map(|outbox| TableKind::of(outbox.source.as_ref(), is_sqlite)).collect();
        let mode = default_mode(&receivers(raw), &tables);
        if mode.choice == ModeChoice::Ordered && tables.contains(&TableKind::OtherSource) {
            DefaultMode {
                choice: ModeChoice::Competing,
                origin: ModeOrigin::Undecided,
                has_separate_orders: false,
            }
        } else {
            mode
        }
    };
    if choice == ModeChoice::Ordered {
        reject_unordered_pushes(checker, raw);
    }

    // A source table always has a leader, so with only such tables the mode is exclusive.
    let has_only_sources = outboxes.iter().all(|outbox| outbox.source.is_some());
    let choice = match choice {
        ModeChoice::Competing if has_only_sources => ModeChoice::Exclusive,
        choice => choice,
    };
    Mode { choice, origin, has_separate_orders }
}

fn reject_unordered_pushes(checker: &mut Checker<'_>, raw: &Raw) {
    let consumers = raw.consumer.iter().enumerate();
    for (index, _) in consumers.filter(|(_, it)| it.push_to.is_some() && it.ordered == Some(false)) {
        checker.reject(
            &format!("consumer[{index}].ordered"),
            "the relay is in ordered mode, which orders all pushes: remove this key, set relay.mode to \"exclusive\" or \
             \"competing\", or move the consumer to its own config and outbox",
        );
    }
}

/// Lists the handlers, and the destinations that get events from an outbox.
fn receivers(raw: &Raw) -> Vec<Receiver> {
    let handlers = raw.consumer.iter().filter(|consumer| consumer.push_to.is_some());
    let mut receivers: Vec<_> = handlers
        .map(|it| if it.ordered == Some(false) { Receiver::UnorderedHandler } else { Receiver::Handler })
        .collect();

    for (name, destination) in &raw.destination {
        let Some(broker) = &destination.broker else { continue };
        let routes = raw.route.iter().filter(|route| route.destination.as_ref() == Some(name));
        let mut kinds: BTreeSet<_> = routes.map(|route| broker.receiver(&route.key)).collect();
        // A destination that nothing else uses is there for the rows that name it.
        if kinds.is_empty() && !has_other_use(raw, name) {
            kinds.insert(broker.receiver("{route_key}"));
        }
        receivers.extend(kinds);
    }
    receivers
}

/// Returns whether a consumer or `[transaction]` uses the destination.
fn has_other_use(raw: &Raw, name: &str) -> bool {
    let of_consumers = raw.consumer.iter().flat_map(|consumer| {
        let dead_letter = consumer.dead_letter.as_ref().and_then(|letter| letter.destination.as_deref());
        let handler = consumer.push_to.as_deref().filter(|to| !push::is_url(to));
        [consumer.source.as_deref(), dead_letter, handler]
    });
    let of_transactions = raw.transaction.iter().map(|transaction| transaction.destination.as_deref());
    of_consumers.chain(of_transactions).any(|used| used == Some(name))
}
