//! Progress of long-running commands, on stderr.

use std::io::{self, IsTerminal, Write};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use indicatif::ProgressBar;

const SPINNER_INTERVAL: Duration = Duration::from_millis(100);
const LOG_INTERVAL: Duration = Duration::from_secs(2);

/// The spinner on the terminal. It is global so that all other output can erase it first.
static SPINNER: Mutex<Option<ProgressBar>> = Mutex::new(None);

/// Shows a spinner with a status line on a terminal, and erases it when dropped. If stderr is not a terminal,
/// prints a line every two seconds instead.
#[derive(Debug)]
pub struct Progress {
    is_terminal: bool,
    last_update: Instant,
}

impl Progress {
    /// Shows nothing yet, so that a quick command prints no progress.
    pub fn start() -> Self {
        // `indicatif` draws nothing on a terminal that cannot move its cursor.
        let is_terminal = io::stderr().is_terminal() && !ProgressBar::new_spinner().is_hidden();
        Self { is_terminal, last_update: Instant::now() }
    }

    /// Updates the status line. `line` is called only when an update is due.
    pub fn update(&mut self, line: impl FnOnce() -> String) {
        if self.last_update.elapsed() >= if self.is_terminal { SPINNER_INTERVAL } else { LOG_INTERVAL } {
            self.show(line());
        }
    }

    /// Updates the status line now.
    pub fn show(&mut self, line: String) {
        self.last_update = Instant::now();
        if self.is_terminal {
            let mut spinner = SPINNER.lock().unwrap_or_else(PoisonError::into_inner);
            let spinner = spinner.get_or_insert_with(ProgressBar::new_spinner);
            spinner.set_message(line);
            spinner.tick();
        } else {
            // The command continues even if stderr is closed.
            let _ = writeln!(io::stderr(), "{line}");
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        erase();
    }
}

/// Erases the spinner until the next update.
pub(super) fn erase() {
    if let Some(spinner) = SPINNER.lock().unwrap_or_else(PoisonError::into_inner).take() {
        spinner.finish_and_clear();
    }
}
