//! Exports spans every second, and metrics at the configured interval.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::Context;
use consign::metrics::spans::Span;
use opentelemetry::KeyValue;
use opentelemetry_otlp::{Protocol, RetryPolicy, SpanExporter, WithExportConfig, WithHttpConfig};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::SpanExporter as _;
use tokio::sync::mpsc::Receiver;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::collector::Collector;
use super::document;
use super::variables::{Signal, Variables};
use crate::{Dashboard, VERSION, lock, unix_time};

const SPAN_INTERVAL: Duration = Duration::from_secs(1);
const SPANS_PER_REQUEST: usize = 512;
const DEFAULT_METRIC_INTERVAL: Duration = Duration::from_mins(1);

pub struct Exporter {
    traces: Option<(SpanExporter, Mutex<Receiver<Span>>)>,
    /// Metrics bypass the SDK, which cannot export histograms that were aggregated elsewhere.
    metrics: Option<Collector>,
    resource: Resource,
    /// Start of the cumulative counters, as Unix time.
    started: Duration,
}

impl Exporter {
    /// Spawns the export task, unless no signal is exported.
    pub async fn start(
        dashboard: &Arc<Dashboard>,
        variables: &Variables,
        tasks: &mut JoinSet<()>,
    ) -> anyhow::Result<()> {
        let traces = Collector::new(variables, Signal::Traces).await?;
        let metrics = Collector::new(variables, Signal::Metrics).await?;
        if traces.is_none() && metrics.is_none() {
            return Ok(());
        }
        let millis = variables.get("OTEL_METRIC_EXPORT_INTERVAL").map(str::parse).transpose();
        let millis = millis.context("OTEL_METRIC_EXPORT_INTERVAL is not a number of milliseconds")?;
        let resource = describe_process(dashboard, variables)?;
        let traces = traces.map(|collector| {
            let builder = SpanExporter::builder().with_http().with_protocol(Protocol::HttpJson);
            let builder = builder.with_endpoint(collector.url()).with_retry_policy(RetryPolicy::disabled());
            let mut exporter = builder.with_http_client(collector).build()?;
            exporter.set_resource(&resource);
            anyhow::Ok((exporter, Mutex::new(dashboard.registry.spans.collect())))
        });
        let exporter = Self { traces: traces.transpose()?, metrics, resource, started: unix_time() };
        let _ = dashboard.collector.set(exporter);
        tasks
            .spawn(run(Arc::clone(dashboard), millis.map_or(DEFAULT_METRIC_INTERVAL, Duration::from_millis)));
        Ok(())
    }

    pub async fn flush(&self, dashboard: &Dashboard) {
        self.export_spans(dashboard).await;
        self.export_metrics(dashboard).await;
    }

    async fn export_spans(&self, dashboard: &Dashboard) {
        let Some((exporter, queue)) = &self.traces else { return };
        let waiting = lock(queue).len();
        let spans: Vec<Span> = (0..waiting).map_while(|_| lock(queue).try_recv().ok()).collect();
        for spans in spans.chunks(SPANS_PER_REQUEST) {
            let batch = spans.iter().map(|span| document::convert_span(&dashboard.config, span)).collect();
            if let Err(error) = exporter.export(batch).await {
                tracing::warn!(%error, "cannot encode spans for the OpenTelemetry collector");
            }
        }
    }

    async fn export_metrics(&self, dashboard: &Dashboard) {
        let Some(collector) = &self.metrics else { return };
        let request = document::convert_metrics(&self.resource, self.started, &dashboard.export_metrics());
        match serde_json::to_vec(&request) {
            Ok(body) => collector.post(body.into()).await,
            Err(error) => tracing::warn!(%error, "cannot encode metrics for the OpenTelemetry collector"),
        }
    }
}

/// The attributes that identify this process. Later ones replace earlier ones of the same name.
fn describe_process(dashboard: &Dashboard, variables: &Variables) -> anyhow::Result<Resource> {
    let defaults =
        [("service.name", "consign"), ("service.version", VERSION), ("service.instance.id", &dashboard.id)];
    let name = variables.get("OTEL_SERVICE_NAME").map(|name| ("service.name".to_owned(), name.to_owned()));
    let attributes = defaults.map(|(key, value)| (key.to_owned(), value.to_owned())).into_iter();
    let attributes = attributes.chain(variables.parse_pairs("OTEL_RESOURCE_ATTRIBUTES")?).chain(name);
    Ok(Resource::builder_empty()
        .with_attributes(attributes.map(|(key, value)| KeyValue::new(key, value)))
        .build())
}

async fn run(dashboard: Arc<Dashboard>, metric_interval: Duration) {
    let Some(exporter) = dashboard.collector.get() else { return };
    let mut last_metrics = Instant::now();
    loop {
        sleep(SPAN_INTERVAL).await;
        exporter.export_spans(&dashboard).await;
        if last_metrics.elapsed() >= metric_interval {
            last_metrics = Instant::now();
            exporter.export_metrics(&dashboard).await;
        }
    }
}
