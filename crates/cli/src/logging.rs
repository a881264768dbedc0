//! Logging to stderr, with one line per entry even if a field contains line breaks.

mod journal;

use std::fmt;
use std::io::{self, Write};

use consign_operations::output::config_flag::{with_user_command, with_user_command_in_json};
use consign_operations::output::{self, printable};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::FormatFields;
use tracing_subscriber::fmt::format::{DefaultFields, Writer};

use crate::platform;

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Format {
    // An empty variable counts as unset.
    #[value(alias = "")]
    Text,
    Json,
}

impl Format {
    /// Starts logging with the filter in `CONSIGN_LOG`, or else with the command's own default.
    pub fn start(self, default: Option<&str>) {
        let filter = complete_filter(std::env::var("CONSIGN_LOG").ok().or(default.map(Into::into)))
            + ",consign::fatal=error";
        // The subscriber would report a failed write with `eprintln!`, which panics if stderr is a closed pipe.
        let log =
            tracing_subscriber::fmt().log_internal_errors(false).with_env_filter(EnvFilter::new(filter));
        if self == Self::Json {
            log.json().flatten_event(true).with_writer(|| JsonLines).init();
            std::panic::set_hook(Box::new(move |panic| self.report_fatal(panic)));
        } else if platform::stderr_is_journal() {
            // The journal adds its own timestamp.
            log.fmt_fields(PrintableFields)
                .with_ansi(false)
                .without_time()
                .with_writer(journal::Journal)
                .init();
            // The default hook prints the backtrace, but without a priority.
            let default_hook = std::panic::take_hook();
            std::panic::set_hook(Box::new(move |panic| {
                self.report_fatal(panic);
                default_hook(panic);
            }));
        } else {
            let colour = output::shows_colour(&io::stderr());
            log.fmt_fields(PrintableFields).with_ansi(colour).with_writer(io::stderr).init();
        }
    }

    /// Reports the error that ends the process, whatever the filter is.
    pub fn report_fatal(self, error: impl fmt::Display) {
        match self {
            Self::Text if platform::stderr_is_journal() => {
                for line in error.to_string().lines() {
                    tracing::error!(target: "consign::fatal", "{line}");
                }
            }
            Self::Text => output::print_error(error),
            Self::Json => tracing::error!(target: "consign::fatal", "{error}"),
        }
    }
}

/// Writes to stderr, and escapes the characters that JSON allows but a terminal would obey.
struct JsonLines;

impl Write for JsonLines {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let text = output::printable_json(&with_user_command_in_json(&String::from_utf8_lossy(line)));
        io::stderr().write_all(text.as_bytes()).map(|()| line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Turns off sqlx's logs unless the filter names them, because they contain statements that may hold secrets.
fn complete_filter(requested: Option<String>) -> String {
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
        writer.write_str(&printable(&with_user_command(&text)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Statements may contain passwords, for example in a `setup.sql_file`.
    #[test]
    fn statements_are_logged_only_when_the_driver_is_named() {
        let filtered = |requested: &str| complete_filter(Some(requested.into()));

        assert_eq!(complete_filter(None), "info,sqlx=off");
        assert_eq!(filtered("debug"), "debug,sqlx=off");
        assert_eq!(filtered("info,consign::relay=debug"), "info,consign::relay=debug,sqlx=off");
        assert_eq!(filtered("info,sqlx=debug"), "info,sqlx=debug");
        assert_eq!(filtered(""), "error,sqlx=off");
    }
}
