//! The user properties that consign sets in addition to the headers of [`crate::envelope`].

use consign_core::event::{Event, ROCKETMQ_PROPERTY_PREFIX};
use consign_rocketmq::admin::is_system_property;

/// The event id, when it is not the message id.
pub(super) const EVENT_ID: &str = "consign-event-id";
/// The event type, when it cannot be the tag.
pub(super) const EVENT_TYPE: &str = "consign-event-type";
/// `1` if the body is a placeholder for an empty payload, which the proxy would reject.
pub(super) const EMPTY: &str = "consign-empty";

/// A producer's header with one of these names is dropped, because consumers rely on consign's values.
pub(super) const ALL: [&str; 3] = [EVENT_ID, EVENT_TYPE, EMPTY];

/// The parts of a message that an event can set with a header, after `ROCKETMQ_PROPERTY_PREFIX`.
pub const ROCKETMQ_PROPERTIES: [&str; 2] = ["tag", "keys"];

/// Returns the value that the event gives to one of [`ROCKETMQ_PROPERTIES`].
pub(super) fn set_by<'e>(event: &'e Event, property: &str) -> Option<&'e str> {
    let header =
        event.headers.iter().rfind(|(name, _)| name.strip_prefix(ROCKETMQ_PROPERTY_PREFIX) == Some(property));
    header.map(|(_, value)| value.as_str())
}

/// Returns the text that a group's tags must contain to select the event: its own tag, or else its type.
pub fn tag_of(event: &Event) -> &str {
    set_by(event, "tag").unwrap_or(&event.event_type)
}

/// Returns whether RocketMQ reserves this name, or may: names added since 4.x begin with underscores.
pub(super) fn is_reserved(name: &str) -> bool {
    is_system_property(name) || name.starts_with("__") || name.starts_with("_SYS_")
}
