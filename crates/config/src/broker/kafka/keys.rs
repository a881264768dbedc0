//! The unvalidated keys of a Kafka destination. Builds without Kafka have them too, for the JSON Schema.

use std::collections::BTreeMap;

sections! {
    pub struct Keys {
        /// Required. The bootstrap servers: `kafka://host:9092,host:9092`, or `kafkas://…` for TLS.
        /// `user:password@` before the hosts turns on SASL.
        pub url: Option<String>,
        /// A file with the password, instead of a password in the URL.
        pub password_file: Option<String>,
        /// `"scram-sha-512"`, `"scram-sha-256"`, `"plain"` or `"oauthbearer"`. The last two need `kafkas://`.
        pub sasl_mechanism: String = "scram-sha-512".into(),
        /// For `"oauthbearer"`: a file with the token, which another program keeps valid. The URL then has no
        /// user.
        pub token_file: Option<String>,
        /// Logs in to Amazon MSK in this region [with IAM](../guides/aws.md#log-in-to-msk). Needs `kafkas://`,
        /// and no other login.
        pub aws_iam_region: Option<String>,
        /// Certificate authorities to trust instead of the system's (PEM). Needs `kafkas://`.
        pub tls_ca_file: Option<String>,
        /// The client certificate chain (PEM).
        pub tls_client_cert_file: Option<String>,
        /// The client's private key (PEM).
        pub tls_client_key_file: Option<String>,
        /// The compression of published records: `"none"`, `"gzip"`, `"snappy"`, `"lz4"` or `"zstd"`.
        pub compression: String = "none".into(),
        /// How long a record waits for others to join its batch, as Kafka's `linger.ms`: 0 to 100. A higher
        /// value allows larger batches and adds latency. In ordered mode, the events of one aggregate each
        /// wait in turn.
        pub linger_milliseconds: u64 = 1,
        /// Whether brokers drop the duplicates that the client's own retries cause.
        pub idempotence: bool = true,
        /// A larger record, with its key and headers, is rejected without being sent. 1000 to 1000000000.
        /// Default: 1048588, as in Kafka.
        pub message_bytes_max: Option<u64>,
        /// The [content type](tables.md#content-type) of events without a `content-type` header, up to 255
        /// bytes; `""` sends none. Default: `application/json` for JSON payloads, and none for others.
        pub content_type: Option<String>,
        /// The [topics](#topic-kafka) that must exist.
        pub topic: Vec<RawTopic>,
        /// The [consumer groups](#group-kafka) that consumers read.
        pub group: Vec<RawGroup>,
        /// Writes records in [Debezium's format](#debezium-kafka) instead of as CloudEvents.
        pub debezium: Option<RawDebezium>,
    }

    pub struct RawDebezium {
        /// Required. `"string"` for Kafka Connect's `StringConverter`, `"json-with-schema"` for its
        /// `JsonConverter`, or `"json"` for that converter with `schemas.enable = false`.
        pub key_converter: Option<String>,
        /// Required. The same for the value. Use `"string"` for `BinaryDataConverter` too.
        pub value_converter: Option<String>,
        /// The type of the aggregate id column. Default: `"text not null"`.
        pub key_type: Option<String>,
        /// The type of the payload column: `json` (the default), `text` or `bytes`. The JSON converter writes
        /// bytes in Base64.
        pub payload_type: Option<String>,
        /// The types of the columns behind event headers, such as `{ ce_time = "timestamptz(6)" }`. Default:
        /// `text`.
        pub header_types: BTreeMap<String, String>,
        /// The same as `key_type = "bigint not null"`.
        pub numeric_key: bool,
        /// Set this if the payload column has MySQL's type JSON, which Debezium writes without spaces. It is
        /// not for MariaDB, whose JSON is text.
        pub mysql_json: bool,
        /// Writes a JSON object as an object instead of a string. As in Debezium, null fields and empty
        /// arrays are dropped. Where the objects of an array have different fields, their order may differ
        /// from Debezium's, which varies. A payload that is nested more than 64 levels deep stays a string.
        pub expand_json_payload: bool,
        /// Keeps the null fields of an expanded payload.
        pub keep_null_fields: bool,
        /// Sends a null value if the payload is NULL or blank.
        pub tombstone_on_empty_payload: bool,
        /// Event headers that become fields of the value instead: `["eventType"]` gives
        /// `{"payload": …, "eventType": …}`.
        pub envelope: Vec<String>,
        /// The fields of `envelope` whose type is `bigint`.
        pub numeric_fields: Vec<String>,
        /// Required for an envelope with a schema: the connector's `topic.prefix`, the table's schema and its
        /// name, such as `"shop.public.outbox"`. consign adds each event's aggregate type, whereas Debezium
        /// repeats the first that it saw.
        pub schema_prefix: Option<String>,
        /// An event header with the number of the record's partition. An event that names a missing partition
        /// is retried, and then marked DEAD.
        pub partition_header: Option<String>,
    }

    pub struct RawTopic {
        /// Required. Up to 249 letters, digits, `.`, `_` and `-`.
        pub name: Option<String>,
        /// The number of partitions, 1 to 10000. It limits how many processes of one consumer can work.
        pub partitions: u64 = 6,
        /// The replication factor, 1 to 100 and at most the number of brokers.
        pub replicas: u64 = 3,
        /// Whether Kafka may drop all but the last record of each key.
        pub compacted: bool,
        /// Publishes an event whose payload is NULL with a null value, which deletes its key from a compacted
        /// topic.
        pub tombstones: bool,
    }

    pub struct RawGroup {
        /// Required. The group id, up to 255 bytes. One consumer reads the group, in any number of processes.
        pub name: Option<String>,
        /// Required. The topic to read.
        pub topic: Option<String>,
        /// What to do after reporting that Kafka deleted records before they were read: `"stop"` reading that
        /// partition, or `"continue"` with its oldest record.
        pub on_lost_records: String = "stop".into(),
        /// How long the partitions of a crashed process stay unread, 1 to 1800. By default, brokers require
        /// at least 6.
        pub session_timeout_seconds: u64 = 45,
        /// The compressed bytes that one fetch asks a broker for, 4096 to 67108864. More is faster over a
        /// slow network, but needs more [memory](../operations/security.md#memory-limits).
        /// Default: 16384, which grows up to 1048576.
        pub fetch_bytes: Option<u64>,
    }
}
