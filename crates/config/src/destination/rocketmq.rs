//! `type = "rocketmq"`: proxies, the kind of messages, topics and consumer groups.
//!
//! RocketMQ's kinds of messages exclude each other, and a topic takes one kind. What does not fit together is refused
//! here: a client that drops a message group or a delay in silence breaks an order or a promise.

use std::time::Duration;

use consign_broker::rocketmq::{
    EmptyBody, Filter, Group, MessageType, StoredStatus, Subscription, Topic, TopicKind,
};
use consign_core::finding::Finding;
use consign_rocketmq::Address;

use super::{DestinationConfig, TlsFiles, check_tls, tls_files};
use crate::checker::Checker;
use crate::raw::{RawGroup, RawRocketMq, RawTopic};
use crate::url::ConnectionUrl;

mod cluster;
mod names;

pub use cluster::{Target, check_relay};

/// The port of a proxy.
const PROXY_PORT: u16 = 8081;
/// The port where a proxy speaks the remoting protocol.
const REMOTING_PORT: u16 = 8080;
/// The port of a name server.
const NAME_SERVER_PORT: u16 = 9876;
/// The longest timeout in a url, in seconds. Clients of other languages write milliseconds.
pub const TIMEOUT_MAX: u16 = 300;
/// The longest delay that a proxy takes unless it is told otherwise (`maxDelayTimeMills`).
const DELAY_MAX: u64 = 86_400;
/// The spans that a proxy takes for the invisible time of a receive.
const INVISIBLE: std::ops::RangeInclusive<u64> = 10..=43_200;

/// A RocketMQ cluster and what must exist in it.
#[derive(Clone, Debug)]
pub struct RocketMqConfig {
    /// The first proxy; the user is the access key, the password the secret key.
    pub url: ConnectionUrl,
    /// Every proxy, the first one included.
    pub proxies: Vec<Address>,
    /// The remoting listener of every proxy, which tells who consumes; empty when it is not at hand.
    pub remoting_proxies: Vec<Address>,
    /// The name servers, for topology and findings; empty when administration is not at hand.
    pub name_servers: Vec<Address>,
    /// The files for TLS; all absent without TLS.
    pub tls: TlsFiles,
    /// Name servers, brokers and remoting listeners are spoken to over TLS, too.
    pub secure_administration: bool,
    /// What kind of messages the relay sends.
    pub message_type: MessageType,
    /// Answers that count as proof although the message is not yet safe.
    pub accepted: Vec<StoredStatus>,
    /// What becomes of an event without a payload.
    pub empty_body: EmptyBody,
    /// Longer payloads are rejected before they reach the proxy; `None` takes the broker's own default.
    pub message_bytes_max: Option<usize>,
    pub topics: Vec<Topic>,
    /// The consumer groups.
    pub groups: Vec<GroupConfig>,
}

/// A consumer group as it must be, with its one subscription: what differs between members of a group is lost.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupConfig {
    pub name: String,
    /// The topic it reads, and the messages it wants of it.
    pub subscription: Subscription,
    /// Messages of one message group are delivered one after another.
    pub ordered: bool,
    /// How often the broker delivers a message again before it moves it to the group's dead-letter topic.
    pub retries: u32,
    /// Refused deliveries go back to the broker instead of waiting in the database.
    pub broker_retries: bool,
    /// What is put aside goes to the group's dead-letter topic too, once it is recorded.
    pub dead_letter_topic: bool,
    /// How long a delivery stays hidden from others.
    pub invisible: Duration,
}

impl GroupConfig {
    /// What the brokers know of it.
    pub fn group(&self) -> Group {
        let Self { name, ordered, retries, subscription, .. } = self.clone();
        Group { name, ordered, retries, subscriptions: vec![subscription] }
    }

    /// True when a refused delivery goes back to the broker, which counts its attempts.
    pub const fn keeps_refused(&self) -> bool {
        self.ordered || self.broker_retries
    }
}

impl RocketMqConfig {
    /// The declared topic of this name.
    pub fn topic(&self, name: &str) -> Option<&Topic> {
        self.topics.iter().find(|topic| topic.name == name)
    }

    /// The declared group of this name.
    pub fn group(&self, name: &str) -> Option<&GroupConfig> {
        self.groups.iter().find(|group| group.name == name)
    }

    /// The word in the config for what the relay sends.
    pub const fn message_word(&self) -> &'static str {
        match self.message_type {
            MessageType::Normal => "normal",
            MessageType::Fifo => "fifo",
            MessageType::Delay(_) => "delay",
        }
    }

    /// Whether a topic takes what the relay sends.
    pub const fn may_send_to(&self, topic: &Topic) -> bool {
        matches!(
            (&topic.kind, self.message_type),
            (TopicKind::Mixed, _)
                | (TopicKind::Normal, MessageType::Normal)
                | (TopicKind::Fifo, MessageType::Fifo)
                | (TopicKind::Delay, MessageType::Delay(_))
        )
    }

    /// True when both name a proxy of the same cluster.
    fn is_same_cluster(&self, other: &Self) -> bool {
        self.proxies.iter().any(|proxy| other.proxies.contains(proxy))
    }
}

/// Checks a destination of type rocketmq.
pub fn rocketmq(checker: &mut Checker<'_>, key: &str, raw: RawRocketMq) -> Option<DestinationConfig> {
    let message_type = message_type(checker, key, raw.message_type.as_deref(), raw.delay_seconds);
    let statuses_key = format!("{key}.accept_statuses");
    let statuses = StoredStatus::ALL.map(|status| (status.name(), status));
    let mut accepted = Vec::new();
    for (index, word) in raw.accept_statuses.iter().enumerate() {
        accepted.extend(checker.choice(&format!("{statuses_key}[{index}]"), word, &statuses));
    }
    let topics: Vec<_> = raw
        .topic
        .into_iter()
        .enumerate()
        .filter_map(|(index, raw)| topic(checker, &format!("{key}.topic[{index}]"), raw))
        .collect();
    let names: Vec<&str> = topics.iter().map(|topic| topic.name.as_str()).collect();
    checker.unique(&names, |index| format!("{key}.topic[{index}].name"));
    let groups: Vec<_> = raw
        .group
        .into_iter()
        .enumerate()
        .filter_map(|(index, raw)| group(checker, &format!("{key}.group[{index}]"), raw, &topics))
        .collect();
    for (index, group) in groups.iter().enumerate() {
        if groups[..index].iter().any(|earlier| earlier.name == group.name) {
            let text = format!("{:?} is used twice: {}", group.name, ONE_SUBSCRIPTION);
            checker.refuse(&format!("{key}.group[{index}].name"), text);
        }
    }
    let bodies = [("reject", EmptyBody::Reject), ("placeholder", EmptyBody::Placeholder)];
    let empty_body = raw.empty_body.as_deref().unwrap_or("reject");
    let empty_body = checker.choice(&format!("{key}.empty_body"), empty_body, &bodies);
    super::check_content_type(checker, key, raw.content_type.as_deref());
    let bytes_key = format!("{key}.message_bytes_max");
    let message_bytes_max = raw.message_bytes_max.map(|bytes| checker.within(&bytes_key, bytes, 1..=1 << 30));
    let tls = tls_files(checker, key, raw.tls_ca_file, raw.tls_client_cert_file, raw.tls_client_key_file);
    let mut proxies = addresses(checker, &format!("{key}.endpoints"), &raw.endpoints, PROXY_PORT);
    let remoting_proxies =
        addresses(checker, &format!("{key}.remoting_endpoints"), &raw.remoting_endpoints, REMOTING_PORT);
    let name_servers =
        addresses(checker, &format!("{key}.name_servers"), &raw.name_servers, NAME_SERVER_PORT);
    let url = url(checker, key, raw.url, raw.password_file)?;
    check_tls(checker, key, &url, "rocketmqs", &tls);
    if name_servers.is_empty() {
        check_unadministrated(checker, key);
    }
    let administrated = !name_servers.is_empty();
    let secure_administration =
        secure_administration(checker, key, raw.remoting_tls.as_deref(), &url, administrated);
    proxies.insert(0, Address { host: url.host.clone(), port: url.port.unwrap_or(PROXY_PORT) });
    Some(DestinationConfig::RocketMq(Box::new(RocketMqConfig {
        url,
        proxies,
        remoting_proxies,
        name_servers,
        tls,
        secure_administration,
        message_type: message_type?,
        accepted,
        empty_body: empty_body?,
        message_bytes_max,
        topics,
        groups,
    })))
}

/// What is only done with a name server at hand.
fn check_unadministrated(checker: &mut Checker<'_>, key: &str) {
    for key in ["remoting_endpoints", "remoting_tls"].map(|name| format!("{key}.{name}")) {
        if checker.has(&key) {
            checker.refuse(&key, "does nothing without name_servers: add them, or remove it");
        }
    }
}

/// Whether the remoting protocol is spoken over TLS. Without a word it is not, as ever; behind `rocketmqs://` that is a surprise.
fn secure_administration(
    checker: &mut Checker<'_>,
    key: &str,
    word: Option<&str>,
    url: &ConnectionUrl,
    administrated: bool,
) -> bool {
    let (url_key, tls_key) = (format!("{key}.url"), format!("{key}.remoting_tls"));
    let behind_tls = url.scheme == "rocketmqs";
    let Some(word) = word else {
        if behind_tls && administrated {
            checker.tolerate(Finding::error(
                "administration-in-plain-text",
                url_key,
                "rocketmqs:// keeps connections to proxies secret, and those to name servers, brokers and remoting_endpoints are \
                 in plain text: they show the access key, every command, and messages that are looked for",
                "write remoting_tls = \"verified\" where those servers have certificates, or remoting_tls = \"off\" where \
                 nobody else can listen",
            ));
        }
        return false;
    };
    let secure = checker.choice(&tls_key, word, &[("verified", true), ("off", false)]).unwrap_or_default();
    if secure && !behind_tls {
        checker.refuse(&tls_key, "\"verified\" goes with proxies over TLS: write rocketmqs:// in url");
    }
    secure
}

const ONE_SUBSCRIPTION: &str = "members of a group need one and the same subscription, because the proxy acknowledges \
                                what a member did not ask for; give every subscription a group of its own";

fn url(
    checker: &mut Checker<'_>,
    key: &str,
    url: Option<String>,
    password_file: Option<String>,
) -> Option<ConnectionUrl> {
    let url_key = format!("{key}.url");
    let url = checker.required(&url_key, url, "url = \"rocketmq://access-key@host:8081\"")?;
    let password_key = format!("{key}.password_file");
    let url = checker.url(&url_key, &url, &["rocketmq", "rocketmqs"], (&password_key, password_file))?;
    if url.host.contains(',') {
        checker.refuse(&url_key, "names several proxies: keep the first and move the others to endpoints");
    }
    if url.path.is_some() {
        checker.refuse(&url_key, "has a path, and RocketMQ has none: remove it");
    }
    if url.user.is_some() != url.password.is_some() {
        let text = "has an access key or a secret key alone: write both, or neither, or add password_file";
        checker.refuse(&url_key, text);
    }
    // Neither keys nor values are shown: they may be the rest of a password that has a raw question mark.
    let known = |name: &str| matches!(name, "connection_timeout" | "request_timeout" | "access_points_only");
    let fits = |(name, value): &(String, String)| match name.as_str() {
        "connection_timeout" | "request_timeout" => value.parse::<u16>().is_ok_and(|seconds| seconds > 0),
        "access_points_only" => value.parse::<bool>().is_ok(),
        _ => true,
    };
    if url.query.iter().any(|(name, _)| name == "namespace") {
        let text = "has a namespace, which the proxies of RocketMQ 5 ignore: two environments would share their topics; \
                    remove it, and give the topics and groups of each environment names of their own";
        checker.refuse(&url_key, text);
    } else if !url.query.iter().all(|(name, _)| known(name)) {
        let text = "has an unknown key after its question mark: use connection_timeout, request_timeout or \
                    access_points_only";
        checker.refuse(&url_key, text);
    } else if !url.query.iter().all(fits) {
        let text = "has a value after its question mark that does not fit: timeouts are whole seconds from 1 to 65535, \
                    access_points_only is true or false";
        checker.refuse(&url_key, text);
    } else {
        check_timeouts(checker, &url_key, &url);
    }
    Some(url)
}

fn check_timeouts(checker: &mut Checker<'_>, key: &str, url: &ConnectionUrl) {
    for (name, value) in url.query.iter().filter(|(name, _)| name != "access_points_only") {
        let Some(seconds) = value.parse().ok().filter(|seconds: &u16| *seconds > TIMEOUT_MAX) else {
            continue;
        };
        checker.tolerate(Finding::error(
            "timeout-in-milliseconds",
            key,
            format!(
                "{name}={seconds} is a number of seconds, and more than {TIMEOUT_MAX}, which count instead"
            ),
            format!("write {name}={} if milliseconds were meant, or {TIMEOUT_MAX}", (seconds / 1000).max(1)),
        ));
    }
}

fn addresses(checker: &mut Checker<'_>, key: &str, written: &[String], port: u16) -> Vec<Address> {
    let mut addresses = Vec::new();
    for (index, text) in written.iter().enumerate() {
        let key = format!("{key}[{index}]");
        let example = format!("write host:{port}");
        if text.contains("://") {
            checker.refuse(&key, format!("is a url where an address is wanted: {example}"));
            continue;
        }
        let Some(url) = checker.url(&key, &format!("rocketmq://{text}"), &["rocketmq"], ("", None)) else {
            continue;
        };
        if url.user.is_some() || url.path.is_some() || !url.query.is_empty() || url.host.contains(',') {
            checker.refuse(&key, format!("has more than a host and a port: {example}"));
        }
        addresses.push(Address { host: url.host, port: url.port.unwrap_or(port) });
    }
    addresses
}

fn message_type(
    checker: &mut Checker<'_>,
    key: &str,
    word: Option<&str>,
    delay: Option<u64>,
) -> Option<MessageType> {
    let words = [
        ("normal", Some(MessageType::Normal)),
        ("fifo", Some(MessageType::Fifo)),
        ("delay", Some(MessageType::Delay(Duration::ZERO))),
        ("transaction", None),
    ];
    let (type_key, delay_key) = (format!("{key}.message_type"), format!("{key}.delay_seconds"));
    let word = word.unwrap_or("normal");
    let chosen = checker.choice(&type_key, word, &words)?;
    if chosen.is_none() {
        checker.refuse(
            &type_key,
            "\"transaction\" is not what a relay sends: transaction messages are sent by a TransactionProducer in the \
             service, see [transaction]; use normal, fifo or delay",
        );
    }
    match (chosen, delay) {
        (Some(MessageType::Delay(_)), Some(seconds)) => {
            Some(MessageType::Delay(checker.seconds(&delay_key, seconds, 1..=DELAY_MAX)))
        }
        (Some(MessageType::Delay(_)), None) => {
            checker.refuse(&delay_key, "is missing: write delay_seconds = 60, or use another message_type");
            None
        }
        (_, Some(seconds)) => {
            checker.refuse(
                &delay_key,
                format!(
                    "{seconds} does not go with message_type = {word:?}: RocketMQ's types exclude each other; remove \
                     it and let rows wait by available_at, or write message_type = \"delay\""
                ),
            );
            None
        }
        (chosen, None) => chosen,
    }
}

fn topic(checker: &mut Checker<'_>, key: &str, raw: RawTopic) -> Option<Topic> {
    let name_key = format!("{key}.name");
    let name = checker.required(&name_key, raw.name, "name = \"orders\"");
    if let Some(name) = &name {
        names::check_topic(checker, &name_key, name);
    }
    let kinds = [
        ("normal", TopicKind::Normal),
        ("fifo", TopicKind::Fifo),
        ("delay", TopicKind::Delay),
        ("transaction", TopicKind::Transaction),
        ("mixed", TopicKind::Mixed),
    ];
    let kind = checker.choice(&format!("{key}.type"), &raw.kind, &kinds);
    let queues = checker.within(&format!("{key}.queues"), raw.queues, 1..=1024);
    Some(Topic { name: name?, kind: kind?, queues })
}

fn group(checker: &mut Checker<'_>, key: &str, raw: RawGroup, topics: &[Topic]) -> Option<GroupConfig> {
    let (name_key, topic_key) = (format!("{key}.name"), format!("{key}.topic"));
    let name = checker.required(&name_key, raw.name, "name = \"points-award\"");
    if let Some(name) = &name {
        names::check_group(checker, &name_key, name);
    }
    let topic = checker.required(&topic_key, raw.topic, "topic = \"orders\"");
    let mut kind = None;
    if let Some(topic) = &topic {
        let names: Vec<&str> = topics.iter().map(|topic| topic.name.as_str()).collect();
        checker.known(&topic_key, topic, &names, "add it to the topics of the destination");
        kind = topics.iter().find(|known| known.name == *topic).map(|known| &known.kind);
    }
    for (index, tag) in raw.tags.iter().enumerate() {
        if tag.trim().is_empty() || tag.contains(['|', ' ', '*']) || tag.chars().any(char::is_control) {
            let text = format!("{tag:?} is not a tag: write one event type, or tags = [] for all of them");
            checker.refuse(&format!("{key}.tags[{index}]"), text);
        }
    }
    if let (Some(true), Some(kind)) = (raw.ordered, kind)
        && !matches!(kind, TopicKind::Fifo | TopicKind::Mixed)
    {
        let text = format!(
            "true has no effect on a topic of type {}: make the topic fifo, or remove it",
            kind_word(kind)
        );
        checker.refuse(&format!("{key}.ordered"), text);
    }
    let retries_key = format!("{key}.retries");
    if raw.retries == 0 {
        let text = "0 leaves a message one delivery: what a consumer held when it was killed goes to the dead-letter topic \
                    untried; write 16, or 1 at least";
        checker.refuse(&retries_key, text);
    }
    let retries = checker.within(&retries_key, raw.retries, 0..=1000);
    let invisible = checker.seconds(&format!("{key}.invisible_seconds"), raw.invisible_seconds, INVISIBLE);
    let ordered = raw.ordered.unwrap_or(kind == Some(&TopicKind::Fifo));
    let filter = if raw.tags.is_empty() { Filter::All } else { Filter::Tag(raw.tags.join(" || ")) };
    Some(GroupConfig {
        name: name?,
        subscription: Subscription { topic: topic?, filter },
        ordered,
        retries,
        broker_retries: raw.broker_retries,
        dead_letter_topic: raw.dead_letter_topic,
        invisible,
    })
}

/// The word in the config for what a topic takes.
pub fn kind_word(kind: &TopicKind) -> String {
    kind.as_str().to_lowercase()
}
