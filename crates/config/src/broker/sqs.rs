//! `type = "sqs"`: the account and its queues. `type = "sns"` adds topics to the same config.

use consign_broker::aws::{AwsBroker, ConnectOptions, Queue, Service, check_name, is_fifo};
use consign_core::finding::Finding;
use consign_core::relay::RelaySettings;

use self::keys::{Keys, RawQueue};
use crate::checker::Checker;
use crate::section::envelope::read_content_type;

pub mod keys;
mod open;

/// The queues and topics of an AWS account.
#[derive(Clone, Debug)]
pub struct AwsConfig {
    pub broker: AwsBroker,
}

pub fn read(checker: &mut Checker<'_>, key: &str, raw: Keys, _: &RelaySettings) -> Option<AwsConfig> {
    read_for(checker, key, Service::Sqs, raw, Vec::new())
}

/// Validates the keys that SQS and SNS share. `topics` are the validated topics of an SNS destination.
pub(super) fn read_for(
    checker: &mut Checker<'_>,
    key: &str,
    service: Service,
    raw: Keys,
    topics: Vec<String>,
) -> Option<AwsConfig> {
    let example = format!("{}://eu-west-1/123456789012", service.scheme());
    // After an invalid URL, a stand-in lets the queues, routes and consumers be validated too.
    let connect = read_url(checker, &format!("{key}.url"), service, raw.url, &example);
    let mut broker = AwsBroker::new(connect.or_else(|| ConnectOptions::parse(&example).ok())?);
    if broker.connect.is_exposed() {
        let text = "the endpoint is on another machine and uses http://, so messages and session tokens are not \
                    encrypted";
        let fix = "write https:// in the endpoint, unless it is an emulator";
        checker.add_finding(Finding::warning("endpoint-unencrypted", format!("{key}.url"), text, fix));
    }

    broker.linger =
        checker.milliseconds(&format!("{key}.linger_milliseconds"), raw.linger_milliseconds, 0..=100);
    broker.message_bytes_max =
        checker.within(&format!("{key}.message_bytes_max"), raw.message_bytes_max, 1024..=1 << 20);
    broker.content_type = read_content_type(checker, key, raw.content_type);

    broker.topics = topics;
    for (index, raw) in raw.queue.into_iter().enumerate() {
        broker.queues.extend(read_queue(checker, &format!("{key}.queue[{index}]"), raw, &broker));
    }
    Some(AwsConfig { broker })
}

fn read_url(
    checker: &mut Checker<'_>,
    key: &str,
    service: Service,
    url: Option<String>,
    example: &str,
) -> Option<ConnectOptions> {
    let url = checker.required(key, url, &format!("url = {example:?}"))?;
    let url = checker.url(key, &url, &[service.scheme()], (key, None))?;
    // `Checker::url` has reported any other scheme.
    let parsed = ConnectOptions::parse(&(url.scheme == service.scheme()).then(|| url.expose())?);
    // The variables of another service may be unset here.
    if checker.is_own() { checker.valid(key, parsed) } else { parsed.ok() }
}

/// Validates the name of an SQS queue or an SNS topic, which must differ from the `earlier` ones.
pub(super) fn read_name<'a>(
    checker: &mut Checker<'_>,
    key: &str,
    service: Service,
    name: Option<String>,
    mut earlier: impl Iterator<Item = &'a String>,
) -> Option<String> {
    let name = checker.required(key, name, "name = \"orders\"")?;
    checker.valid(key, check_name(service, &name));
    if earlier.any(|other| *other == name) {
        checker.reject(key, format!("{name:?} is used twice: remove one entry"));
    }
    Some(name)
}

fn read_queue(checker: &mut Checker<'_>, key: &str, raw: RawQueue, broker: &AwsBroker) -> Option<Queue> {
    let visibility = checker.seconds(&format!("{key}.visibility_seconds"), raw.visibility_seconds, 1..=3600);
    let earlier = broker.queues.iter().map(|queue| &queue.name);
    let mut queue = Queue::new(read_name(checker, &format!("{key}.name"), Service::Sqs, raw.name, earlier)?);
    queue.visibility = visibility;
    if broker.connect.service == Service::Sqs {
        checker.forbid(key, &["topics"], "applies only to a destination with type = \"sns\": remove it");
        return Some(queue);
    }
    let key = format!("{key}.topics");
    for topic in &raw.topics {
        checker.known(&key, topic, &broker.route_keys(), "add it to the topics of the destination");
        if is_fifo(&queue.name) && !is_fifo(topic) {
            let text =
                format!("a FIFO queue cannot subscribe to the standard topic {topic:?}: use a FIFO topic");
            checker.reject(&key, text);
        }
    }
    queue.topics = raw.topics;
    Some(queue)
}
