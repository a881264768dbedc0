//! Describes and deletes the temporary topic and consumer group that `consign bench` and `consign lab` use on a
//! configured cluster. The description is config text, which [`crate::scratch`] validates and opens.

use std::time::Duration;

use consign_broker::kafka::{Administration, Topology};
use consign_socket::url::encode;

use super::KafkaConfig;
use crate::TlsFiles;
use crate::scratch::description::Scratch;

/// The group's session timeout. It is short, because the lab waits this long after each crash, but long enough for
/// a stall on a busy machine.
const SESSION_SECONDS: u64 = 15;
const DEFAULT_PARTITIONS: u32 = 6;

/// The topic has the partitions and replicas of the first configured topic, unless `partitions` is set.
pub fn describe(
    KafkaConfig { options, topics, .. }: &KafkaConfig,
    name: &str,
    partitions: Option<u32>,
) -> Scratch {
    let connect = &options.connect;
    let first = topics.first();
    let partitions = partitions.or(first.map(|topic| topic.partitions)).unwrap_or(DEFAULT_PARTITIONS);
    let (login, mechanism) = connect.sasl.as_ref().map_or_else(Default::default, |sasl| {
        let login = format!("{}:{}@", encode(&sasl.user), encode(&sasl.password.current()));
        (login, format!("\nsasl_mechanism = {:?}", sasl.mechanism.name()))
    });
    let keys = format!(
        "type = \"kafka\"\ncompression = {:?}\nlinger_milliseconds = {}\nidempotence = {}\nmessage_bytes_max = {}\n\
         topic = [{{ name = {name:?}, partitions = {partitions}, replicas = {} }}]\n\
         group = [{{ name = {name:?}, topic = {name:?}, session_timeout_seconds = {SESSION_SECONDS} }}]{mechanism}",
        options.compression.name(),
        options.linger.as_millis(),
        options.idempotence,
        options.message_bytes_max,
        first.map_or(1, |topic| topic.replicas),
    );
    let scheme = if connect.tls.is_some() { "kafkas" } else { "kafka" };
    let tls = connect.tls.clone().unwrap_or_default();
    let files = TlsFiles { ca: tls.ca_file, client_cert: tls.client_cert, client_key: tls.client_key };
    Scratch::new(name, format!("{scheme}://{login}{}", connect.servers.join(",")), &files, keys)
}

pub async fn delete(cluster: &KafkaConfig, name: &str) -> anyhow::Result<()> {
    let administration = Administration::new(cluster.admin()?, Topology::default());
    Ok(administration.delete_topic_and_group(name, Duration::from_secs(3 * SESSION_SECONDS)).await?)
}
