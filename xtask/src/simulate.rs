//! The simulator: 100,000 seeds that no commit before has run, and the guards taken away one at a time.

use std::fmt::Write as _;
use std::ops::Range;
use std::process::{Command, ExitCode, Stdio};

use anyhow::{Context, Result, bail};
use serde_json::{Value, json};

use crate::workspace;

/// Seeds of one run.
const SEEDS: u64 = 100_000;

/// Runs the simulator in its profile, over seeds that move with the commit.
pub fn run() -> Result<()> {
    let seeds = seeds(&commit())?;
    println!("seeds {seeds:?}, by the commit; one alone: consign sim --replay SEED");
    let mut cargo = workspace::cargo();
    cargo.args(["test", "-p", "consign-sim", "--test", "runs", "--profile", "sim", "--features", "mutants"]);
    cargo.args(["--", "--nocapture"]);
    cargo.env("CONSIGN_SIM_SEEDS", format!("{}..{}", seeds.start, seeds.end));
    let status = cargo.status().context("cannot run the simulator")?;
    if !status.success() {
        bail!("{status}; the seeds were {seeds:?}");
    }
    Ok(())
}

/// Guards of the engines, each with the window of the lab that stands open without it. The windows are those that exist
/// without servers.
const WINDOWS: [(&str, &str); 4] = [
    ("commit-before-ack", "ack-before-commit"),
    ("marker-in-transaction", "marker-outside-transaction"),
    ("conflict-is-recorded", "id-only-dedup"),
    ("newer-version", "stale-overwrite"),
];

/// Runs `cargo xtask mutants`: in the simulator, then in the lab.
pub fn mutants(words: &[&str]) -> Result<ExitCode> {
    if words.iter().any(|word| *word != "--json") {
        bail!("`xtask mutants` knows no option but --json");
    }
    let mut cargo = workspace::cargo();
    cargo.args(["run", "--quiet", "-p", "consign-sim", "--profile", "sim", "--features", "mutants"]);
    cargo.args(["--example", "mutants", "--", "--json"]).stderr(Stdio::inherit());
    let output = cargo.output().context("cannot run the simulator")?;
    let mut document: Value =
        serde_json::from_slice(&output.stdout).context("the simulator said nothing that can be read")?;
    let mut windows = Vec::new();
    for (guard, window) in WINDOWS {
        let caught = lab_without(guard, window)?;
        windows.push(json!({"guard": guard, "window": window, "caught": caught}));
    }
    let caught = windows.iter().filter(|window| window["caught"] == true).count();
    document["lab"] = json!({"caught": caught, "of": windows.len(), "windows": windows});
    if words.is_empty() {
        print!("{}", table(&document));
    } else {
        println!("{document}");
    }
    let all = output.status.success() && caught == WINDOWS.len();
    Ok(if all { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Whether the side with consign has a defect in this window, once the guard is taken away.
fn lab_without(guard: &str, window: &str) -> Result<bool> {
    let mut cargo = workspace::cargo();
    cargo.args(["run", "--quiet", "-p", "consign-cli", "--features", "mutants", "--"]);
    cargo.args(["lab", "--only", window, "--only", "embedded", "--json"]);
    let output = cargo.env("CONSIGN_LAB_WITHOUT", guard).stderr(Stdio::inherit()).output();
    let output = output.context("cannot run the lab")?;
    let document: Value = serde_json::from_slice(&output.stdout)
        .with_context(|| format!("{window} without {guard} did not come to an end"))?;
    let found = document["scenarios"][0]["consign"].as_object().context("the lab ran no scenario")?;
    Ok(found.values().any(|count| count.as_i64().is_some_and(|count| count > 0)))
}

/// The verdicts as a text.
fn table(document: &Value) -> String {
    let mut text = String::new();
    let each = |list: &Value| list.as_array().cloned().unwrap_or_default();
    let word = |value: &Value| value.as_str().unwrap_or("nothing").to_owned();
    for mutant in each(&document["mutants"]) {
        let (guard, place) = (word(&mutant["guard"]), word(&mutant["place"]));
        let verdict = match mutant["caught_after_seeds"].as_u64() {
            Some(seeds) => format!("{} broke after {seeds} seeds", word(&mutant["invariant"])),
            None => "NOT CAUGHT".into(),
        };
        let _ = writeln!(text, "{guard:<28}  {place:<6}  {verdict}");
    }
    for window in each(&document["lab"]["windows"]) {
        let verdict = if window["caught"] == true { "stands open" } else { "NOT CAUGHT" };
        let (guard, window) = (word(&window["guard"]), word(&window["window"]));
        let _ = writeln!(text, "{guard:<28}  lab     {window} {verdict}");
    }
    let lab = &document["lab"];
    let (caught, of) = (&document["caught"], &document["of"]);
    let _ = writeln!(text, "caught: {caught} of {of}, and {} of {} in the lab", lab["caught"], lab["of"]);
    text
}

/// The commit; that of an export without a history is all zeros.
fn commit() -> String {
    let mut git = Command::new("git");
    let output = git.args(["rev-parse", "HEAD"]).current_dir(workspace::root()).output();
    let found = output.ok().filter(|output| output.status.success());
    found.map_or_else(|| "0".repeat(40), |output| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// The seeds of a commit: two commits share none, but for one in sixteen million.
fn seeds(commit: &str) -> Result<Range<u64>> {
    let digits =
        commit.get(..6).with_context(|| format!("`{commit}` is no commit: run this in a checkout"))?;
    let base = u64::from_str_radix(digits, 16).with_context(|| format!("`{commit}` is no commit"))? * SEEDS;
    Ok(base..base + SEEDS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_nobody_caught_is_told() {
        let document = json!({
            "caught": 1, "of": 2,
            "mutants": [
                {"guard": "window", "place": "engine", "caught_after_seeds": 7, "invariant": "B7"},
                {"guard": "chain", "place": "engine", "caught_after_seeds": null, "invariant": null},
            ],
            "lab": {"caught": 0, "of": 1, "windows": [{"guard": "chain", "window": "backlog", "caught": false}]},
        });

        let table = table(&document);

        assert!(table.contains("B7 broke after 7 seeds"), "{table}");
        assert_eq!(table.matches("NOT CAUGHT").count(), 2, "{table}");
        assert!(table.ends_with("caught: 1 of 2, and 0 of 1 in the lab\n"), "{table}");
    }

    #[test]
    fn seeds_move_with_the_commit() {
        assert_eq!(seeds("00000a9f13").unwrap(), 1_000_000..1_100_000);
        assert_ne!(seeds("abcdef").unwrap(), seeds("abcdee").unwrap());
        assert!(seeds("").is_err() && seeds("no commit").is_err());
    }
}
