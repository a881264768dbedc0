//! Disables each guard in turn and reports how many seeds the simulator needs to detect the bug.
//!
//! `cargo run -p consign-sim --profile sim --features mutants --example mutants -- [--json]`

use std::process::ExitCode;

use consign_sim::mutants::{SEEDS_MAX, findings_json, findings_text, run_all_mutants};

fn main() -> ExitCode {
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let verdicts = run_all_mutants(SEEDS_MAX, threads);
    if std::env::args().any(|argument| argument == "--json") {
        println!("{}", findings_json(&verdicts));
    } else {
        print!("{}", findings_text(&verdicts));
    }
    if verdicts.iter().all(|verdict| verdict.caught.is_some()) {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}
