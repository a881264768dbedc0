//! Scripted situations of an HTTP destination, for the rules that random seeds rarely need (P11).
//!
//! A script measures the harm that one rule of `core/src/relay/http.rs` prevents, and has a limit for it. The tests check
//! that each script keeps its limit. The mutants check that it exceeds the limit without its rule.
//!
//! The receivers of most scripts fail the events of the type `bad`, and accept all others.

mod answers;
mod attempts;
mod outages;
mod search;
mod slow_receivers;
mod system;

use consign_core::safeguard::Safeguard;

/// The number of seeds with which a script runs.
pub(crate) const SEEDS: u64 = 4;

pub(crate) struct Script {
    pub rule: Safeguard,
    /// Runs the script with a seed, and returns its measurement.
    run: fn(u64) -> u64,
    pub limit: u64,
    /// What the script measures.
    pub unit: &'static str,
}

impl Script {
    pub fn all() -> impl Iterator<Item = &'static Self> {
        [attempts::SCRIPTS, outages::SCRIPTS, search::SCRIPTS, slow_receivers::SCRIPTS].into_iter().flatten()
    }

    /// Returns the mean of all seeds, rounded up.
    pub fn measure(&self) -> u64 {
        (0..SEEDS).map(self.run).sum::<u64>().div_ceil(SEEDS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_script_keeps_its_limit() {
        let measured = Script::all().map(|script| (script, script.measure()));
        let exceeded: Vec<_> = measured
            .filter(|(script, measurement)| *measurement > script.limit)
            .map(|(script, measurement)| format!("{}: {measurement} {}", script.rule.name(), script.unit))
            .collect();

        assert!(exceeded.is_empty(), "{exceeded:#?}");
    }
}
