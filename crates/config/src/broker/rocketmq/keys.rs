//! The unvalidated sections for RocketMQ.

sections! {
    pub struct Keys {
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
}
