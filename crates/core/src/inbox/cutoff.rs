//! The cut-off of a marker purge. For an event that is older than the cut-off, a missing marker no longer
//! proves that the event is new, so an operator decides whether it is applied.

use std::time::Duration;

use crate::delivery::Message;
use crate::due::after_delay;
use crate::value::Timestamp;

/// The dead-letter reason for a delivery older than the cut-off. Do not change it: commands match this text.
pub const REASON: &str = "the event is older than the cut-off of a marker purge, so it may have been applied before: \
     run `consign dead discard` if it was, or `consign dead requeue --force` to apply it";

/// When an operator released the message, in microseconds since the Unix epoch.
const RELEASED: &str = "consign-released-micros";

/// Returns true if the message may be a duplicate whose marker was purged at `cutoff` (since the Unix epoch).
/// Returns false if it has no timestamp, or if an operator released it after the cut-off. A delayed event counts
/// from its original due time.
pub fn precedes(message: &Message, cutoff: Duration) -> bool {
    let released = || {
        let (_, micros) = message.headers.iter().find(|(name, _)| name == RELEASED)?;
        micros.parse().ok().map(Duration::from_micros)
    };
    let due = event_time(message).map(|created| after_delay(created, &message.headers));
    due.is_some_and(|time| time < cutoff) && released().is_none_or(|time| time < cutoff)
}

/// Marks the message as released by an operator at `now` (Unix time), in a header that survives retries.
pub fn release(message: &mut Message, now: Duration) {
    message.headers.retain(|(name, _)| name != RELEASED);
    message.headers.push((RELEASED.into(), now.as_micros().to_string()));
}

/// Returns the CloudEvents `time` attribute as Unix time. The epoch and earlier times mean "not set".
pub fn event_time(message: &Message) -> Option<Duration> {
    // The attribute's names in the bindings for AMQP (two forms), RocketMQ and Kafka, and HTTP.
    const NAMES: [&str; 4] = ["cloudEvents:time", "cloudEvents_time", "ce_time", "ce-time"];
    let is_time = |name: &str| NAMES.iter().any(|known| name.eq_ignore_ascii_case(known));
    let (_, time) = message.headers.iter().find(|(name, _)| is_time(name))?;
    Timestamp::parse(time).ok()?.since_unix_epoch().filter(|time| !time.is_zero())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-01-01T00:00:00Z.
    const CUTOFF: Duration = Duration::from_hours(490_896);

    fn with(name: &str, time: &str) -> Message {
        Message { headers: vec![(name.into(), time.into())], ..Message::default() }
    }

    #[test]
    fn only_a_message_with_a_valid_time_before_the_cutoff_precedes_it() {
        for (name, time, expected) in [
            ("cloudEvents:time", "2025-12-31T23:59:59.999999Z", true),
            ("cloudEvents:time", "2026-01-01T00:00:00Z", false),
            ("cloudEvents_time", "2026-01-01T07:59:59+08:00", true),
            ("CE_time", "2025-01-01T00:00:00Z", true),
            ("ce_time", "2025-12-31T23:00:00-01:00", false),
            ("ce-time", "2025-01-01T00:00:00Z", true),
            ("time", "2025-01-01T00:00:00Z", false),
            ("ce_time", "yesterday", false),
            ("ce_time", "0001-01-01T00:00:00Z", false),
            ("ce_time", "1970-01-01T00:00:00Z", false),
        ] {
            assert_eq!(precedes(&with(name, time), CUTOFF), expected, "{name}: {time}");
        }
    }

    #[test]
    fn a_due_time_can_only_make_an_event_younger() {
        for (created, due, expected) in [
            ("2025-01-01T00:00:00Z", "1767225600000000", false),
            ("2025-01-01T00:00:00Z", "1767225599999999", true),
            ("2025-01-01T00:00:00Z", "soon", true),
            ("2026-01-01T00:00:00Z", "1", false),
        ] {
            let mut message = with("ce_time", created);
            message.headers.push((crate::due::DUE_HEADER.into(), due.into()));

            assert_eq!(precedes(&message, CUTOFF), expected, "{created}, {due}");
        }
    }

    #[test]
    fn a_release_lasts_until_a_later_purge_passes_it() {
        let mut message = with("ce_time", "2025-01-01T00:00:00Z");
        let later = CUTOFF + Duration::from_micros(1);

        release(&mut message, CUTOFF);
        assert_eq!((precedes(&message, CUTOFF), precedes(&message, later)), (false, true));
        release(&mut message, later);
        assert!(!precedes(&message, later));
    }
}
