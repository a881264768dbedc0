//! Validates a destination with `type = "http"`: a provider that events are delivered to as HTTP calls. Also builds
//! the destination for a URL in a consumer's `push_to`.
//!
//! `answers` validates the rules for responses.

mod answers;
pub mod keys;
pub mod open;

use std::time::Duration;

use consign::effects::{
    Credentials, Encoding, HeaderName, HeaderValue, Network, Options, Proxies, SecondCopy, Url,
};
use consign_core::relay::RelaySettings;

use crate::broker::DestinationConfig;
use crate::checker::Checker;
use crate::connection::secret::Secret;
use crate::connection::tls::{TlsFiles, check_client, tls_files};
use crate::raw::RawConsumer;

pub use answers::check_follow_ups;
use keys::Keys;

/// Headers that users cannot set, because they frame the request or consign sets them.
const RESERVED_HEADERS: [&str; 7] =
    ["host", "content-length", "transfer-encoding", "connection", "upgrade", "expect", "accept-encoding"];

/// Validates an HTTP destination. `section` is its path in the config.
pub fn read(
    checker: &mut Checker<'_>,
    section: &str,
    mut raw: Keys,
    relay: &RelaySettings,
) -> Option<Options> {
    let key = |key: &str| format!("{section}.{key}");
    let url = read_url(checker, &key("url"), raw.url.take());
    let deadline = raw.deadline_seconds.map_or(relay.publish.deadline, |seconds| {
        checker.seconds(&key("deadline_seconds"), seconds, 1..=3600)
    });
    // Stand-in values let validation continue and report the remaining errors.
    let duplicates = read_duplicates(checker, section, &raw, deadline).unwrap_or(SecondCopy::Harmful);
    let mut options = Options::new(url.or_else(|| "https://unknown.invalid".parse().ok())?, duplicates);

    options.limits.deadline = deadline;
    options.credentials = read_credentials(checker, section, &raw);
    options.key_quoted = raw.key_quoted;
    if let Some(name) = raw.key_header.and_then(|name| header_name(checker, &key("key_header"), &name)) {
        options.key_header = name;
    }
    let encodings =
        [("json", Encoding::Json), ("form", Encoding::Form), ("cloudevents", Encoding::CloudEvents)];
    if let Some(encoding) = raw.encode.and_then(|word| checker.choice(&key("encode"), &word, &encodings)) {
        options.encoding = encoding;
    }
    set_concurrency(checker, &key("concurrency"), raw.concurrency, &mut options);
    if let Some(bytes) = raw.answer_bytes {
        options.answer_bytes = checker.within(&key("answer_bytes"), bytes, 0..=64 << 10);
    }

    for network in &raw.allow_networks {
        options.allowed.extend(checker.valid(&key("allow_networks"), network.parse::<Network>()));
    }
    // `None` ignores the proxy variables. Otherwise the value says whether host names are left to the proxy.
    let trust = [("checked", Some(false)), ("trusted", Some(true)), ("none", None)];
    if let Some(Some(trusted)) =
        checker.choice(&key("proxy"), raw.proxy.as_deref().unwrap_or("checked"), &trust)
    {
        options.proxies = Proxies::from_variables(&checker.environment.variables);
        options.proxies.trusted = trusted;
    }

    for (index, rule) in raw.answer.into_iter().enumerate() {
        options.answers.push(answers::read_rule(checker, &key(&format!("answer[{index}]")), rule));
    }
    options.lookup = raw.lookup.and_then(|lookup| answers::read_lookup(checker, &key("lookup"), lookup));

    let tls = tls_files(checker, section, raw.tls_ca_file, raw.tls_client_cert_file, raw.tls_client_key_file);
    check_client(checker, section, &tls);
    if !options.url.is_encrypted() && tls != TlsFiles::default() {
        checker.reject(&key("url"), "TLS files are set, but the URL does not use TLS: write https://");
    }
    for (name, url) in
        [("url", Some(&options.url)), ("lookup.url", options.lookup.as_ref().map(|lookup| &lookup.url))]
    {
        if url.is_some_and(|url| !url.is_encrypted()) && raw.allow_networks.is_empty() {
            checker.reject(
                &key(name),
                "the URL is not encrypted: write https://, or allow its network explicitly, such as \
                 allow_networks = [\"127.0.0.0/8\"]",
            );
        }
    }
    options.tls = tls.options();
    Some(options)
}

/// Returns the destination for the URL in the `push_to` of the consumer at `section`.
pub fn own_service(
    checker: &mut Checker<'_>,
    section: &str,
    text: String,
    consumer: &RawConsumer,
    relay: &RelaySettings,
) -> DestinationConfig {
    /// Loopback and private networks, and the shared range that some clusters use for pods.
    const INTERNAL: [&str; 7] =
        ["127.0.0.0/8", "::1", "10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "fc00::/7"];
    let stand_in = || "https://unknown.invalid".parse().expect("the constant is a valid URL");
    let url = read_url(checker, &format!("{section}.push_to"), Some(text)).unwrap_or_else(stand_in);
    // The handler deduplicates, as every consumer does.
    let mut options = Options::new(url, SecondCopy::Harmless);
    options.limits.deadline = relay.publish.deadline;
    options.allowed = INTERNAL.iter().filter_map(|network| network.parse().ok()).collect();
    set_concurrency(checker, &format!("{section}.concurrency"), consumer.concurrency, &mut options);
    options.push_success = (consumer.success_status)
        .map(|status| checker.within(&format!("{section}.success_status"), status, 200..=299));
    let signing_files = consumer.signing_files.clone();
    options.credentials = read_credentials(checker, section, &Keys { signing_files, ..Keys::default() });
    DestinationConfig::Http(options.into())
}

/// Sets the status that acknowledges a push to this destination, unless it has one.
pub fn default_push_success(destination: &mut DestinationConfig, status: u16) {
    if let DestinationConfig::Http(options) = destination {
        options.push_success.get_or_insert(status);
    }
}

fn set_concurrency(checker: &mut Checker<'_>, key: &str, requests: Option<u64>, options: &mut Options) {
    if let Some(requests) = requests {
        options.limits.window = checker.within(key, requests, 1..=1000);
    }
}

fn read_url(checker: &mut Checker<'_>, key: &str, text: Option<String>) -> Option<Url> {
    let text = checker.required(key, text, "url = \"https://api.pay.example/v1/refunds\"")?;
    match checker.expanded(key, &text)?.expose().parse() {
        Ok(url) => Some(url),
        Err(why) => {
            // Another service's URL may depend on variables that are not set here.
            if checker.is_own() {
                checker.reject(key, why);
            }
            None
        }
    }
}

/// Validates `duplicates`, which says what the provider does with a repeated request, together with `key_hours`.
fn read_duplicates(
    checker: &mut Checker<'_>,
    section: &str,
    raw: &Keys,
    deadline: Duration,
) -> Option<SecondCopy> {
    let key = format!("{section}.duplicates");
    let hours_key = format!("{section}.key_hours");
    let example = "how the provider treats a duplicate request: \"recognised\" (deduplicated by idempotency key), \
         \"harmful\" or \"harmless\"";
    let word = checker.required(&key, raw.duplicates.clone(), example)?;
    // "recognised" has no value yet, because it needs the duration from `key_hours`.
    let words = [
        ("recognised", None),
        ("harmful", Some(SecondCopy::Harmful)),
        ("harmless", Some(SecondCopy::Harmless)),
    ];

    let why = match (checker.choice(&key, &word, &words)?, raw.key_hours) {
        (Some(plain), None) => return Some(plain),
        (Some(_), Some(_)) => format!("does not apply to duplicates = \"{word}\": remove it"),
        (None, None) => {
            "required key is missing: write how long the provider keeps idempotency keys, such as key_hours \
             = 24"
                .into()
        }
        (None, Some(hours)) => match Duration::try_from_secs_f64(hours * 3600.0) {
            Ok(kept) if kept > deadline => return Some(SecondCopy::Recognised(kept)),
            _ => format!(
                "{hours} is not a duration longer than the request deadline: write how many hours the \
                 provider keeps idempotency keys, or set duplicates = \"harmful\""
            ),
        },
    };
    checker.reject(&hours_key, why);
    None
}

/// Collects the configured headers, the authorization header and the signing keys.
fn read_credentials(checker: &mut Checker<'_>, section: &str, raw: &Keys) -> Credentials {
    let key = |key: &str| format!("{section}.{key}");
    let mut credentials = Credentials::default();
    let mut add = |checker: &mut Checker<'_>, key: &str, name: &str, value: Option<Secret>| {
        let (Some(name), Some(value)) = (header_name(checker, key, name), value) else { return };
        match HeaderValue::from_str(value.expose()) {
            Ok(value) => drop(credentials.headers.insert(name, value)),
            Err(_) => {
                checker.reject(
                    key,
                    "the value contains a character that is not allowed in a header, such as a line break: \
                     remove it",
                );
            }
        }
    };

    for (name, text) in &raw.headers {
        let key = key(&format!("headers.{name}"));
        let value = checker.expanded(&key, text);
        add(checker, &key, name, value);
    }

    if raw.auth.is_some() && raw.auth_file.is_some() {
        checker.reject(&key("auth_file"), "both auth and auth_file are set: remove one of them");
    }
    let name = raw.auth_header.as_deref().unwrap_or("authorization");
    if let Some(text) = &raw.auth {
        if !text.contains("${") {
            checker.note_inline_secret(&key("auth"));
        }
        let value = checker.expanded(&key("auth"), text);
        add(checker, &key("auth"), name, value);
    } else if let Some(file) = &raw.auth_file {
        let value = checker.secret(&key("auth_file"), file);
        add(checker, &key("auth_file"), name, value);
    }

    for (index, file) in raw.signing_files.iter().enumerate() {
        let key = key(&format!("signing_files[{index}]"));
        match checker
            .secret(&key, file)
            .filter(|_| checker.needs_secrets(&key))
            .map(|secret| secret.expose().parse())
        {
            Some(Ok(signing)) => credentials.signing.push(signing),
            Some(Err(why)) => checker.reject(&key, format!("{file} {why}")),
            None => {}
        }
    }
    credentials
}

fn header_name(checker: &mut Checker<'_>, key: &str, name: &str) -> Option<HeaderName> {
    let usable = HeaderName::try_from(name).ok().filter(|name| !RESERVED_HEADERS.contains(&name.as_str()));
    if usable.is_none() {
        checker.reject(
            key,
            format!(
                "cannot set header {name:?}: use letters, digits and hyphens, and none of the reserved \
                 headers {}",
                RESERVED_HEADERS.join(", ")
            ),
        );
    }
    usable
}
