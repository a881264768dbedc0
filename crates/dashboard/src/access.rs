//! Decides who may use the dashboard and `/metrics`. `server` and `pages` ask the [`AccessGate`] about each request:
//!
//! - [`AccessGate::identify_visitor`] authenticates it. A session is a signed cookie, so the server stores only those
//!   that have ended ([`SignOuts`]).
//! - [`AccessGate::is_addressed`], or [`AccessGate::may_scrape`] for metrics, checks `Host` against DNS rebinding.
//! - [`AccessGate::is_same_origin`] checks a POST against cross-site request forgery.

use std::borrow::Cow;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use consign_config::{DashboardConfig, Permission, Token};
use hmac::{Hmac, KeyInit, Mac};
use hyper::HeaderMap;
use hyper::header::{AUTHORIZATION, COOKIE, HOST, ORIGIN};
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;
use tokio::time::Instant;

use crate::sign_outs::{SessionId, SignOuts};
use crate::{local_token, lock, unix_time};

/// Starts the name of each session cookie.
const SESSION_COOKIE: &str = "consign_session_";
/// How long a sign-in lasts.
pub const SESSION: Duration = Duration::from_hours(12);
/// Maximum number of wrong tokens per client address, and the period in which they are counted.
pub const GUESSES: (u32, Duration) = (10, Duration::from_mins(1));
/// Maximum number of tracked addresses. Any further addresses share one counter.
const GUESSERS_MAX: usize = 10_000;

/// Top-level domains that do not exist in the public DNS and that service discovery uses.
const PRIVATE_DOMAINS: [&str; 5] = ["svc", "local", "internal", "localhost", "consul"];

/// An authenticated user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Visitor {
    /// The name recorded in the audit log.
    pub name: String,
    pub permission: Permission,
    pub by: AuthMethod,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuthMethod {
    /// Browsers never add this header automatically, so the request cannot be a cross-site forgery.
    Bearer,
    /// The session cookie that the sign-in page sets.
    Cookie,
    /// Headers from the configured authenticating proxy.
    Proxy,
}

/// Why a request is not authenticated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuthRefusal {
    /// The credentials are missing, wrong or expired.
    Unknown,
    TooManyGuesses,
}

/// What the code in a sign-in link proves.
pub enum LinkCode {
    Valid(Token),
    Expired,
    Unknown,
}

/// Applies the access rules of `[dashboard]`, and limits how fast a client can guess tokens.
pub struct AccessGate {
    pub settings: DashboardConfig,
    /// The start of the current period, and the number of wrong tokens per address. The key `None` is the
    /// counter that all untracked addresses share.
    guesses: Mutex<(Instant, HashMap<Option<IpAddr>, u32>)>,
    sign_outs: Arc<SignOuts>,
}

impl AccessGate {
    pub fn new(settings: DashboardConfig, sign_outs: Arc<SignOuts>) -> Self {
        Self { settings, guesses: Mutex::new((Instant::now(), HashMap::new())), sign_outs }
    }

    /// Authenticates a request by the proxy's headers, a bearer token or a session cookie, in this order.
    pub fn identify_visitor(&self, peer: IpAddr, headers: &HeaderMap) -> Result<Visitor, AuthRefusal> {
        if let Some(proxy) = self.settings.proxy.as_ref().filter(|proxy| proxy.is_at(peer))
            && let Some(user) = single_header(headers, &proxy.user).filter(|user| !user.is_empty())
        {
            let mut groups =
                single_header(headers, &proxy.groups).unwrap_or_default().split(',').map(str::trim);
            let is_operator = groups
                .any(|group| !group.is_empty() && proxy.operators.iter().any(|operators| operators == group));
            let permission = if is_operator { Permission::Operator } else { Permission::Viewer };
            return Ok(Visitor { name: user.into(), permission, by: AuthMethod::Proxy });
        }

        let presented =
            single_header(headers, AUTHORIZATION.as_str()).and_then(|presented| presented.split_once(' '));
        let (token, by) = match presented.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer")) {
            Some((_, secret)) => (self.find_token(peer, secret)?, AuthMethod::Bearer),
            None => (self.find_session(headers).ok_or(AuthRefusal::Unknown)?.0, AuthMethod::Cookie),
        };
        Ok(Visitor { name: token.name, permission: token.permission, by })
    }

    /// Authenticates a request for `/metrics`. Returns `None` if the config has no tokens and no proxy, and so asks for
    /// no credentials there.
    pub fn identify_scraper(
        &self,
        peer: IpAddr,
        headers: &HeaderMap,
    ) -> Result<Option<Visitor>, AuthRefusal> {
        self.settings.local_token.is_none().then(|| self.identify_visitor(peer, headers)).transpose()
    }

    /// Returns the tokens of the config, or else the local token if its file is usable.
    fn tokens(&self) -> Cow<'_, [Token]> {
        match &self.settings.local_token {
            Some(file) => local_token::read(file).into_iter().collect(),
            None => Cow::Borrowed(&self.settings.tokens),
        }
    }

    /// Finds the token with this secret, using a constant-time comparison.
    pub fn find_token(&self, peer: IpAddr, secret: &str) -> Result<Token, AuthRefusal> {
        let tokens = self.tokens();
        let (guesses_max, period) = GUESSES;
        let (since, guesses) = &mut *lock(&self.guesses);
        if since.elapsed() >= period || guesses.is_empty() {
            *since = Instant::now();
            *guesses = HashMap::new();
        }
        let guesser =
            Some(peer).filter(|peer| guesses.len() < GUESSERS_MAX || guesses.contains_key(&Some(*peer)));
        if guesses.get(&guesser) >= Some(&guesses_max) {
            return Err(AuthRefusal::TooManyGuesses);
        }
        let found =
            tokens.iter().find(|token| token.secret.expose().as_bytes().ct_eq(secret.as_bytes()).into());
        found.cloned().ok_or_else(|| {
            *guesses.entry(guesser).or_default() += 1;
            AuthRefusal::Unknown
        })
    }

    /// Returns the name of this dashboard's session cookie. Browsers send a cookie to every port of a host, so the name
    /// depends on the dashboard's address.
    pub fn session_cookie(&self, headers: &HeaderMap) -> String {
        let address = match &self.settings.url {
            Some(url) => format!("{}{}", url.host, url.prefix),
            None => single_header(headers, HOST.as_str()).unwrap_or_default().to_owned(),
        };
        format!("{SESSION_COOKIE}{}", BASE64_URL_SAFE_NO_PAD.encode(&Sha256::digest(address)[..6]))
    }

    /// Returns the open session of a request, with the token that signed it.
    pub fn find_session(&self, headers: &HeaderMap) -> Option<(Token, SessionId)> {
        let name = self.session_cookie(headers);
        find_cookies(headers, &name).find_map(|presented| {
            let session = SessionId::parse(presented.rsplit_once('.')?.0)?;
            let token = self.find_signer(presented, |token| sign_session(token, &name, session))?;
            self.sign_outs.is_open(session).then_some((token, session))
        })
    }

    pub fn check_link(&self, code: &str) -> LinkCode {
        let until = code.split_once('.').and_then(|(until, _)| until.parse().ok()).map(Duration::from_secs);
        match until.and_then(|until| self.find_signer(code, |token| sign_link(token, until))) {
            Some(token) if until > Some(unix_time()) => LinkCode::Valid(token),
            Some(_) => LinkCode::Expired,
            None => LinkCode::Unknown,
        }
    }

    /// Returns the token for which `sign` gives the presented value.
    fn find_signer(&self, presented: &str, sign: impl Fn(&Token) -> String) -> Option<Token> {
        self.tokens().iter().find(|token| sign(token).as_bytes().ct_eq(presented.as_bytes()).into()).cloned()
    }

    /// Returns whether `Host` is an IP address or the configured name. This prevents DNS rebinding, in which
    /// an attacker points a name at 127.0.0.1 so that their pages share an origin with the dashboard.
    pub fn is_addressed(&self, headers: &HeaderMap) -> bool {
        let is_public = |host: &str| {
            self.settings.url.as_ref().is_some_and(|url| name(&url.host).eq_ignore_ascii_case(name(host)))
        };
        single_header(headers, HOST.as_str())
            .is_some_and(|host| literal_address(host).is_some() || is_public(host))
    }

    /// Returns whether to serve `/metrics` for this `Host`. Scrapers use names that the config does not list, so
    /// this rejects only what may be DNS rebinding: an unknown public DNS name without authentication.
    ///
    /// An attacker's page has no token, but can forge the proxy's headers. So those do not count from a loopback
    /// address, where a browser may run.
    pub fn may_scrape(&self, visitor: Option<&Visitor>, peer: IpAddr, headers: &HeaderMap) -> bool {
        let is_authenticated = visitor.is_some_and(|visitor| match visitor.by {
            AuthMethod::Bearer | AuthMethod::Cookie => true,
            AuthMethod::Proxy => !peer.to_canonical().is_loopback(),
        });
        let is_private = |host: &str| {
            let domain = name(host).trim_end_matches('.').rsplit_once('.').map(|(_, domain)| domain);
            domain.is_none_or(|domain| {
                PRIVATE_DOMAINS.iter().any(|private| domain.eq_ignore_ascii_case(private))
            })
        };
        // Browsers always send `Host`.
        is_authenticated
            || !headers.contains_key(HOST)
            || self.is_addressed(headers)
            || single_header(headers, HOST.as_str()).is_some_and(is_private)
    }

    /// Returns whether a dashboard page sent the request. Over plain HTTP, browsers send `Sec-Fetch-Site`
    /// only to loopback addresses.
    pub fn is_same_origin(&self, headers: &HeaderMap) -> bool {
        let public = self
            .settings
            .url
            .as_ref()
            .map(|url| format!("http{}://{}", if url.is_https { "s" } else { "" }, url.host));
        let direct = single_header(headers, HOST.as_str())
            .filter(|host| literal_address(host).is_some())
            .map(|host| format!("http://{host}"));
        let origin = headers.get(ORIGIN).map(|origin| public.iter().chain(&direct).any(|own| own == origin));
        let site = headers.get("sec-fetch-site").map(|site| site == "same-origin");
        // At least one of the two headers must be present, and each that is present must match.
        origin.into_iter().chain(site).reduce(|one, other| one && other).unwrap_or(false)
    }

    /// Builds the `Set-Cookie` value for the response to a request with these headers.
    ///
    /// Browsers drop a `Secure` cookie that arrives over plain HTTP, as it does at the process's own address.
    /// `Origin` shows which scheme the browser used. A proxy may rewrite `Host`, so the session cookie does
    /// not rely on it.
    pub fn format_cookie(&self, request: &HeaderMap, name: &str, value: &str, lasts: Duration) -> String {
        let url = self.settings.url.as_ref();
        let path = url.map(|url| url.prefix.as_str()).filter(|prefix| !prefix.is_empty()).unwrap_or("/");
        let is_plain = match single_header(request, ORIGIN.as_str()) {
            Some(origin) => origin.starts_with("http://"),
            None => {
                !name.starts_with(SESSION_COOKIE)
                    && single_header(request, HOST.as_str()).and_then(literal_address).is_some()
            }
        };
        let secure = if url.is_some_and(|url| url.is_https) && !is_plain { "; Secure" } else { "" };
        // Lax instead of Strict, so that links in alerts open their page. GET requests never change data.
        format!("{name}={value}; Path={path}; Max-Age={}; HttpOnly; SameSite=Lax{secure}", lasts.as_secs())
    }
}

/// Signs a session for the cookie with this name. Every process with that token and address accepts it.
pub fn sign_session(token: &Token, cookie: &str, session: SessionId) -> String {
    sign(cookie, token, &session.to_string())
}

/// Signs the code of a sign-in link, which is not valid as a session.
pub fn sign_link(token: &Token, until: Duration) -> String {
    sign("link", token, &until.as_secs().to_string())
}

/// Appends a signature to `value`, which starts with its expiry time.
fn sign(purpose: &str, token: &Token, value: &str) -> String {
    let mut code = Hmac::<Sha256>::new_from_slice(token.secret.expose().as_bytes())
        .expect("HMAC takes keys of any length");
    code.update(format!("{purpose} of {} until {value}", token.name).as_bytes());
    format!("{value}.{}", BASE64_URL_SAFE_NO_PAD.encode(code.finalize().into_bytes()))
}

pub fn find_cookies<'h>(headers: &'h HeaderMap, name: &'h str) -> impl Iterator<Item = &'h str> {
    let all =
        headers.get_all(COOKIE).into_iter().flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
    all.filter_map(move |cookie| str::from_utf8(cookie).ok()?.trim().strip_prefix(name)?.strip_prefix('='))
}

/// Returns a header only if it occurs once. A second value may be a forgery that the proxy did not remove.
fn single_header<'h>(headers: &'h HeaderMap, name: &str) -> Option<&'h str> {
    let mut all = headers.get_all(name).into_iter();
    str::from_utf8(all.next().filter(|_| all.next().is_none())?.as_bytes()).ok()
}

/// Returns a `Host` value without its port.
fn name(host: &str) -> &str {
    host.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok()).map_or(host, |(name, _)| name)
}

/// Returns the host's address if it is an IP literal or `localhost`, without using DNS.
fn literal_address(host: &str) -> Option<IpAddr> {
    match name(host) {
        "localhost" => Some([127, 0, 0, 1].into()),
        name => name.trim_matches(['[', ']']).parse().ok(),
    }
}

#[cfg(test)]
mod tests;
