//! Converts consign's spans and metrics to the types of the OpenTelemetry crates.

use std::time::{Duration, UNIX_EPOCH};

use consign::metrics::spans::{Span, Step};
use consign::metrics::{BOUNDS, Labels, Snapshot, Value};
use consign_config::{Config, DestinationConfig};
use opentelemetry::trace::{Link, SpanContext, SpanId, SpanKind, Status, TraceFlags, TraceState};
use opentelemetry::{InstrumentationScope, KeyValue};
use opentelemetry_proto::tonic::collector::metrics::v1::ExportMetricsServiceRequest;
use opentelemetry_proto::tonic::metrics::v1::{self as otlp, metric::Data};
use opentelemetry_proto::transform::common::tonic::Attributes;
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::{SpanData, SpanEvents, SpanLinks};
use uuid::Uuid;

use crate::{VERSION, unix_time};

/// Each span starts its own trace and links to the producer's span. As a child it would join a trace that may
/// have ended days ago, for example after a replay.
pub fn convert_span(config: &Config, span: &Span) -> SpanData {
    // The name of the destination for a publish, and that of the consumer for a delivery.
    let name = span.name.as_str();
    let (operation, operation_type, kind, consumer) = match span.step {
        Step::Publish => ("publish", "send", SpanKind::Client, None),
        Step::Process => (
            "process",
            "process",
            SpanKind::Consumer,
            config.consumers.iter().find(|it| it.consumer.name() == name),
        ),
    };

    let destination = consumer.map_or(name, |consumer| consumer.source.as_str());
    let broker =
        config.destinations.iter().find(|(known, _)| known.as_str() == destination).map(|(_, broker)| broker);
    let (address, routing_key) = match (broker, span.step) {
        (Some(broker), Step::Publish) => broker.span_address(&span.address),
        // For a delivery only the queue is known.
        _ => (span.address.clone(), None),
    };

    let system = broker.map(DestinationConfig::kind);
    let attributes = [
        ("messaging.system", system),
        ("messaging.operation.name", Some(operation)),
        ("messaging.operation.type", Some(operation_type)),
        ("messaging.destination.name", Some(&address)),
        ("messaging.rabbitmq.destination.routing_key", routing_key),
        ("messaging.message.id", span.message_id.as_deref()),
        ("error.type", span.failure),
    ];
    let attributes =
        attributes.into_iter().filter_map(|(key, value)| Some(KeyValue::new(key, value?.to_owned())));

    let context = |trace: u128, span: u64, is_sampled, is_remote| {
        let flags = TraceFlags::default().with_sampled(is_sampled);
        SpanContext::new(trace.into(), span.into(), flags, is_remote, TraceState::NONE)
    };
    let mut links = SpanLinks::default();
    links
        .links
        .extend(span.context.map(|it| Link::with_context(context(it.trace, it.span, it.is_sampled, true))));

    let id = Uuid::new_v4();
    let start_time = UNIX_EPOCH + unix_time().saturating_sub(span.begun.elapsed());
    SpanData {
        span_context: context(id.as_u128(), id.as_u64_pair().0, true, false),
        parent_span_id: SpanId::INVALID,
        parent_span_is_remote: false,
        span_kind: kind,
        name: format!("{operation} {name}").into(),
        start_time,
        end_time: start_time + span.took,
        attributes: attributes.collect(),
        dropped_attributes_count: 0,
        events: SpanEvents::default(),
        links,
        status: span.failure.map_or(Status::Unset, Status::error),
        instrumentation_scope: instrumentation_scope(),
    }
}

/// Metrics keep the names that they have at `/metrics`, so that the same alert rules work for both.
pub fn convert_metrics(
    resource: &Resource,
    started: Duration,
    snapshot: &Snapshot,
) -> ExportMetricsServiceRequest {
    let times = [started, unix_time()].map(|time| u64::try_from(time.as_nanos()).unwrap_or(u64::MAX));
    let all: Vec<_> = snapshot.0.iter().collect();
    let metrics = all.chunk_by(|((one, _), _), ((next, _), _)| one == next).map(|chunk| {
        let ((metric, _), _) = chunk[0];
        otlp::Metric {
            name: metric.name.to_owned(),
            description: metric.help.to_owned(),
            data: Some(convert_series(chunk.iter().map(|((_, labels), value)| (labels, *value)), times)),
            ..Default::default()
        }
    });
    let scope = Some((instrumentation_scope(), None).into());
    let scope_metrics = vec![otlp::ScopeMetrics { scope, metrics: metrics.collect(), ..Default::default() }];
    let metrics =
        otlp::ResourceMetrics { resource: Some(resource.into()), scope_metrics, ..Default::default() };
    ExportMetricsServiceRequest { resource_metrics: vec![metrics] }
}

/// Converts all series of one metric, which are of one kind.
fn convert_series<'a>(series: impl Iterator<Item = (&'a Labels, &'a Value)>, [start, now]: [u64; 2]) -> Data {
    let mut counters = Vec::new();
    let mut gauges = Vec::new();
    let mut histograms = Vec::new();

    for (labels, value) in series {
        let attributes =
            || Attributes::from(labels.iter().map(|(key, value)| KeyValue::new(*key, value.clone()))).0;
        let number = |value| otlp::NumberDataPoint {
            attributes: attributes(),
            start_time_unix_nano: start,
            time_unix_nano: now,
            value: Some(value),
            ..Default::default()
        };
        match value {
            Value::Counter(total) => counters.push(number((*total).into())),
            Value::Gauge(level) => gauges.push(number((*level).into())),
            Value::Histogram(counts, sum) => histograms.push(otlp::HistogramDataPoint {
                attributes: attributes(),
                start_time_unix_nano: start,
                time_unix_nano: now,
                count: counts.iter().sum(),
                sum: Some(sum.as_secs_f64()),
                bucket_counts: counts.to_vec(),
                explicit_bounds: BOUNDS.map(|micros| Duration::from_micros(micros).as_secs_f64()).to_vec(),
                ..Default::default()
            }),
        }
    }

    let aggregation_temporality = otlp::AggregationTemporality::Cumulative.into();
    if !counters.is_empty() {
        Data::Sum(otlp::Sum { data_points: counters, aggregation_temporality, is_monotonic: true })
    } else if !gauges.is_empty() {
        Data::Gauge(otlp::Gauge { data_points: gauges })
    } else {
        Data::Histogram(otlp::Histogram { data_points: histograms, aggregation_temporality })
    }
}

fn instrumentation_scope() -> InstrumentationScope {
    InstrumentationScope::builder("consign").with_version(VERSION).build()
}
