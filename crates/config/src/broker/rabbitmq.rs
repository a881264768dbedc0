//! Validates a destination with `type = "rabbitmq"`: the broker's URL, and the exchanges and queues that it must
//! have.
//!
//! A parameter `key` is the config path at which the [`Checker`] reports errors, and never a routing key. An
//! `external` queue or exchange has `declared_elsewhere = true`: consign checks that it exists, but does not create
//! it.

use std::collections::BTreeMap;

use consign_broker::rabbitmq::{
    CHANNELS_MAX, DeadLetterStrategy, Exchange, ExchangeKind, FieldTable, FieldValue, Overflow, Queue,
    QueueKind, Topology, queue_key,
};
use consign_core::relay::RelaySettings;
use toml::Value;

use crate::checker::Checker;
use crate::connection::tls::{TlsFiles, check_tls, tls_files};
use crate::section::envelope::{check_short_string, read_content_type};
use crate::url::ConnectionUrl;

mod binding;
mod connect;
mod dead_letters;
pub mod keys;
mod open;
mod order;
mod reach;
mod topology;

pub use connect::{connect_options, errors, timeout_in_milliseconds};
use keys::{Keys, RawExchange, RawQueue};

/// A RabbitMQ broker and the topology it must have.
#[derive(Clone, Debug)]
pub struct RabbitMqConfig {
    /// The broker URL. Its path is the virtual host, or `None` for `/`.
    pub url: ConnectionUrl,
    /// TLS files, all unset if TLS is not used.
    pub tls: TlsFiles,
    /// Number of channels that publish concurrently.
    pub channels: u8,
    /// Larger payloads are rejected before publishing. `None` leaves the limit to the broker.
    pub message_bytes_max: Option<usize>,
    /// The content type of messages whose event names none.
    pub content_type: String,
    /// The queues and exchanges to declare.
    pub topology: Topology,
    /// Whether the relay publishes to the first exchange in `topology`.
    publishes_to_exchange: bool,
    /// Whether messages omit the properties and headers that describe their event, which makes RabbitMQ faster.
    lean_properties: bool,
    /// The queues with `single_active_consumer = false`.
    competing_queues: Vec<String>,
}

impl RabbitMqConfig {
    /// Returns the exchange to publish to. `None` means the default exchange, which routes by queue name.
    pub fn exchange(&self) -> Option<&Exchange> {
        self.topology.exchanges.first().filter(|_| self.publishes_to_exchange)
    }
}

pub fn read(checker: &mut Checker<'_>, key: &str, raw: Keys, _: &RelaySettings) -> Option<RabbitMqConfig> {
    let exchange =
        raw.exchange.and_then(|exchange| read_exchange(checker, &format!("{key}.exchange"), exchange));
    let publishes_to_exchange = exchange.is_some();
    let mut exchanges: Vec<Exchange> = exchange.into_iter().collect();
    for (index, other) in raw.other_exchange.into_iter().enumerate() {
        exchanges.extend(read_exchange(checker, &format!("{key}.other_exchange[{index}]"), other));
    }
    let names: Vec<&str> = exchanges.iter().map(|exchange| exchange.name.as_str()).collect();
    // `exchanges` starts with `exchange`, if there is one, so its indexes differ from those of `other_exchange`.
    let first_other = usize::from(publishes_to_exchange);
    checker.unique(&names, |index| format!("{key}.other_exchange[{}].name", index - first_other));

    let context = binding::Exchanges {
        published: exchanges.first().filter(|_| publishes_to_exchange),
        is_written: checker.has(&format!("{key}.exchange")),
        all: &exchanges,
    };
    let mut queues = Vec::new();
    let mut dead_queues = Vec::new();
    let competing = raw.queue.iter().filter(|queue| queue.single_active_consumer == Some(false));
    let competing_queues = competing.filter_map(|queue| queue.name.clone()).collect();
    for (index, mut queue) in raw.queue.into_iter().enumerate() {
        let key = format!("{key}.queue[{index}]");
        dead_queues.extend(dead_letters::expand(checker, &key, &mut queue));
        queues.extend(read_queue(checker, &key, queue, &context));
    }

    // Declare each `dead_letter_queue`, unless the config already lists it.
    for dead in dead_queues {
        if queues.iter().all(|queue: &Queue| queue.name != dead.name) {
            queues.push(dead);
        }
    }
    let names: Vec<&str> = queues.iter().map(|queue| queue.name.as_str()).collect();
    checker.unique(&names, |index| format!("{key}.queue[{index}].name"));

    let tls = tls_files(checker, key, raw.tls_ca_file, raw.tls_client_cert_file, raw.tls_client_key_file);
    let channels = checker.within(&format!("{key}.channels"), raw.channels, 1..=CHANNELS_MAX);
    let content_type = read_content_type(checker, key, raw.content_type);
    let bytes_key = format!("{key}.message_bytes_max");
    let message_bytes_max = raw.message_bytes_max.map(|bytes| checker.within(&bytes_key, bytes, 1..=1 << 30));

    let url_key = format!("{key}.url");
    let url = checker.required(&url_key, raw.url, "url = \"amqp://user@host:5672/%2f\"")?;
    let password_key = format!("{key}.password_file");
    let url = checker.url(&url_key, &url, &["amqp", "amqps"], (&password_key, raw.password_file))?;
    check_tls(checker, key, &url, "amqps", &tls);
    if let Err(problem) = connect_options(&url, &tls) {
        checker.reject(&url_key, problem);
    }

    Some(RabbitMqConfig {
        url,
        tls,
        channels,
        message_bytes_max,
        content_type,
        topology: Topology { exchanges, queues }.with_default_dead_queues(),
        publishes_to_exchange,
        lean_properties: raw.lean_properties,
        competing_queues,
    })
}

fn read_exchange(checker: &mut Checker<'_>, key: &str, raw: RawExchange) -> Option<Exchange> {
    let kinds = [
        ("direct", ExchangeKind::Direct),
        ("topic", ExchangeKind::Topic),
        ("fanout", ExchangeKind::Fanout),
        ("headers", ExchangeKind::Headers),
        ("x-consistent-hash", ExchangeKind::ConsistentHash),
    ];
    let kind = match raw.kind.as_str() {
        // Plugins add exchange types, and only the broker knows which are installed.
        plugin if plugin.starts_with("x-") && plugin != "x-consistent-hash" => {
            Some(ExchangeKind::Other(raw.kind))
        }
        word => checker.choice(&format!("{key}.type"), word, &kinds),
    };

    let name_key = format!("{key}.name");
    let name = checker.required(
        &name_key,
        raw.name,
        "name = \"orders\", or remove exchange to use the default exchange",
    )?;
    check_short_string(checker, &name_key, &name);
    let arguments = read_arguments(checker, &format!("{key}.arguments"), raw.arguments);

    Some(Exchange {
        durable: raw.durable,
        arguments: arguments.into_iter().collect(),
        external: raw.declared_elsewhere,
        ..Exchange::durable(name, kind?)
    })
}

fn read_queue(
    checker: &mut Checker<'_>,
    key: &str,
    raw: RawQueue,
    exchanges: &binding::Exchanges<'_>,
) -> Option<Queue> {
    let kinds =
        [("classic", QueueKind::Classic), ("quorum", QueueKind::Quorum), ("stream", QueueKind::Stream)];
    let name_key = format!("{key}.name");
    let name = checker.required(&name_key, raw.name, "name = \"orders\"");
    if let Some(name) = &name {
        check_short_string(checker, &name_key, name);
    }
    let kind = checker.choice(&format!("{key}.type"), &raw.kind, &kinds);

    let leaves_single_active_open = raw.single_active_consumer.is_none()
        && !raw.arguments.contains_key("x-single-active-consumer")
        && !raw.declared_elsewhere
        && kind != Some(QueueKind::Stream);
    let mut queue = Queue {
        durable: raw.durable,
        single_active_consumer: raw.single_active_consumer.unwrap_or_default(),
        default_single_active: leaves_single_active_open.then_some(false),
        external: raw.declared_elsewhere,
        dead_letter_exchange: raw.dead_letter_exchange,
        dead_letter_key: raw.dead_letter_key,
        ..Queue::durable(name.unwrap_or_default(), kind?)
    };
    binding::bind(checker, key, &mut queue, raw.bindings, exchanges);

    let strategies = DeadLetterStrategy::ALL.map(|strategy| (strategy.as_str(), strategy));
    let strategy = raw.dead_letter_strategy.as_deref();
    queue.dead_letter_strategy =
        strategy.and_then(|word| checker.choice(&format!("{key}.dead_letter_strategy"), word, &strategies));
    let overflows = Overflow::ALL.map(|overflow| (overflow.as_str(), overflow));
    let overflow = raw.overflow.as_deref();
    queue.overflow = overflow.and_then(|word| checker.choice(&format!("{key}.overflow"), word, &overflows));
    if let Some(limit) = raw.delivery_limit.filter(|limit| *limit < -1) {
        let text = format!("{limit} is out of range: use 0 or more, or -1 for no limit");
        checker.reject(&format!("{key}.delivery_limit"), text);
    }
    queue.delivery_limit = raw.delivery_limit;
    queue.max_length =
        raw.max_length.map(|length| checker.within(&format!("{key}.max_length"), length, 1..=u64::MAX));

    let arguments_key = format!("{key}.arguments");
    // Some of RabbitMQ's arguments also have a key of their own. Only one of the two may be set.
    for (argument, value) in read_arguments(checker, &arguments_key, raw.arguments) {
        let same = queue_key(&argument).filter(|same| checker.has(&format!("{key}.{same}")));
        let taken = match same {
            Some(same) => Err(format!("both {argument} and {same} are set: remove one of them")),
            None => queue.set_argument(&argument, value),
        };
        if let Err(problem) = taken {
            checker.reject(&arguments_key, problem);
        }
    }

    for error in queue.mistakes() {
        checker.reject(&format!("{key}.{}", error.key), format!("{}: {}", error.text, error.fix));
    }
    Some(queue).filter(|queue| !queue.name.is_empty())
}

fn read_arguments(
    checker: &mut Checker<'_>,
    key: &str,
    raw: BTreeMap<String, Value>,
) -> Vec<(String, FieldValue)> {
    let mut arguments = Vec::new();
    for (name, value) in raw {
        match to_field_value(value) {
            Some(value) => arguments.push((name, value)),
            None => checker.reject(
                key,
                format!("{name} is a date, which is not a valid argument type: write a string or a number"),
            ),
        }
    }
    arguments
}

fn to_field_value(value: Value) -> Option<FieldValue> {
    Some(match value {
        Value::String(text) => text.into(),
        Value::Integer(number) => number.into(),
        Value::Float(number) => number.into(),
        Value::Boolean(truth) => truth.into(),
        Value::Datetime(_) => return None,
        Value::Array(items) => items.into_iter().map(to_field_value).collect::<Option<Vec<_>>>()?.into(),
        Value::Table(entries) => {
            let entries = entries.into_iter().map(|(name, value)| Some((name, to_field_value(value)?)));
            entries.collect::<Option<FieldTable>>()?.into()
        }
    })
}
