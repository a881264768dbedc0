//! Compares the delay that the poller asked of the broker with the time for which consign holds the event back.
//!
//! `difference` uses this for `consign preview --compare`. The poller's delay is in a header or property
//! ([`FIELDS`]), while consign usually leaves the event in its table until it is due. So the two are compared as
//! durations.

use std::time::Duration;

use consign_broker::envelope::WireMessage;
use consign_config::DestinationConfig;
use consign_core::event::Event;

use super::difference::{PartDifference, Rules};
use super::recorded::{Recorded, text};

/// The seconds of each level in RocketMQ's default `messageDelayLevel`. A broker lowers a higher level to the last.
const LEVELS: [u64; 19] =
    [0, 1, 5, 10, 30, 60, 120, 180, 240, 300, 360, 420, 480, 540, 600, 1200, 1800, 3600, 7200];

/// The headers and properties that delay a message, by destination type. Kafka and SNS have none.
const FIELDS: [(&str, &str, DelayUnit); 7] = [
    ("rocketmq", "DELAY", DelayUnit::Level),
    ("rocketmq", "TIMER_DELAY_SEC", DelayUnit::Seconds),
    ("rocketmq", "TIMER_DELAY_MS", DelayUnit::Millis),
    ("rocketmq", "TIMER_DELIVER_MS", DelayUnit::UnixMillis),
    ("rocketmq", "__STARTDELIVERTIME", DelayUnit::UnixMillis),
    ("rabbitmq", EXCHANGE_DELAY, DelayUnit::Millis),
    ("sqs", "DelaySeconds", DelayUnit::Seconds),
];
/// The header of RabbitMQ's delayed message exchange, which negates the value when it delivers the message.
const EXCHANGE_DELAY: &str = "x-delay";

const GUIDE: &str = "docs/guides/replace-your-poller.md#delayed-messages";

#[derive(Clone, Copy)]
enum DelayUnit {
    Level,
    Seconds,
    Millis,
    UnixMillis,
}

/// When consign's message becomes due.
#[derive(Clone, Copy, Debug, Default)]
pub struct Timing {
    destination_type: &'static str,
    /// How long after the event's creation the message is due, if that is known.
    delay: Option<Duration>,
    created_at_micros: Option<i64>,
}

impl Timing {
    /// `row_delay` is the time for which the event waits in its table.
    pub fn new(destination: &DestinationConfig, event: &Event, row_delay: Option<Duration>) -> Self {
        // Both delays count from the event's creation.
        let delay = row_delay.max(destination.delivery_delay());
        Self { destination_type: destination.kind(), delay, created_at_micros: event.created_at_micros }
    }

    /// Returns whether the header or property is compared as a delay, and not by its text.
    pub fn is_delay(self, name: &str) -> bool {
        self.unit_of(name).is_some()
    }

    fn unit_of(self, name: &str) -> Option<DelayUnit> {
        let found = FIELDS.iter().find(|(kind, field, _)| *kind == self.destination_type && *field == name);
        found.map(|(.., unit)| *unit)
    }

    /// Returns the name and the value of each of the old message's delays.
    fn fields(self, old: &Recorded) -> impl Iterator<Item = (&str, String)> {
        let fields = old.properties.iter().chain(&old.headers).filter(move |(name, _)| self.is_delay(name));
        fields.filter_map(|(name, value)| Some((name.as_str(), text(value)?)))
    }

    /// Converts one of the old message's delay fields to a duration. Returns `None` if the value is no number, or
    /// is a time and the event has no creation time.
    fn length(self, name: &str, value: &str) -> Option<Duration> {
        let number: i64 = value.parse().ok()?;
        let positive = |number: i64| number.max(0).unsigned_abs();
        Some(match self.unit_of(name)? {
            DelayUnit::Level => {
                Duration::from_secs(LEVELS[usize::try_from(number).unwrap_or(0).min(LEVELS.len() - 1)])
            }
            DelayUnit::Seconds => Duration::from_secs(positive(number)),
            DelayUnit::Millis => Duration::from_millis(number.unsigned_abs()),
            DelayUnit::UnixMillis => {
                Duration::from_millis(positive(number.saturating_sub(self.created_at_micros? / 1000)))
            }
        })
    }

    /// Returns a warning if the delay was not fully compared. `--shape` checks only whether there is a delay,
    /// because the old message may come from another row. A file may also omit the delay: SQS does not return it,
    /// and RocketMQ's messages are copied by hand.
    pub fn warning(self, old: &Recorded, is_shape_only: bool) -> Option<String> {
        if is_shape_only && self.fields(old).any(|(_, value)| value != "0") {
            return Some("--shape does not compare the length of a delay: check that yourself".into());
        }
        let (_, name, _) = FIELDS.iter().find(|(kind, ..)| *kind == self.destination_type)?;
        (*name != EXCHANGE_DELAY && self.fields(old).next().is_none()).then(|| {
            format!("no delay was compared. If the poller sets one, add {name:?} to the file's \"properties\" ({GUIDE})")
        })
    }
}

/// Returns a difference unless consign delays the message for about as long as the poller did.
pub fn difference(rules: Rules<'_>, old: &Recorded, new: &WireMessage) -> Option<PartDifference> {
    let timing = rules.timing;
    // If the old message has several delay fields, prefer one that is not zero.
    let (name, value) = timing.fields(old).max_by_key(|(_, value)| value != "0")?;
    let old_delay = timing.length(name, &value);

    // If consign sends the header too, the exchange's delay adds to the wait in the table.
    let header = new.headers.iter().find(|(own, _)| own == EXCHANGE_DELAY && own == name);
    let at_exchange = header.and_then(|(_, millis)| millis.parse().ok()).map(Duration::from_millis);
    let new_delay = timing.delay.into_iter().chain(at_exchange).reduce(Duration::saturating_add);
    let new_length = new_delay.unwrap_or_default();

    let is_same = if rules.is_shape_only {
        (value == "0") == (new_length.as_secs() == 0)
    } else {
        // Allow 5%, and at least a second: columns round their times, and a poller computes its delay a little
        // after the INSERT.
        old_delay.is_some_and(|old_delay| {
            old_delay.abs_diff(new_length) < (old_delay / 20).max(Duration::from_secs(1))
        })
    };
    if is_same || rules.ignores("delay") || rules.ignores(name) {
        return None;
    }

    let fix = match (old_delay, new_delay) {
        (Some(old_delay), Some(_)) => format!(
            "if all rows have this delay, set min_age_seconds = {} in [outbox.source]; otherwise set \
             columns.available_at to the delivery time, which can be a generated column",
            old_delay.as_secs()
        ),
        _ => "make sure that available_at has the delivery time, and pass --ignore delay; a comparison needs a whole \
              number in the file, and a source table with columns.created_at"
            .into(),
    };

    let shown = |delay: Option<Duration>| delay.map_or("unknown".into(), |it| format!("{} s", it.as_secs()));
    Some(PartDifference {
        part: "delay".into(),
        old: Some(format!("{} ({name} = {value})", shown(old_delay))),
        new: Some(shown(new_delay)),
        fix: format!("{fix} ({GUIDE})"),
        setting: None,
    })
}

#[cfg(test)]
mod tests {
    use consign_core::json::Json;

    use super::*;

    fn parts(
        destination_type: &'static str,
        field: &str,
        seconds: Option<u64>,
        new: &WireMessage,
    ) -> Vec<String> {
        let (name, value) = field.split_once('=').unwrap();
        let headers = vec![(name.into(), Json::parse(value.as_bytes()).unwrap())];
        let delay = seconds.map(Duration::from_secs);
        let timing = Timing { destination_type, delay, created_at_micros: Some(1_800_000_000_000_000) };
        let rules = Rules { timing, ..Rules::default() };
        rules
            .differences(&Recorded { headers, ..Recorded::default() }, new)
            .into_iter()
            .map(|it| it.part)
            .collect()
    }

    #[test]
    fn each_brokers_delay_differs_unless_the_row_waits_as_long() {
        for (kind, field, seconds) in [
            ("rocketmq", "DELAY=1", 1),
            ("rocketmq", "DELAY=\"16\"", 1800),
            ("rocketmq", "DELAY=99", 7200),
            ("rocketmq", "TIMER_DELAY_SEC=90", 90),
            ("rocketmq", "TIMER_DELAY_MS=89000", 90),
            ("rocketmq", "TIMER_DELIVER_MS=1800000090000", 90),
            ("rocketmq", "__STARTDELIVERTIME=1800000090000", 90),
            ("rabbitmq", "x-delay=-90000", 90),
            ("sqs", "DelaySeconds=90", 90),
        ] {
            let new = WireMessage::default();
            assert_eq!(parts(kind, field, Some(seconds), &new), [""; 0], "{field}");
            for other in [None, Some(0), Some(2 * seconds)] {
                assert_eq!(parts(kind, field, other, &new), ["delay"], "{field}");
            }
        }
    }

    #[test]
    fn a_forwarded_header_adds_to_the_wait_in_the_table() {
        let new = WireMessage { headers: vec![("x-delay".into(), "5000".into())], ..WireMessage::default() };

        assert_eq!(parts("rabbitmq", "x-delay=-5000", Some(0), &new), [""; 0]);
        assert_eq!(parts("rabbitmq", "x-delay=-5000", Some(5), &new), ["delay"]);
    }

    #[test]
    fn a_shape_warns_that_it_ignores_the_length() {
        let old =
            Recorded { headers: vec![("DELAY".into(), Json::Text("16".into()))], ..Recorded::default() };
        let timing = Timing { destination_type: "rocketmq", ..Timing::default() };

        assert_eq!([true, false].map(|shape| timing.warning(&old, shape).is_some()), [true, false]);
    }

    #[test]
    fn another_brokers_name_is_an_ordinary_header() {
        assert_eq!(parts("kafka", "DELAY=1", Some(1), &WireMessage::default()), ["header DELAY"]);
    }
}
