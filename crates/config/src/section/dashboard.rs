//! `[dashboard]`: the HTTP listener for metrics, health checks and the web UI, and its access control.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use consign_broker::http::Network;
use url::{Position, Url};

use crate::checker::Checker;
use crate::connection::secret::Secret;
use crate::raw::{RawDashboard, RawProxy, RawToken};

/// The file of the local token, relative to the config.
const LOCAL_TOKEN_FILE: &str = ".consign/dashboard.token";
/// Minimum token length. Shorter tokens could be guessed.
const SECRET_CHARACTERS_MIN: usize = 16;

/// The dashboard's address and access rules.
#[derive(Clone, Debug)]
pub struct DashboardConfig {
    /// The address to listen on.
    pub listen: SocketAddr,
    /// The URL that browsers use, if it differs from `listen`.
    pub url: Option<PublicUrl>,
    /// The access tokens that the config lists.
    pub tokens: Vec<Token>,
    pub proxy: Option<ProxyConfig>,
    /// Set if the config has no tokens and no proxy. Metrics then need no token, and pages need the one in this file,
    /// which may be missing.
    pub local_token: Option<PathBuf>,
    /// Disables all actions in the web UI.
    pub readonly: bool,
    /// The role required to view payloads. `None` hides payloads from everyone.
    pub payloads: Option<Permission>,
    /// Lower-case names of payload fields and headers that are hidden from everyone.
    pub redact: Vec<String>,
}

/// An access level, called `role` in the config.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Permission {
    /// Read-only access.
    Viewer,
    /// May also perform actions.
    Operator,
}

/// An access token for the dashboard.
#[derive(Clone, Debug)]
pub struct Token {
    /// The name of the token's holder.
    pub name: String,
    pub secret: Secret,
    pub permission: Permission,
}

/// The URL at which browsers reach the dashboard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublicUrl {
    pub is_https: bool,
    /// The expected `Host` header: lower case, without the scheme's default port.
    pub host: String,
    /// The path prefix without a trailing slash. May be empty.
    pub prefix: String,
}

/// A reverse proxy that authenticates users.
#[derive(Clone, Debug)]
pub struct ProxyConfig {
    from: Vec<Network>,
    /// The header that names the user.
    pub user: String,
    /// The header that lists the user's groups.
    pub groups: String,
    /// The groups whose members are operators.
    pub operators: Vec<String>,
}

impl ProxyConfig {
    /// Returns whether `peer` is one of the proxy's addresses.
    pub fn is_at(&self, peer: IpAddr) -> bool {
        // Both the config and the listener may write an IPv4 address in its IPv6 form.
        let mapped = match peer {
            IpAddr::V4(address) => address.to_ipv6_mapped().into(),
            IpAddr::V6(_) => peer,
        };
        self.from.iter().any(|network| network.contains(peer.to_canonical()) || network.contains(mapped))
    }
}

/// Validates `[dashboard]`. Without the section, the process opens no HTTP listener.
pub fn read_dashboard(checker: &mut Checker<'_>, raw: Option<RawDashboard>) -> Option<DashboardConfig> {
    let RawDashboard { listen, url, token, proxy, readonly, payloads, redact } = raw?;
    let names: Vec<&str> = token.iter().map(|token| token.name.as_deref().unwrap_or_default()).collect();
    checker.unique(&names, |index| format!("dashboard.token[{index}].name"));
    let local_token = (token.is_empty() && proxy.is_none()).then(|| checker.path(LOCAL_TOKEN_FILE));
    let tokens =
        token.into_iter().enumerate().filter_map(|(index, raw)| self::read_token(checker, index, raw));
    let tokens = tokens.collect();

    let invalid =
        "invalid URL: write a scheme, a host and a plain path, such as https://ops.example.com/consign/";
    let url = url.and_then(|url| checker.valid("dashboard.url", public_url(&url).ok_or(invalid)));
    let proxy = proxy.map(|raw| self::read_proxy(checker, raw));
    let readers =
        [("viewers", Some(Permission::Viewer)), ("operators", Some(Permission::Operator)), ("nobody", None)];
    let payloads = checker.choice("dashboard.payloads", &payloads, &readers).flatten();
    let redact = redact.iter().map(|name| name.to_lowercase()).collect();

    let Ok(address) = listen.parse::<SocketAddr>() else {
        let text = format!(
            "{listen:?} is not a valid address: write an IP address and a port, such as 127.0.0.1:9185"
        );
        checker.reject("dashboard.listen", text);
        return None;
    };
    Some(DashboardConfig { listen: address, url, tokens, proxy, local_token, readonly, payloads, redact })
}

/// Normalizes the URL as a browser does, so that it equals the headers `Host` and `Origin`.
fn public_url(text: &str) -> Option<PublicUrl> {
    let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"))?;
    // These two parts include any user, query or fragment, which the check then rejects.
    let host = &url[Position::BeforeUsername..Position::AfterPort];
    let prefix = url[Position::BeforePath..].trim_end_matches('/');

    let is_plain =
        is_made_of(host, ".-_:[]") && prefix.split('/').skip(1).all(|step| is_made_of(step, ".-_~"));
    is_plain.then(|| PublicUrl {
        is_https: url.scheme() == "https",
        host: host.into(),
        prefix: prefix.into(),
    })
}

fn is_made_of(text: &str, punctuation: &str) -> bool {
    !text.is_empty()
        && text.chars().all(|character| character.is_ascii_alphanumeric() || punctuation.contains(character))
}

fn read_proxy(
    checker: &mut Checker<'_>,
    RawProxy { from, user, groups, operators }: RawProxy,
) -> ProxyConfig {
    const FIX: &str = "list the proxy's addresses, such as from = [\"10.0.0.7\", \"10.1.0.0/24\"]";
    if from.is_empty() {
        checker.reject("dashboard.proxy.from", format!("required key is missing: {FIX}"));
    }
    for text in from.iter().filter(|text| parse_network(text).is_none()) {
        checker.reject(
            "dashboard.proxy.from",
            format!("{text:?} is not a valid network, or matches every address: {FIX}"),
        );
    }

    for (key, header) in [("dashboard.proxy.user", &user), ("dashboard.proxy.groups", &groups)] {
        if !is_made_of(header, "-_") {
            checker.reject(
                key,
                format!("{header:?} is not a valid header name: use letters, digits and hyphens"),
            );
        }
    }

    ProxyConfig {
        from: from.iter().filter_map(|text| parse_network(text)).collect(),
        user,
        groups,
        operators,
    }
}

/// Rejects a network that would trust every address.
fn parse_network(text: &str) -> Option<Network> {
    text.parse::<Network>().ok().filter(|network| !network.is_everything())
}

fn read_token(checker: &mut Checker<'_>, index: usize, raw: RawToken) -> Option<Token> {
    let key = |key: &str| format!("dashboard.token[{index}].{key}");
    let name = checker.required_name(&key("name"), raw.name, "prometheus");
    let roles = [("viewer", Permission::Viewer), ("operator", Permission::Operator)];
    let role = checker.required(&key("role"), raw.role, "role = \"viewer\"");
    let permission = role.and_then(|role| checker.choice(&key("role"), &role, &roles));
    let file = checker.required(&key("file"), raw.file, "file = \"metrics.token\"")?;
    let secret = checker.secret(&key("file"), &file)?;
    let text = secret.expose();
    if text.len() < SECRET_CHARACTERS_MIN || !text.bytes().all(|byte| byte.is_ascii_graphic()) {
        let text = format!(
            "{file:?} does not contain a valid token: use at least {SECRET_CHARACTERS_MIN} printable ASCII \
             characters without spaces, such as the output of `openssl rand -hex 32`"
        );
        checker.reject(&key("file"), text);
    }
    Some(Token { name: name?, secret, permission: permission? })
}
