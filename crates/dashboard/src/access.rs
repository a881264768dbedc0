//! Whose a request is, and whether it comes from where it should.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Mutex;
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use consign_config::{DashboardConfig, Permission, Token};
use hmac::{Hmac, KeyInit, Mac};
use hyper::HeaderMap;
use hyper::header::{AUTHORIZATION, COOKIE, HOST, ORIGIN};
use sha2::Sha256;
use subtle::ConstantTimeEq;
use tokio::time::Instant;

use crate::{lock, unix_time};

pub const SESSION_COOKIE: &str = "consign_session";
pub const SESSION: Duration = Duration::from_hours(12);
/// An address may show so many wrong tokens within so long.
pub const GUESSES: (u32, Duration) = (10, Duration::from_mins(1));
/// So many addresses are remembered; further ones count as one.
const GUESSERS_MAX: usize = 10_000;

/// Top-level domains that do not exist in the public DNS and that service discovery uses.
const PRIVATE_DOMAINS: [&str; 5] = ["svc", "local", "internal", "localhost", "consul"];

/// Somebody who got in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Visitor {
    /// For the audit.
    pub name: String,
    pub permission: Permission,
    pub by: Entrance,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Entrance {
    /// No browser adds that header by itself, so no other site can have caused the request.
    Bearer,
    Cookie,
    Proxy,
    /// The config asks for nothing.
    Open,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    Unknown,
    TooManyGuesses,
}

pub struct Gate {
    pub settings: DashboardConfig,
    /// Wrong tokens by address, since this moment.
    guesses: Mutex<(Instant, HashMap<Option<IpAddr>, u32>)>,
}

impl Gate {
    pub fn new(settings: DashboardConfig) -> Self {
        Self { settings, guesses: Mutex::new((Instant::now(), HashMap::new())) }
    }

    pub fn visitor(&self, peer: IpAddr, headers: &HeaderMap) -> Result<Visitor, Refusal> {
        let DashboardConfig { tokens, proxy, url, .. } = &self.settings;
        if tokens.is_empty() && proxy.is_none() {
            // A proxy in front opens the loopback address to whoever reaches the proxy.
            let is_local = url
                .as_ref()
                .is_none_or(|url| address(&url.host).is_some_and(|address| address.is_loopback()));
            let permission = if is_local { Permission::Operator } else { Permission::Viewer };
            return Ok(Visitor { name: "anonymous".into(), permission, by: Entrance::Open });
        }
        if let Some(proxy) = proxy.as_ref().filter(|proxy| proxy.is_at(peer))
            && let Some(user) = only(headers, &proxy.user).filter(|user| !user.is_empty())
        {
            let mut groups = only(headers, &proxy.groups).unwrap_or_default().split(',').map(str::trim);
            let acts = groups
                .any(|group| !group.is_empty() && proxy.operators.iter().any(|operators| operators == group));
            let permission = if acts { Permission::Operator } else { Permission::Viewer };
            return Ok(Visitor { name: user.into(), permission, by: Entrance::Proxy });
        }
        let shown = only(headers, AUTHORIZATION.as_str()).and_then(|shown| shown.split_once(' '));
        let (token, by) = match shown.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer")) {
            Some((_, secret)) => (self.token(peer, secret)?, Entrance::Bearer),
            None => (
                cookies(headers, SESSION_COOKIE).find_map(|it| self.owner(it)).ok_or(Refusal::Unknown)?,
                Entrance::Cookie,
            ),
        };
        Ok(Visitor { name: token.name.clone(), permission: token.permission, by })
    }

    /// The token with this secret. How long the comparison takes tells nothing about it.
    pub fn token(&self, peer: IpAddr, secret: &str) -> Result<&Token, Refusal> {
        let (since, guesses) = &mut *lock(&self.guesses);
        if since.elapsed() >= GUESSES.1 || guesses.is_empty() {
            (*since, *guesses) = (Instant::now(), HashMap::new());
        }
        let guesser =
            Some(peer).filter(|peer| guesses.len() < GUESSERS_MAX || guesses.contains_key(&Some(*peer)));
        if guesses.get(&guesser) >= Some(&GUESSES.0) {
            return Err(Refusal::TooManyGuesses);
        }
        let found = self
            .settings
            .tokens
            .iter()
            .find(|token| token.secret.expose().as_bytes().ct_eq(secret.as_bytes()).into());
        found.ok_or_else(|| {
            *guesses.entry(guesser).or_default() += 1;
            Refusal::Unknown
        })
    }

    fn owner(&self, shown: &str) -> Option<&Token> {
        let until = shown
            .split_once('.')?
            .0
            .parse()
            .map(Duration::from_secs)
            .ok()
            .filter(|until| *until > unix_time())?;
        self.settings
            .tokens
            .iter()
            .find(|token| session(token, until).as_bytes().ct_eq(shown.as_bytes()).into())
    }

    /// Whether the request is meant for this process. Anybody can make a name of their own lead to 127.0.0.1, and their pages
    /// would then be of one origin with ours; an address cannot be turned that way.
    pub fn is_addressed(&self, headers: &HeaderMap) -> bool {
        let is_public = |host: &str| {
            self.settings.url.as_ref().is_some_and(|url| name(&url.host).eq_ignore_ascii_case(name(host)))
        };
        only(headers, HOST.as_str()).is_some_and(|host| address(host).is_some() || is_public(host))
    }

    /// Whether `/metrics` may answer under the request's `Host`. A page that uses DNS rebinding has no token, and its name is in
    /// the public DNS. It can set the headers of a proxy, though, which count if the proxy and the browser run on this machine.
    pub fn may_scrape(&self, visitor: &Visitor, peer: IpAddr, headers: &HeaderMap) -> bool {
        let is_authenticated = match visitor.by {
            Entrance::Bearer | Entrance::Cookie => true,
            Entrance::Proxy => !peer.to_canonical().is_loopback(),
            Entrance::Open => false,
        };
        let is_private = |host: &str| {
            let domain = name(host).trim_end_matches('.').rsplit_once('.').map(|(_, domain)| domain);
            domain.is_none_or(|domain| {
                PRIVATE_DOMAINS.iter().any(|private| domain.eq_ignore_ascii_case(private))
            })
        };
        // Every browser sends the header.
        is_authenticated
            || !headers.contains_key(HOST)
            || self.is_addressed(headers)
            || only(headers, HOST.as_str()).is_some_and(is_private)
    }

    /// Whether one of our own pages made the request. Over plain http browsers send `Sec-Fetch-Site` to loopback addresses only.
    pub fn is_from_here(&self, headers: &HeaderMap) -> bool {
        let public = self
            .settings
            .url
            .as_ref()
            .map(|url| format!("http{}://{}", if url.is_https { "s" } else { "" }, url.host));
        let direct = only(headers, HOST.as_str())
            .filter(|host| address(host).is_some())
            .map(|host| format!("http://{host}"));
        let origin = headers.get(ORIGIN).map(|origin| public.iter().chain(&direct).any(|own| own == origin));
        let site = headers.get("sec-fetch-site").map(|site| site == "same-origin");
        origin.into_iter().chain(site).reduce(|one, other| one && other).unwrap_or(false)
    }

    /// The value of `Set-Cookie` in the response to a request with these headers.
    ///
    /// Browsers drop a `Secure` cookie that arrives over plain http, as at the process's own address. `Origin` shows the scheme
    /// that the browser used. `Host` only suggests it, because a proxy may rewrite it, so a session does not rely on `Host`.
    pub fn cookie(&self, request: &HeaderMap, name: &str, value: &str, lasts: Duration) -> String {
        let url = self.settings.url.as_ref();
        let path = url.map(|url| url.prefix.as_str()).filter(|prefix| !prefix.is_empty()).unwrap_or("/");
        let is_plain = match only(request, ORIGIN.as_str()) {
            Some(origin) => origin.starts_with("http://"),
            None => name != SESSION_COOKIE && only(request, HOST.as_str()).and_then(address).is_some(),
        };
        let secure = if url.is_some_and(|url| url.is_https) && !is_plain { "; Secure" } else { "" };
        // Not Strict: the link of an alert is to open its page. No GET changes anything.
        format!("{name}={value}; Path={path}; Max-Age={}; HttpOnly; SameSite=Lax{secure}", lasts.as_secs())
    }
}

/// What proves that somebody has shown a token. Every process with that token accepts it, and none once the token is changed.
pub fn session(token: &Token, until: Duration) -> String {
    let mut code = Hmac::<Sha256>::new_from_slice(token.secret.expose().as_bytes())
        .expect("HMAC takes keys of any length");
    code.update(format!("session of {} until {}", token.name, until.as_secs()).as_bytes());
    format!("{}.{}", until.as_secs(), BASE64_URL_SAFE_NO_PAD.encode(code.finalize().into_bytes()))
}

pub fn cookies<'h>(headers: &'h HeaderMap, name: &'h str) -> impl Iterator<Item = &'h str> {
    let all =
        headers.get_all(COOKIE).into_iter().flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
    all.filter_map(move |cookie| str::from_utf8(cookie).ok()?.trim().strip_prefix(name)?.strip_prefix('='))
}

/// A header that is there once. Of two, one is the client's, which a proxy failed to take away.
fn only<'h>(headers: &'h HeaderMap, name: &str) -> Option<&'h str> {
    let mut all = headers.get_all(name).into_iter();
    str::from_utf8(all.next().filter(|_| all.next().is_none())?.as_bytes()).ok()
}

/// A host without its port.
fn name(host: &str) -> &str {
    host.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok()).map_or(host, |(name, _)| name)
}

/// The address that a host is, whatever name servers say.
fn address(host: &str) -> Option<IpAddr> {
    match name(host) {
        "localhost" => Some([127, 0, 0, 1].into()),
        name => name.trim_matches(['[', ']']).parse().ok(),
    }
}

#[cfg(test)]
mod tests;
