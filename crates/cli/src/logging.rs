//! Logs: on stderr, one line for each event, whatever stored and foreign texts are in it.

use std::fmt;
use std::io::IsTerminal;

use consign_operations::output::printable;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::FormatFields;
use tracing_subscriber::fmt::format::{DefaultFields, Writer};

/// Starts the log at the level that `CONSIGN_LOG` asks for.
pub fn start() {
    let filter = EnvFilter::new(filter(std::env::var("CONSIGN_LOG").ok()));
    let colour = std::io::stderr().is_terminal();
    let log = tracing_subscriber::fmt().with_env_filter(filter).fmt_fields(PrintableFields);
    log.with_ansi(colour).with_writer(std::io::stderr).init();
}

/// The database driver's own logs hold statements, and those may hold secrets: they stay off unless they are asked for by name.
fn filter(asked: Option<String>) -> String {
    match asked {
        None => "info,sqlx=off".into(),
        Some(asked) if asked.contains("sqlx") => asked,
        // Nothing asked for means errors.
        Some(asked) if asked.trim().is_empty() => "error,sqlx=off".into(),
        Some(asked) => format!("{asked},sqlx=off"),
    }
}

/// Messages and fields without control characters: ids, keys and reasons come from rows, brokers and servers, which could forge
/// lines and drive the terminal of whoever reads the log.
struct PrintableFields;

impl<'writer> FormatFields<'writer> for PrintableFields {
    fn format_fields<R: RecordFields>(&self, mut writer: Writer<'writer>, fields: R) -> fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        writer.write_str(&printable(&text))
    }
}

#[cfg(test)]
mod strangers {
    use super::*;

    /// X11: statements may hold passwords, as in a `setup.sql_file`.
    #[test]
    fn statements_are_logged_only_when_the_driver_is_named() {
        let filtered = |asked: &str| filter(Some(asked.into()));

        assert_eq!(filter(None), "info,sqlx=off");
        assert_eq!(filtered("debug"), "debug,sqlx=off");
        assert_eq!(filtered("info,consign::relay=debug"), "info,consign::relay=debug,sqlx=off");
        assert_eq!(filtered("info,sqlx=debug"), "info,sqlx=debug");
        assert_eq!(filtered(""), "error,sqlx=off");
    }
}
