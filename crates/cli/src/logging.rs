//! Logging to stderr, with one line per entry even if a field contains line breaks.

use std::fmt;
use std::io::IsTerminal;

use consign_operations::output::printable;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::FormatFields;
use tracing_subscriber::fmt::format::{DefaultFields, Writer};

/// Starts logging with the filter in `CONSIGN_LOG`.
pub fn start() {
    let filter = EnvFilter::new(filter(std::env::var("CONSIGN_LOG").ok()));
    let colour = std::io::stderr().is_terminal();
    let log = tracing_subscriber::fmt().with_env_filter(filter).fmt_fields(PrintableFields);
    log.with_ansi(colour).with_writer(std::io::stderr).init();
}

/// Turns off sqlx's logs unless the filter names them, because they contain statements that may hold secrets.
fn filter(requested: Option<String>) -> String {
    match requested {
        None => "info,sqlx=off".into(),
        Some(requested) if requested.contains("sqlx") => requested,
        // An empty filter means errors only.
        Some(requested) if requested.trim().is_empty() => "error,sqlx=off".into(),
        Some(requested) => format!("{requested},sqlx=off"),
    }
}

/// Escapes control characters. Ids, keys and errors come from rows, brokers and servers, and could otherwise
/// forge log lines or send escape sequences to a terminal.
struct PrintableFields;

impl<'writer> FormatFields<'writer> for PrintableFields {
    fn format_fields<R: RecordFields>(&self, mut writer: Writer<'writer>, fields: R) -> fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        writer.write_str(&printable(&text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Statements may contain passwords, for example in a `setup.sql_file`.
    #[test]
    fn statements_are_logged_only_when_the_driver_is_named() {
        let filtered = |requested: &str| filter(Some(requested.into()));

        assert_eq!(filter(None), "info,sqlx=off");
        assert_eq!(filtered("debug"), "debug,sqlx=off");
        assert_eq!(filtered("info,consign::relay=debug"), "info,consign::relay=debug,sqlx=off");
        assert_eq!(filtered("info,sqlx=debug"), "info,sqlx=debug");
        assert_eq!(filtered(""), "error,sqlx=off");
    }
}
