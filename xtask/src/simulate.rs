//! Runs the simulator: on given seeds, on fixed seeds for the tests, on new seeds for `explore`, and for mutation testing.

use std::fmt::Write as _;
use std::hash::{BuildHasher, RandomState};
use std::ops::Range;
use std::process::{Command, ExitCode, Stdio};

use anyhow::{Context, Result, bail};
use serde_json::{Value, json};

use crate::workspace;

/// The seeds of the `sim` step. They are fixed, so that the same code always gives the same result.
const TEST_SEEDS: Range<u64> = 0..100_000;
/// The default number of seeds for `cargo xtask explore`.
const EXPLORED_SEEDS: u64 = 1_000_000;
/// The arguments of cargo that select the optimised build of the simulator.
const BUILD: [&str; 6] = ["--package", "consign-sim", "--profile", "sim", "--features", "mutants"];

/// `cargo xtask sim`: passes the arguments to the simulator's program.
pub fn sim(words: &[&str]) -> Result<ExitCode> {
    workspace::exit_code_of(program().args(words))
}

fn program() -> Command {
    let mut cargo = workspace::cargo();
    cargo.args(["run", "--quiet"]).args(BUILD).arg("--");
    cargo
}

/// Runs the `sim` step of `cargo xtask test --full`: the fixed seeds, the regression seeds and the mutants.
pub fn run() -> Result<()> {
    simulate(&TEST_SEEDS, None)
}

pub fn explore(words: &[&str]) -> Result<ExitCode> {
    let seeds = explored(words, RandomState::new().hash_one(()) >> 32)?;
    let advice = "fix the cause, and script its situation as a test in crates/core/tests";
    simulate(&seeds, Some("seeds::every_seed_passes")).context(advice)?;
    Ok(ExitCode::SUCCESS)
}

/// Returns the seeds to explore. The default is the block of a million seeds with the random index `block`.
fn explored(words: &[&str], block: u64) -> Result<Range<u64>> {
    let mut first = block * EXPLORED_SEEDS;
    let mut count = EXPLORED_SEEDS;
    for pair in words.chunks(2) {
        match (pair[0], pair.get(1).and_then(|number| number.parse().ok())) {
            ("--from", Some(number)) => first = number,
            ("--seeds", Some(number @ 1..)) => count = number,
            _ => bail!("cannot use `{}`: `xtask explore` takes --seeds N and --from SEED", pair.join(" ")),
        }
    }
    Ok(first..first.checked_add(count).context("the last seed is too large: lower --from or --seeds")?)
}

/// Runs the simulator's tests in the `sim` profile, optionally filtered by `only`.
fn simulate(seeds: &Range<u64>, only: Option<&str>) -> Result<()> {
    println!("seeds {seeds:?}; to print the trace of one seed, run: cargo xtask sim --replay SEED");
    let mut cargo = workspace::cargo();
    cargo.args(["test", "--test", "runs"]).args(BUILD);
    cargo.args(["--", "--nocapture"]).args(only);
    cargo.env("CONSIGN_SIM_SEEDS", format!("{}..{}", seeds.start, seeds.end));
    let status = cargo.status().context("cannot run the simulator")?;
    if !status.success() {
        bail!("{status}; the seeds were {seeds:?}");
    }
    Ok(())
}

/// Engine guards, each with a lab scenario that needs no servers and must fail without the guard.
const LAB_SCENARIOS: [(&str, &str); 4] = [
    ("commit-before-ack", "ack-before-commit"),
    ("marker-in-transaction", "marker-outside-transaction"),
    ("conflict-is-recorded", "id-only-dedup"),
    ("newer-version", "stale-overwrite"),
];

/// Runs `cargo xtask mutants`, first in the simulator and then in the lab.
pub fn mutants(words: &[&str]) -> Result<ExitCode> {
    if words.iter().any(|word| *word != "--json") {
        bail!("`xtask mutants` accepts only the option --json");
    }
    let output = program().args(["--mutants", "--json"]).stderr(Stdio::inherit()).output();
    let output = output.context("cannot run the simulator")?;
    let mut document: Value =
        serde_json::from_slice(&output.stdout).context("cannot parse the simulator's output as JSON")?;
    let mut windows = Vec::new();
    for (guard, window) in LAB_SCENARIOS {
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
    let all = output.status.success() && caught == LAB_SCENARIOS.len();
    Ok(if all { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Returns true if consign shows a defect in this lab scenario when the guard is disabled.
fn lab_without(guard: &str, window: &str) -> Result<bool> {
    let mut cargo = workspace::cargo();
    cargo.args(["run", "--quiet", "-p", "consign-cli", "--features", "mutants", "--"]);
    cargo.args(["lab", "--only", window, "--only", "embedded", "--json"]);
    let output = cargo.env("CONSIGN_LAB_WITHOUT", guard).stderr(Stdio::inherit()).output();
    let output = output.context("cannot run the lab")?;
    let document: Value = serde_json::from_slice(&output.stdout)
        .with_context(|| format!("lab scenario {window} did not finish with the guard {guard} disabled"))?;
    let found = document["scenarios"][0]["consign"].as_object().context("the lab ran no scenario")?;
    Ok(found.values().any(|count| count.as_i64().is_some_and(|count| count > 0)))
}

/// Formats the results as a table.
fn table(document: &Value) -> String {
    let mut text = String::new();
    let each = |list: &Value| list.as_array().cloned().unwrap_or_default();
    let word = |value: &Value| value.as_str().unwrap_or("nothing").to_owned();
    for mutant in each(&document["mutants"]) {
        let guard = word(&mutant["guard"]);
        let place = word(&mutant["place"]);
        let verdict = match mutant["caught_after_seeds"].as_u64() {
            Some(seeds) => format!("{} violated on run {seeds}", word(&mutant["invariant"])),
            None => "NOT CAUGHT".into(),
        };
        let measured = mutant["measured"].as_str().map(|it| format!(": {it}")).unwrap_or_default();
        let _ = writeln!(text, "{guard:<28}  {place:<6}  {verdict}{measured}");
    }
    for window in each(&document["lab"]["windows"]) {
        let verdict = if window["caught"] == true { "fails as expected" } else { "NOT CAUGHT" };
        let guard = word(&window["guard"]);
        let window = word(&window["window"]);
        let _ = writeln!(text, "{guard:<28}  lab     {window} {verdict}");
    }
    let lab = &document["lab"];
    let caught = &document["caught"];
    let of = &document["of"];
    let _ = writeln!(text, "caught: {caught} of {of}, and {} of {} in the lab", lab["caught"], lab["of"]);
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_lists_mutants_that_were_not_caught() {
        let document = json!({
            "caught": 1, "of": 2,
            "mutants": [
                {"guard": "window", "place": "engine", "caught_after_seeds": 7, "invariant": "B7"},
                {"guard": "chain", "place": "engine", "caught_after_seeds": null, "invariant": null, "measured": "1 call"},
            ],
            "lab": {"caught": 0, "of": 1, "windows": [{"guard": "chain", "window": "backlog", "caught": false}]},
        });

        let table = table(&document);

        assert!(table.contains("B7 violated on run 7"), "{table}");
        assert!(table.contains("NOT CAUGHT: 1 call"), "{table}");
        assert_eq!(table.matches("NOT CAUGHT").count(), 2, "{table}");
        assert!(table.ends_with("caught: 1 of 2, and 0 of 1 in the lab\n"), "{table}");
    }

    #[test]
    fn each_exploration_has_new_seeds_unless_they_are_given() {
        assert_eq!(explored(&[], 7).unwrap(), 7_000_000..8_000_000);
        assert_eq!(explored(&[], 8).unwrap(), 8_000_000..9_000_000);
        assert_eq!(explored(&["--seeds", "5", "--from", "20"], 7).unwrap(), 20..25);
        for wrong in
            [&["--seeds"][..], &["--seeds", "0"], &["--from", "x"], &["--from", "18446744073709551615"]]
        {
            assert!(explored(wrong, 7).is_err(), "{wrong:?}");
        }
    }
}
