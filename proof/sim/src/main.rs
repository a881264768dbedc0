//! `cargo xtask sim`: runs a range of seeds, replays one seed, or runs the mutants.

use std::ops::Range;
use std::process::ExitCode;
use std::time::Instant;

// Unlike the standard macros, these do not panic if the reader of a pipe has exited, as `head` does.
use anstream::{print, println};
use clap::Parser;
use consign_sim::options::{Cut, Options};
use consign_sim::render;
use consign_sim::run::{run_options, run_range};
use consign_sim::shrink::shrink;
use indicatif::ProgressBar;

/// Test the relay and consumer logic in a deterministic fault simulator.
#[derive(Debug, Parser)]
#[command(
    bin_name = "cargo xtask sim",
    after_help = "Examples:\n  cargo xtask sim --seeds 0..100000 --json\n  cargo xtask sim --replay 4711\n\nRuns the \
         real relay and consumer logic against a simulated database, broker, network and clock, with \
         injected faults. The same seed always gives the same run. A failing run is reduced to a minimal \
         case and printed as a table. Exits with 1 if an invariant is violated, or if a range of 100,000 or \
         more seeds misses one of the situations that it should cover."
)]
struct Arguments {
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
    /// Disable one safeguard at a time, and print how many seeds it takes to violate an invariant.
    #[cfg(feature = "mutants")]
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

fn main() -> ExitCode {
    if passes(&Arguments::parse()) { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn passes(arguments: &Arguments) -> bool {
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    let threads = arguments.threads.map_or(processors, usize::from);
    #[cfg(feature = "mutants")]
    if arguments.mutants {
        return mutants_are_caught(threads, arguments.json);
    }
    match arguments.replay {
        Some(seed) => replay_passes(seed, arguments.all),
        None => seeds_pass(arguments.seeds.clone(), threads, arguments.json),
    }
}

fn seeds_pass(range: Range<u64>, threads: usize, json: bool) -> bool {
    let began = Instant::now();
    let progress = ProgressBar::new(range.end - range.start);
    let report = run_range(range, threads, &|seeds| progress.inc(seeds));
    progress.finish_and_clear();

    let took = began.elapsed();
    if json {
        println!("{}", report.json(took));
    } else {
        print!("{}", report.text(took));
        if let Some((seed, _)) = report.violations.first() {
            print!("{}", format_failure(*seed));
        }
    }
    report.passed()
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

fn replay_passes(seed: u64, all: bool) -> bool {
    let outcome = run_options(Options::draw(seed), Cut::default(), true);
    let failed = outcome.violation.is_some();
    if failed && !all {
        print!("{}", format_failure(seed));
    } else {
        let world = render::world(&Options::draw(seed), &Cut::default());
        print!("seed {seed}:\n{world}\n{}", render::table(&outcome, all));
    }
    println!("trace hash {:016x}", outcome.trace_hash);
    !failed
}

#[cfg(feature = "mutants")]
fn mutants_are_caught(threads: usize, json: bool) -> bool {
    use consign_sim::mutants::{self, SEEDS_MAX};

    let verdicts = mutants::run_mutants(SEEDS_MAX, threads);
    print!("{}", if json { mutants::json(&verdicts) + "\n" } else { mutants::text(&verdicts) });
    verdicts.iter().all(|verdict| verdict.caught.is_some())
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
