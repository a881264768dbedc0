//! Progress of long-running commands, on stderr.

use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};

const SPINNER_INTERVAL: Duration = Duration::from_millis(100);
const LOG_INTERVAL: Duration = Duration::from_secs(2);

/// Shows a spinner with a status line on a terminal, and erases it when dropped. If stderr is not a terminal,
/// prints a line every two seconds instead.
#[derive(Debug)]
pub struct Progress {
    spinner: ProgressBar,
    last_update: Instant,
}

impl Progress {
    /// Shows nothing yet, so that a quick command prints no progress.
    pub fn start() -> Self {
        let style = ProgressStyle::with_template("{spinner} {elapsed} {wide_msg}").expect("a valid template");
        let spinner = ProgressBar::new_spinner().with_style(style).with_finish(ProgressFinish::AndClear);
        Self { spinner, last_update: Instant::now() }
    }

    /// Updates the status line. `line` is called only when an update is due.
    pub fn tell(&mut self, line: impl FnOnce() -> String) {
        let is_log = self.spinner.is_hidden();
        if self.last_update.elapsed() < if is_log { LOG_INTERVAL } else { SPINNER_INTERVAL } {
            return;
        }
        self.last_update = Instant::now();
        if is_log {
            eprintln!("{}", line());
        } else {
            self.spinner.set_message(line());
        }
    }
}
