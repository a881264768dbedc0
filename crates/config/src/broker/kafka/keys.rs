//! The unvalidated keys of a Kafka destination. Builds without Kafka have them too, for the JSON Schema.

use std::collections::BTreeMap;

sections! {
    pub struct Keys {
        pub url: Option<String>,
        pub password_file: Option<String>,
        pub token_file: Option<String>,
        pub sasl_mechanism: String = "scram-sha-512".into(),
        pub tls_ca_file: Option<String>,
        pub tls_client_cert_file: Option<String>,
        pub tls_client_key_file: Option<String>,
        pub compression: String = "none".into(),
        pub linger_milliseconds: u64 = 1,
        pub idempotence: bool = true,
        pub message_bytes_max: Option<u64>,
        pub content_type: Option<String>,
        pub topic: Vec<RawTopic>,
        pub group: Vec<RawGroup>,
        pub debezium: Option<RawDebezium>,
    }

    pub struct RawDebezium {
        pub key_converter: Option<String>,
        pub value_converter: Option<String>,
        pub numeric_key: bool,
        pub mysql_json: bool,
        pub expand_json_payload: bool,
        pub tombstone_on_empty_payload: bool,
        pub envelope: Vec<String>,
        pub numeric_fields: Vec<String>,
        pub partition_header: Option<String>,
        pub key_type: Option<String>,
        pub payload_type: Option<String>,
        pub header_types: BTreeMap<String, String>,
        pub keep_null_fields: bool,
        pub schema_prefix: Option<String>,
    }

    pub struct RawTopic {
        pub name: Option<String>,
        pub partitions: u64 = 6,
        pub replicas: u64 = 3,
        pub compacted: bool,
        pub tombstones: bool,
    }

    pub struct RawGroup {
        pub name: Option<String>,
        pub topic: Option<String>,
        pub on_lost_records: String = "stop".into(),
        pub session_timeout_seconds: u64 = 45,
        pub fetch_bytes: u64 = 16_384,
    }
}
