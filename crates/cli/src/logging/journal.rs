//! Text logs for systemd's journal, which takes a line's priority from a prefix such as `<4>` (sd-daemon(3)).

use std::io::{self, Write};

use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;

pub struct Journal;

impl MakeWriter<'_> for Journal {
    type Writer = PrefixedLines;

    fn make_writer(&self) -> PrefixedLines {
        PrefixedLines(Level::INFO)
    }

    fn make_writer_for(&self, metadata: &Metadata<'_>) -> PrefixedLines {
        PrefixedLines(*metadata.level())
    }
}

/// Writes to stderr with the priority of a level. The subscriber passes one whole line to each `write`.
pub struct PrefixedLines(Level);

impl Write for PrefixedLines {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let prefix = match self.0 {
            Level::ERROR => "<3>",
            Level::WARN => "<4>",
            Level::INFO => "<6>",
            _ => "<7>",
        };
        io::stderr().write_all(&[prefix.as_bytes(), line].concat()).map(|()| line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
