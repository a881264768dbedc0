//! `consign stub`: a fake HTTP provider for testing destinations.

use std::path::PathBuf;

use anyhow::Context;
use consign_operations::output::Exit;
use consign_stub::Stub;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Example:\n  consign stub &\n  curl localhost:9186/refunds -H 'Idempotency-Key: a' -d \
     '{\"order\":1,\"quirks\":[\"hang-up\"]}'\n\nPOST /refunds charges once per idempotency key, POST \
     /messages charges on every request, and GET /charges?key=KEY looks up a key. `quirks` lists the faults \
     to inject into successive requests for an order: none, hang-up, drop, late, slow, forget, stored-500, \
     gateway, redirect, moved, decline, invalid, busy, closed, endless, drip."
)]
pub struct Arguments {
    /// Port to listen on, on the loopback address only.
    #[arg(long, default_value_t = 9186)]
    port: u16,
    /// SQLite file that records every charge in the table `charge`.
    #[arg(long, value_name = "FILE", default_value = "ledger.db")]
    ledger: PathBuf,
}

pub async fn run(Arguments { port, ledger }: Arguments) -> anyhow::Result<Exit> {
    let stub = Stub::start(port, &ledger)
        .await
        .with_context(|| format!("--port {port} or --ledger {} cannot be used", ledger.display()))?;
    eprintln!("the stub provider is listening at http://{}", stub.address);
    let mut charges = stub.charges();
    loop {
        tokio::select! {
            _ = charges.changed() => eprintln!("charges so far: {}", *charges.borrow()),
            _ = tokio::signal::ctrl_c() => return Ok(Exit::Fine),
        }
    }
}
