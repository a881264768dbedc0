//! The HTTP client with which `exporter` posts one signal, traces or metrics, to an OpenTelemetry collector. Each
//! request opens a new connection, and a failed request is not retried.

use std::fmt;
use std::sync::Mutex;
use std::time::Duration;

use anyhow::{Context, ensure};
use consign_socket::addresses::{Failed, NEXT_ADDRESS_AFTER, connect_with, resolve_shuffled};
use consign_socket::{Tls, TlsOptions};
use http_body_util::Full;
use hyper::body::Bytes;
use hyper::header::{CONTENT_TYPE, HOST};
use hyper::{Request, Response};
use opentelemetry_http::{HttpClient, HttpError};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::{Instant, timeout};

use super::variables::{ExportTarget, Signal, Variables};
use crate::{client, lock};

/// The default of OpenTelemetry's own exporters.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const WARNING_INTERVAL: Duration = Duration::from_mins(1);

pub struct Collector {
    target: ExportTarget,
    tls: Option<Tls>,
    last_warning: Mutex<Option<Instant>>,
}

impl Collector {
    /// Returns `None` if the signal is not exported.
    pub async fn new(variables: &Variables, signal: Signal) -> anyhow::Result<Option<Self>> {
        let Some(target) = variables.export_target(signal)? else { return Ok(None) };
        let trust = TlsOptions { ca_file: target.certificate.clone(), ..TlsOptions::default() };
        let is_https = target.url.scheme_str() == Some("https");
        let tls = if is_https { Some(Tls::load(&trust, None).await?) } else { None };
        Ok(Some(Self { target, tls, last_warning: Mutex::default() }))
    }

    pub fn url(&self) -> String {
        self.target.url.to_string()
    }

    /// Posts a JSON body. A failure is logged here, because `opentelemetry-otlp` would discard its cause.
    pub async fn post(&self, body: Bytes) {
        let posted = timeout(REQUEST_TIMEOUT, self.request(body)).await.context("the request timed out");
        let mut last_warning = lock(&self.last_warning);
        if let Err(error) = posted.flatten()
            && last_warning.is_none_or(|last| last.elapsed() >= WARNING_INTERVAL)
        {
            *last_warning = Some(Instant::now());
            tracing::warn!(
                error = format!("{error:#}"),
                "cannot export to the OpenTelemetry collector at {self:?}; event delivery is not affected"
            );
        }
    }

    async fn request(&self, body: Bytes) -> anyhow::Result<()> {
        let ExportTarget { url, headers, .. } = &self.target;
        let authority = url.authority().context("the endpoint has no host")?;
        let query = url.query().map(|query| format!("?{query}")).unwrap_or_default();
        let mut request = Request::post(format!("{}{query}", url.path()))
            .header(HOST, authority.as_str())
            .header(CONTENT_TYPE, "application/json")
            .body(Full::new(body))?;
        request.headers_mut().extend(headers.clone());
        let host = authority.host().trim_matches(['[', ']']);
        let port = authority.port_u16().unwrap_or(if self.tls.is_some() { 443 } else { 80 });
        let addresses = resolve_shuffled(host, port).await?;

        let Some(tls) = &self.tls else {
            return send(consign_socket::connect(addresses.into_iter()).await?, request).await;
        };
        let secure = |stream| async move {
            tls.secure(host, stream).await.map_err(|error| Failed::Handshake(error.into()))
        };
        send(connect_with(addresses, NEXT_ADDRESS_AFTER, anyhow::Error::from, secure).await?, request).await
    }
}

#[async_trait::async_trait]
impl HttpClient for Collector {
    async fn send_bytes(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        self.post(request.into_body()).await;
        Ok(Response::default())
    }
}

/// Shows only host and port: the path, the query and the headers may hold a token.
impl fmt::Debug for Collector {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.target.url.authority().map_or("", |authority| authority.as_str()))
    }
}

async fn send(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    request: Request<Full<Bytes>>,
) -> anyhow::Result<()> {
    let status = client::send(stream, request).await?.0.status();
    ensure!(status.is_success(), "it answered {status}");
    Ok(())
}
