//! Traces and metrics for a collector of OpenTelemetry: OTLP over HTTP, in JSON. What a collector does not take is dropped.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context, ensure};
use consign::metrics::spans::Span;
use consign_config::Environment;
use consign_socket::{Tls, TlsOptions};
use hyper::Request;
use hyper::client::conn::http1::handshake;
use hyper::header::{CONTENT_TYPE, HOST};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::mpsc::Receiver;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use crate::{Dashboard, VERSION, lock, unix_time};

mod document;
mod variables;

use variables::{Signal, Target, Variables};

const SPANS_EVERY: Duration = Duration::from_secs(1);
/// In one request.
const SPANS_MAX: usize = 512;
/// The defaults of OpenTelemetry's own exporters.
const METRICS_EVERY: Duration = Duration::from_mins(1);
const ANSWER_WITHIN: Duration = Duration::from_secs(10);

pub struct Exporter {
    traces: Option<Collector>,
    metrics: Option<Collector>,
    /// Who tells.
    resource: Value,
    /// In Unix time; counters begin there.
    started: Duration,
    /// `None` when traces are not exported.
    spans: Option<Mutex<Receiver<Span>>>,
}

/// Where one signal is sent.
struct Collector {
    target: Target,
    tls: Option<Tls>,
}

/// Starts the export to the collectors that the environment names, if any.
pub async fn start(dashboard: &Arc<Dashboard>, tasks: &mut JoinSet<()>) -> anyhow::Result<()> {
    let variables = Variables(Environment::of_process());
    if !cfg!(feature = "otel") {
        if Signal::ALL.into_iter().any(|signal| variables.is_exported(signal)) {
            tracing::warn!(
                "an OTLP endpoint is set, but this build exports nothing: build consign with --features otel, or set OTEL_SDK_DISABLED=true"
            );
        }
        return Ok(());
    }
    match exporter(dashboard, &variables).await {
        Ok(None) => {}
        Ok(Some((exporter, every))) => {
            let _ = dashboard.collector.set(exporter);
            tasks.spawn(export(Arc::clone(dashboard), every));
        }
        // A platform often injects these for every process, so they must not keep a relay from starting.
        Err(error) if variables.has_any_for_one_signal() => {
            tracing::warn!(error = format!("{error:#}"), "nothing is exported to OpenTelemetry");
        }
        Err(error) => return Err(error),
    }
    Ok(())
}

/// The exporter and the interval of its metrics; `None` when no signal is exported.
async fn exporter(
    dashboard: &Dashboard,
    variables: &Variables,
) -> anyhow::Result<Option<(Exporter, Duration)>> {
    let traces = Collector::of(variables, Signal::Traces).await?;
    let metrics = Collector::of(variables, Signal::Metrics).await?;
    if traces.is_none() && metrics.is_none() {
        return Ok(None);
    }
    let every =
        variables.get("OTEL_METRIC_EXPORT_INTERVAL").map(|text| text.parse().map(Duration::from_millis));
    let every = every.transpose().context("OTEL_METRIC_EXPORT_INTERVAL is not a number of milliseconds")?;
    let own =
        [("service.name", "consign"), ("service.version", VERSION), ("service.instance.id", &dashboard.id)];
    let named = variables.get("OTEL_SERVICE_NAME").map(|name| ("service.name".to_owned(), name.to_owned()));
    let resource = own
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .into_iter()
        .chain(variables.pairs("OTEL_RESOURCE_ATTRIBUTES")?);
    let resource = document::resource(&resource.chain(named).collect());
    let spans = traces.is_some().then(|| Mutex::new(dashboard.registry.spans.collect()));
    Ok(Some((
        Exporter { traces, metrics, resource, started: unix_time(), spans },
        every.unwrap_or(METRICS_EVERY),
    )))
}

async fn export(dashboard: Arc<Dashboard>, metrics_every: Duration) {
    let Some(exporter) = dashboard.collector.get() else { return };
    let (mut measured, mut warned) = (Instant::now(), None::<Instant>);
    loop {
        sleep(SPANS_EVERY).await;
        let mut told = exporter.traces(&dashboard).await;
        if measured.elapsed() >= metrics_every {
            measured = Instant::now();
            told = told.and(exporter.metrics(&dashboard).await);
        }
        if let Err(error) = told
            && warned.is_none_or(|warned| warned.elapsed() >= METRICS_EVERY)
        {
            warned = Some(Instant::now());
            tracing::warn!(
                error = format!("{error:#}"),
                "the collector was not told; events flow all the same"
            );
        }
    }
}

/// Tells what is left at the end.
pub async fn flush(dashboard: &Dashboard) -> anyhow::Result<()> {
    let Some(exporter) = dashboard.collector.get() else { return Ok(()) };
    exporter.traces(dashboard).await.and(exporter.metrics(dashboard).await)
}

impl Exporter {
    async fn traces(&self, dashboard: &Dashboard) -> anyhow::Result<()> {
        let (Some(collector), Some(queue)) = (&self.traces, &self.spans) else { return Ok(()) };
        let waiting = lock(queue).len();
        let spans: Vec<Span> = (0..waiting).map_while(|_| lock(queue).try_recv().ok()).collect();
        for spans in spans.chunks(SPANS_MAX) {
            collector.post("traces", &document::traces(&self.resource, &dashboard.config, spans)).await?;
        }
        Ok(())
    }

    async fn metrics(&self, dashboard: &Dashboard) -> anyhow::Result<()> {
        let Some(collector) = &self.metrics else { return Ok(()) };
        collector
            .post("metrics", &document::metrics(&self.resource, self.started, &dashboard.registry.snapshot()))
            .await
    }
}

impl Collector {
    async fn of(variables: &Variables, signal: Signal) -> anyhow::Result<Option<Self>> {
        let Some(target) = variables.target(signal)? else { return Ok(None) };
        let trust = TlsOptions { ca_file: target.certificate.clone(), ..TlsOptions::default() };
        let tls = if target.url.scheme_str() == Some("https") {
            Some(Tls::load(&trust, None).await?)
        } else {
            None
        };
        Ok(Some(Self { target, tls }))
    }

    async fn post(&self, signal: &str, document: &Value) -> anyhow::Result<()> {
        let Target { url, headers, .. } = &self.target;
        let authority = url.authority().context("the endpoint has no host")?;
        let query = url.query().map(|query| format!("?{query}")).unwrap_or_default();
        let mut request = Request::post(format!("{}{query}", url.path()))
            .header(HOST, authority.as_str())
            .header(CONTENT_TYPE, "application/json")
            .body(document.to_string())?;
        request.headers_mut().extend(headers.clone());
        let host = authority.host().trim_matches(['[', ']']);
        let port = authority.port_u16().unwrap_or(if self.tls.is_some() { 443 } else { 80 });
        let posting = async {
            let stream = consign_socket::connect(tokio::net::lookup_host((host, port)).await?).await?;
            match &self.tls {
                Some(tls) => send(tls.secure(host, stream).await?, request).await,
                None => send(stream, request).await,
            }
        };
        timeout(ANSWER_WITHIN, posting)
            .await
            .context("no answer in time")
            .flatten()
            .with_context(|| format!("{signal} to {authority}"))
    }
}

async fn send(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    request: Request<String>,
) -> anyhow::Result<()> {
    let (mut sender, connection) = handshake(TokioIo::new(stream)).await?;
    let mut driver = JoinSet::new();
    driver.spawn(connection);
    let status = sender.send_request(request).await?.status();
    ensure!(status.is_success(), "it answered {status}");
    Ok(())
}
