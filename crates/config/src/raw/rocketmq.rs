//! The unvalidated sections for RocketMQ.

use consign::transaction::service::ServiceSettings;
use consign_core::transaction::Spans;

sections! {
    pub struct RawRocketMq {
        pub url: Option<String>,
        pub password_file: Option<String>,
        pub tls_ca_file: Option<String>,
        pub tls_client_cert_file: Option<String>,
        pub tls_client_key_file: Option<String>,
        pub message_bytes_max: Option<u64>,
        pub content_type: Option<String>,
        pub endpoints: Vec<String>,
        pub remoting_endpoints: Vec<String>,
        pub name_servers: Vec<String>,
        pub remoting_tls: Option<String>,
        pub message_type: Option<String>,
        pub delay_seconds: Option<u64>,
        pub accept_statuses: Vec<String>,
        pub empty_body: Option<String>,
        pub topic: Vec<RawTopic>,
        pub group: Vec<RawGroup>,
    }

    pub struct RawTopic {
        pub name: Option<String>,
        #[serde(rename = "type")]
        pub kind: String = "normal".into(),
        pub queues: u64 = 8,
    }

    pub struct RawGroup {
        pub name: Option<String>,
        pub topic: Option<String>,
        pub tags: Vec<String>,
        pub ordered: Option<bool>,
        pub retries: u64 = 16,
        pub broker_retries: bool,
        pub dead_letter_topic: bool,
        pub invisible_seconds: u64 = 300,
    }

    pub struct RawTransaction {
        pub destination: Option<String>,
        pub topics: Vec<String>,
        pub store: Option<String>,
        pub longest_local_seconds: u64 = Spans::default().longest().as_secs(),
        pub first_check_seconds: Option<u64>,
        pub horizon_hours: u64 = Spans::default().horizon().as_secs() / 3600,
        pub keep_hours: u64 = Spans::default().keep().as_secs() / 3600,
        pub keep_unconfirmed_hours: u64 = Spans::default().keep_unconfirmed().as_secs() / 3600,
        pub repair_seconds: u64 = 60,
        pub send_again_hours: u64 = ServiceSettings::default().send_again.as_secs() / 3600,
    }
}
