//! The `consign` command.
//!
//! - `command`: one file per command; `lab`, `demo` and `bench` are in crates of their own.
//! - `supervisor`: systemd. `signals`: draining. `reload`: SIGHUP. `retention`: what the relay forgets in the background.
//! - `logging`: what goes to stderr while it runs. `actor`: who decides, for the audit. `pace`: how fast bulk work goes.

mod actor;
mod command;
mod demo;
#[cfg(test)]
mod fuzz;
mod logging;
mod pace;
mod reload;
mod retention;
mod signals;
mod supervisor;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use consign_config::ConfigError;
use consign_operations::output::{self, Exit};

/// Reliable messaging between a database and a broker: outbox, relay, inbox.
///
/// At-least-once delivery with at-most-once effects. SENT means that the broker took the message and proved it.
#[derive(Debug, Parser)]
#[command(
    name = "consign",
    version,
    after_help = "Examples:\n  consign demo\n  consign migrate --config consign.toml --print\n  \
                  consign run --config consign.toml\n  consign status --json\n\n\
                  Exit codes: 0 fine, 1 failed, 2 usage or config, 3 findings.\n\
                  Logs go to stderr; CONSIGN_LOG sets the level (error, warn, info, debug)."
)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Show the whole chain on embedded parts while its processes are killed; ends with a reconciliation.
    Demo(demo::Arguments),
    /// Run relay and consumers in one process.
    Run(command::run::Arguments),
    /// Run the relay alone.
    Relay(command::run::Arguments),
    /// Run the consumers alone; or check them, or show what one message would do.
    Consume(command::consume::Arguments),
    /// Create the tables, or add what is missing to them.
    Migrate(command::migrate::Arguments),
    /// Counts per state, the oldest pending age, fenced settles, conflicts.
    Status(command::status::Arguments),
    /// Ask the running process whether it is alive and ready.
    Health(command::health::Arguments),
    /// Check config, schema, isolation, clock, time zone and broker durability; each finding with its fix.
    Doctor(command::doctor::Arguments),
    /// Compare the broker with the config, or create what the config says.
    Topology(command::topology::Arguments),
    /// List, show and resolve keys that came again with other content.
    Conflicts(command::conflicts::Arguments),
    /// List, show, requeue and discard what was given up: events of the outbox and deliveries.
    Dead(command::dead::Arguments),
    /// List effects at providers that may have been done, or were done twice.
    Effects(command::effects::Arguments),
    /// Follow one event to the broker and to every consumer: what is proved, what is missing, and what nobody can tell.
    Trace(command::trace::Arguments),
    /// Compare business rows, events and effects, key by key; repair what is safe to repair.
    Reconcile(command::reconcile::Arguments),
    /// Serve the dashboard alone, without relay and consumers.
    Dashboard(command::dashboard::Arguments),
    /// Publish sent events again under the same event ids: by id, type, aggregate or time.
    Replay(command::replay::Arguments),
    /// Delete sent events and markers that nobody needs any more, in small batches.
    Purge(command::purge::Arguments),
    /// Measure throughput on the configured parts.
    #[cfg(feature = "tools")]
    Bench(consign_bench::Arguments),
    /// Open every window between a commit, a message and an effect, the naive way and with consign.
    #[cfg(feature = "tools")]
    Lab(consign_lab::Arguments),
    /// Play a provider of payments and text messages that misbehaves on request, to try effects against.
    #[cfg(feature = "tools")]
    Stub(command::stub::Arguments),
    /// A process of the lab, which it starts by itself.
    #[command(hide = true)]
    #[cfg(feature = "tools")]
    LabLife(consign_lab::LifeArguments),
    /// Run the engines in a simulated world where everything goes wrong, seed by seed, and check what must hold.
    #[cfg(feature = "tools")]
    Sim(command::sim::Arguments),
}

fn main() -> ExitCode {
    let cli = match Cli::try_parse() {
        Ok(cli) => cli,
        Err(error) => {
            // Help and version are no errors; everything else is a usage error.
            let exit = if error.use_stderr() { Exit::Usage } else { Exit::Fine };
            let _ = error.print();
            return exit.into();
        }
    };
    logging::start();
    let runtime = match tokio::runtime::Builder::new_multi_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            output::print_error(format_args!("cannot start the runtime: {error}"));
            return Exit::Failed.into();
        }
    };
    match runtime.block_on(dispatch(cli.command)) {
        Ok(exit) => exit.into(),
        Err(error) => {
            output::print_error(format_args!("{error:#}"));
            exit_of(&error).into()
        }
    }
}

async fn dispatch(command: Command) -> anyhow::Result<Exit> {
    use command::run::Role;
    match command {
        Command::Demo(arguments) => demo::run(arguments).await,
        Command::Run(arguments) => command::run::run(arguments, Role::Both).await,
        Command::Relay(arguments) => command::run::run(arguments, Role::Relay).await,
        Command::Consume(arguments) => command::consume::run(arguments).await,
        Command::Migrate(arguments) => command::migrate::run(arguments).await,
        Command::Status(arguments) => command::status::run(arguments).await,
        Command::Health(arguments) => command::health::run(arguments).await,
        Command::Doctor(arguments) => command::doctor::run(arguments).await,
        Command::Topology(arguments) => command::topology::run(arguments).await,
        Command::Conflicts(arguments) => command::conflicts::run(arguments).await,
        Command::Dead(arguments) => command::dead::run(arguments).await,
        Command::Effects(arguments) => command::effects::run(arguments).await,
        Command::Trace(arguments) => command::trace::run(arguments).await,
        Command::Reconcile(arguments) => Box::pin(command::reconcile::run(arguments)).await,
        Command::Dashboard(arguments) => command::dashboard::run(arguments).await,
        Command::Replay(arguments) => command::replay::run(arguments).await,
        Command::Purge(arguments) => command::purge::run(arguments).await,
        #[cfg(feature = "tools")]
        Command::Bench(arguments) => consign_bench::run(arguments).await,
        #[cfg(feature = "tools")]
        Command::Lab(arguments) => consign_lab::run(arguments).await,
        #[cfg(feature = "tools")]
        Command::Stub(arguments) => command::stub::run(arguments).await,
        #[cfg(feature = "tools")]
        Command::LabLife(arguments) => consign_lab::live(arguments).await.map(|()| Exit::Fine),
        #[cfg(feature = "tools")]
        Command::Sim(arguments) => command::sim::run(&arguments),
    }
}

/// The exit code of a failure: a config that cannot be used is a usage error wherever it surfaces.
fn exit_of(error: &anyhow::Error) -> Exit {
    if error.chain().any(<dyn std::error::Error>::is::<ConfigError>) { Exit::Usage } else { Exit::Failed }
}

#[cfg(test)]
mod tests {
    use anyhow::Context;

    use super::*;

    #[test]
    fn a_config_error_is_a_usage_error_under_any_context() {
        let config: anyhow::Result<()> = Err(ConfigError::new(Vec::new()).into());
        let wrapped = config.context("starting the relay").unwrap_err();

        assert_eq!(exit_of(&wrapped), Exit::Usage);
        assert_eq!(exit_of(&anyhow::anyhow!("the broker is away")), Exit::Failed);
    }
}
