//! Disables each guard in turn and reports how many seeds the simulator needs to detect the bug.
//!
//! `cargo run -p consign-sim --profile sim --features mutants --example mutants -- [--json]`

use std::process::ExitCode;

use consign_sim::mutants::{self, SEEDS_MAX};

fn main() -> ExitCode {
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let verdicts = mutants::run_mutants(SEEDS_MAX, threads);
    if std::env::args().any(|argument| argument == "--json") {
        println!("{}", mutants::json(&verdicts));
    } else {
        print!("{}", mutants::text(&verdicts));
    }
    if verdicts.iter().all(|verdict| verdict.caught.is_some()) {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}
