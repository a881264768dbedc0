//! Compares a message of the old poller (`old`) with the one that consign would publish (`new`), and says how to
//! remove each difference. Headers and properties that only consign sends are no difference.
//!
//! `consign preview --compare` calls [`Rules::differences`] from `matching`, to choose an old message's row, and
//! from `suggestion`, to check a proposed setting.

use std::collections::BTreeMap;

use consign_broker::envelope::WireMessage;
use consign_broker::rabbitmq::properties::AMQP_PROPERTIES;
use consign_broker::rocketmq::property::ROCKETMQ_PROPERTIES;
use consign_core::json::Json;

use super::bounded;
use super::delay::{self, Timing};
use super::messages::OTHER_ATTRIBUTES;
use super::recorded::{Recorded, text};

/// The number of a body's differences that are reported.
const FIELDS_MAX: usize = 10;
/// The beginnings of headers that RabbitMQ adds to a delivery.
const BROKER_HEADERS: [&str; 6] =
    ["x-death", "x-first-death-", "x-last-death-", "x-delivery-count", "x-acquired-count", "x-stream-offset"];
const PAYLOAD_FIX: &str = "set columns.payload = { sql = \"…\" } in [outbox.source]";

#[derive(Debug)]
pub struct PartDifference {
    /// The part of the message, such as `header task` or `body /data/id`. `suggestion` parses this text.
    pub part: String,
    pub old: Option<String>,
    pub new: Option<String>,
    /// Advice for the user. It begins with `none:` if no setting can help.
    pub fix: String,
    /// The line of `[outbox.source]` that removes the difference, once `suggestion` has found and checked one.
    pub setting: Option<String>,
}

impl PartDifference {
    pub fn is_in_body(&self) -> bool {
        self.part.starts_with("body")
    }
}

/// What counts as a difference. The flags give `ignored` and `is_shape_only`, and the compared event gives the
/// others.
#[derive(Clone, Copy, Debug, Default)]
pub struct Rules<'a> {
    /// Names of headers and properties, `key`, `partition`, `delay`, `body`, and JSON pointers into the body.
    pub ignored: &'a [String],
    /// Whether values may differ, except for those by which a consumer selects its handler or decoder.
    pub is_shape_only: bool,
    /// The type of consign's event.
    pub event_type: &'a str,
    pub timing: Timing,
}

fn find<'p>(pairs: &'p [(impl AsRef<str>, String)], name: &str) -> Option<&'p String> {
    pairs.iter().rfind(|(own, _)| own.as_ref() == name).map(|(_, value)| value)
}

/// Returns whether an old header's value is not text. If consign has read the message from a topic, its Kafka
/// client has spelled such a value (not UTF-8, or with a NUL) as `0x` and lower-case hex. In a file, `0x…` is
/// ordinary text.
fn is_binary(value: &Json, is_from_topic: bool) -> bool {
    let Json::Text(text) = value else { return false };
    let digits = text.strip_prefix("0x").filter(|_| is_from_topic);
    let bytes =
        digits.and_then(|digits| hex::decode(digits).ok().filter(|bytes| hex::encode(bytes) == digits));
    text.contains('\0') || bytes.is_some_and(|bytes| bytes.contains(&0) || str::from_utf8(&bytes).is_err())
}

fn setting_fix(table: &str, name: &str) -> String {
    let key = if name.contains('.') { format!("{name:?}") } else { name.into() };
    format!("set {table}.{key} in [outbox.source] to a column, or to {{ sql = \"…\" }}")
}

/// Returns the advice for a differing header. That is `header_columns`, with two exceptions: on SQS and SNS the
/// header may have been packed into `OTHER_ATTRIBUTES`, and that setting cannot replace the CloudEvents attributes
/// that consign sends itself.
fn header_fix(name: &str, new: &WireMessage) -> String {
    let is_sent = find(&new.headers, name).is_some();
    if find(&new.headers, OTHER_ATTRIBUTES).is_some_and(|others| others.contains(&format!("{name:?}:"))) {
        return "only five headers become attributes, and none that begins with ce_: remove columns.headers, and list \
                those that consumers need in header_columns"
            .into();
    }
    let attribute = ["ce_", "CE_", "cloudEvents:"].iter().find_map(|prefix| name.strip_prefix(prefix));
    match attribute.filter(|_| is_sent) {
        Some("type") => setting_fix("columns", "event_type"),
        Some("id" | "source" | "subject" | "time" | "specversion") => format!(
            "turn off consign's own CloudEvents headers in the destination (Kafka: debezium = {{ key_converter = \
             \"string\", value_converter = \"string\" }}; RabbitMQ: lean_properties = true), and {}",
            setting_fix("header_columns", name)
        ),
        _ => setting_fix("header_columns", name),
    }
}

/// Finds out whether the poller puts the same key into another partition.
fn partition_difference(old: &Recorded, new: &WireMessage) -> Option<PartDifference> {
    let partition = find(&new.properties, "partition")?;
    let is_comparable = old.address == new.address && old.key.as_ref().and_then(text) == new.key;
    (is_comparable && old.partition.as_ref()? != partition).then(|| PartDifference {
        part: "partition".into(),
        old: old.partition.clone(),
        new: Some(partition.clone()),
        setting: None,
        fix: "none: consign partitions keys as the Java client does. To keep each key's order, let consumers catch up \
              before you start consign, and pass --ignore partition"
            .into(),
    })
}

impl Rules<'_> {
    /// Compares the address, key, headers, properties, delay, partition and body, in that order.
    pub fn differences(self, old: &Recorded, new: &WireMessage) -> Vec<PartDifference> {
        // The message shows its broker: only RabbitMQ has a delivery mode, and only SQS and SNS have
        // `OTHER_ATTRIBUTES`. On these three a header has a type, so the number 1 differs from the text "1".
        let is_amqp = find(&new.properties, "delivery_mode").is_some();
        let has_typed_headers = is_amqp || find(&new.headers, OTHER_ATTRIBUTES).is_some();

        let mut all = address_differences(old, new, is_amqp);
        all.extend(self.key_difference(old, new));
        all.extend(self.header_differences(old, new, has_typed_headers));
        all.extend(self.property_differences(old, new, is_amqp));
        all.extend(delay::difference(self, old, new));
        all.extend(partition_difference(old, new).filter(|_| !self.ignores("partition")));
        all.extend(self.body_differences(old.body.as_deref(), new.body.as_deref()));
        all
    }

    fn key_difference(self, old: &Recorded, new: &WireMessage) -> Option<PartDifference> {
        let key = old.key.as_ref().filter(|_| !self.ignores("key"))?;
        // The bytes of a key select its partition, so it is not compared as JSON.
        let is_same = text(key) == new.key
            || text(key).is_some() && new.key.as_ref().is_some_and(|key| self.may_differ(key));
        let fix = match key {
            Json::Null => {
                "keep the key and pass --ignore key, unless a consumer needs it to be absent; without \
                 columns.aggregate_id in [outbox.source], an aggregate's events go to different \
                 partitions and lose their order"
                    .into()
            }
            _ => setting_fix("columns", "aggregate_id"),
        };
        (!is_same).then(|| value_difference("key".into(), key, new.key.as_ref(), fix))
    }

    fn header_differences(
        self,
        old: &Recorded,
        new: &WireMessage,
        has_typed_headers: bool,
    ) -> Vec<PartDifference> {
        let mut found = Vec::new();
        for (name, value) in old.headers.iter().filter(|(name, _)| self.is_compared(name)) {
            let own = find(&new.headers, name);
            if *value == Json::Null || BROKER_HEADERS.iter().any(|start| name.starts_with(start)) {
                continue;
            }
            let is_typed = has_typed_headers && !matches!(value, Json::Text(_));
            if is_typed || is_binary(value, old.is_from_topic) && !self.is_same_value(name, value, own) {
                let fix =
                    "none: consign sends only text, so make consumers and subscription filters accept that"
                        .into();
                found.push(value_difference(format!("header {name}"), value, own, fix));
            } else if !self.is_same_value(name, value, own) {
                found.push(value_difference(format!("header {name}"), value, own, header_fix(name, new)));
            }
        }
        found
    }

    fn property_differences(self, old: &Recorded, new: &WireMessage, is_amqp: bool) -> Vec<PartDifference> {
        let mut found = Vec::new();
        for (name, value) in old.properties.iter().filter(|(name, _)| self.is_compared(name)) {
            let own = find(&new.properties, name);
            // consign's messages are always persistent, and RabbitMQ treats a missing priority as 0.
            let is_default = name == "priority" && own.is_none() && text(value).as_deref() == Some("0");
            if *value == Json::Null
                || name == "delivery_mode"
                || is_default
                || self.is_same_value(name, value, own)
            {
                continue;
            }
            let fix = match name.as_str() {
                name if is_amqp && AMQP_PROPERTIES.contains(&name) => setting_fix("property_columns", name),
                name if !is_amqp && ROCKETMQ_PROPERTIES.contains(&name) => {
                    setting_fix("property_columns", name)
                }
                "type" => setting_fix("columns", "event_type"),
                _ => "none: consign cannot set this property".into(),
            };
            found.push(value_difference(format!("property {name}"), value, own, fix));
        }
        found
    }

    fn is_compared(self, name: &str) -> bool {
        !self.ignores(name) && !self.timing.is_delay(name)
    }

    pub fn ignores(self, name: &str) -> bool {
        self.ignored.iter().any(|ignored| ignored == name)
    }

    /// Returns whether `--shape` excuses a difference in this value. A value that ends with the event type must
    /// still be equal, because a consumer probably selects its handler by it.
    fn may_differ(self, new: &str) -> bool {
        self.is_shape_only && (self.event_type.is_empty() || !new.ends_with(self.event_type))
    }

    /// Returns whether a header or property matches: as text, as a JSON document, or by `--shape`.
    fn is_same_value(self, name: &str, old: &Json, new: Option<&String>) -> bool {
        let (Some(old), Some(new)) = (text(old), new) else { return false };
        let document = |text: &str| bounded::parse(text.as_bytes()).filter(|_| text.starts_with(['{', '[']));
        let selects_decoder = ["type", "encoding"].iter().any(|word| name.to_lowercase().contains(word));
        self.may_differ(new) && !selects_decoder
            || old == *new
            || document(&old).is_some_and(|old| Some(old) == document(new))
    }

    /// Returns one difference for each field if both bodies are JSON and neither wraps the other. Otherwise returns
    /// at most one, for the whole body. A body of `None` is a tombstone.
    fn body_differences(self, old: Option<&[u8]>, new: Option<&[u8]>) -> Vec<PartDifference> {
        let parse = |body: Option<&[u8]>| bounded::parse(body?);
        let fix = match (parse(old), parse(new), old) {
            _ if old == new || self.ignores("body") => return Vec::new(),
            (Some(old), Some(new), _) => {
                let mut found = Vec::new();
                self.compare_json("", Some(&old), Some(&new), &mut found);
                let is_wrapped = |outer, inner| field_with(outer, inner).filter(|_| !found.is_empty());
                match (is_wrapped(&old, &new), is_wrapped(&new, &old)) {
                    (Some(field), _) => {
                        format!("the poller wraps the payload in the field {field:?}: {PAYLOAD_FIX}")
                    }
                    (_, Some(field)) => format!("the poller sends only the field {field:?}: {PAYLOAD_FIX}"),
                    (None, None) => return found,
                }
            }
            _ if old.into_iter().chain(new).any(bounded::has_too_many_values) => {
                "the body has too many JSON values, so only its bytes were compared: use a smaller message"
                    .into()
            }
            (.., None) => "set tombstones = true for the topic, and store NULL as the payload".into(),
            // The magic number of a Java object stream.
            (.., Some([0xac, 0xed, ..])) => "none: consign cannot produce Java serialization".into(),
            // Confluent's wire format: a zero byte, and a big-endian schema id whose first byte is usually zero
            // too.
            (.., Some([0, 0, ..])) => "none: consign cannot encode for a schema registry".into(),
            (.., Some(old)) if Some(old.trim_ascii_end()) == new => {
                format!("only trailing white space differs: remove it from the file, or {PAYLOAD_FIX}")
            }
            (None, None, _) if self.is_shape_only => {
                "only JSON has a shape: check that the poller sends the stored bytes, and pass --ignore body"
                    .into()
            }
            _ => PAYLOAD_FIX.into(),
        };

        let shown =
            |body: Option<&[u8]>| body.map(|body| String::from_utf8_lossy(body).trim_end().to_owned());
        vec![PartDifference { part: "body".into(), old: shown(old), new: shown(new), fix, setting: None }]
    }

    /// Adds the differences at and below the JSON pointer to `found`. `None` means that a body has no such value.
    fn compare_json(
        self,
        pointer: &str,
        old: Option<&Json>,
        new: Option<&Json>,
        found: &mut Vec<PartDifference>,
    ) {
        if old == new || found.len() >= FIELDS_MAX || self.ignores(pointer) {
            return;
        }

        match (old, new) {
            (Some(Json::Object(old)), Some(Json::Object(new))) => {
                let mut fields = BTreeMap::<_, [Option<&Json>; 2]>::new();
                for (side, entries) in [old, new].into_iter().enumerate() {
                    for (name, value) in entries {
                        fields.entry(name).or_default()[side] = Some(value);
                    }
                }
                for (name, [old, new]) in fields {
                    let step = name.replace('~', "~0").replace('/', "~1");
                    self.compare_json(&format!("{pointer}/{step}"), old, new, found);
                }
            }
            (Some(Json::Array(old)), Some(Json::Array(new))) => {
                let length =
                    if self.is_shape_only { old.len().min(new.len()) } else { old.len().max(new.len()) };
                for index in 0..length {
                    self.compare_json(&format!("{pointer}/{index}"), old.get(index), new.get(index), found);
                }
            }
            (Some(old), Some(new))
                if old.kind() == new.kind() && self.may_differ(&text(new).unwrap_or_default()) => {}
            _ => found.push(PartDifference {
                part: format!("body {pointer}").trim_end().into(),
                old: old.map(Json::canonical),
                new: new.map(Json::canonical),
                fix: PAYLOAD_FIX.into(),
                setting: None,
            }),
        }
    }
}

fn value_difference(part: String, old: &Json, new: Option<&String>, fix: String) -> PartDifference {
    PartDifference { part, old: text(old), new: new.cloned(), fix, setting: None }
}

/// Returns the name of the field of `outer` that has the value `inner`.
fn field_with<'j>(outer: &'j Json, inner: &Json) -> Option<&'j str> {
    let Json::Object(fields) = outer else { return None };
    fields.iter().find(|(_, value)| value == inner).map(|(name, _)| name.as_str())
}

/// Compares where the messages go: the topic, queue, exchange and routing key, as far as the old message shows
/// them.
fn address_differences(old: &Recorded, new: &WireMessage, is_amqp: bool) -> Vec<PartDifference> {
    let mut address = new.address.clone();
    // On RabbitMQ, publishing to a queue means using the default exchange with the queue's name as the routing key.
    if let Some(queue) = find(&new.address, "queue").filter(|_| is_amqp) {
        address.extend([("exchange", String::new()), ("routing_key", queue.clone())]);
    }
    // Behind an exchange or a topic, the queue is only the place where the old message was read.
    let is_forwarded = ["exchange", "topic"].iter().any(|kind| find(&old.address, kind).is_some());
    let compared = old.address.iter().filter(|(kind, _)| *kind != "queue" || !is_forwarded);
    let differences = compared.filter(|(kind, name)| find(&address, kind) != Some(name)).map(|(kind, name)| PartDifference {
        part: (*kind).into(),
        old: Some(format!("{name:?}")),
        new: find(&address, kind).map(|name| format!("{name:?}")),
        setting: None,
        fix: match *kind {
            "exchange" if name.is_empty() => "remove exchange from the destination".into(),
            "exchange" => format!("set exchange = {{ name = {name:?}, declared_elsewhere = true }} in the destination"),
            _ => format!("set key = {name:?} in the type's [[route]], or correct columns.route_key, which overrides it"),
        },
    });
    differences.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parts(rules: Rules<'_>, old: &str, new: &str) -> Vec<String> {
        let differences = rules.body_differences(Some(old.as_bytes()), Some(new.as_bytes()));
        differences.into_iter().map(|difference| difference.part).collect()
    }

    #[test]
    fn json_is_compared_by_its_exact_value() {
        let parts = |old, new| parts(Rules::default(), old, new);

        assert_eq!(parts(r#"{"a":1.50,"b":"\u00e9"}"#, r#"{"b": "é", "a": 1.5}"#), [""; 0]);
        assert_eq!(parts("[9007199254740993]", "[9007199254740992]"), ["body /0"]);
        assert_eq!(
            parts(r#"{"a/b":"1","c":null}"#, r#"{"a/b":1,"d":2}"#),
            ["body /a~1b", "body /c", "body /d"]
        );
    }

    #[test]
    fn no_setting_is_suggested_for_a_binary_header() {
        let fix = |value: &str, is_from_topic| {
            let old = Recorded {
                headers: vec![("sequence".into(), Json::Text(value.into()))],
                is_from_topic,
                ..Recorded::default()
            };
            Rules::default().differences(&old, &WireMessage::default()).remove(0).fix
        };

        assert!(fix("0x00c7", true).starts_with("none: consign sends only text"));
        for (text, is_from_topic) in
            [("199", true), ("0xabc", true), ("0x4142", true), ("0xFF", true), ("0x00c7", false)]
        {
            assert!(fix(text, is_from_topic).starts_with("set header_columns.sequence"), "{text}");
        }
    }

    #[test]
    fn the_fix_for_an_added_key_keeps_the_order_of_an_aggregate() {
        let old = Recorded { key: Some(Json::Null), ..Recorded::default() };
        let new = WireMessage { key: Some("7".into()), ..WireMessage::default() };

        let fix = Rules::default().differences(&old, &new).remove(0).fix;

        assert!(fix.starts_with("keep the key and pass --ignore key"), "{fix}");
    }

    #[test]
    fn a_shape_has_names_and_types_and_an_ignored_field_is_left_out() {
        let rules = Rules {
            ignored: &["/at".to_owned()],
            is_shape_only: true,
            event_type: "Paid",
            ..Rules::default()
        };

        let parts =
            parts(rules, r#"{"at":1,"id":1,"items":[1,2],"total":"5"}"#, r#"{"id":2,"items":[3],"total":5}"#);

        assert_eq!(parts, ["body /total"]);
    }

    #[test]
    fn a_shape_includes_the_values_that_select_a_handler() {
        let rules = Rules { is_shape_only: true, event_type: "Paid", ..Rules::default() };
        let is_same = |name| rules.is_same_value(name, &Json::Text("a/b".into()), Some(&"c/d".into()));

        assert_eq!(
            parts(rules, r#"{"pattern":"paid","id":"1"}"#, r#"{"pattern":"Paid","id":"2"}"#),
            ["body /pattern"]
        );
        assert_eq!(["content_type", "__TypeId__", "trace"].map(is_same), [false, false, true]);
    }

    #[test]
    fn an_amqp_header_of_another_type_differs_although_its_text_is_equal() {
        let number = Json::parse(b"1").unwrap();
        let headers = vec![("retries".into(), number.clone()), ("x-delivery-count".into(), number)];
        let new = WireMessage {
            headers: vec![("retries".into(), "1".into())],
            properties: vec![("delivery_mode", "2".into())],
            ..WireMessage::default()
        };

        let differences = Rules::default().differences(&Recorded { headers, ..Recorded::default() }, &new);

        assert!(matches!(&differences[..], [only] if only.part == "header retries"), "{differences:?}");
    }

    #[test]
    fn a_body_with_too_many_values_is_compared_as_bytes() {
        let large = format!("[{}0]", "0,".repeat(bounded::VALUES_MAX));

        assert_eq!(parts(Rules::default(), "[1]", &large), ["body"]);
    }
}
