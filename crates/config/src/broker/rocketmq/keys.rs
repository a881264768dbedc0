//! The unvalidated sections for RocketMQ.

sections! {
    pub struct Keys {
        /// A proxy: `rocketmq://access-key@host:8081` or `rocketmqs://…`. Without it, the relay publishes over
        /// the [classic protocol](../guides/rocketmq.md#choose-a-protocol), and `name_servers` is required.
        pub url: Option<String>,
        /// The access key of a destination without `url`. It may contain `${NAME}`.
        pub access_key: Option<String>,
        /// Its secret key, usually as `"${NAME}"`.
        pub secret_key: Option<String>,
        /// A file with the secret key, instead of `secret_key` or a password in the URL.
        pub password_file: Option<String>,
        /// Certificate authorities to trust (PEM). Needs `rocketmqs://`, or `remoting_tls` without `url`.
        pub tls_ca_file: Option<String>,
        /// The client certificate chain (PEM).
        pub tls_client_cert_file: Option<String>,
        /// The client's private key (PEM).
        pub tls_client_key_file: Option<String>,
        /// Larger payloads are rejected before they reach the broker. Default: 4 MiB.
        pub message_bytes_max: Option<u64>,
        /// The [content type](tables.md#content-type) of events without a `content-type` header, up to 255
        /// bytes; `""` sends none. Default: `application/json` for JSON payloads, and none for others.
        pub content_type: Option<String>,
        /// Additional proxies, as `"host:8081"`. One reachable proxy is enough.
        pub endpoints: Vec<String>,
        /// The name servers, as `"host:9876"` or `"${NAME}"`. A variable can list several, separated by `;`.
        /// Without name servers, `topology`, `doctor` and `consume --check` cannot
        /// see topics, groups or broker settings.
        pub name_servers: Vec<String>,
        /// The remoting port of every proxy in cluster mode, as `"host:8080"`; only these proxies know a
        /// group's members. `topology check`, `doctor` and starting consumers query them for members with a
        /// different subscription. Needs `name_servers`.
        pub remoting_endpoints: Vec<String>,
        /// Encryption to `name_servers`, the brokers and `remoting_endpoints`. `"verified"` checks
        /// certificates against `tls_ca_file` or the public authorities. `"off"` is plain text. Default:
        /// plain text, which `doctor` reports as an error if the URL is `rocketmqs://`.
        pub remoting_tls: Option<String>,
        /// `"normal"` (the default), `"fifo"` (ordered per aggregate; needs `relay.mode = "ordered"`) or
        /// `"delay"`. The topic must accept that type.
        pub message_type: Option<String>,
        /// Required with `message_type = "delay"`: the time from writing an event to its delivery, 1 to
        /// 86400. To delay a single event with any message type, set its `available_at`.
        pub delay_seconds: Option<u64>,
        /// Responses to accept as a confirmation although the message is stored but not yet durable:
        /// `"MASTER_PERSISTENCE_TIMEOUT"`, `"SLAVE_PERSISTENCE_TIMEOUT"`, `"HA_NOT_AVAILABLE"`. Otherwise the
        /// message is sent again.
        pub accept_statuses: Vec<String>,
        /// What to do with an event without a payload, which a proxy does not accept. `"reject"` is the
        /// default. `"placeholder"` sends one zero byte and the property `consign-empty`.
        pub empty_body: Option<String>,
        /// `"event_id"` (the default) sends the event id as the message id. `"rocketmq"` sends an id that
        /// [RocketMQ's tools can open](../guides/rocketmq.md#message-ids), and the event id in the property
        /// `consign-event-id`. Before you change it, check that no listener deduplicates by the message id.
        pub message_ids: Option<String>,
        /// The [topics](#destinationnametopic) that must exist.
        pub topic: Vec<RawTopic>,
        /// The [consumer groups](#destinationnamegroup) that must exist.
        pub group: Vec<RawGroup>,
    }

    pub struct RawTopic {
        /// Required. Up to 127 letters, digits, `_` and `-`.
        pub name: Option<String>,
        /// The topic's message type: `"normal"`, `"fifo"`, `"delay"`, `"transaction"` or `"mixed"`.
        #[serde(rename = "type")]
        pub kind: String = "normal".into(),
        /// The number of queues on each broker. Changing it moves keys to other queues, which can reorder them.
        pub queues: u64 = 8,
        /// Without `url`: the names of all brokers that have the topic. A key then always
        /// [waits for its broker](../guides/rocketmq.md#order). Default: those that the name server lists.
        pub brokers: Vec<String>,
    }

    pub struct RawGroup {
        /// Required. Up to 120 letters, digits, `_` and `-`. One consumer reads the group. The broker keeps
        /// failed messages in the topic `%RETRY%NAME_TOPIC`, so that name must differ between groups.
        pub name: Option<String>,
        /// Required. The topic to read.
        pub topic: Option<String>,
        /// The tags to receive. Empty means all. An event's tag is its type, unless it
        /// [sets another](../guides/rocketmq.md#publishing).
        pub tags: Vec<String>,
        /// Deliver the messages of each message group one at a time. Default: `true` for a fifo topic,
        /// otherwise `false`.
        pub ordered: Option<bool>,
        /// The number of redeliveries before the broker moves a message to the topic `%DLQ%NAME`. At least 1.
        pub retries: u64 = 16,
        /// Also send the consumer's dead letters to `%DLQ%NAME`, after recording them in the database.
        pub dead_letter_topic: bool,
        /// Return failed messages to the broker, which counts the retries, instead of parking them in the
        /// database. Ordered groups always do this.
        pub broker_retries: bool,
        /// How long a delivered message is hidden from other consumers, 10 to 43200. It must exceed the time
        /// for which a consumer can hold a message.
        pub invisible_seconds: u64 = 300,
    }
}
