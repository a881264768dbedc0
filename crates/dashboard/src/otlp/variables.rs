//! The OTLP exporter's environment variables. A variable for one signal overrides the general one.

use std::path::PathBuf;

use anyhow::Context;
use consign_config::Environment;
use hyper::header::{HeaderName, HeaderValue};
use hyper::{HeaderMap, Uri};
use percent_encoding::percent_decode_str;

const PREFIX: &str = "OTEL_EXPORTER_OTLP_";

#[derive(Clone, Copy, Debug)]
pub enum Signal {
    Traces,
    Metrics,
}

impl Signal {
    pub const ALL: [Self; 2] = [Self::Traces, Self::Metrics];

    /// The signal's name as it appears in variable names.
    const fn name(self) -> &'static str {
        match self {
            Self::Traces => "TRACES",
            Self::Metrics => "METRICS",
        }
    }
}

/// The collector endpoint of one signal.
pub struct ExportTarget {
    pub url: Uri,
    pub headers: HeaderMap,
    /// A PEM file of trusted certificate authorities.
    pub certificate: Option<PathBuf>,
}

pub struct Variables(pub Environment);

impl Variables {
    /// An empty variable counts as unset.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.variables.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    /// Parses a variable of the form `name=value,…`.
    pub fn parse_pairs(&self, name: &str) -> anyhow::Result<Vec<(String, String)>> {
        let pair = |text: &str| {
            let (key, value) =
                text.split_once('=').with_context(|| format!("{name} is not a list of name=value"))?;
            Ok((key.trim().to_owned(), percent_decode_str(value.trim()).decode_utf8_lossy().into_owned()))
        };
        self.get(name).unwrap_or_default().split_terminator(',').map(pair).collect()
    }

    /// Whether the signal has an endpoint and is not switched off.
    pub fn is_exported(&self, signal: Signal) -> bool {
        !self.has_value("OTEL_SDK_DISABLED", "true")
            && !self.has_value(&format!("OTEL_{}_EXPORTER", signal.name()), "none")
            && self.get(&self.effective_name(signal, "ENDPOINT")).is_some()
    }

    /// Whether any exporter variable is specific to traces or to metrics.
    pub fn has_any_for_one_signal(&self) -> bool {
        let prefixes = Signal::ALL.map(|signal| format!("{PREFIX}{}_", signal.name()));
        self.0.variables.keys().any(|name| prefixes.iter().any(|prefix| name.starts_with(prefix)))
    }

    /// Returns `None` if the signal is not exported. Errors never quote values, which may hold a password.
    pub fn export_target(&self, signal: Signal) -> anyhow::Result<Option<ExportTarget>> {
        if !self.is_exported(signal) {
            return Ok(None);
        }

        let [protocol, endpoint, headers, certificate] = ["PROTOCOL", "ENDPOINT", "HEADERS", "CERTIFICATE"]
            .map(|option| self.effective_name(signal, option));
        let signal = signal.name().to_ascii_lowercase();
        if self.has_value(&protocol, "grpc") {
            tracing::warn!(
                "{signal} are not exported, because {protocol} is grpc and consign supports only OTLP over HTTP: set it to http/json, and use the collector's HTTP port, usually 4318"
            );
            return Ok(None);
        }

        // The general endpoint is a base URL. A signal's own endpoint is used unchanged.
        let url = self.get(&endpoint).unwrap_or_default();
        let url = match url.split('?').next().filter(|_| endpoint.strip_prefix(PREFIX) == Some("ENDPOINT")) {
            Some(base) => &format!("{}/v1/{signal}", base.trim_end_matches('/')),
            None => url,
        };
        let is_usable = |uri: &Uri| matches!(uri.scheme_str(), Some("http" | "https")) && !url.contains('@');
        let url = url.parse().ok().filter(is_usable).with_context(|| {
            format!(
                "{endpoint} is invalid: write it as http://collector:4318, and put credentials into \
                 {headers}"
            )
        })?;

        let header = |(name, value): (String, String)| {
            let header = HeaderName::try_from(name).ok().zip(HeaderValue::try_from(value).ok());
            header.with_context(|| format!("{headers} has a name or a value that is not valid in HTTP"))
        };
        let headers = self.parse_pairs(&headers)?.into_iter().map(header).collect::<anyhow::Result<_>>()?;
        Ok(Some(ExportTarget { url, headers, certificate: self.get(&certificate).map(Into::into) }))
    }

    fn has_value(&self, name: &str, word: &str) -> bool {
        self.get(name).is_some_and(|value| value.trim().eq_ignore_ascii_case(word))
    }

    /// The name of the variable that sets an option for a signal.
    fn effective_name(&self, signal: Signal, option: &str) -> String {
        let own = format!("{PREFIX}{}_{option}", signal.name());
        if self.get(&own).is_some() { own } else { format!("{PREFIX}{option}") }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_signal_follows_its_own_variables_before_the_general_ones() {
        let traces = "http://c/o/v1/traces k=1";
        let metrics = "http://c/o/v1/metrics k=1";
        for (set, expected) in [
            ("*TRACES_ENDPOINT=", [traces, metrics]),
            (
                "*TRACES_ENDPOINT=http://t/in *METRICS_HEADERS=m=2",
                ["http://t/in k=1", "http://c/o/v1/metrics m=2"],
            ),
            ("*ENDPOINT= *METRICS_ENDPOINT=http://m", ["", "http://m/ k=1"]),
            ("*PROTOCOL=grpc *ENDPOINT=c:4317", ["", ""]),
            ("*PROTOCOL=grpc *METRICS_PROTOCOL=http/protobuf", ["", metrics]),
            ("OTEL_METRICS_EXPORTER=none OTEL_SDK_DISABLED=false", [traces, ""]),
            ("OTEL_SDK_DISABLED=TRUE *ENDPOINT=nonsense", ["", ""]),
        ] {
            let all = format!("*ENDPOINT=http://c/o/ *HEADERS=k=1 {set}").replace('*', PREFIX);
            let all = all.split(' ').filter_map(|pair| pair.split_once('='));
            let variables = Variables(Environment {
                variables: all.map(|(name, value)| (name.into(), value.into())).collect(),
            });

            let targets = Signal::ALL.map(|signal| {
                let Some(ExportTarget { url, headers, .. }) = variables.export_target(signal).unwrap() else {
                    return String::new();
                };
                headers.iter().fold(url.to_string(), |line, (name, value)| {
                    format!("{line} {name}={}", value.to_str().unwrap())
                })
            });

            assert_eq!(targets, expected, "{set}");
        }
    }
}
