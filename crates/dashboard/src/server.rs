//! The HTTP/1.1 server, with limits on request size, time and count. Probes and scrapes never wait for pages.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use hyper::body::Incoming;
use hyper::header::{ALLOW, RETRY_AFTER};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};

use crate::access::AuthRefusal;
use crate::pages::Site;
use crate::reply::HttpReply;

/// Maximum number of connections. A new one closes the oldest, so that slow clients cannot block a probe.
const CONNECTIONS_MAX: usize = 128;
/// Timeouts for the request headers and for the whole connection.
const HEADERS_WITHIN: Duration = Duration::from_secs(10);
const REQUEST_WITHIN: Duration = Duration::from_mins(1);
/// Maximum size of the request line and headers. Authenticating proxies add cookies of several kilobytes.
const REQUEST_BYTES_MAX: usize = 32 << 10;
/// Delay after `accept` fails, for example when file descriptors run out.
const PAUSE: Duration = Duration::from_millis(100);

/// Binds the address of `dashboard.listen`, and logs the result.
pub async fn listen(address: SocketAddr) -> anyhow::Result<TcpListener> {
    let listener = TcpListener::bind(address).await.with_context(|| {
        format!(
            "cannot listen on {address} (dashboard.listen): give this process its own address, in the \
             config or in the variable CONSIGN__DASHBOARD__LISTEN"
        )
    })?;
    tracing::info!(address = %listener.local_addr()?, "the dashboard is listening");
    Ok(listener)
}

pub async fn accept_connections(listener: TcpListener, site: Site) {
    let site = Arc::new(site);
    let mut requests = JoinSet::new();
    let mut open = VecDeque::<AbortHandle>::new();
    loop {
        match listener.accept().await {
            Ok((stream, peer)) => {
                open.push_back(requests.spawn(serve_request(stream, peer.ip(), Arc::clone(&site))));
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection to the dashboard");
                sleep(PAUSE).await;
            }
        }
        while requests.try_join_next().is_some() {}
        open.retain(|request| !request.is_finished());
        open.drain(..open.len().saturating_sub(CONNECTIONS_MAX)).for_each(|oldest| oldest.abort());
    }
}

/// Serves one request. Disconnects and timeouts are the client's problem and are not logged.
async fn serve_request(stream: TcpStream, peer: IpAddr, site: Arc<Site>) {
    let service = service_fn(|request| async { Ok::<_, Infallible>(*respond(&site, peer, request).await.0) });
    let mut server = http1::Builder::new();
    server
        .keep_alive(false)
        .max_buf_size(REQUEST_BYTES_MAX)
        .timer(TokioTimer::new())
        .header_read_timeout(HEADERS_WITHIN);
    let _ = timeout(REQUEST_WITHIN, server.serve_connection(TokioIo::new(stream), service)).await;
}

async fn respond(site: &Site, peer: IpAddr, request: Request<Incoming>) -> HttpReply {
    let dashboard = &site.dashboard;
    match site.path(request.uri()) {
        "/healthz" | "/readyz" | "/metrics" if !matches!(*request.method(), Method::GET | Method::HEAD) => {
            HttpReply::text(StatusCode::METHOD_NOT_ALLOWED, "use GET").with_header(ALLOW, "GET, HEAD")
        }
        "/healthz" => health_reply("alive", &dashboard.health.stuck()),
        "/readyz" => {
            let lines: Vec<String> =
                std::iter::once("ready".into()).chain(dashboard.health.unserved()).collect();
            health_reply(&lines.join("\n"), &dashboard.health.unready())
        }
        "/metrics" => match site.gate.identify_scraper(peer, request.headers()) {
            Err(refusal) => {
                let advice = match refusal {
                    AuthRefusal::Unknown => "send the header Authorization: Bearer TOKEN\n",
                    AuthRefusal::TooManyGuesses => {
                        "too many wrong tokens came from this address: wait a minute\n"
                    }
                };
                HttpReply::refusal(refusal, "text/plain", advice)
            }
            Ok(visitor) if !site.gate.may_scrape(visitor.as_ref(), peer, request.headers()) => {
                HttpReply::text(
                    StatusCode::MISDIRECTED_REQUEST,
                    "metrics are not served under this host name without a token: scrape by IP address, use a token, or set url in [dashboard]",
                )
            }
            Ok(_) if !dashboard.is_sampled() => HttpReply::text(
                StatusCode::SERVICE_UNAVAILABLE,
                "the first database poll has not finished yet",
            )
            .with_header(RETRY_AFTER, "1"),
            Ok(_) => HttpReply::new(
                StatusCode::OK,
                "text/plain; version=0.0.4",
                dashboard.export_metrics().to_string(),
            ),
        },
        _ => Box::pin(site.handle_request(peer, request)).await,
    }
}

/// Responds with `well` if there are no problems, and otherwise lists them with status 503.
fn health_reply(well: &str, problems: &[String]) -> HttpReply {
    match problems {
        [] => HttpReply::text(StatusCode::OK, well),
        _ => HttpReply::text(StatusCode::SERVICE_UNAVAILABLE, &problems.join("\n")),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use consign::shutdown::shutdown;
    use consign_config::{Config, Environment};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;
    use crate::{Dashboard, Part};

    /// Starts a server whose sampler has not polled yet.
    async fn start_server() -> (SocketAddr, Arc<Dashboard>) {
        let text = "[store]\nurl = \"sqlite:points.db\"\n[dashboard]\nlisten = \"127.0.0.1:0\"";
        let config =
            Arc::new(Config::read("consign.toml", text, Path::new(""), &Environment::default()).unwrap());
        let part = Part { command: "run", watches_outboxes: true, watches_inbox: true };
        let dashboard = Arc::new(Dashboard::new(&config, part, shutdown().1));
        let settings = config.dashboard.clone().unwrap();
        let listener = listen(settings.listen).await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(accept_connections(listener, Site::new(Arc::clone(&dashboard), settings)));
        (address, dashboard)
    }

    #[tokio::test]
    async fn metrics_are_unavailable_until_the_first_poll() {
        const METRICS: &[u8] = b"GET /metrics HTTP/1.1\r\nHost: a\r\n\r\n";
        let (address, dashboard) = start_server().await;

        assert!(send(address, METRICS).await.starts_with("HTTP/1.1 503"));
        dashboard.mark_stores_unavailable();

        assert!(send(address, METRICS).await.starts_with("HTTP/1.1 200"));
        let rebound = send(address, b"GET /metrics HTTP/1.1\r\nHost: other.example\r\n\r\n").await;
        assert!(rebound.starts_with("HTTP/1.1 421"), "{rebound}");
    }

    /// Sends raw bytes and returns the response, which is empty if the server closes the connection.
    async fn send(address: SocketAddr, request: &[u8]) -> String {
        let mut stream = TcpStream::connect(address).await.unwrap();
        let _ = stream.write_all(request).await;
        let mut answer = Vec::new();
        let _ = stream.read_to_end(&mut answer).await;
        String::from_utf8(answer).unwrap()
    }

    /// Raises this process's soft limit, which is often 1024.
    fn allow_open_files(count: u64) {
        use rustix::process::{Resource, getrlimit, setrlimit};

        let mut limit = getrlimit(Resource::Nofile);
        if limit.current.is_some_and(|current| current < count) {
            limit.current = Some(count.min(limit.maximum.unwrap_or(count)));
            setrlimit(Resource::Nofile, limit).unwrap();
        }
    }

    #[tokio::test]
    async fn a_thousand_slow_clients_and_long_requests_keep_no_probe_waiting() {
        /// Serving the slow clients in sequence would take more than twice as long.
        const DEADLINE: Duration = Duration::from_secs(30);
        allow_open_files(4096);
        let (address, _) = start_server().await;
        let mut slow = Vec::new();
        for _ in 0..1000 {
            let mut stream = TcpStream::connect(address).await.unwrap();
            stream.write_all(b"GET /metrics HTTP/1.1\r\n").await.unwrap();
            slow.push(stream);
        }

        let probe = timeout(DEADLINE, send(address, b"GET /healthz HTTP/1.1\r\nHost: a\r\n\r\n")).await;

        assert!(probe.unwrap().starts_with("HTTP/1.1 200 OK"));
        let long = format!("GET /metrics HTTP/1.1\r\nHost: {}\r\n\r\n", "a".repeat(4 * REQUEST_BYTES_MAX));
        let refused = send(address, long.as_bytes()).await;
        assert!(refused.is_empty() || refused.starts_with("HTTP/1.1 431"), "{refused}");
        assert!(send(address, b"GET / HTTP/1.1\r\nHost: a\r\n\r\n").await.starts_with("HTTP/1.1 421"));
        assert!(
            send(address, b"POST /metrics HTTP/1.1\r\nHost: a\r\n\r\n").await.starts_with("HTTP/1.1 405")
        );
    }
}
