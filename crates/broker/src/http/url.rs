//! The URL template of an HTTP destination. An event can fill in the path and the query, but never the host.

use std::fmt;
use std::str::FromStr;

use consign_core::event::Event;
use hyper::Uri;
use hyper::header::HeaderValue;
use hyper::http::uri::{Authority, Scheme};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use ring::digest::{SHA256, digest};

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

const PLACEHOLDERS: [&str; 5] = ["event_id", "event_type", "aggregate_id", "business_key", "key"];

/// A URL whose path and query may contain `{event_id}`, `{event_type}`, `{aggregate_id}`, `{business_key}` and
/// `{key}`. `Debug` and `Display` omit the path and the query, where webhook URLs carry their secret.
#[derive(Clone, PartialEq, Eq)]
pub struct Url {
    pub(super) encrypted: bool,
    pub(super) authority: Authority,
    /// Alternating literal text and placeholder names.
    parts: Vec<String>,
}

impl FromStr for Url {
    /// The problem, worded to follow the name of the config key.
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        const FORM: &str = "must start with https:// or http:// and a host without placeholders, and special \
                            characters must be percent-encoded as %XX";

        // `Uri` accepts braces in the path and the query, but not in the host. It would drop a fragment.
        let uri = text.parse::<Uri>().ok().filter(|_| text.is_ascii() && !text.contains('#')).ok_or(FORM)?;
        let (Some(scheme @ ("http" | "https")), Some(authority)) = (uri.scheme_str(), uri.authority()) else {
            return Err(FORM.into());
        };

        if authority.as_str().contains('@') {
            return Err(
                "contains a user name: put credentials into `auth` or `auth_file` of an HTTP destination, \
                        which `push_to` can name"
                    .into(),
            );
        }
        if authority.host().is_empty() || authority.port_u16().is_none() && authority != authority.host() {
            return Err("has an invalid host or port: write a host, and a port up to 65535".into());
        }

        let target = uri.query().map_or(uri.path().to_owned(), |query| format!("{}?{query}", uri.path()));
        let mut pieces = target.split('{');
        let mut parts = vec![pieces.next().unwrap_or_default().to_owned()];
        for piece in pieces {
            let known = piece.split_once('}').filter(|(name, _)| PLACEHOLDERS.contains(name));
            let (name, text) = known.ok_or_else(|| {
                format!("has an unknown placeholder: use {{{}}}", PLACEHOLDERS.join("}, {"))
            })?;
            parts.extend([name.to_owned(), text.to_owned()]);
        }

        if parts.iter().any(|part| part.contains('}')) {
            return Err("has a } outside a placeholder: percent-encode it as %7D".into());
        }
        Ok(Self { encrypted: scheme == "https", authority: authority.clone(), parts })
    }
}

impl Url {
    pub const fn is_encrypted(&self) -> bool {
        self.encrypted
    }

    /// Whether the URL has a placeholder that can identify an event, which `{event_type}` cannot.
    pub fn has_placeholder(&self) -> bool {
        self.parts.iter().skip(1).step_by(2).any(|name| name != "event_type")
    }

    pub(super) fn address(&self) -> (&str, u16) {
        let usual = if self.encrypted { 443 } else { 80 };
        (self.authority.host().trim_matches(['[', ']']), self.authority.port_u16().unwrap_or(usual))
    }

    pub(super) fn host_header(&self) -> HeaderValue {
        HeaderValue::from_str(self.authority.as_str()).expect("an authority is a valid header value")
    }

    /// Adds the scheme and host to `target`, as a proxy needs for a request without TLS.
    pub(super) fn absolute_target(&self, target: &Uri) -> Uri {
        let mut parts = target.clone().into_parts();
        parts.scheme = Some(Scheme::HTTP);
        parts.authority = Some(self.authority.clone());
        Uri::from_parts(parts).expect("a target has a path")
    }

    /// Returns the path and query with the event's values filled in.
    pub(super) fn target(&self, event: &Event, key: &str) -> Result<Uri, String> {
        let mut target = self.parts[0].clone();
        for pair in self.parts[1..].chunks(2) {
            let value = match pair[0].as_str() {
                "event_id" => event.id.as_str(),
                "event_type" => &event.event_type,
                "aggregate_id" => event.aggregate.id.as_deref().unwrap_or_default(),
                "business_key" => event.business_key.as_deref().unwrap_or_default(),
                _ => key,
            };
            // These values would make the URL point to a different resource.
            if matches!(value, "" | "." | "..") {
                return Err(format!(
                    "the event's {} is {value:?}, which cannot be used in the URL: give the event a \
                     different value",
                    pair[0]
                ));
            }
            target.extend(utf8_percent_encode(value, RESERVED));
            target.push_str(&pair[1]);
        }
        target
            .parse()
            .map_err(|_| "the URL is too long with the event's values filled in: shorten them".into())
    }
}

/// Returns a number by which the path and the query can be compared. It is too short to reveal a secret in them.
///
/// Relays store the number, so it must be the same in every build: the first four bytes of a SHA-256.
pub fn path_digest(url: &Url) -> u64 {
    let hash = digest(&SHA256, url.parts.join("\n").as_bytes());
    u32::from_be_bytes(*hash.as_ref().first_chunk().expect("a SHA-256 has 32 bytes")).into()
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

#[cfg(test)]
mod tests {
    use super::*;

    /// The value is from `printf '/hooks/\nevent_type\n?token=a' | sha256sum`.
    #[test]
    fn the_digest_of_a_path_is_the_same_in_every_build() {
        let url: Url = "https://example.com/hooks/{event_type}?token=a".parse().unwrap();

        assert_eq!(path_digest(&url), 0x9d46_8431);
    }

    #[test]
    fn the_path_and_the_query_are_kept_as_written() {
        for (written, kept) in
            [("", "/"), ("?a", "/?a"), ("/a?", "/a?"), ("//a/../%2e?b?c", "//a/../%2e?b?c")]
        {
            let url: Url = format!("https://example.com{written}").parse().unwrap();

            assert_eq!(url.parts, [kept]);
        }
    }

    #[test]
    fn an_invalid_url_is_rejected_without_being_quoted() {
        for rest in
            ["a:{key}/", "a:/", ":80/", "a\\b/", "a#/", "a/#", "a/}", "a/{", "a/é", "a/ ", "a:b@c/", "a:b/@c"]
        {
            let error = format!("https://{rest}s3cret").parse::<Url>().unwrap_err();

            assert!(!error.contains("s3cret"), "{rest}: {error}");
        }
    }
}
