//! Scripts for the rules that let rows wait during an outage, and resume them in order.

use consign_core::safeguard::Safeguard as Rule;

use crate::options::millis;

use super::Script;
use super::answers::{accept, accept_after, fail, minutes, seconds};
use super::system::{Call, Receiver, Setup, System};

const OVERTAKERS: &str = "events that passed their aggregate";
const WRITES: &str = "writes to 100 rows";
const RESUMED: &str = "seconds until the backlog is sent";

pub(super) const SCRIPTS: &[Script] = &[
    Script { rule: Rule::Postponement, run: writes_in_an_outage, limit: 1_600, unit: WRITES },
    Script { rule: Rule::AwaitedProbe, run: writes_in_an_outage, limit: 1_600, unit: WRITES },
    Script { rule: Rule::WakeAtStart, run: restart, limit: 2, unit: RESUMED },
    Script { rule: Rule::WakeAfterSuccess, run: takeover, limit: 35, unit: RESUMED },
    Script { rule: Rule::ResumeAllTypes, run: recovery_of_three_types, limit: 3, unit: OVERTAKERS },
    Script { rule: Rule::WakeHold, run: recovery_under_traffic, limit: 3, unit: OVERTAKERS },
    Script { rule: Rule::AggregatesTogether, run: recovery_under_traffic, limit: 3, unit: OVERTAKERS },
    Script { rule: Rule::OldestFirst, run: recovery_under_traffic, limit: 3, unit: OVERTAKERS },
    Script { rule: Rule::KeepsPlace, run: recovery_under_traffic, limit: 3, unit: OVERTAKERS },
];

fn endpoint_down(seed: u64) -> System {
    System::new(seed, Setup::new(Receiver::Handlers), |_| fail(502))
}

fn writes_in_an_outage(seed: u64) -> u64 {
    let mut system = endpoint_down(seed);
    system.commit("order", 100);

    system.run(minutes(10));
    system.writes
}

/// A relay with a corrected config replaces the one that has postponed the rows.
fn restart(seed: u64) -> u64 {
    let mut system = endpoint_down(seed);
    system.commit("order", 30);
    system.run(minutes(10));

    let successor = system.new_relay();
    system.replace_relay(successor);
    system.answer = Box::new(|_| accept());
    system.seconds_until_sent("order", minutes(5))
}

/// A standby, which has run since before the outage, takes over from the relay that has postponed the rows.
fn takeover(seed: u64) -> u64 {
    let mut system = endpoint_down(seed);
    system.run(seconds(1));
    let leader = system.new_relay();
    let standby = system.replace_relay(leader);
    system.commit("order", 30);
    system.run(minutes(2));

    system.replace_relay(standby);
    system.answer = Box::new(|_| accept());
    system.seconds_until_sent("order", minutes(5))
}

/// Each aggregate has events of three types when an outage of a minute ends.
fn recovery_of_three_types(seed: u64) -> u64 {
    let mut system = endpoint_down(seed);
    system.aggregates = 100;
    for event_type in ["created", "paid", "shipped"] {
        system.commit(event_type, 100);
    }
    system.run(minutes(1));

    system.answer = Box::new(|_| accept());
    system.run(minutes(1));
    system.count_overtakers()
}

/// Events of 20 aggregates keep arriving during an outage of five seconds, and after it.
fn recovery_under_traffic(seed: u64) -> u64 {
    let answer = |call: Call| if call.at < seconds(5) { fail(502) } else { accept_after(millis(100)) };
    let mut system = System::new(seed, Setup::new(Receiver::Handlers), answer);
    system.aggregates = 20;

    system.run_traffic(seconds(20), "order", millis(25));
    system.run(seconds(10));
    system.count_overtakers()
}
