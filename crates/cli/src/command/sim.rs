//! `consign sim`: the deterministic simulator. It needs no config, no database and no broker.

use std::ops::Range;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use consign_operations::output::{self, Exit, Progress};
use consign_sim::options::{Cut, Options};
use consign_sim::render;
use consign_sim::run::{run_options, run_range};
use consign_sim::shrink::shrink;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  consign sim --seeds 0..100000\n  consign sim --seeds 0..100000 --threads 2 --json\n  \
         consign sim --replay 4711\n  consign sim --replay 4711 --all\n  consign sim --mutants\n\nRuns the \
         real relay and consumer logic against a simulated database, broker, network and clock, with \
         injected faults. The same seed always gives the same run. A failing run is reduced to a minimal \
         case and printed as a table. Exits with 1 if an invariant is violated, or if a range of 100,000 or \
         more seeds misses one of the situations that it should cover."
)]
pub struct Arguments {
    /// Range of seeds to run, including A and excluding B.
    #[arg(long, value_name = "A..B", default_value = "0..10000", value_parser = parse_range)]
    seeds: Range<u64>,
    /// Number of threads [default: one per processor].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=256))]
    threads: Option<u16>,
    /// Run only this seed and print its trace.
    #[arg(long, value_name = "SEED", conflicts_with_all = ["seeds", "threads", "json"])]
    replay: Option<u64>,
    /// Print every step of the replayed seed, without reducing a failure.
    #[arg(long, requires = "replay")]
    all: bool,
    /// Disable one safeguard at a time, and print how many seeds it takes to violate an invariant. Needs a
    /// build with `--features mutants`, which releases never have.
    #[arg(long, conflicts_with_all = ["seeds", "replay"])]
    mutants: bool,
    /// Print one JSON document.
    #[arg(long)]
    json: bool,
}

fn parse_range(text: &str) -> Result<Range<u64>, String> {
    let ends = text.split_once("..").and_then(|(from, to)| Some(from.parse().ok()?..to.parse().ok()?));
    match ends {
        Some(ends) if ends.start < ends.end => Ok(ends),
        Some(_) | None => Err("a range of seeds is written A..B, such as 0..100000, with A below B".into()),
    }
}

pub fn run(arguments: &Arguments) -> anyhow::Result<Exit> {
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    let threads = arguments.threads.map_or(processors, usize::from);
    if arguments.mutants {
        run_mutants(threads, arguments.json)
    } else if let Some(seed) = arguments.replay {
        replay_seed(seed, arguments.all)
    } else {
        run_seeds(arguments.seeds.clone(), threads, arguments.json)
    }
}

fn run_seeds(range: Range<u64>, threads: usize, json: bool) -> anyhow::Result<Exit> {
    let began = Instant::now();
    let all = range.end - range.start;
    let done = AtomicU64::new(0);
    let progress = Mutex::new(Progress::start());
    let report = run_range(range, threads, &|seeds| {
        let done = done.fetch_add(seeds, Ordering::Relaxed) + seeds;
        if let Ok(mut progress) = progress.lock() {
            progress.update(|| format!("{done} of {all} seeds"));
        }
    });
    let took = began.elapsed();
    if json {
        output::print(report.json(took) + "\n")?;
    } else {
        output::print(report.text(took))?;
        if let Some((seed, _)) = report.violations.first() {
            output::print(format_failure(*seed))?;
        }
    }
    Ok(if report.passed() { Exit::Fine } else { Exit::Failed })
}

/// Reduces a failing seed to a minimal case and formats it as a table.
fn format_failure(seed: u64) -> String {
    let Some(shrunk) = shrink(&Options::draw(seed)) else {
        return format!("seed {seed} does not fail again\n");
    };
    let table = render::table(&shrunk.outcome, false);
    format!(
        "\nseed {seed}, shrunk in {} runs:\n{}\n{table}",
        shrunk.runs,
        render::world(&Options::draw(seed), &shrunk.cut)
    )
}

fn replay_seed(seed: u64, all: bool) -> anyhow::Result<Exit> {
    let outcome = run_options(Options::draw(seed), Cut::default(), true);
    let failed = outcome.violation.is_some();
    if failed && !all {
        output::print(format_failure(seed))?;
    } else {
        let world = render::world(&Options::draw(seed), &Cut::default());
        output::print(format!("seed {seed}:\n{world}\n{}", render::table(&outcome, all)))?;
    }
    output::print(format!("trace hash {:016x}\n", outcome.trace_hash))?;
    Ok(if failed { Exit::Failed } else { Exit::Fine })
}

#[cfg(feature = "mutants")]
fn run_mutants(threads: usize, json: bool) -> anyhow::Result<Exit> {
    use consign_sim::mutants::{self, SEEDS_MAX};

    let verdicts = mutants::run_mutants(SEEDS_MAX, threads);
    output::print(if json { mutants::json(&verdicts) + "\n" } else { mutants::text(&verdicts) })?;
    let caught = verdicts.iter().all(|verdict| verdict.caught.is_some());
    Ok(if caught { Exit::Fine } else { Exit::Failed })
}

#[cfg(not(feature = "mutants"))]
#[expect(clippy::unnecessary_wraps, reason = "the variant for the `mutants` feature can fail to print")]
fn run_mutants(_: usize, _: bool) -> anyhow::Result<Exit> {
    eprintln!(
        "error: this binary cannot disable its safeguards: run `cargo xtask mutants`, or build it with \
         `--features mutants`"
    );
    Ok(Exit::Usage)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_of_seeds_has_a_first_and_a_last() {
        assert_eq!(parse_range("7..8"), Ok(7..8));
        for wrong in ["7", "8..7", "7..7", "a..b", "0..=9"] {
            assert!(parse_range(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_passing_seed_is_not_reported_as_a_failure() {
        assert_eq!(format_failure(0), "seed 0 does not fail again\n");
    }
}
