//! Saves the results and times of tests and steps: to resume `--full`, for `--failed`, and for finding slow tests.
//!
//! The columns are the result, the kind of run, seconds, CPU seconds, the id and the digest of the tested files. A line
//! is appended as soon as its test ends, so an interrupted run keeps its results.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{ErrorKind, Write as _};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};

const FULL: &str = "full";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TestVerdict {
    Passed,
    /// Passed with a warning, such as a missing tool. A resumed run repeats it, so that the warning is not lost.
    Warned,
    Failed,
}

impl TestVerdict {
    fn word(self) -> &'static str {
        match self {
            Self::Passed => "passed",
            Self::Warned => "warned",
            Self::Failed => "failed",
        }
    }
}

#[derive(Debug)]
pub struct History {
    pub file: PathBuf,
    /// Whether the current run has `--full`.
    pub is_full: bool,
    /// The [digest](super::tree::digest) of the files that the current run tests.
    pub tree: String,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Failures {
    pub ids: BTreeSet<String>,
    /// Whether any of them happened with `--full`.
    pub is_full: bool,
}

struct Entry {
    verdict: TestVerdict,
    is_full: bool,
    id: String,
    /// Whether the result is for the current files.
    is_current: bool,
    line: String,
}

impl History {
    /// Appends a result. A write error is only printed, because the remaining tests can still run.
    pub fn record(&self, id: &str, verdict: TestVerdict, took: Duration, cpu: Duration) {
        let run = if self.is_full { FULL } else { "default" };
        let [took, cpu] = [took, cpu].map(|time| time.as_secs_f64());
        let line = format!("{}\t{run}\t{took:.2}\t{cpu:.2}\t{id}\t{}\n", verdict.word(), self.tree);
        let file = File::options().append(true).create(true).open(&self.file);
        if let Err(error) = file.and_then(|mut file| file.write_all(line.as_bytes())) {
            eprintln!("xtask: cannot save the result of {id} in {}: {error}", self.file.display());
        }
    }

    /// Returns the ids whose latest result is a failure, on any files.
    pub fn failures(&self) -> Result<Failures> {
        let latest: BTreeMap<_, _> =
            self.read()?.into_iter().map(|entry| (entry.id.clone(), entry)).collect();
        let mut failures = Failures::default();
        for entry in latest.into_values().filter(|entry| entry.verdict == TestVerdict::Failed) {
            failures.ids.insert(entry.id);
            failures.is_full |= entry.is_full;
        }
        Ok(failures)
    }

    /// Returns the ids that have passed with `--full` on the current files, and have not failed or warned since.
    pub fn passed_in_full(&self) -> Result<BTreeSet<String>> {
        let mut passed = BTreeSet::new();
        for entry in self.read()?.into_iter().filter(|entry| entry.is_current) {
            if entry.verdict != TestVerdict::Passed {
                passed.remove(&entry.id);
            } else if entry.is_full {
                passed.insert(entry.id);
            }
        }
        Ok(passed)
    }

    /// Returns the ids that have failed on the current files, and then passed on them.
    pub fn failed_first(&self) -> Result<BTreeSet<String>> {
        let mut failed = BTreeSet::new();
        let mut passed_later = BTreeSet::new();
        for entry in self.read()?.into_iter().filter(|entry| entry.is_current) {
            if entry.verdict == TestVerdict::Failed {
                failed.insert(entry.id);
            } else if failed.contains(&entry.id) {
                passed_later.insert(entry.id);
            }
        }
        Ok(passed_later)
    }

    /// Keeps the latest result of each id, and for the current files also the latest of each verdict and kind of run.
    /// Drops the `removed` ids.
    pub fn compact(&self, removed: &[String]) -> Result<()> {
        let mut ids = BTreeSet::new();
        let mut kinds = BTreeSet::new();
        self.retain_from_latest(|entry| {
            let is_latest = ids.insert(entry.id.clone());
            let is_latest_of_kind =
                entry.is_current && kinds.insert((entry.id.clone(), entry.verdict.word(), entry.is_full));
            (is_latest || is_latest_of_kind) && !removed.contains(&entry.id)
        })
    }

    /// Drops the passes on the current files, which may really have tested an edited version.
    pub fn discard_passes(&self) -> Result<()> {
        self.retain_from_latest(|entry| !entry.is_current || entry.verdict == TestVerdict::Failed)
    }

    fn retain_from_latest(&self, keep: impl FnMut(&Entry) -> bool) -> Result<()> {
        let kept: Vec<_> = self.read()?.into_iter().rev().filter(keep).collect();
        let text: String = kept.into_iter().rev().map(|entry| entry.line + "\n").collect();
        fs::write(&self.file, text).with_context(|| format!("cannot write {}", self.file.display()))
    }

    fn read(&self) -> Result<Vec<Entry>> {
        let text = match fs::read_to_string(&self.file) {
            Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
            read => read.with_context(|| format!("cannot read {}: delete it", self.file.display()))?,
        };
        let parse = |line: &str| {
            let [word, run, _, _, id, tree] = line.split('\t').collect::<Vec<_>>()[..] else { return None };
            let verdict = [TestVerdict::Passed, TestVerdict::Warned, TestVerdict::Failed]
                .into_iter()
                .find(|it| it.word() == word)?;
            Some(Entry {
                verdict,
                is_full: run == FULL,
                id: id.into(),
                is_current: tree == self.tree,
                line: line.into(),
            })
        };
        Ok(text.lines().filter_map(parse).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::TestVerdict::{Failed, Passed, Warned};
    use super::*;

    fn history(name: &str) -> History {
        let file = std::env::temp_dir().join(format!("consign-history-{name}-{}", std::process::id()));
        History { file, is_full: true, tree: "one".into() }
    }

    fn record(history: &History, results: &[(&str, TestVerdict)]) {
        for &(id, verdict) in results {
            history.record(id, verdict, Duration::from_millis(1500), Duration::from_millis(250));
        }
    }

    #[test]
    fn a_failure_is_kept_until_its_test_passes_or_is_removed() {
        let mut history = history("failures");
        assert_eq!(history.failures().unwrap(), Failures::default());

        record(&history, &[("fixed", Failed), ("broken", Failed), ("renamed", Failed)]);
        history.tree = "two".into();
        record(&history, &[("fixed", Passed)]);
        history.compact(&["renamed".into()]).unwrap();

        assert_eq!(history.failures().unwrap(), Failures { ids: ["broken".into()].into(), is_full: true });
        assert_eq!(history.failed_first().unwrap(), BTreeSet::new());
        let text = fs::read_to_string(&history.file).unwrap();
        fs::remove_file(&history.file).unwrap();
        assert_eq!(text, "failed\tfull\t1.50\t0.25\tbroken\tone\npassed\tfull\t1.50\t0.25\tfixed\ttwo\n");
    }

    #[test]
    fn only_a_full_pass_on_the_same_files_is_resumed_and_it_hides_no_earlier_failure() {
        let mut history = history("resuming");
        record(&history, &[("outdated", Passed)]);
        history.tree = "two".into();
        record(&history, &[("stable", Passed), ("flaky", Failed), ("flaky", Passed)]);
        record(&history, &[("unchecked", Warned), ("failed since", Passed)]);
        history.is_full = false;
        record(&history, &[("stable", Passed), ("small", Passed), ("failed since", Failed)]);

        history.compact(&[]).unwrap();

        assert_eq!(Vec::from_iter(history.passed_in_full().unwrap()), ["flaky", "stable"]);
        assert_eq!(Vec::from_iter(history.failed_first().unwrap()), ["flaky"]);
        fs::remove_file(&history.file).unwrap();
    }
}
