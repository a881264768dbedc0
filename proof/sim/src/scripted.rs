//! Scripted situations of an HTTP destination, which measure what its users see (P11).
//!
//! Each measurement has a limit. The tests check that it keeps its limit, also with other configs. If it names a rule of
//! `core/src/relay/http.rs`, the mutants check that it exceeds the limit without that rule.

mod answers;
mod failing_events;
mod outages;
mod slots;
mod system;
mod table;

use std::time::Duration;

use consign_core::safeguard::Safeguard;

use system::Setup;

/// The number of seeds with which a mutant runs.
pub(crate) const SEEDS: u64 = 2;

/// One situation.
pub(crate) struct Script {
    name: &'static str,
    setup: Setup,
    /// The further configs with which the limits hold.
    variants: &'static [Variant],
    /// Runs the script with a seed, and returns a measurement for each of its bounds.
    run: fn(u64, Setup) -> Vec<u64>,
    bounds: &'static [Bound],
}

/// A measurement and its limit.
pub(crate) struct Bound {
    pub unit: &'static str,
    pub limit: u64,
    /// The rules without which the limit is exceeded.
    rules: &'static [Safeguard],
}

const fn at_most(limit: u64, unit: &'static str, rules: &'static [Safeguard]) -> Bound {
    Bound { unit, limit, rules }
}

#[derive(Clone, Copy, Debug)]
enum Variant {
    Worker,
    Competing,
    TwoRelays,
    /// The outbox also has a broker.
    Broker,
    /// A round trip to the database takes 40 ms.
    Distant,
}

impl Variant {
    const fn of(self, setup: Setup) -> Setup {
        match self {
            Self::Worker => Setup { lease: Setup::WORKER.lease, ..setup },
            Self::Competing => Setup { is_ordered: false, ..setup },
            Self::TwoRelays => Setup { relays: 2, ..setup },
            Self::Broker => Setup { has_broker: true, ..setup },
            Self::Distant => Setup { round_trip: Duration::from_millis(40), ..setup },
        }
    }
}

impl Script {
    fn all() -> impl Iterator<Item = &'static Self> {
        [failing_events::SCRIPTS, outages::SCRIPTS, slots::SCRIPTS].into_iter().flatten()
    }

    /// Returns the script that shows why a rule is needed, and the position of its bound.
    pub(crate) fn of_rule(rule: Safeguard) -> Option<(&'static Self, usize)> {
        Self::all()
            .find_map(|script| Some((script, script.bounds.iter().position(|it| it.rules.contains(&rule))?)))
    }

    pub(crate) const fn bound(&self, position: usize) -> &Bound {
        &self.bounds[position]
    }

    /// Returns the mean of all seeds for one bound, rounded up.
    pub(crate) fn measure(&self, position: usize) -> u64 {
        (0..SEEDS).map(|seed| (self.run)(seed, self.setup)[position]).sum::<u64>().div_ceil(SEEDS)
    }
}

/// Runs every script with each of its configs. Returns a line for each measurement, and whether it keeps its limit.
pub fn measure_all(threads: usize) -> Vec<(String, bool)> {
    let configs = |script: &'static Script| {
        [None].into_iter().chain(script.variants.iter().copied().map(Some)).map(move |it| (script, it))
    };
    let runs: Vec<_> = Script::all().flat_map(configs).collect();
    let measure = |(script, variant): &(&Script, Option<Variant>)| {
        let values = (script.run)(0, variant.map_or(script.setup, |variant| variant.of(script.setup)));
        assert_eq!(values.len(), script.bounds.len(), "{}", script.name);
        let config = variant.map(|variant| format!(" ({variant:?})")).unwrap_or_default();
        let line = |(value, Bound { unit, limit, .. }): (u64, &Bound)| {
            (format!("{}{config}: {value} {unit}, at most {limit}", script.name), value <= *limit)
        };
        values.into_iter().zip(script.bounds).map(line).collect::<Vec<_>>()
    };
    crate::parallel::map_in_parallel(&runs, threads, measure).into_iter().flatten().collect()
}
