//! Formats a trace as a table.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use consign_core::relay::{DeadHead, Order};

use crate::options::{Cut, Fault, Options};
use crate::run::Outcome;
use crate::source::Setup;
use crate::trace::{Actor, Step};

/// Maximum number of steps in a table, unless all steps are requested.
const LINES_MAX: usize = 30;

/// Formats the last steps of a run. For a failure, shows only the affected event and the processes that
/// touched it. With `all`, shows every step.
pub fn table(outcome: &Outcome, all: bool) -> String {
    let row = outcome.violation.as_ref().and_then(|violation| violation.row);
    let actors: BTreeSet<Actor> =
        outcome.trace.iter().filter(|step| row.is_none() || step.row == row).map(|step| step.actor).collect();
    let about = |step: &&Step| match (step.row, row) {
        _ if all => true,
        (Some(of), Some(row)) => of == row,
        (Some(_), None) => true,
        (None, _) => actors.contains(&step.actor) || matches!(step.actor, Actor::World | Actor::Broker(_)),
    };
    let steps: Vec<&Step> = outcome.trace.iter().filter(about).collect();
    let hidden = if all { 0 } else { steps.len().saturating_sub(LINES_MAX) };

    let mut table = format!("{:>9}  {:<10}  {:<24}  {:<7}  change\n", "time", "actor", "event", "row");
    if hidden > 0 {
        let _ = writeln!(table, "{:>9}  (earlier steps omitted: {hidden})", "");
    }

    let start = outcome.trace.first().map(|step| step.at);
    for step in &steps[hidden..] {
        let at = step.at.since(start.unwrap_or(step.at));
        let row = step.row.map_or_else(String::new, |row| row.to_string());
        let change = step.change.map_or_else(String::new, |(from, to)| format!("{from} -> {to}"));
        let line = format!(
            "{:>8.3}s  {:<10}  {:<24}  {row:<7}  {change}",
            at.as_secs_f64(),
            actor(step.actor),
            step.what
        );
        table.push_str(line.trim_end());
        table.push('\n');
    }

    if let Some(violation) = &outcome.violation {
        let of = violation.row.map_or_else(String::new, |row| format!(", event {row}"));
        let _ = writeln!(table, "violated: {}{of}: {}", violation.invariant, violation.what);
    }
    table
}

/// Describes the configuration of a run, without the parts that the shrinker removed.
pub fn world(options: &Options, cut: &Cut) -> String {
    let kinds = options.faults.kinds().filter(|fault| !cut.faults.contains(fault));
    let faults: Vec<&str> = kinds.map(Fault::name).collect();
    let faults = if faults.is_empty() { "none".into() } else { faults.join(", ") };
    if options.has_source_table() {
        return format!("{}\nfaults: {faults}", Setup::draw(options.seed));
    }

    let settings = &options.settings;
    let consumers = options.consumers.as_ref().map_or_else(String::new, |consumers| {
        let processes = consumers.processes - cut.consumers.len();
        let facts = consumers.facts;
        format!("\nconsumers: {processes}, messages from other producers: {}", facts - cut.messages.len())
    });

    format!(
        "relays: {}, events: {}, destinations: {}, order: {}, lease: {:?}, window: {}, batch: \
         {}{consumers}\nfaults: {faults}",
        options.relays - cut.relays.len(),
        options.rows - cut.rows.len(),
        options.destinations,
        match settings.order {
            Order::Pipelined => "none",
            Order::PerAggregate { dead: DeadHead::Block } => "per aggregate (block on DEAD)",
            Order::PerAggregate { dead: DeadHead::Skip } => "per aggregate (skip DEAD)",
        },
        settings.lease,
        settings.window,
        settings.batch_rows,
    )
}

fn actor(actor: Actor) -> String {
    match actor {
        Actor::World => "world".into(),
        Actor::Producer => "producer".into(),
        Actor::Operator => "operator".into(),
        Actor::Store => "store".into(),
        Actor::Relay(place) => format!("relay {place}"),
        Actor::Broker(place) => format!("broker {}", crate::world::DESTINATIONS[place]),
        Actor::Consumer(place) => format!("consumer {place}"),
    }
}
