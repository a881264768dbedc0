//! Writes the relay mode for `consign init`, and explains the order of events.
//!
//! The config's default usually keeps the order, so `init` states a mode only for `--ordered`, or if the config has
//! no default that its table allows.

use anyhow::ensure;
use consign_config::Config;
use consign_core::relay::{DeadHead, Order};
use consign_store::SourceTable;

use super::arguments::Arguments;
use super::broker::ChosenDestination;
use super::draft::{Draft, Usage};

const ORDERED_SECTION: &str = "\n# Publishes the events of each aggregate_id one at a time. A failed event holds back the later ones.\n\
     [relay]\nmode = \"ordered\"";
const COMPETING_SECTION: &str =
    "\n# Gives up the order of events (docs/behaviour/order.md).\n[relay]\nmode = \"competing\"";

/// Returns the cost of ordered mode, or its exception for calls to a third party.
pub fn hold_back_note(config: &Config) -> &'static str {
    if config.relay.settings.order == (Order::PerAggregate { dead: DeadHead::Block }) {
        "An event that fails holds back the later events of its key, and a dead letter does so until you requeue or discard it."
    } else {
        "A call that is retried holds back the later events of its key, but they overtake a dead one. A call that is unsafe to \
         repeat is dead after its first 5xx or timeout. To make them wait, run init again with --force --ordered yes."
    }
}

/// Writes `[relay]` if the config must state its mode, and returns whether it did. A broker's destination and routes
/// must be in the draft, because they decide the default.
pub fn section(draft: &mut Draft, arguments: &Arguments) -> anyhow::Result<bool> {
    let text = match arguments.ordered.as_deref() {
        Some("yes") => ORDERED_SECTION,
        Some(_) => COMPETING_SECTION,
        None if lacks_usable_default(draft)? => ORDERED_SECTION,
        None => return Ok(false),
    };
    draft.add(text);
    Ok(true)
}

fn lacks_usable_default(draft: &Draft) -> anyhow::Result<bool> {
    let relay = draft.config()?.relay;
    Ok(relay.settings.order != Order::Pipelined && !draft.can_index_aggregates)
}

/// Notes whether the draft's source table can have ordered mode, and fails if `--ordered yes` asks for that in vain.
pub fn check_source_table(draft: &mut Draft, arguments: &Arguments) -> anyhow::Result<()> {
    let table = draft.config()?.outboxes.remove(0).source.expect("the section was just written");
    ensure!(
        table.has_order() || arguments.ordered.as_deref() != Some("yes"),
        Usage(format!(
            "--ordered yes needs the columns with the key and the order of the events in {}: pass {}",
            table.table,
            order_flags(&table)
        ))
    );
    draft.keeps_order &= table.has_order();
    Ok(())
}

/// Returns the flags that select ordered mode for a source table.
pub fn order_flags(table: &SourceTable) -> String {
    let key = if table.has_aggregate_id { "" } else { " --column aggregate_id=NAME" };
    let sequence = if table.sequence.is_some() { "" } else { " --column sequence=NAME" };
    format!("--ordered yes{key}{sequence}")
}

/// Returns the notes about the order of the events in a table with consign's own columns.
pub fn order_notes(draft: &Draft, config: &Config, destination: ChosenDestination) -> Vec<String> {
    let exception = if config.relay.settings.order != Order::Pipelined {
        hold_back_note(config)
    } else if draft.keeps_order {
        return vec![
            "this destination gets events in no order. docs/behaviour/order.md shows how to keep one.".into(),
        ];
    } else {
        return Vec::new();
    };
    let mut notes = vec![format!(
        "events with the same aggregate_type and aggregate_id are published in order, provided that the transactions \
         that write them do not overlap. {exception}"
    )];

    let losses = config.findings.iter().filter(|finding| finding.code == "order-lost");
    notes.extend(losses.map(|finding| format!("{}: {}.", finding.text, finding.fix)));
    let is_rabbitmq = config.destinations.values().any(|it| it.kind() == "rabbitmq");
    if is_rabbitmq && matches!(destination, ChosenDestination::Existing) {
        notes.push("your queues keep the order of events only while each has one active consumer.".into());
    }
    notes
}
