//! Saves the latest result and time of each test and step, for `--failed` and for finding slow tests.
//!
//! The columns are the result, the kind of run, seconds, CPU seconds and the id. A line is appended as soon as its
//! test ends, so an interrupted run keeps its failures. The last line with an id replaces the earlier ones.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{ErrorKind, Write as _};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};

const FAILED: &str = "failed";
const FULL: &str = "full";

#[derive(Debug)]
pub struct History {
    pub file: PathBuf,
    /// Whether the current run has `--full`.
    pub is_full: bool,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Failures {
    pub ids: BTreeSet<String>,
    /// Whether any of them happened with `--full`.
    pub is_full: bool,
}

impl History {
    /// Appends a result. A write error is only printed, because the remaining tests can still run.
    pub fn record(&self, id: &str, passed: bool, took: Duration, cpu: Duration) {
        let result = if passed { "passed" } else { FAILED };
        let run = if self.is_full { FULL } else { "default" };
        let line = format!("{result}\t{run}\t{:.2}\t{:.2}\t{id}\n", took.as_secs_f64(), cpu.as_secs_f64());
        let file = File::options().append(true).create(true).open(&self.file);
        if let Err(error) = file.and_then(|mut file| file.write_all(line.as_bytes())) {
            eprintln!("xtask: cannot save the result of {id} in {}: {error}", self.file.display());
        }
    }

    pub fn failures(&self) -> Result<Failures> {
        let mut failures = Failures::default();
        for (id, line) in self.latest_lines()? {
            let mut columns = line.split('\t');
            if columns.next() == Some(FAILED) {
                failures.ids.insert(id);
                failures.is_full |= columns.next() == Some(FULL);
            }
        }
        Ok(failures)
    }

    /// Rewrites the file with one line for each id, except for the `removed` ids.
    pub fn compact(&self, removed: &[String]) -> Result<()> {
        let kept = self.latest_lines()?.into_iter().filter(|(id, _)| !removed.contains(id));
        let text: String = kept.map(|(_, line)| line + "\n").collect();
        fs::write(&self.file, text).with_context(|| format!("cannot write {}", self.file.display()))
    }

    fn latest_lines(&self) -> Result<BTreeMap<String, String>> {
        let text = match fs::read_to_string(&self.file) {
            Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
            read => read.with_context(|| format!("cannot read {}: delete it", self.file.display()))?,
        };
        Ok(text.lines().filter_map(|line| Some((line.split('\t').nth(4)?.into(), line.into()))).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_is_kept_until_its_test_passes_or_is_removed() {
        let file = std::env::temp_dir().join(format!("consign-history-{}", std::process::id()));
        let history = History { file, is_full: true };
        assert_eq!(history.failures().unwrap(), Failures::default());

        for (id, passed) in [("fixed", false), ("broken", false), ("renamed", false), ("fixed", true)] {
            history.record(id, passed, Duration::from_millis(1500), Duration::from_millis(250));
        }
        history.compact(&["renamed".into()]).unwrap();

        assert_eq!(history.failures().unwrap(), Failures { ids: ["broken".into()].into(), is_full: true });
        let text = fs::read_to_string(&history.file).unwrap();
        fs::remove_file(&history.file).unwrap();
        assert_eq!(text, "failed\tfull\t1.50\t0.25\tbroken\npassed\tfull\t1.50\t0.25\tfixed\n");
    }
}
