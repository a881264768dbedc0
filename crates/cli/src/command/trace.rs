//! `consign trace`: follows one event from the outbox through the broker to its consumers.

use std::sync::Arc;

use consign_config::ConfigArguments;
use consign_operations::output::{self, Exit};
use consign_operations::places::Places;
use consign_operations::trace::readable::make_readable;
use consign_operations::trace::{Contents, Tracer};
use consign_socket::lookup;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  consign trace 0190a1b2-0000-7000-8000-0000000000ff\n  consign trace order:42:paid\n  \
         consign trace 42\n  consign trace e-42 --json\n\nThe steps are intent (the outbox \
         row), broker (the publish) and effect (the consumer's change or the HTTP call). The evidence for \
         each is one of:\n  proved    confirmed by a broker or a committed deduplication record\n  \
         recorded  stored in a table\n  inferred  deduced from other facts\n  missing   not found where it \
         should be\n  unknown   cannot be determined\n\nThe command only needs SELECT privileges. Exits \
         with 3 if any step is missing or unknown."
)]
pub struct Arguments {
    #[command(flatten)]
    config: ConfigArguments,
    /// An event or message id, a consumer's business key, or else an aggregate's id.
    #[arg(value_name = "ID|KEY", required_unless_present = "aggregate")]
    id: Option<String>,
    /// Trace the newest events of this aggregate, even if an event has the same id.
    #[arg(long, value_name = "ID", conflicts_with = "id")]
    aggregate: Option<String>,
    /// Print one JSON document.
    #[arg(long)]
    json: bool,
}

pub async fn run(arguments: Arguments) -> anyhow::Result<Exit> {
    let places = Places::open(&Arc::new(arguments.config.load()?), lookup::trace_timeout()).await;
    let tracer = Tracer { places: &places, contents: Contents::Shown };
    let mut report = match (&arguments.id, &arguments.aggregate) {
        (_, Some(aggregate)) => tracer.aggregate(aggregate).await,
        (id, None) => tracer.any_name(id.as_deref().unwrap_or_default()).await,
    };
    if arguments.json {
        output::print_json(&report.json())?;
    } else {
        make_readable(&places, &mut report).await;
        output::print(report.text())?;
    }
    Ok(if report.is_done() { Exit::Fine } else { Exit::Findings })
}
