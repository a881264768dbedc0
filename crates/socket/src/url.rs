//! The URL parser for database and broker connections, built on the `url` crate.
//!
//! Connection URLs differ from web URLs in ways that the crate does not support: they may list several hosts, `#`
//! is an ordinary character in a password, and the path is a name that must not be normalized (a virtual host
//! may be called `..`).

use std::fmt::Display;

use percent_encoding::{AsciiSet, CONTROLS, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use url::{Host, ParseError, Url};

/// Characters that the `url` crate would drop or read as the start of a fragment.
const LITERAL: &AsciiSet = &CONTROLS.add(b' ').add(b'#');
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// The percent-decoded parts of `scheme://user:password@host:port,host:port/path?key=value`.
///
/// It does not implement `Debug`, because it holds the password.
pub struct Parts {
    /// In lower case.
    pub scheme: String,
    /// `None` if the URL has no `@`.
    pub user: Option<String>,
    pub password: Option<String>,
    /// At least one host and its port. IPv6 addresses have no brackets.
    pub addresses: Vec<(String, Option<u16>)>,
    /// Without the leading slash; `None` if it is empty.
    pub path: Option<String>,
    pub query: Vec<(String, String)>,
}

/// The part of a URL that is malformed. It holds no text, since any part of a malformed URL may be the password.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Malformed {
    Scheme,
    Host,
    /// The port is not a number from 1 to 65535.
    Port,
    /// The path has a second `/` or an `@`, which usually means that the password has an unencoded `/`.
    Path,
    /// The named part is not percent-encoded UTF-8.
    Encoding(&'static str),
}

/// Splits a connection URL into its parts.
pub fn parse(text: &str) -> Result<Parts, Malformed> {
    let is_scheme = |name: &str| {
        !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'+')
    };
    let (scheme, rest) =
        text.split_once("://").filter(|(name, _)| is_scheme(name)).ok_or(Malformed::Scheme)?;
    let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
    if path.contains(['/', '@']) {
        return Err(Malformed::Path);
    }

    let (credentials, hosts) = authority.split_at(authority.rfind('@').map_or(0, |at| at + 1));
    let urls =
        hosts.split(',').map(|host| parse_authority(credentials, host)).collect::<Result<Vec<_>, _>>()?;
    let user = (!credentials.is_empty()).then(|| decode(urls[0].username(), "user"));
    let password = credentials.contains(':').then(|| decode(urls[0].password().unwrap_or(""), "password"));
    let query = query.split('&').filter(|pair| !pair.is_empty()).map(|pair| {
        let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
        Ok((decode(key, "query")?, decode(value, "query")?))
    });

    Ok(Parts {
        scheme: scheme.to_ascii_lowercase(),
        user: user.transpose()?,
        password: password.transpose()?,
        addresses: urls.iter().map(host_and_port).collect::<Result<_, _>>()?,
        path: Some(decode(path, "path")?).filter(|path| !path.is_empty()),
        query: query.collect::<Result<_, _>>()?,
    })
}

/// Percent-encodes every character that has a meaning in a URL.
pub fn encode(text: &str) -> impl Display {
    utf8_percent_encode(text, RESERVED)
}

fn parse_authority(credentials: &str, host: &str) -> Result<Url, Malformed> {
    // A neutral scheme, so that the crate applies no default port or other rule of a web scheme.
    let text = format!("x://{}", utf8_percent_encode(&[credentials, host].concat(), LITERAL));
    match Url::parse(&text) {
        Ok(url) if url.port() != Some(0) && !host.ends_with(':') => Ok(url),
        Ok(_) | Err(ParseError::InvalidPort) => Err(Malformed::Port),
        Err(_) => Err(Malformed::Host),
    }
}

fn host_and_port(url: &Url) -> Result<(String, Option<u16>), Malformed> {
    let host = match url.host() {
        None | Some(Host::Domain("")) => return Err(Malformed::Host),
        Some(Host::Domain(name)) => decode(name, "host")?,
        Some(Host::Ipv4(address)) => address.to_string(),
        Some(Host::Ipv6(address)) => address.to_string(),
    };
    Ok((host, url.port()))
}

/// Unlike a browser, rejects a `%` without two hexadecimal digits: it is most likely a password that was not encoded.
fn decode(text: &str, part: &'static str) -> Result<String, Malformed> {
    let is_escape =
        |rest: &str| rest.get(..2).is_some_and(|it| it.bytes().all(|byte| byte.is_ascii_hexdigit()));
    let decoded =
        percent_decode_str(text).decode_utf8().ok().filter(|_| text.split('%').skip(1).all(is_escape));
    decoded.map(Into::into).ok_or(Malformed::Encoding(part))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_and_names_are_not_normalized_like_web_urls() {
        for text in ["p#ss", "p@ss", "p:s s", "p\\s\ts", "[pä,ss]", "a+b", "..", ""] {
            let name = text.replace('@', "%40");
            let parts = parse(&format!("amqp://app:{text}@MQ:80/{name}?key={text}")).unwrap();

            assert_eq!(parts.password.as_deref(), Some(text));
            assert_eq!(parts.addresses, [("MQ".to_owned(), Some(80))]);
            assert_eq!(parts.path.unwrap_or_default(), text);
            assert_eq!(parts.query, [("key".to_owned(), text.to_owned())]);
        }
    }
}
