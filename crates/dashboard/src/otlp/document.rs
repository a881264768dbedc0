//! The requests of OTLP in its JSON encoding: ids in hexadecimal digits, numbers of 64 bits as texts, enums as numbers.

use std::collections::BTreeMap;
use std::time::Duration;

use consign::metrics::spans::{Span, Step};
use consign::metrics::{BOUNDS, Snapshot, Value as Measure};
use consign_config::{Config, DestinationConfig};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::{VERSION, unix_time};

const KIND_CLIENT: u8 = 3;
const KIND_CONSUMER: u8 = 5;
const STATUS_ERROR: u8 = 2;
const CUMULATIVE: u8 = 2;

pub fn resource(facts: &BTreeMap<String, String>) -> Value {
    json!({ "attributes": attributes(facts.iter().map(|(key, value)| (key.as_str(), value.as_str()))) })
}

pub fn traces(resource: &Value, config: &Config, spans: &[Span]) -> Value {
    let spans: Value = spans.iter().map(|it| span(config, it)).collect();
    json!({ "resourceSpans": [{ "resource": resource, "scopeSpans": [{ "scope": scope(), "spans": spans }] }] })
}

/// A trace of its own with a link to the producer's. As a child it would join a trace that ended long ago, days for a replay.
fn span(config: &Config, span: &Span) -> Value {
    let name = span.name.as_str();
    let (operation, operation_type, kind, consumer) = match span.step {
        Step::Publish => ("publish", "send", KIND_CLIENT, None),
        Step::Process => (
            "process",
            "process",
            KIND_CONSUMER,
            config.consumers.iter().find(|it| it.consumer.name() == name),
        ),
    };
    let destination = consumer.map_or(name, |consumer| consumer.source.as_str());
    let broker =
        config.destinations.iter().find(|(known, _)| known.as_str() == destination).map(|(_, broker)| broker);
    // The semantic conventions for RabbitMQ name a destination `{exchange}:{routing key}` and leave out empty parts. A delivery
    // keeps only its queue.
    let (address, routing_key) = match (broker, span.step) {
        (Some(DestinationConfig::RabbitMq(broker)), Step::Publish) => {
            let key = Some(span.address.as_str()).filter(|key| !key.is_empty());
            let parts: Vec<&str> =
                broker.exchange().map(|exchange| exchange.name.as_str()).into_iter().chain(key).collect();
            (if parts.is_empty() { "amq.default".into() } else { parts.join(":") }, key)
        }
        _ => (span.address.clone(), None),
    };
    let system = broker.map(|broker| match broker {
        DestinationConfig::RabbitMq(_) => "rabbitmq",
        DestinationConfig::RocketMq(_) => "rocketmq",
        DestinationConfig::Embedded(_) => "embedded",
        DestinationConfig::Http(_) => "http",
    });
    let facts = [
        ("messaging.system", system),
        ("messaging.operation.name", Some(operation)),
        ("messaging.operation.type", Some(operation_type)),
        ("messaging.destination.name", Some(&address)),
        ("messaging.rabbitmq.destination.routing_key", routing_key),
        ("messaging.message.id", span.message_id.as_deref()),
        ("error.type", span.failure),
    ];
    let link = span.context.map(|context| json!({ "traceId": format!("{:032x}", context.trace), "spanId": format!("{:016x}", context.span) }));
    let (id, begun) = (Uuid::new_v4(), unix_time().saturating_sub(span.begun.elapsed()));
    json!({
        "traceId": id.simple().to_string(),
        "spanId": format!("{:016x}", id.as_u64_pair().0),
        "name": format!("{operation} {name}"),
        "kind": kind,
        "startTimeUnixNano": nanos(begun),
        "endTimeUnixNano": nanos(begun + span.took),
        "attributes": attributes(facts.into_iter().filter_map(|(key, value)| Some((key, value?)))),
        "links": link.as_slice(),
        "status": { "code": span.failure.map_or(0, |_| STATUS_ERROR) },
    })
}

/// Under the names of `/metrics`, so that the alerts hold either way.
pub fn metrics(resource: &Value, started: Duration, snapshot: &Snapshot) -> Value {
    let (now, bounds) = (unix_time(), BOUNDS.map(|micros| Duration::from_micros(micros).as_secs_f64()));
    let series: Vec<_> = snapshot.0.iter().collect();
    let metrics = series.chunk_by(|((one, _), _), ((next, _), _)| one == next).map(|series| {
        let points = series.iter().map(|((_, labels), measure)| {
            let mut point = match measure {
                Measure::Counter(total) => json!({ "asInt": total.to_string() }),
                Measure::Gauge(level) => json!({ "asDouble": level }),
                Measure::Histogram(buckets, sum) => json!({
                    "count": buckets.iter().sum::<u64>().to_string(), "sum": sum.as_secs_f64(),
                    "bucketCounts": buckets.map(|count| count.to_string()), "explicitBounds": bounds,
                }),
            };
            point["attributes"] = attributes(labels.iter().map(|(key, value)| (*key, value.as_str())));
            (point["startTimeUnixNano"], point["timeUnixNano"]) = (nanos(started), nanos(now));
            point
        });
        let ((metric, _), first) = series[0];
        let (kind, mut data) = match first {
            Measure::Counter(_) => {
                ("sum", json!({ "aggregationTemporality": CUMULATIVE, "isMonotonic": true }))
            }
            Measure::Gauge(_) => ("gauge", json!({})),
            Measure::Histogram(..) => ("histogram", json!({ "aggregationTemporality": CUMULATIVE })),
        };
        data["dataPoints"] = points.collect();
        json!({ "name": metric.name, "description": metric.help, kind: data })
    });
    let metrics: Value = metrics.collect();
    json!({ "resourceMetrics": [{ "resource": resource, "scopeMetrics": [{ "scope": scope(), "metrics": metrics }] }] })
}

fn scope() -> Value {
    json!({ "name": "consign", "version": VERSION })
}

fn attributes<'a>(facts: impl Iterator<Item = (&'a str, &'a str)>) -> Value {
    facts.map(|(key, value)| json!({ "key": key, "value": { "stringValue": value } })).collect()
}

fn nanos(time: Duration) -> Value {
    time.as_nanos().to_string().into()
}
