//! The unvalidated sections for HTTP destinations.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::raw::word::Word;

sections! {
    pub struct Keys {
        pub url: Option<String>,
        pub auth: Option<String>,
        pub auth_file: Option<String>,
        pub auth_header: Option<String>,
        pub headers: BTreeMap<String, String>,
        pub duplicates: Option<String>,
        pub key_hours: Option<f64>,
        pub key_header: Option<String>,
        pub key_quoted: bool,
        pub encode: Option<String>,
        pub deadline_seconds: Option<u64>,
        pub concurrency: Option<u64>,
        pub answer_bytes: Option<u64>,
        pub signing_files: Vec<String>,
        pub allow_networks: Vec<String>,
        pub proxy: Option<String>,
        pub tls_ca_file: Option<String>,
        pub tls_client_cert_file: Option<String>,
        pub tls_client_key_file: Option<String>,
        pub answer: Vec<RawAnswer>,
        pub lookup: Option<RawLookup>,
    }

    pub struct RawAnswer {
        pub status: Vec<Word>,
        pub when: Option<RawWhen>,
        pub outcome: Option<String>,
        pub event: Option<String>,
        pub reference: Option<String>,
    }

    pub struct RawWhen {
        pub pointer: Option<String>,
        pub is: Vec<Value>,
    }

    pub struct RawLookup {
        pub url: Option<String>,
        pub found: Option<RawFound>,
        pub absent: Option<RawAbsent>,
        pub settled_seconds: Option<u64>,
    }

    pub struct RawFound {
        pub status: Vec<Word>,
        pub equals: BTreeMap<String, Value>,
        pub pointer: Option<String>,
        pub event: Option<String>,
    }

    pub struct RawAbsent {
        pub status: Vec<Word>,
        pub equals: BTreeMap<String, Value>,
    }
}
