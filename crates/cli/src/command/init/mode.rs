//! Chooses the relay mode that `consign init` writes, which decides the order of events.
//!
//! A new outbox table is [`DraftMode::Undecided`] until the destination is known. [`section`] then selects:
//!
//! - ordered mode, if `--ordered yes` or the user's answer asks for it;
//! - otherwise exclusive mode, if `--ordered` is absent and the destination keeps a leader's order;
//! - otherwise no `mode`, which means competing relays.
//!
//! A source table always has a leader, so [`select_for_source_table`] decides only about ordered mode.
//!
//! A script gets ordered mode without `--ordered yes` only if pushes replace a poller whose table has a key and a
//! sequence. That poller's listeners may rely on the order, and only ordered mode keeps it for pushes.

use anyhow::ensure;
use consign_config::Config;
use consign_store::SourceTable;

use super::arguments::Arguments;
use super::broker::ChosenDestination;
use super::draft::{Draft, DraftMode, Usage};

const HOLD_BACK_QUESTION: &str = "The events of one aggregate, such as an order, arrive in the order of their INSERTs. \
     Must a failed or delayed event also hold back the later ones? That is slower (yes or no)";
const ORDER_QUESTION: &str = "Must the events of one aggregate, such as an order, arrive in the order of their INSERTs? \
     A failed or delayed event then holds back the later ones (yes or no)";
const PUSH_ORDER_QUESTION: &str = "Pushes can overtake each other unless the consumer has ordered = true, with which a \
     failed or delayed event holds back the later events of its aggregate, such as an order. Set it? (yes or no)";

const EXCLUSIVE_SECTION: &str = "\n# One relay publishes the events of each aggregate_id in order, and further relays stand by. Later events\n\
     # overtake one that fails or is delayed; mode = \"ordered\" holds them back (docs/guides/ordering.md).\n\
     [relay]\nmode = \"exclusive\"";
const ORDERED_SECTION: &str = "\n# Publishes the events of each aggregate_id one at a time. A failed or delayed event holds back the later ones.\n\
     [relay]\nmode = \"ordered\"";

/// The cost of ordered mode.
pub const HOLD_BACK_NOTE: &str = "An event that fails or is scheduled for later holds back the later events of its key, \
     and a dead letter does so until you requeue or discard it.";

/// The destination types that always keep the order in which a leader publishes. RocketMQ does so only without a proxy.
pub const ORDER_KEEPING_TYPES: [&str; 2] = ["kafka", "rabbitmq"];

/// Writes `[relay]` if the mode is undecided. `leader_keeps_order` says whether exclusive mode would keep the order
/// with this database and destination.
pub fn section(draft: &mut Draft, arguments: &Arguments, leader_keeps_order: bool) -> anyhow::Result<()> {
    if draft.mode != DraftMode::Undecided {
        return Ok(());
    }
    draft.mode = choose(draft, arguments, leader_keeps_order)?;
    draft.add(match draft.mode {
        DraftMode::Exclusive => EXCLUSIVE_SECTION,
        DraftMode::Ordered => ORDERED_SECTION,
        DraftMode::Default | DraftMode::Undecided => {
            "\n# Events are published in no order. docs/guides/ordering.md shows how to keep one."
        }
    });
    Ok(())
}

/// Selects ordered mode if the user wants it. Only pushes raise the question: a source table has a leader in any
/// mode, but its pushes are concurrent.
///
/// `[relay]` goes before `outbox_start`, because later steps add keys to the table's section.
pub fn select_for_source_table(
    draft: &mut Draft,
    arguments: &Arguments,
    outbox_start: usize,
) -> anyhow::Result<()> {
    let table = draft.config()?.outboxes.remove(0).append_only.expect("the section was just written");
    let is_ordered = match &arguments.ordered {
        Some(answer) => answer == "yes",
        None => arguments.push_to.is_some() && table.has_order() && confirm_push_order(draft, true)?,
    };
    if is_ordered {
        ensure!(
            table.has_order(),
            Usage(format!(
                "--ordered yes needs the columns with the key and the order of the events in {}: pass {}",
                table.table,
                order_flags(&table)
            ))
        );
        draft.text.insert_str(outbox_start, &format!("{ORDERED_SECTION}\n"));
        draft.mode = DraftMode::Ordered;
    }
    Ok(())
}

/// Returns the flags that select ordered mode for a source table.
pub fn order_flags(table: &SourceTable) -> String {
    let key = if table.has_aggregate_id { "" } else { " --column aggregate_id=NAME" };
    let sequence = if table.sequence.is_some() { "" } else { " --column sequence=NAME" };
    format!("--ordered yes{key}{sequence}")
}

/// Replaces the chosen mode, once the destination has turned out to be a FIFO topic of RocketMQ.
pub fn select_for_fifo_topic(draft: &mut Draft) {
    if !draft.is_ordered() {
        draft.text = draft.text.replace(&format!("{EXCLUSIVE_SECTION}\n"), "");
        draft.add("\n# A FIFO topic needs ordered mode.\n[relay]\nmode = \"ordered\"");
        draft.mode = DraftMode::Ordered;
    }
}

/// Returns the notes about the order of the events in a table with consign's own columns.
pub fn order_notes(mode: DraftMode, config: &Config, destination: ChosenDestination) -> Vec<String> {
    const REMEDY: &str = "run init again with --force --ordered yes";
    let exception = match mode {
        DraftMode::Default | DraftMode::Undecided => {
            return vec![format!("events are published in no order. If consumers need one, {REMEDY}.")];
        }
        DraftMode::Exclusive => format!(
            "Later events overtake an event that fails or is scheduled for later; to prevent that, {REMEDY}."
        ),
        DraftMode::Ordered => HOLD_BACK_NOTE.into(),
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

fn choose(draft: &Draft, arguments: &Arguments, leader_keeps_order: bool) -> anyhow::Result<DraftMode> {
    let (is_ordered, otherwise) = match &arguments.ordered {
        Some(answer) => (answer == "yes", DraftMode::Default),
        None if leader_keeps_order => (confirm(draft, HOLD_BACK_QUESTION, "no")?, DraftMode::Exclusive),
        None if arguments.push_to.is_some() => {
            (confirm_push_order(draft, draft.has_poller_order)?, DraftMode::Default)
        }
        None => (confirm(draft, ORDER_QUESTION, "yes")?, DraftMode::Default),
    };
    Ok(if is_ordered { DraftMode::Ordered } else { otherwise })
}

fn confirm_push_order(draft: &Draft, has_poller_order: bool) -> anyhow::Result<bool> {
    if draft.can_ask() { confirm(draft, PUSH_ORDER_QUESTION, "yes") } else { Ok(has_poller_order) }
}

/// `default` is the answer of Enter. A script always answers no.
fn confirm(draft: &Draft, question: &str, default: &str) -> anyhow::Result<bool> {
    if !draft.can_ask() {
        return Ok(false);
    }
    loop {
        match draft.ask(None, question, "--ordered yes", Some(default))?.to_ascii_lowercase().as_str() {
            "yes" | "y" => return Ok(true),
            "no" | "n" => return Ok(false),
            _ => eprintln!("Answer yes or no."),
        }
    }
}
