//! Simulates relays that push events of several types straight to a consumer's HTTP handlers.
//!
//! A share of the seeds runs this scenario in addition to the main simulation. It has its own random numbers, table and
//! log, so it changes nothing else of a seed's run. `docs/internals/guarantees.md` lists the invariants.
//!
//! | Module | Subject |
//! |---|---|
//! | `scenario` | the config, the events and the outages of a seed |
//! | `run` | the loop that drives the engines |
//! | `database`, `chaos` | the relays' transactions, and the faults of the database and the processes |
//! | `endpoint`, `response` | the handlers with their markers, and what their responses mean to the relay |
//! | `observer` | what one relay process has claimed, pushed and received; checks its leases and limits |
//! | `rules` | checks the table of rules in `core/src/relay/http.rs` (P4 to P10) |
//! | `results` | checks what becomes of each event (P1 to P3) |
//! | `slots` | the slots that pushes keep after their timeout |

mod chaos;
mod database;
mod endpoint;
mod observer;
mod response;
mod results;
mod rules;
mod run;
mod scenario;
pub(crate) mod situations;
mod slots;

use crate::draw::Seeded;
use crate::log::RunLog;
use crate::options::{Faults, Injections};

use run::Run;
use scenario::Scenario;

/// The share of the seeds that run pushes, in percent. Such a run is long.
const SHARE: u64 = 4;

/// Runs the scenario for a share of the seeds.
pub(crate) fn run(seed: u64, faults: Faults, injections: &mut Injections, log: &mut RunLog) {
    const OF_PUSHES: u64 = 0x7075_7368_6573;
    if !Seeded::new(seed ^ OF_PUSHES).chance(SHARE) {
        return;
    }

    let scenario = Scenario::draw(seed, faults);
    let mut own = RunLog::new(log.now, false);
    Run::new(&scenario, injections, &mut own).finish();
    // The table also counts situations of the main simulation, which must reach those by itself.
    log.met.merge_group(&own.met, situations::GROUP);

    // Record steps in the seed's log only on failure, so that they are not confused with those of `world`.
    if own.violation.is_some() {
        Run::new(&scenario, &mut Injections::default(), log).finish();
        if let Some(violation) = &mut log.violation {
            violation.what = format!("{} ({scenario})", violation.what);
        }
    }
}

#[cfg(test)]
mod tests {
    use consign_core::time::Monotonic;

    use super::*;
    use crate::options::Options;

    /// A passing run leaves no steps in its seed's trace, so the test of whole seeds cannot see this.
    #[test]
    fn the_same_seed_gives_the_same_pushes() {
        let trace_hash = |seed| {
            let scenario = Scenario::draw(seed, Options::draw(seed).faults);
            let mut log = RunLog::new(Monotonic::default(), false);
            Run::new(&scenario, &mut Injections::default(), &mut log).finish();
            log.trace.hash()
        };

        for seed in 0..10 {
            assert_eq!(trace_hash(seed), trace_hash(seed), "seed {seed}");
        }
    }
}
