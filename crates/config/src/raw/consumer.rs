//! The unvalidated `[[consumer]]` section.

use std::collections::BTreeMap;
use std::fmt;

use consign::consumer::ConsumerSettings;
use consign::service::Subscription;
use serde::de::{Deserializer, Error, MapAccess, SeqAccess, Visitor, value};
use serde::{Deserialize, Serialize};

use super::word::Word;
use super::{milliseconds, whole};
use crate::parsing::shape::{Shape, Shaped};

sections! {
    pub struct RawConsumer {
        /// Required. Up to 64 characters. The name is part of every marker, so set `former_name` when you change it.
        pub name: Option<String>,
        /// The first name of a [renamed consumer](../operations/changes.md#rename-a-consumer). Tables, logs and metrics
        /// keep using it, and commands accept both names.
        pub former_name: Option<String>,
        /// The name of the destination to read from. Required, unless the consumer has `push_to` and gets its events
        /// [straight from the outbox](../guides/own-consumers.md#without-a-broker).
        pub source: Option<String>,
        /// Required with `source`. RabbitMQ, SQS and embedded: the queue to read. Streams are not supported.
        pub queue: Option<String>,
        /// Required with `source`. Kafka and RocketMQ, instead of `queue`: the consumer group to read.
        pub group: Option<String>,
        /// The event types to handle, if the queue also holds other types. Empty means all. On Kafka, records
        /// of other types are skipped.
        pub events: Vec<String>,
        /// The header with the message's id, such as `"cap-msg-id"`. Quotes around the value are removed. A
        /// message without the header keeps its usual id.
        pub id_header: Option<String>,
        /// The same for its type, such as `"__TypeId__"`. Consumers of one queue must name the same two
        /// headers.
        pub type_header: Option<String>,
        /// Removes Schema Registry's framing, Kafka Connect's envelope, and the quotes around JSON in a
        /// string, before `schema` and `bind` apply.
        pub unwrap_json: bool,
        /// `true` means that your service reads the queue and writes the markers, and consign never reads it.
        /// The only other keys are `name`, `source`, `queue`, `group`, `events`, `key`, `bind`, `fingerprint`,
        /// `applied`, `keeps_records`, `processing_seconds` and the `compare` keys, which serve `trace` and
        /// `reconcile`. The queue may be a stream, and cannot be shared with a consumer that consign runs.
        pub external: bool,
        /// The URL of your service's endpoint, or the name of an HTTP destination. It needs no route. A message
        /// from `source` goes through the first outbox in the `[store]` database, and `message_bytes_max` is then at
        /// most 1048576, which is also its default. Without `source`, the only other keys are `name`, `events`,
        /// `signing_files`, `success_status`, `concurrency`, `ordered`, `applied`, `keeps_records`,
        /// `processing_seconds`, `attempts_max`, `retry_delay_seconds`, `only_types`, `except_types`, `timeout_seconds`
        /// and `handler_keys`.
        pub push_to: Option<String>,
        /// With a URL in `push_to`: files with the keys that sign each request, as for an HTTP destination.
        pub signing_files: Vec<String>,
        /// With a URL in `push_to`: the only status that acknowledges a push. Any other 2xx is retried, because it may come
        /// from a proxy or a stub. Default: 204, or with `keeps_records = false` every 2xx but an HTML page.
        pub success_status: Option<u64>,
        /// With a URL in `push_to`: the maximum number of handlers that each process runs at once, 1 to 1000. Default: 8.
        pub concurrency: Option<u64>,
        /// With `push_to` and no `source`: this process [takes only these event types](../guides/worker.md#workers-for-some-types),
        /// and leaves the other events to the other processes of the consumer.
        pub only_types: Vec<String>,
        /// Instead of `only_types`: this process takes all event types but these.
        pub except_types: Vec<String>,
        /// With `push_to` and no `source`: the event types that have their own timeout, such as `{ Export = 600 }`. Each is
        /// from 1 to 86400.
        pub timeout_seconds: BTreeMap<String, u64>,
        /// With `push_to` and no `source`: for each event type, a text that changes with the key of its handler, so that consign
        /// [notices a change](../operations/changes.md#change-a-key). A worker sets it.
        pub handler_keys: BTreeMap<String, String>,
        /// By default, a consumer keeps [the order of each aggregate](../behaviour/order.md#in-the-consumer). `true` takes a
        /// record's key or FIFO group as an aggregate too, and with `push_to` states `relay.mode = "ordered"`. `false`
        /// gives up the order.
        pub ordered: Option<bool>,
        /// With `external` or `push_to`: [where your service records](#applied) the messages that it has applied.
        /// Default: the marker table in the `[store]` database.
        pub applied: Option<RawApplied>,
        /// With `external` or `push_to`: `false` declares that the receiver keeps no records that consign can read, as
        /// with a partner's webhook. It then shows as "not verified" without a warning, and its losses go unnoticed.
        pub keeps_records: bool = true,
        /// How long a consumer of any kind may need to write its record after it has taken a message, up to 86400.
        /// [Continuous verification](../operations/reconcile.md#missing-or-waiting) waits that long for it.
        pub processing_seconds: u64 = 0,
        /// Maximum unacknowledged messages.
        pub prefetch: u64 = Subscription::PREFETCH.get().into(),
        /// The consumer stops receiving when its unacknowledged payloads reach this size, which bounds its
        /// memory. Ignored for RocketMQ, where only `prefetch` applies.
        pub held_bytes: u64 = whole(Subscription::HELD_BYTES),
        /// A larger payload is dead-lettered without being parsed. Parsed JSON needs many times its size in
        /// memory.
        pub message_bytes_max: Option<u64>,
        /// Maximum concurrent transactions. At most `prefetch`.
        pub workers: u64 = whole(ConsumerSettings::default().workers),
        /// Maximum messages per transaction, 1 to 1000 and at most `prefetch`. A smaller `prefetch` lowers
        /// the default.
        pub batch: u64 = whole(ConsumerSettings::default().batch),
        /// How long the consumer collects messages for one transaction, 0 to 1000.
        pub batch_linger_milliseconds: u64 = milliseconds(ConsumerSettings::default().linger),
        /// A JSON Schema file that payloads must satisfy.
        pub schema: Option<String>,
        /// Required. The business key: a template with `{binding}` placeholders. The result can have up to
        /// 128 characters.
        pub key: Option<String>,
        /// The bindings that a duplicate must share with the first message. They are stored in marker columns:
        /// `["user_id"]`, or `{ column = "binding" }`. `[]` compares nothing. If `key` uses `{event_id}`, the
        /// default is [the type and the whole payload](../behaviour/duplicates.md#keys-and-conflicts). Otherwise a SQL
        /// consumer needs this key or `fingerprint`.
        pub compare: Option<RawCompare>,
        /// Instead of `compare`: the bindings whose SHA-256 is stored in the column `fingerprint`.
        pub fingerprint: Option<Vec<String>>,
        /// The version of `compare` or `fingerprint`, stored in each marker. Increase it whenever you change
        /// them.
        pub compare_version: u64 = 1,
        /// [What earlier versions compared](#consumercompare_history).
        pub compare_history: Vec<RawHistory>,
        /// [A rule](#consumerguard) that keeps an old event from overwriting a newer one.
        pub guard: Option<RawGuard>,
        /// After this many failures a message becomes a dead letter, but only if other messages succeed.
        /// Failures caused by locks, outages, restarts or missing columns do not count. Pushes have
        /// [their own rules](retries.md#pushes): if you set this key, it limits all attempts, even in an outage.
        pub attempts_max: u64 = ConsumerSettings::default().attempts_max.into(),
        /// The delay before the first retry. It doubles up to one minute, and for pushes up to 15 minutes.
        pub retry_delay_seconds: u64 = ConsumerSettings::default().retry_delay.as_secs(),
        /// While every message fails with a [data error](retries.md#consumers), the consumer
        /// reads at full speed until this many are parked, not counting those that wait behind another. 1 to 1000000.
        pub parked_max: u64 = consign_core::consumer::pacing::PARKED_MAX.into(),
        /// What to do after recording a conflict in `consign_conflict`: `"record_and_ack"`, `"dead_letter"`,
        /// or `"stop"` to stop the consumer.
        pub on_conflict: String = "record_and_ack".into(),
        /// [Where to publish](#dead_letter) dead letters. By default, or if that destination never accepts
        /// them, they are stored in `consign_dead_delivery`.
        pub dead_letter: Option<RawDeadLetter>,
        /// [Named values](#bindname) from the message. `event_id` and `event_type` are built in.
        pub bind: BTreeMap<String, RawBinding>,
        /// The [statements](#consumerstatement) to run.
        pub statement: Vec<RawStatement>,
        /// `"none"` declares that the consumer runs no statement and only writes the marker.
        pub statements: Option<String>,
        /// [What to do](#consumertombstone) with a record whose value is null. Without it, such a record has
        /// an empty payload, which is not JSON.
        pub tombstone: Option<RawTombstone>,
    }

    pub struct RawApplied {
        /// The name of a `[database.NAME]`. Default: this service's database.
        pub database: Option<String>,
        /// With `external`, instead of `table`: the name of your service's inbox, which its markers have. Several consumers can
        /// name one inbox. Default: the consumer's name.
        pub inbox: Option<String>,
        /// A table or view with a row for each applied message. Default: the marker table, as a client package
        /// writes it.
        pub table: Option<String>,
        /// Required with `table`. One indexed column in braces, such as `"{message_id}"`. It holds the consumer's
        /// `key`, which is the event id by default, or the `webhook-id` of a push.
        pub key: Option<String>,
        /// An SQL condition that selects this consumer's rows of `table`.
        #[serde(rename = "where")]
        pub condition: Option<String>,
    }

    pub struct RawTombstone {
        /// [Named values](#bindname). A pointer reads the record's key as JSON. For a key that is plain text,
        /// bind the header `consign-record-key`.
        pub bind: BTreeMap<String, RawBinding>,
        /// The [statements](#consumerstatement) to run.
        pub statement: Vec<RawStatement>,
        /// `"none"` skips tombstones.
        pub statements: Option<String>,
    }

    pub struct RawHistory {
        /// Required. A version below `compare_version`. Markers without a stored version count as version 1.
        pub version: Option<u64>,
        /// Required. That version's `compare`.
        pub compare: Option<RawCompare>,
        /// Required. That version's `fingerprint`, instead of `compare`.
        pub fingerprint: Option<Vec<String>>,
    }

    pub struct RawGuard {
        /// Required. `"apply_if_newer"` skips versions that are not newer than the applied one.
        /// `"sequential"` applies each version once, in order, and waits for missing versions. `"transition"`
        /// applies only allowed state changes.
        pub rule: Option<String>,
        /// Required. The aggregate's id: a template with the same rules as `key`. The result can have up to
        /// 255 characters.
        pub aggregate: Option<String>,
        /// `apply_if_newer` and `sequential`: an integer binding. Default: the header
        /// `consign-aggregate-version`. A message without a version is dead-lettered.
        pub version: Option<String>,
        /// `apply_if_newer` and `sequential`: a message with a new key and the last applied version is a conflict, which
        /// an operator can reprocess. There is no other value.
        pub on_reused_version: String = "conflict".into(),
        /// `sequential`: the first version of each aggregate.
        pub first: i64 = 1,
        /// `sequential`: how long a message waits for the previous version before it is dead-lettered. At
        /// most one week.
        pub gap_seconds: u64 = ConsumerSettings::default().gap_wait.as_secs(),
        /// Required for `transition`: the string binding that holds the new state.
        pub state: Option<String>,
        /// Required for `transition`: the allowed changes, such as `["->NEW", "NEW->PAID"]`. `->NEW` is an
        /// initial state. A state has up to 64 characters.
        pub allowed: Vec<String>,
    }

    pub struct RawDeadLetter {
        /// Required. The name of a destination.
        pub destination: Option<String>,
        /// Required. The route key at that destination.
        pub key: Option<String>,
    }

    pub struct RawBinding {
        /// Required. A JSON pointer (RFC 6901) into the payload: `/order/id`.
        pub pointer: Option<String>,
        /// Required. Instead of `pointer`: the name of a message header. Not allowed in comparisons. Keys can use
        /// only `consign-outbox`.
        pub header: Option<String>,
        /// Required. `"integer"`, `"decimal"`, `"string"`, `"boolean"`, `"json"` or `"timestamp"`. See
        /// [Bindings](../guides/sql-consumers.md#bindings).
        #[serde(rename = "type")]
        pub kind: Option<String>,
        /// With `false`, an absent or null value is bound as NULL.
        pub required: bool = true,
        /// String values of this payload field for which the consumer writes the marker but runs no
        /// statement, such as `["d"]` for Debezium's deletes in `/op`.
        pub skip: Vec<String>,
    }

    pub struct RawStatement {
        /// Required. One INSERT, UPDATE, DELETE, REPLACE or WITH statement, with `:binding` parameters.
        pub sql: Option<String>,
        /// The number of rows that the statement must match: a number, `">=n"` or `"any"`. Any other count
        /// fails the message and rolls back its changes.
        pub expect_rows: RawRows = RawRows("1".into()),
    }
}

/// `compare`: a list of binding names, or a table that maps inbox columns to bindings.
#[derive(Serialize)]
#[serde(untagged)]
pub enum RawCompare {
    Names(Vec<String>),
    Columns(BTreeMap<String, String>),
}

/// `expect_rows`: a number, `">=n"` or `"any"`.
#[derive(Serialize)]
pub struct RawRows(pub String);

impl Shaped for RawCompare {
    fn shape() -> Shape {
        Shape::Value(
            r#"{"type": ["array", "object"], "items": {"type": "string"}, "additionalProperties": {"type": "string"}}"#,
        )
    }
}

impl Shaped for RawRows {
    fn shape() -> Shape {
        Word::shape()
    }
}

impl<'de> Deserialize<'de> for RawCompare {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Compare;

        impl<'de> Visitor<'de> for Compare {
            type Value = RawCompare;

            fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                formatter.write_str("a list of binding names, or a table of column = \"binding\"")
            }

            fn visit_seq<A: SeqAccess<'de>>(self, names: A) -> Result<RawCompare, A::Error> {
                Vec::deserialize(value::SeqAccessDeserializer::new(names)).map(RawCompare::Names)
            }

            fn visit_map<A: MapAccess<'de>>(self, columns: A) -> Result<RawCompare, A::Error> {
                BTreeMap::deserialize(value::MapAccessDeserializer::new(columns)).map(RawCompare::Columns)
            }
        }

        deserializer.deserialize_any(Compare)
    }
}

impl<'de> Deserialize<'de> for RawRows {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Rows;

        impl Visitor<'_> for Rows {
            type Value = RawRows;

            fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                formatter.write_str("a number, \">=n\" or \"any\"")
            }

            fn visit_i64<E: Error>(self, rows: i64) -> Result<RawRows, E> {
                Ok(RawRows(rows.to_string()))
            }

            fn visit_u64<E: Error>(self, rows: u64) -> Result<RawRows, E> {
                Ok(RawRows(rows.to_string()))
            }

            fn visit_str<E: Error>(self, rows: &str) -> Result<RawRows, E> {
                Ok(RawRows(rows.to_owned()))
            }
        }

        deserializer.deserialize_any(Rows)
    }
}
