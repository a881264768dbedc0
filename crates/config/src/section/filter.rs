//! `[filter]`: a Redis cache that detects duplicates before they reach the database.

use std::path::PathBuf;
use std::time::Duration;

use consign_core::filter::check_ttl;

use super::horizon::Horizon;
use crate::checker::Checker;
use crate::raw::RawFilter;
use crate::url::ConnectionUrl;

/// Settings for the Redis duplicate filter.
#[derive(Clone, Debug)]
pub struct FilterConfig {
    /// A `redis://` or `rediss://` URL whose path is the database number.
    pub url: ConnectionUrl,
    /// A file with the certificate authorities to trust.
    pub tls_ca_file: Option<PathBuf>,
    /// The prefix of every Redis key.
    pub prefix: String,
    /// How long an applied operation stays in the filter.
    pub ttl: Duration,
    /// The timeout for each Redis call.
    pub timeout: Duration,
}

/// Validates `[filter]`. The `horizon`, how late a duplicate can arrive, is the default and the minimum of the TTL.
pub fn read_filter(
    checker: &mut Checker<'_>,
    raw: Option<RawFilter>,
    horizon: Horizon,
) -> Option<FilterConfig> {
    const TTL_SECONDS_MAX: u64 = 100 * 365 * 86_400;
    let raw = raw?;
    if let Some(kind) = checker.required("filter.type", raw.kind, "type = \"redis\"") {
        checker.choice("filter.type", &kind, &[("redis", ())]);
    }

    let printable = raw.prefix.bytes().all(|byte| byte.is_ascii_graphic());
    if !printable || !(1..=64).contains(&raw.prefix.len()) {
        let text = format!(
            "{:?} is not a valid prefix: use 1 to 64 printable ASCII characters without spaces",
            raw.prefix
        );
        checker.reject("filter.prefix", text);
    }

    let ttl = match raw.ttl_seconds {
        Some(seconds) => checker.seconds("filter.ttl_seconds", seconds, 1..=TTL_SECONDS_MAX),
        None => horizon.total(),
    };
    if let Err(problem) = check_ttl(ttl, horizon.total()) {
        checker.reject("filter.ttl_seconds", problem);
    }
    let timeout = checker.milliseconds("filter.timeout_milliseconds", raw.timeout_milliseconds, 1..=10_000);
    let tls_ca_file = checker.file("filter.tls_ca_file", raw.tls_ca_file, crate::parsing::text::Limit::PEM);

    let url = checker.required("filter.url", raw.url, "url = \"redis://user@host:6379/0\"")?;
    let password = ("filter.password_file", raw.password_file);
    let url = checker.url("filter.url", &url, &["redis", "rediss"], password)?;
    check_url(checker, &url);
    if tls_ca_file.is_some() && url.scheme != "rediss" {
        checker.reject("filter.url", "tls_ca_file is set, but the URL does not use TLS: write rediss://");
    }

    Some(FilterConfig { url, tls_ca_file, prefix: raw.prefix, ttl, timeout })
}

/// Errors must not quote the path or query: they may be the rest of a password with an unescaped `/` or `?`.
fn check_url(checker: &mut Checker<'_>, url: &ConnectionUrl) {
    let number = |path: &str| path.bytes().all(|byte| byte.is_ascii_digit()) && path.len() <= 4;
    if !url.path.as_deref().is_none_or(number) {
        checker
            .reject("filter.url", "the URL's path must be a database number: write redis://user@host:6379/0");
    }
    if !url.query.is_empty() {
        checker.reject(
            "filter.url",
            "a Redis URL cannot have a query: remove it, or write %3F if the ? is part of the password",
        );
    }
}
