//! `consign worker-config`: reads a worker's options as JSON, and prints its config as JSON. Only the client packages call it.

use anyhow::Context;
use consign_config::worker::WorkerOptions;
use consign_operations::output::{self, Exit};

pub fn run() -> anyhow::Result<Exit> {
    let options: WorkerOptions =
        serde_json::from_reader(std::io::stdin().lock()).context("cannot read the worker's options")?;
    Ok(match options.derive() {
        Ok(config) => output::print_json(&config).map(|()| Exit::Fine)?,
        Err(invalid) => output::print_json(&invalid).map(|()| Exit::Usage)?,
    })
}
