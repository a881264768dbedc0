//! Where requests go. The config holds scheme, host and port; an event adds text to path and query, and nothing else.

use std::fmt;
use std::str::FromStr;

use consign_core::event::Event;
use hyper::Uri;
use hyper::header::HeaderValue;
use hyper::http::uri::Authority;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

const PLACEHOLDERS: [&str; 4] = ["event_id", "aggregate_id", "business_key", "key"];

/// A url whose path and query may hold `{event_id}`, `{aggregate_id}`, `{business_key}` and `{key}`. It shows neither: webhooks
/// have their secret there.
#[derive(Clone, PartialEq, Eq)]
pub struct Url {
    pub(super) encrypted: bool,
    authority: Authority,
    /// Text and placeholders in turn.
    parts: Vec<String>,
}

impl FromStr for Url {
    /// What is wrong with it, as something that is said of the url.
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (encrypted, rest) = match text.split_once("://") {
            Some(("https", rest)) => (true, rest),
            Some(("http", rest)) => (false, rest),
            _ => return Err("does not begin with https:// or http://: write one of them".into()),
        };
        let (authority, target) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        if authority.contains('@') {
            return Err("holds a user: put credentials into auth or auth_file".into());
        }
        let is_whole =
            |it: &Authority| !it.host().is_empty() && (it.port_u16().is_some() || it.host() == authority);
        let authority = authority
            .parse()
            .ok()
            .filter(is_whole)
            .ok_or("has no usable host and port: write them out, without placeholders")?;
        let target = if target.starts_with('/') { target.to_owned() } else { format!("/{target}") };
        let mut pieces = target.split('{');
        let mut parts = vec![pieces.next().unwrap_or_default().to_owned()];
        for piece in pieces {
            let known = piece.split_once('}').filter(|(name, _)| PLACEHOLDERS.contains(name));
            let (name, text) = known.ok_or_else(|| {
                format!("has an unknown placeholder: use {{{}}}", PLACEHOLDERS.join("}, {"))
            })?;
            parts.extend([name.to_owned(), text.to_owned()]);
        }
        let plain = parts.concat();
        if plain.contains(['#', '}']) || !plain.is_ascii() || plain.parse::<Uri>().is_err() {
            return Err("has a character that no url has: write it as %XX".into());
        }
        Ok(Self { encrypted, authority, parts })
    }
}

impl Url {
    pub const fn is_encrypted(&self) -> bool {
        self.encrypted
    }

    /// Whether it differs from event to event.
    pub fn has_placeholder(&self) -> bool {
        self.parts.len() > 1
    }

    pub(super) fn address(&self) -> (&str, u16) {
        let usual = if self.encrypted { 443 } else { 80 };
        (self.authority.host().trim_matches(['[', ']']), self.authority.port_u16().unwrap_or(usual))
    }

    pub(super) fn host_header(&self) -> HeaderValue {
        HeaderValue::from_str(self.authority.as_str()).expect("an authority is printable")
    }

    /// Path and query for an event.
    pub(super) fn target(&self, event: &Event, key: &str) -> Result<Uri, String> {
        let mut target = self.parts[0].clone();
        for pair in self.parts[1..].chunks(2) {
            let value = match pair[0].as_str() {
                "event_id" => event.id.as_str(),
                "aggregate_id" => event.aggregate.id.as_deref().unwrap_or_default(),
                "business_key" => event.business_key.as_deref().unwrap_or_default(),
                _ => key,
            };
            // Each of them would name another resource.
            if matches!(value, "" | "." | "..") {
                return Err(format!("{} is {value:?}, and the url needs it: give the event one", pair[0]));
            }
            target.extend(utf8_percent_encode(value, RESERVED));
            target.push_str(&pair[1]);
        }
        target.parse().map_err(|_| "the url is too long with the event's values: shorten them".into())
    }
}

impl fmt::Display for Url {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}://{}", if self.encrypted { "https" } else { "http" }, self.authority)
    }
}

impl fmt::Debug for Url {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, formatter)
    }
}
