//! Validates a destination with `type = "kafka"`: the cluster's URL and login, its topics and its consumer groups.
//!
//! A parameter `key` is the config path at which the [`Checker`] reports errors, and never a record's key.

use consign_broker::kafka::{
    ConnectOptions, DestinationOptions, OnLostRecords, Sasl, SaslMechanism, SourceOptions, Topic,
    check_topic_name,
};
use consign_core::relay::RelaySettings;

use self::keys::{Keys, RawGroup, RawTopic};
use crate::checker::Checker;
use crate::connection::tls::{TlsFiles, check_tls, tls_files};
use crate::section::envelope::read_content_type;
use crate::url::is_kafka;

mod debezium;
pub mod keys;
mod open;
mod routes;
mod scratch;

const GROUP_BYTES_MAX: usize = 255;
const SYSTEM_TOPICS: [&str; 4] =
    ["__cluster_metadata", "__consumer_offsets", "__share_group_state", "__transaction_state"];

/// A Kafka cluster, and the topics and groups that it must have.
#[derive(Clone, Debug)]
pub struct KafkaConfig {
    /// The producer's options, which include those for connecting.
    pub options: DestinationOptions,
    pub topics: Vec<Topic>,
    /// The options of each consumer group, without the limits of the consumer that reads it.
    pub groups: Vec<SourceOptions>,
}

impl KafkaConfig {
    /// Returns the configured topic with this name.
    pub fn topic(&self, name: &str) -> Option<&Topic> {
        self.topics.iter().find(|topic| topic.name == name)
    }

    /// Returns the configured group with this name.
    pub fn group(&self, name: &str) -> Option<&SourceOptions> {
        self.groups.iter().find(|group| group.group == name)
    }
}

pub fn read(checker: &mut Checker<'_>, key: &str, raw: Keys, relay: &RelaySettings) -> Option<KafkaConfig> {
    let tls = tls_files(checker, key, raw.tls_ca_file, raw.tls_client_cert_file, raw.tls_client_key_file);
    // After an invalid URL, a stand-in lets the groups, routes and consumers be validated too.
    let login = SaslKeys {
        password_file: raw.password_file,
        token_file: raw.token_file,
        mechanism: raw.sasl_mechanism,
    };
    let mut connect = read_connection(checker, key, raw.url, login, tls)
        .or_else(|| ConnectOptions::parse(&format!("kafka://{key}")).ok())?;
    if let Some(region) = raw.aws_iam_region {
        crate::connection::iam::log_in_to_msk(checker, key, &mut connect, &region);
    }

    let mut options = DestinationOptions::new(connect);
    options.compression =
        checker.valid(&format!("{key}.compression"), raw.compression.parse()).unwrap_or_default();
    options.linger =
        checker.milliseconds(&format!("{key}.linger_milliseconds"), raw.linger_milliseconds, 0..=100);
    options.idempotence = raw.idempotence;
    options.fit_deadline(relay.publish.deadline);
    if let Some(bytes) = raw.message_bytes_max {
        options.message_bytes_max =
            checker.within(&format!("{key}.message_bytes_max"), bytes, 1000..=1_000_000_000);
    }

    options.content_type = read_content_type(checker, key, raw.content_type);
    if let Some(raw) = raw.debezium {
        checker.forbid(key, &["content_type"], "has no effect in Debezium's format: remove it");
        options.debezium = Some(debezium::read(checker, &format!("{key}.debezium"), raw));
    }

    let mut config = KafkaConfig { options, topics: Vec::new(), groups: Vec::new() };
    for (index, raw) in raw.topic.into_iter().enumerate() {
        config.options.tombstone_topics.extend(raw.name.clone().filter(|_| raw.tombstones));
        config.topics.extend(read_topic(checker, &format!("{key}.topic[{index}]"), raw, &config.topics));
    }
    for (index, raw) in raw.group.into_iter().enumerate() {
        config.groups.extend(read_group(checker, &format!("{key}.group[{index}]"), raw, &config));
    }
    Some(config)
}

/// The unvalidated keys of a SASL login.
struct SaslKeys {
    password_file: Option<String>,
    token_file: Option<String>,
    mechanism: String,
}

/// Validates the URL, the TLS files and the SASL login, and returns the client's connection options.
fn read_connection(
    checker: &mut Checker<'_>,
    key: &str,
    url: Option<String>,
    SaslKeys { password_file, token_file, mechanism }: SaslKeys,
    files: TlsFiles,
) -> Option<ConnectOptions> {
    let [url_key, password_key, mechanism_key] =
        ["url", "password_file", "sasl_mechanism"].map(|name| format!("{key}.{name}"));
    let mechanism = checker.valid(&mechanism_key, mechanism.parse()).unwrap_or_default();
    let url = checker.required(&url_key, url, "url = \"kafka://host:9092\"")?;
    let url = checker.url(&url_key, &url, &["kafka", "kafkas"], (&password_key, password_file))?;
    check_tls(checker, key, &url, "kafkas", &files);

    let has_password = url.password.as_ref().is_some_and(|password| !password.expose().is_empty());
    // If `password_file` is set but could not be read, that error is already reported.
    if url.user.is_some() != has_password && (has_password || !checker.has(&password_key)) {
        let text = "SASL needs both a user and a password: write user:password@ before the hosts, or user@ and \
                    password_file";
        checker.reject(&url_key, text);
        return None;
    }

    // `Checker::url` has reported any other scheme.
    let mut connect =
        checker.valid(&url_key, ConnectOptions::parse(&is_kafka(&url.scheme).then(|| url.expose())?))?;
    if let Some(tls) = &mut connect.tls {
        tls.ca_file = files.ca;
        tls.client_cert = files.client_cert;
        tls.client_key = files.client_key;
    }

    if mechanism == SaslMechanism::OAuthBearer {
        connect.sasl = Some(token_login(checker, key, token_file, &connect)?);
        return Some(connect);
    }

    checker.forbid(
        key,
        &["token_file"],
        "needs sasl_mechanism = \"oauthbearer\": add that, or remove this key",
    );
    match &mut connect.sasl {
        Some(_) if mechanism == SaslMechanism::Plain && connect.tls.is_none() => checker.reject(
            &mechanism_key,
            "\"plain\" would send the password unencrypted: write kafkas:// in url, or use SCRAM",
        ),
        Some(sasl) => {
            sasl.mechanism = mechanism;
            sasl.password = url.client_password().unwrap_or_else(|| "".into());
        }
        None => checker.forbid(key, &["sasl_mechanism"], "has no effect without a login: add a user to url"),
    }
    Some(connect)
}

/// Validates an OAUTHBEARER login, which needs TLS and a token file, and no user in the URL.
fn token_login(
    checker: &mut Checker<'_>,
    key: &str,
    token_file: Option<String>,
    connect: &ConnectOptions,
) -> Option<Sasl> {
    if connect.sasl.is_some() {
        checker.reject(
            &format!("{key}.url"),
            "OAUTHBEARER takes the user from the token: remove the user and its password",
        );
    }
    if connect.tls.is_none() {
        let text = "\"oauthbearer\" would send the token unencrypted: write kafkas:// in url";
        checker.reject(&format!("{key}.sasl_mechanism"), text);
    }
    let key = format!("{key}.token_file");
    let file = checker.required(&key, token_file, "token_file = \"kafka.token\"")?;
    checker.secret(&key, &file)?;
    Some(Sasl::with_token_file(checker.path(&file)))
}

fn read_topic(checker: &mut Checker<'_>, key: &str, raw: RawTopic, earlier: &[Topic]) -> Option<Topic> {
    let partitions = checker.within(&format!("{key}.partitions"), raw.partitions, 1..=10_000);
    let replicas = checker.within(&format!("{key}.replicas"), raw.replicas, 1..=100);
    let key = format!("{key}.name");
    let name = checker.required(&key, raw.name, "name = \"orders\"")?;
    checker.valid(&key, check_topic_name(&name));
    if SYSTEM_TOPICS.contains(&name.as_str()) {
        checker.reject(&key, format!("{name:?} is an internal topic of Kafka: choose another name"));
    }
    // Kafka refuses the second of two such topics, because their metrics would have the same name.
    match earlier.iter().find(|other| other.name.replace('.', "_") == name.replace('.', "_")) {
        Some(other) if other.name == name => {
            checker.reject(&key, format!("{name:?} is used twice: remove one entry"));
        }
        Some(other) => checker.reject(
            &key,
            format!(
                "{name:?} collides with {:?}, because Kafka treats . and _ alike: rename one topic",
                other.name
            ),
        ),
        None => {}
    }
    let mut topic = Topic::new(name, partitions, replicas);
    topic.compacted = raw.compacted;
    Some(topic)
}

fn read_group(
    checker: &mut Checker<'_>,
    key: &str,
    raw: RawGroup,
    config: &KafkaConfig,
) -> Option<SourceOptions> {
    let choices = [("stop", OnLostRecords::Stop), ("continue", OnLostRecords::Continue)];
    let on_lost_records = checker.choice(&format!("{key}.on_lost_records"), &raw.on_lost_records, &choices);
    let session_timeout =
        checker.seconds(&format!("{key}.session_timeout_seconds"), raw.session_timeout_seconds, 1..=1800);
    let fetch_bytes =
        raw.fetch_bytes.map(|bytes| checker.within(&format!("{key}.fetch_bytes"), bytes, 4 << 10..=64 << 20));

    let name_key = format!("{key}.name");
    let topic_key = format!("{key}.topic");
    let topic = checker.required(&topic_key, raw.topic, "topic = \"orders\"");
    let topic = topic.inspect(|topic| routes::require_topic(checker, &topic_key, topic, config));
    let name = checker.required(&name_key, raw.name, "name = \"points-award\"")?;
    if name.len() > GROUP_BYTES_MAX || name.trim() != name || name.contains(char::is_control) {
        let text = format!(
            "{name:?} is not a valid group name: use at most {GROUP_BYTES_MAX} bytes, without control characters \
             or surrounding spaces"
        );
        checker.reject(&name_key, text);
    }
    if config.group(&name).is_some() {
        checker.reject(&name_key, format!("{name:?} is used twice: give each topic a group of its own"));
    }

    let mut group = SourceOptions::new(config.options.connect.clone(), topic.unwrap_or_default(), name);
    group.on_lost_records = on_lost_records.unwrap_or_default();
    group.session_timeout = session_timeout;
    group.fetch_bytes = fetch_bytes.unwrap_or(group.fetch_bytes);
    group.adapts_fetch_bytes = fetch_bytes.is_none();
    Some(group)
}
