//! `consign stub`: a provider to try effects against.

use std::path::PathBuf;

use anyhow::Context;
use consign_operations::output::Exit;
use consign_stub::Stub;

/// What `consign stub` is asked to do.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  consign stub &\n  \
    curl localhost:9186/refunds -H 'Idempotency-Key: a' -d '{\"order\":1,\"quirks\":[\"hang-up\"]}'\n\n\
    POST /refunds charges once for each key, POST /messages every time, GET /charges?key=KEY looks a key up. The first \
    request about an order meets its first quirk, and so on: none, hang-up, drop, late, slow, forget, stored-500, gateway, \
    redirect, moved, decline, invalid, busy, closed, endless, drip.")]
pub struct Arguments {
    /// The port, on this machine only.
    #[arg(long, default_value_t = 9186)]
    port: u16,
    /// The SQLite file whose table `charge` has everything that was charged.
    #[arg(long, value_name = "FILE", default_value = "ledger.db")]
    ledger: PathBuf,
}

pub async fn run(Arguments { port, ledger }: Arguments) -> anyhow::Result<Exit> {
    let stub = Stub::start(port, &ledger)
        .await
        .with_context(|| format!("--port {port} or --ledger {} cannot be used", ledger.display()))?;
    eprintln!("the provider answers at http://{}", stub.address);
    let mut charges = stub.charges();
    loop {
        tokio::select! {
            _ = charges.changed() => eprintln!("charges so far: {}", *charges.borrow()),
            _ = tokio::signal::ctrl_c() => return Ok(Exit::Fine),
        }
    }
}
