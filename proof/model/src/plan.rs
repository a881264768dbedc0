//! The bounds and mutants that each kind of run checks.

use serde_json::json;

use crate::append_only::{self, AppendOnly};
use crate::chain::{self, Chain, OnDead};
use crate::check::{every_compact_state, every_state, mutant, shortest_trace};
use crate::checkback::{self, CheckBack};
use crate::inbox::{self, Inbox};
use crate::lease::{self, Lease, Steps};
use crate::owner::{self, Ownership};
use crate::report::{ModelReport, MutantReport};
use crate::source_table::{self, SourceTable};

/// The size of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extent {
    /// For this crate's unoptimised tests. Takes seconds and does not reach every situation.
    Test,
    /// For every change. Takes a few minutes.
    Ci,
    /// For manual runs with larger bounds.
    Full,
}

/// Checks every model within the bounds of `extent`, and calls `done` after each.
pub fn models(extent: Extent, mut done: impl FnMut(&ModelReport)) -> Vec<ModelReport> {
    let full = extent == Extent::Full;
    let mut reports = Vec::new();
    let mut add = |report: ModelReport| {
        done(&report);
        reports.push(report);
    };
    if extent == Extent::Test {
        add(lease_steps("lease-steps", LEASE_TEST));
        add(inbox("inbox", 1, INBOX_TEST));
        for (id, on_dead) in [("chain-block", OnDead::Block), ("chain-skip", OnDead::Skip)] {
            let bounds = chain_bounds(on_dead, CHAIN_SLOW);
            add(chain(id, chain::Bounds { events: 2, ..bounds }));
        }
        return reports;
    }
    add(lease_events(if full { 3 } else { 1 }));
    add(lease_steps("lease-steps", LEASE_ONE));
    add(lease_steps("lease-hands", LEASE_TWO_ATTEMPTS));
    add(lease_steps("lease-pair", if full { LEASE_PAIR_FULL } else { LEASE_PAIR }));
    add(inbox("inbox", 2, if full { INBOX_FULL } else { INBOX }));
    add(inbox("inbox-purge", 1, INBOX_PURGE));
    add(chain("chain-block", chain_bounds(OnDead::Block, CHAIN)));
    add(chain("chain-skip", chain_bounds(OnDead::Skip, CHAIN)));
    add(chain("chain-operator-block", chain_bounds(OnDead::Block, CHAIN_OPERATOR)));
    add(chain("chain-operator-skip", chain_bounds(OnDead::Skip, CHAIN_OPERATOR)));
    add(check_back(CHECK_BACK));
    add(ownership(OWNER));
    add(append_only(if full { 12 } else { 6 }));
    add(source_table(if full { 8 } else { 5 }));
    reports
}

/// Checks each model with one guard disabled at a time, and calls `done` after each.
pub fn mutants(mut done: impl FnMut(&MutantReport)) -> Vec<MutantReport> {
    let mut reports = Vec::new();
    let mut add = |report: MutantReport| {
        done(&report);
        reports.push(report);
    };
    for &guard in lease::Guard::ALL {
        // Using the relay's name as the token fails only if one relay has two attempts at an event.
        let two = guard == lease::Guard::TokenPerClaim;
        let bounds = if two { LEASE_TWO_ATTEMPTS } else { LEASE_ONE };
        let bounds = lease::Bounds { symmetry: false, ..bounds };
        add(mutant("lease", format!("{guard:?}"), &Lease { bounds, removed: Some(guard) }));
    }
    for &guard in inbox::Guard::ALL {
        let bounds = inbox::Bounds { keys: 1, faults: INBOX_PURGE, symmetry: false };
        add(mutant("inbox", format!("{guard:?}"), &Inbox { bounds, removed: Some(guard) }));
    }
    for &guard in chain::Guard::ALL {
        // This violation needs a requeue, so that an event is claimed while its settle reply is pending.
        let faults = if guard == chain::Guard::HeadOfThisClaim { CHAIN_REQUEUE } else { CHAIN };
        let bounds = chain_bounds(OnDead::Block, faults);
        let bounds = chain::Bounds { symmetry: false, ..bounds };
        add(mutant("chain", format!("{guard:?}"), &Chain { bounds, removed: Some(guard) }));
    }
    for &guard in checkback::Guard::ALL {
        let bounds = checkback::Bounds { faults: CHECK_BACK_UNGUARDED };
        add(mutant("check-back", format!("{guard:?}"), &CheckBack { bounds, removed: Some(guard) }));
    }
    for &guard in owner::Guard::ALL {
        add(mutant("owner", format!("{guard:?}"), &Ownership { faults: OWNER_TEST, removed: Some(guard) }));
    }
    for &guard in append_only::Guard::ALL {
        add(mutant("append-only", format!("{guard:?}"), &AppendOnly { faults: 2, removed: Some(guard) }));
    }
    for &guard in source_table::Guard::ALL {
        add(mutant("source-table", format!("{guard:?}"), &SourceTable { faults: 2, removed: Some(guard) }));
    }
    reports
}

const LEASE_FAULTS: lease::state::Faults =
    lease::state::Faults { crashes: 2, expiries: 2, unknown: 2, unanswered: 2, operations: 1 };

/// Separate steps for one event.
const LEASE_ONE: lease::Bounds = lease::Bounds {
    events: 1,
    hold: 1,
    concurrent: 1,
    steps: Steps::Fine,
    attempts_max: 2,
    faults: LEASE_FAULTS,
    counts: true,
    symmetry: true,
};

const LEASE_TEST: lease::Bounds = lease::Bounds {
    faults: lease::state::Faults { crashes: 1, expiries: 1, unknown: 1, unanswered: 1, operations: 0 },
    ..LEASE_ONE
};

/// One event, for which a relay can have two concurrent attempts.
const LEASE_TWO_ATTEMPTS: lease::Bounds = lease::Bounds {
    hold: 2,
    concurrent: 2,
    faults: lease::state::Faults { crashes: 1, expiries: 2, unknown: 1, unanswered: 1, operations: 0 },
    ..LEASE_ONE
};

/// Separate steps for two events.
const LEASE_PAIR: lease::Bounds = lease::Bounds {
    events: 2,
    faults: lease::state::Faults { crashes: 1, expiries: 1, unknown: 1, unanswered: 1, operations: 0 },
    ..LEASE_ONE
};

const LEASE_PAIR_FULL: lease::Bounds =
    lease::Bounds { events: 2, faults: LEASE_FAULTS, counts: false, ..LEASE_ONE };

/// Checks three events with merged steps. A relay holds up to `hold` of them.
fn lease_events(hold: usize) -> ModelReport {
    let bounds = lease::Bounds { events: 3, hold, steps: Steps::Merged, counts: false, ..LEASE_ONE };
    let model = Lease { bounds, removed: None };
    let report = every_compact_state("lease", lease_json(&bounds), &model);
    with_trace(report, &Lease { bounds: lease::Bounds { symmetry: false, ..bounds }, removed: None })
}

fn lease_steps(id: &'static str, bounds: lease::Bounds) -> ModelReport {
    let report = every_state(id, lease_json(&bounds), &Lease { bounds, removed: None });
    with_trace(report, &Lease { bounds: lease::Bounds { symmetry: false, ..bounds }, removed: None })
}

fn lease_json(bounds: &lease::Bounds) -> serde_json::Value {
    let lease::state::Faults { crashes, expiries, unknown, unanswered, operations } = bounds.faults;
    json!({
        "relays": lease::state::RELAYS,
        "events": bounds.events,
        "rows_per_relay": bounds.hold,
        "attempts_per_relay_and_event": bounds.concurrent,
        "steps": if bounds.steps == Steps::Fine { "fine" } else { "merged" },
        "attempts_max": bounds.attempts_max,
        "crashes": crashes,
        "lease_expiries": expiries,
        "unknown_outcomes": unknown,
        "lost_commit_replies": unanswered,
        "operator_actions": operations,
    })
}

const INBOX: inbox::Faults =
    inbox::Faults { crashes: 2, unanswered: 1, copies: 1, channels: 1, failures: 1, purges: 0 };

const INBOX_PURGE: inbox::Faults = inbox::Faults { purges: 1, ..INBOX };

const INBOX_TEST: inbox::Faults =
    inbox::Faults { crashes: 1, unanswered: 1, copies: 1, channels: 0, failures: 1, purges: 1 };

const INBOX_FULL: inbox::Faults =
    inbox::Faults { crashes: 2, unanswered: 2, copies: 1, channels: 1, failures: 1, purges: 0 };

fn inbox(id: &'static str, keys: usize, faults: inbox::Faults) -> ModelReport {
    // Keys are interchangeable only when both are in use.
    let bounds = inbox::Bounds { keys, faults, symmetry: keys == 2 };
    let bounds_json = json!({
        "consumers": 2,
        "keys": bounds.keys,
        "payloads_per_key": 2,
        "crashes": faults.crashes,
        "lost_commit_replies": faults.unanswered,
        "further_copies": faults.copies,
        "lost_channels": faults.channels,
        "refusals": faults.failures,
        "purges": faults.purges,
    });
    let report = every_state(id, bounds_json, &Inbox { bounds, removed: None });
    with_trace(report, &Inbox { bounds: inbox::Bounds { symmetry: false, ..bounds }, removed: None })
}

const CHAIN: chain::Faults =
    chain::Faults { crashes: 1, expiries: 1, unknown: 1, unanswered: 1, slow: 0, operations: 0 };

/// Allows the reply to a settle to arrive after the next claim.
const CHAIN_SLOW: chain::Faults = chain::Faults { slow: 1, crashes: 0, unanswered: 0, ..CHAIN };

const CHAIN_REQUEUE: chain::Faults = chain::Faults { expiries: 0, unknown: 0, operations: 1, ..CHAIN_SLOW };

/// With all faults beside an operator's action, there would be too many states.
const CHAIN_OPERATOR: chain::Faults = chain::Faults { operations: 1, crashes: 0, unanswered: 0, ..CHAIN };

fn chain_bounds(on_dead: OnDead, faults: chain::Faults) -> chain::Bounds {
    chain::Bounds { events: 3, on_dead, attempts_max: 2, faults, symmetry: true }
}

fn chain(id: &'static str, bounds: chain::Bounds) -> ModelReport {
    let faults = bounds.faults;
    let bounds_json = json!({
        "relays": 2,
        "aggregates": 1,
        "events": bounds.events,
        "on_dead": if bounds.on_dead == OnDead::Block { "block" } else { "skip" },
        "attempts_max": bounds.attempts_max,
        "crashes": faults.crashes,
        "lease_expiries": faults.expiries,
        "unknown_outcomes": faults.unknown,
        "lost_commit_replies": faults.unanswered,
        "slow_commit_replies": faults.slow,
        "operator_actions": faults.operations,
    });
    let report = every_state(id, bounds_json, &Chain { bounds, removed: None });
    with_trace(report, &Chain { bounds: chain::Bounds { symmetry: false, ..bounds }, removed: None })
}

const CHECK_BACK: checkback::Faults = checkback::Faults { crashes: 1, unanswered: 1, asks: 2, losses: 1 };

/// Some mutants need a larger fault budget to cause a violation.
const CHECK_BACK_UNGUARDED: checkback::Faults =
    checkback::Faults { crashes: 1, unanswered: 2, asks: 4, losses: 2 };

fn check_back(faults: checkback::Faults) -> ModelReport {
    let bounds_json = json!({
        "transactions": 1,
        "repairs": 1,
        "members_asked_at_once": 2,
        "crashes": faults.crashes,
        "lost_commit_replies": faults.unanswered,
        "asks": faults.asks,
        "lost_messages": faults.losses,
    });
    let model = CheckBack { bounds: checkback::Bounds { faults }, removed: None };
    with_trace(every_state("check-back", bounds_json, &model), &model)
}

const OWNER: owner::Faults =
    owner::Faults { crashes: 2, expiries: 3, unanswered: 1, operations: 2, takeovers: 3 };

const OWNER_TEST: owner::Faults =
    owner::Faults { crashes: 1, expiries: 1, unanswered: 1, operations: 1, takeovers: 2 };

fn ownership(faults: owner::Faults) -> ModelReport {
    let bounds_json = json!({
        "exclusive_relays": 2,
        "competing_relays": 1,
        "events": 1,
        "takeovers": faults.takeovers,
        "crashes": faults.crashes,
        "lease_expiries": faults.expiries,
        "lost_commit_replies": faults.unanswered,
        "operator_actions": faults.operations,
    });
    let model = Ownership { faults, removed: None };
    with_trace(every_state("owner", bounds_json, &model), &model)
}

fn append_only(faults: u8) -> ModelReport {
    let bounds = json!({ "relays": 2, "keys": 1, "faults": faults });
    let model = AppendOnly { faults, removed: None };
    with_trace(every_state("append-only", bounds, &model), &model)
}

fn source_table(faults: u8) -> ModelReport {
    let bounds = json!({ "relays": 2, "rows": 1, "faults": faults });
    let model = SourceTable { faults, removed: None };
    with_trace(every_state("source-table", bounds, &model), &model)
}

/// If an invariant is violated, adds the shortest counterexample. `model` must not use symmetry reduction.
fn with_trace<M>(report: ModelReport, model: &M) -> ModelReport
where
    M: stateright::Model,
    M::State: Clone + std::hash::Hash + Eq,
    M::Action: Clone + std::fmt::Debug,
{
    let trace = if report.is_broken() { shortest_trace(model) } else { None };
    ModelReport { trace, ..report }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_invariant_holds_within_small_bounds() {
        let reports = models(Extent::Test, |_| ());

        for report in reports {
            assert!(report.exhausted, "{}", report.id);
            let trace = report.trace.as_ref().map(crate::report::Trace::text).unwrap_or_default();
            assert!(!report.is_broken(), "{}: {trace}", report.id);
        }
    }

    #[test]
    fn the_check_back_holds_and_reaches_every_situation() {
        let report = check_back(CHECK_BACK);

        assert!(report.passed(), "{report:?}");
    }

    #[test]
    fn the_models_of_a_leader_hold_and_reach_every_situation() {
        for report in [ownership(OWNER_TEST), append_only(3), source_table(3)] {
            assert!(report.passed(), "{report:?}");
        }
    }

    #[test]
    fn disabling_any_guard_violates_an_invariant() {
        let reports = mutants(|_| ());

        let kept: Vec<_> = reports.iter().filter(|mutant| mutant.trace.is_none()).collect();
        assert!(kept.is_empty(), "{kept:?}");
    }
}
