//! `consign trace`: one event through the three handoffs, and what cannot be known of it.

use std::sync::Arc;

use consign_config::ConfigArguments;
use consign_operations::output::{self, Exit};
use consign_operations::places::{PATIENCE, Places};
use consign_operations::trace::{Contents, Tracer};
use consign_store::trace::SEARCHED_MAX;

/// What `consign trace` is asked to do.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  consign trace 0190a1b2-0000-7000-8000-0000000000ff\n  consign trace order:42:paid\n  \
                  consign trace --aggregate 42\n  consign trace e-42 --json\n\n\
                  Each line is proved (a broker or a committed marker confirms it), recorded (a table says so), inferred (it \
                  follows from something else), missing (it is not where it would be) or unknown (nobody can tell).\n\n\
                  Nothing is changed, and an account that may only SELECT is enough. Exit code 0: no line is missing or unknown; \
                  3: one is."
)]
pub struct Arguments {
    #[command(flatten)]
    config: ConfigArguments,
    /// The event's id, or a business key as a consumer forms it.
    #[arg(value_name = "ID|KEY", required_unless_present = "aggregate")]
    id: Option<String>,
    /// The newest events of this aggregate.
    #[arg(long, value_name = "ID", conflicts_with = "id")]
    aggregate: Option<String>,
    /// Print one JSON document.
    #[arg(long)]
    json: bool,
}

/// Follows what was asked for.
pub async fn run(arguments: Arguments) -> anyhow::Result<Exit> {
    let places = Places::open(&Arc::new(arguments.config.load()?), PATIENCE).await;
    let tracer = Tracer { places: &places, contents: Contents::Shown, depth: SEARCHED_MAX };
    let report = match (&arguments.id, &arguments.aggregate) {
        (_, Some(aggregate)) => tracer.aggregate(aggregate).await,
        (id, None) => tracer.id_or_key(id.as_deref().unwrap_or_default()).await,
    };
    if arguments.json {
        output::print_json(&report.json())?;
    } else {
        output::print(report.text())?;
    }
    Ok(if report.is_done() { Exit::Fine } else { Exit::Findings })
}
