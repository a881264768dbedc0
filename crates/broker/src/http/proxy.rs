//! Outbound HTTP proxies: selects one from the environment variables, and opens tunnels through it.

use std::collections::BTreeMap;
use std::fmt;

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use http_body_util::Empty;
use hyper::Request;
use hyper::header::{HOST, HeaderValue, PROXY_AUTHORIZATION};
use hyper::upgrade::{self, Upgraded};
use hyper_util::client::proxy::matcher::Matcher;
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::task::JoinSet;

use super::Url;
use super::connection::http_settings;

/// curl's default.
const DEFAULT_PORT: u16 = 1080;

/// The proxies through which a provider is reached. The default has none.
#[derive(Clone, Debug, Default)]
pub struct Proxies {
    https: Option<Selected>,
    http: Option<Selected>,
    no_proxy: String,
    /// Whether the proxy alone resolves host names, so that their addresses are not checked against
    /// [`Options::allowed`](super::Options::allowed).
    pub trusted: bool,
}

/// The proxy that a variable names, or the reason why the variable is unusable. That error fails each
/// connection, so that no request bypasses the proxy.
pub(super) type Selected = Result<Proxy, String>;

impl Proxies {
    /// Reads `https_proxy`, `http_proxy` and `no_proxy`. If one is unset or empty, its upper-case name is read.
    pub fn from_variables(variables: &BTreeMap<String, String>) -> Self {
        let read = |name: &str| {
            let value =
                |name| Some((variables.get(&name)?.trim(), name)).filter(|(text, _)| !text.is_empty());
            value(name.to_owned()).or_else(|| value(name.to_uppercase()))
        };
        let [https, http] =
            ["https_proxy", "http_proxy"].map(|name| read(name).map(|(text, name)| Proxy::parse(name, text)));
        Self { https, http, no_proxy: read("no_proxy").unwrap_or_default().0.into(), trusted: false }
    }

    /// Returns the proxy for `url`, or `None` if none is set or `no_proxy` excludes the host.
    pub(super) fn select(&self, url: &Url) -> Option<Selected> {
        // The matcher only evaluates the list: it would ignore a malformed proxy, and apply `*` only to names.
        let matcher = Matcher::builder().all("placeholder").no(&self.no_proxy).build();
        matcher.intercept(&url.to_string().parse().ok()?).filter(|_| self.no_proxy != "*")?;
        if url.encrypted { &self.https } else { &self.http }.clone()
    }
}

#[derive(Clone, Debug)]
pub(super) struct Proxy {
    /// The environment variable that named this proxy, for error messages.
    variable: String,
    pub address: (String, u16),
    /// Marked as sensitive, which hides it from `Debug`.
    pub authorization: Option<HeaderValue>,
}

impl Proxy {
    fn parse(variable: String, text: &str) -> Selected {
        let scheme = if text.contains("://") { "" } else { "http://" };
        let parts = consign_socket::url::parse(&format!("{scheme}{text}")).ok();
        // After an unencoded `?` in the password, the user name would be read as the host.
        let Some(parts) =
            parts.filter(|it| it.scheme == "http" && it.addresses.len() == 1 && it.query.is_empty())
        else {
            return Err(format!(
                "{variable} is not a supported proxy URL: write http://host:port, optionally with a \
                 percent-encoded user:password@, or set proxy = \"none\" for this destination"
            ));
        };
        let authorization = parts.user.map(|user| {
            let token = STANDARD.encode(format!("{user}:{}", parts.password.unwrap_or_default()));
            let mut value =
                HeaderValue::try_from(format!("Basic {token}")).expect("base64 is valid in a header");
            value.set_sensitive(true);
            value
        });
        let (host, port) = parts.addresses[0].clone();
        Ok(Self { variable, address: (host, port.unwrap_or(DEFAULT_PORT)), authorization })
    }

    /// Asks the proxy to connect `stream` to the host of `url` (RFC 9110, section 9.3.6). The provider
    /// receives no byte of a request before this succeeds.
    pub async fn tunnel(&self, stream: TcpStream, url: &Url) -> Result<TokioIo<Upgraded>, String> {
        let target = format!("{}:{}", url.authority.host(), url.address().1);
        let request = Request::connect(&target).header(HOST, &target).body(Empty::<Bytes>::new());
        let mut request = request.map_err(|error| error.to_string())?;
        request.headers_mut().extend(self.authorization.clone().map(|value| (PROXY_AUTHORIZATION, value)));

        // hyper's errors quote nothing of the answer.
        let failed = |error| format!("the proxy's answer to CONNECT is missing or not HTTP: {error}");
        let (mut sender, connection) =
            http_settings().handshake(TokioIo::new(stream)).await.map_err(failed)?;
        let mut driver = JoinSet::new();
        driver.spawn(connection.with_upgrades());

        let response = sender.send_request(request).await.map_err(failed)?;
        if !response.status().is_success() {
            return Err(self.refusal(response.status().as_u16()));
        }
        upgrade::on(response).await.map(TokioIo::new).map_err(failed)
    }

    /// Quotes only the status, because the rest of a proxy's answer may repeat the credentials.
    pub fn refusal(&self, status: u16) -> String {
        let subject =
            if status == 407 { "the user and password in" } else { "the proxy's rules and log, and" };
        format!("the proxy answered {status}: check {subject} {}", self.variable)
    }

    /// Whether `body` repeats the credentials, as the error pages of some proxies do.
    pub fn is_quoted_in(&self, body: &[u8]) -> bool {
        let token = self.authorization.as_ref().and_then(|value| value.as_bytes().strip_prefix(b"Basic "));
        token.is_some_and(|token| body.windows(token.len()).any(|part| part == token))
    }
}

impl fmt::Display for Proxy {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "the proxy {}:{} of {}", self.address.0, self.address.1, self.variable)
    }
}
