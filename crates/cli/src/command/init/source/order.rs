//! Builds the notes in which `consign init` explains the order of a source table's events, and how to get a
//! stricter one. They change no setting.
//!
//! The leader reads rows in the order of the table's *sequence* column. Whether events also arrive in that order
//! depends on the relay mode and on the destination.

use consign_broker::rocketmq::MessageType;
use consign_config::{Config, DestinationConfig};
use consign_core::relay::Order;
use consign_store::SourceTable;

use crate::command::init::mode::{hold_back_note, order_flags};

/// The destination types that always keep the order in which a leader publishes. RocketMQ does so only without a proxy.
const ORDER_KEEPING_TYPES: [&str; 3] = ["kafka", "rabbitmq", "embedded"];

/// Returns the notes about the order of `table`'s events.
pub fn order_notes(config: &Config, table: &SourceTable) -> Vec<String> {
    let Some(sequence) = &table.sequence else {
        return vec![
            "events are published in no order, because the config has no columns.sequence. If consumers need an \
             order, read docs/behaviour/order.md."
                .into(),
        ];
    };

    let remedy = format!(
        "run init again with --force {}, which sets mode = \"ordered\" in [relay]",
        order_flags(table)
    );
    let key = table.column("aggregate_id").map_or("topic or queue".into(), ToString::to_string);
    let guarantee = format!(
        "events with the same {key} are published in the order of {sequence}, provided that the transactions that \
         write them do not overlap."
    );

    let is_ordered_mode = config.relay.settings.order != Order::Pipelined;
    let destinations_keep_order = !config.destinations.is_empty()
        && config.destinations.values().all(|destination| ORDER_KEEPING_TYPES.contains(&destination.kind()));
    // A RocketMQ topic that is not FIFO keeps the order only within each of its queues. So the relay must select
    // the queue by a key, which it cannot do through a proxy.
    let rocketmq = config.destinations.values().find_map(|destination| match destination {
        DestinationConfig::RocketMq(cluster) if cluster.message_type == MessageType::Normal => Some(cluster),
        _ => None,
    });

    let mut notes = vec![if rocketmq.is_some_and(|cluster| !cluster.proxies.is_empty()) {
        format!(
            "the proxy spreads events over the queues of an ordinary topic, so they arrive in no order. If consumers \
             rely on the order, run init again with --force {}, and --name-server without --broker.",
            order_flags(table)
        )
    } else if rocketmq.is_some() && table.column("aggregate_id").is_none() {
        format!(
            "events are spread over the topic's queues, so they arrive in no order. If your poller selects the queue by a \
             key, {remedy}."
        )
    } else if rocketmq.is_some() && !is_ordered_mode {
        format!(
            "{guarantee} The hash of {key} selects the queue, as in the Java client. Later events overtake an event that \
             fails, is scheduled for later, or is on a broker that is down; to prevent that, {remedy}."
        )
    } else if is_ordered_mode {
        format!("{guarantee} {}", hold_back_note(config))
    } else if destinations_keep_order {
        format!(
            "{guarantee} Later events overtake an event that fails or is scheduled for later; to prevent that, {remedy}."
        )
    } else {
        format!(
            "rows are read in the order of {sequence}, but their events can overtake each other on the way to this \
             destination. If consumers rely on the order, {remedy}."
        )
    }];

    if table.sequence == table.created_at {
        notes.push(format!(
            "{sequence} is a time, so the order is not exact: the events of one transaction, for example, can have \
             the same time. For an exact order, map a serial number to columns.sequence."
        ));
    } else if table.sequence == table.aggregate_version {
        notes.push(format!(
            "the index of the pending rows must sort by {sequence} and then by {}. All first versions of a backlog \
             are sent before any second one.",
            table.event_id
        ));
    }
    notes
}
