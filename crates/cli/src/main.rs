//! The `consign` binary.
//!
//! - `command`: one file per subcommand. `demo`: the crash demo. `lab` and `bench` have their own crates.
//! - `signals`: graceful shutdown. `reload`: config reloads. `supervisor`: systemd.
//! - `help`: `--help`. `logging`: logs. `actor`: flags for the audit log. `pace`: rate limits for bulk commands.
//! - `config_flag`: `--config` in printed commands. `platform`: what differs between Unix and Windows.

// Unlike the standard macros, these do not panic if the reader of a pipe has exited, as `head` does.
#[macro_use(eprint, eprintln)]
extern crate anstream;

mod actor;
mod command;
mod config_flag;
mod demo;
#[cfg(test)]
mod fuzz;
mod help;
mod logging;
mod pace;
mod platform;
// The pages describe a build with every command.
#[cfg(all(test, feature = "kafka", feature = "tools"))]
mod reference;
mod reload;
mod signals;
#[cfg(unix)]
mod supervisor;

use std::process::ExitCode;
use std::time::Duration;

use clap::error::ContextKind;
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use consign_config::ConfigError;
use consign_operations::age;
use consign_operations::output::{self, Exit};
use consign_socket::lookup;
use consign_socket::lookup::Process;
#[cfg(windows)]
use platform::supervisor;

/// A relay allocates each event on one thread and frees it on another, which costs glibc's allocator a quarter of
/// the relay's instructions.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Transactional outbox and idempotent consumer for PostgreSQL, MySQL, MariaDB and SQLite.
///
/// Publishes events from your database to Kafka, RabbitMQ, RocketMQ or a webhook at least once, and
/// deduplicates them at the consumer.
#[derive(Debug, Parser)]
#[command(
    name = "consign",
    version,
    after_help = "Examples:\n  consign demo\n  consign init\n  consign migrate --config consign.toml --print\n  \
                  consign run --config consign.toml\n  consign status --json\n\n\
                  Run `consign help COMMAND` for the options of a command.\n\
                  Exit codes: 0 success, 1 failure, 2 invalid usage or config, 3 problems found.\n\
                  Logs go to stderr; CONSIGN_LOG sets the level (error, warn, info, debug)."
)]
struct Cli {
    #[command(subcommand)]
    command: Command,
    /// The format of logs and fatal errors; json writes one object per line.
    #[arg(long, env = "CONSIGN_LOG_FORMAT", value_name = "FORMAT", default_value = "text", global = true)]
    log_format: logging::Format,
    /// How long to wait for each lookup in a database or broker, from 1s to 1h; by default 30s.
    #[arg(long, env = "CONSIGN_LOOKUP_TIMEOUT", value_name = "DURATION", value_parser = parse_timeout, global = true)]
    lookup_timeout: Option<Duration>,
}

fn parse_timeout(text: &str) -> Result<Duration, &'static str> {
    let range = Duration::from_secs(1)..=Duration::from_hours(1);
    let timeout = age::parse(text).ok().filter(|timeout| range.contains(timeout));
    timeout.ok_or("write a duration from 1s to 1h, such as 90s or 2m")
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a self-contained demo that kills processes and checks that no event is lost.
    Demo(demo::Arguments),
    /// Run the relay and the consumers in one process.
    Run(command::run::RunArguments),
    /// Run only the relay, which publishes events from the outbox.
    Relay(command::run::Arguments),
    /// Run only the consumers, check their setup, or dry-run one message.
    Consume(command::consume::Arguments),
    /// Reload the config of a running process, and report whether it was accepted.
    #[cfg(unix)]
    Reload(command::reload::Arguments),
    /// Inspect a database and a broker, and write a config for them.
    Init(Box<command::init::Arguments>),
    /// Show the messages that the relay would publish, or compare them with those of your poller.
    Preview(command::preview::Arguments),
    /// Create missing tables, columns and indexes.
    Migrate(command::migrate::Arguments),
    /// Choose whether the rows already in an append-only table are published or deleted.
    Adopt(command::adopt::Arguments),
    /// Show whether everything is all right, and each problem with its next command.
    Status(command::status::Arguments),
    /// Check whether the running process is alive and ready.
    Health(command::health::Arguments),
    /// Check the config, databases and brokers, and suggest fixes.
    Doctor(command::doctor::Arguments),
    /// Check or create the broker's exchanges, queues and topics.
    Topology(command::topology::Arguments),
    /// List and resolve business keys that arrived again with different content.
    Conflicts(command::conflicts::Arguments),
    /// Stop a destination or a consumer in all processes, until it is resumed.
    Pause(command::pause::Arguments),
    /// End the pause of a destination or a consumer.
    Resume(command::pause::Arguments),
    /// Retry failed events now, without waiting for their backoff.
    Retry(command::retry::Arguments),
    /// List, requeue and discard dead letters.
    Dead(command::dead::Arguments),
    /// List HTTP calls that have an unknown outcome or were executed twice.
    Calls(command::effects::Arguments),
    /// Follow one event from the outbox through the broker to each consumer.
    Trace(command::trace::Arguments),
    /// Print the SQL statements that consign runs on your tables, or the GRANTs that it needs.
    Sql(command::sql::Arguments),
    /// Find and repair differences between business rows, events and consumers.
    Reconcile(command::reconcile::Arguments),
    /// Serve only the web dashboard.
    Dashboard(command::dashboard::Arguments),
    /// Publish sent events again, selected by id, type, aggregate or time.
    Replay(command::replay::Arguments),
    /// Dead-letter messages that hold up their consumer, or move a Kafka group past lost records.
    Skip(command::skip::Arguments),
    /// Confirm that a change to a consumer's name, key or push_to is intended.
    Confirm(command::confirm::Arguments),
    /// Delete old sent events and deduplication records in small batches.
    Purge(command::purge::Arguments),
    /// Print the version, commit, features and data format of this build.
    Version(command::version::Arguments),
    /// Print a completion script for a shell.
    Completions(command::generate::Completions),
    /// Print the JSON Schema of the config file, for editors.
    #[command(
        after_help = "Examples:\n  consign schema > consign.schema.json\n\nFor Taplo and Even Better TOML, \
        make this the first line of consign.toml:\n  #:schema ./consign.schema.json"
    )]
    Schema,
    /// Write the man pages to a directory.
    #[command(hide = true)]
    Man(command::generate::Man),
    /// Internal to the client packages: derive a worker's config from its options.
    #[command(hide = true)]
    WorkerConfig,
    /// Measure throughput and latency on the configured database and broker.
    #[cfg(all(unix, feature = "tools"))]
    Bench(consign_bench::Arguments),
    /// Run failure scenarios with and without consign, and compare the results.
    #[cfg(all(unix, feature = "tools"))]
    Lab(consign_lab::Arguments),
    /// Run a fake HTTP provider that fails on request.
    #[cfg(feature = "tools")]
    Stub(command::stub::Arguments),
    /// Internal: a child process of `consign lab`.
    #[command(hide = true)]
    #[cfg(all(unix, feature = "tools"))]
    LabLife(consign_lab::LifeArguments),
}

impl Command {
    /// Classifies the command for its timeouts: a service must notice an outage quickly, while a one-off command
    /// can wait for a slow server.
    fn process(&self) -> Process {
        match self {
            Self::Run(_) | Self::Relay(_) | Self::Dashboard(_) | Self::Demo(_) => Process::Service,
            Self::Consume(arguments) if !arguments.only_inspects() => Process::Service,
            #[cfg(all(unix, feature = "tools"))]
            Self::Bench(_) | Self::LabLife(_) => Process::Service,
            _ => Process::Command,
        }
    }
}

fn main() -> ExitCode {
    platform::run_main(run)
}

fn run() -> ExitCode {
    let matches = help::group_subcommands(Cli::command()).try_get_matches();
    let matches = matches.inspect(config_flag::repeat_in_advice);
    let cli = match matches.and_then(|matches| Cli::from_arg_matches(&matches)) {
        Ok(cli) => cli,
        Err(error) => return report_parse_error(&error).into(),
    };

    cli.log_format.start(match cli.command {
        // These commands open many clients, and each would log that it has connected.
        #[cfg(all(unix, feature = "tools"))]
        Command::Bench(_) | Command::Lab(_) => Some("warn"),
        Command::Run(ref arguments) => arguments.default_log_filter(),
        _ => None,
    });
    lookup::configure(cli.command.process(), cli.lookup_timeout.unwrap_or(lookup::DEFAULT_TIMEOUT));

    let runtime = match tokio::runtime::Builder::new_multi_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            cli.log_format.report_fatal(format_args!("cannot start the runtime: {error}"));
            return Exit::Failed.into();
        }
    };

    let exit = match runtime.block_on(dispatch(cli.command)) {
        Ok(exit) => exit,
        // As in `consign status | head`. A shell gives this code to a program that SIGPIPE ended.
        Err(_) if output::is_closed() => return ExitCode::from(141),
        Err(error) => {
            cli.log_format.report_fatal(format_args!("{error:#}"));
            exit_of(&error)
        }
    };
    if exit == Exit::Failed {
        // An old server's own error, such as one about syntax, does not show the cause.
        for note in consign_store::driver::version::outdated_servers() {
            cli.log_format.report_fatal(note);
        }
    }
    exit.into()
}

fn report_parse_error(error: &clap::Error) -> Exit {
    let unknown = error.get(ContextKind::InvalidSubcommand);
    if let Some(explanation) = unknown.and_then(|name| platform::explain_missing_command(&name.to_string())) {
        output::print_error(explanation);
        return Exit::Usage;
    }

    let _ = error.print();
    // clap also returns `--help` and `--version` as errors.
    if error.use_stderr() { Exit::Usage } else { Exit::Fine }
}

async fn dispatch(command: Command) -> anyhow::Result<Exit> {
    use command::run::ProcessRole;
    match command {
        Command::Demo(arguments) => demo::run(arguments).await,
        Command::Run(arguments) => command::run::run_both(arguments).await,
        Command::Relay(arguments) => command::run::run(arguments, ProcessRole::Relay).await,
        Command::Consume(arguments) => command::consume::run(arguments).await,
        #[cfg(unix)]
        Command::Reload(arguments) => command::reload::run(arguments).await,
        Command::Init(arguments) => Box::pin(command::init::run(*arguments)).await,
        Command::Preview(arguments) => command::preview::run(arguments).await,
        Command::Migrate(arguments) => command::migrate::run(arguments).await,
        Command::Adopt(arguments) => command::adopt::run(arguments).await,
        Command::Status(arguments) => command::status::run(arguments).await,
        Command::Health(arguments) => command::health::run(arguments).await,
        Command::Doctor(arguments) => command::doctor::run(arguments).await,
        Command::Topology(arguments) => command::topology::run(arguments).await,
        Command::Conflicts(arguments) => command::conflicts::run(arguments).await,
        Command::Confirm(arguments) => command::confirm::run(arguments).await,
        Command::Pause(arguments) => command::pause::run(arguments, true).await,
        Command::Resume(arguments) => command::pause::run(arguments, false).await,
        Command::Retry(arguments) => command::retry::run(arguments).await,
        Command::Dead(arguments) => command::dead::run(arguments).await,
        Command::Calls(arguments) => command::effects::run(arguments).await,
        Command::Trace(arguments) => command::trace::run(arguments).await,
        Command::Sql(arguments) => command::sql::run(arguments).await,
        Command::Reconcile(arguments) => Box::pin(command::reconcile::run(arguments)).await,
        Command::Dashboard(arguments) => command::dashboard::run(arguments).await,
        Command::Replay(arguments) => command::replay::run(arguments).await,
        Command::Skip(arguments) => command::skip::run(arguments).await,
        Command::Purge(arguments) => command::purge::run(arguments).await,
        Command::Version(arguments) => command::version::run(&arguments),
        Command::Completions(arguments) => command::generate::completions(&arguments),
        Command::Schema => Ok(output::print_json(&consign_config::json_schema()).map(|()| Exit::Fine)?),
        Command::Man(arguments) => command::generate::man(&arguments),
        Command::WorkerConfig => command::worker_config::run(),
        #[cfg(all(unix, feature = "tools"))]
        Command::Bench(arguments) => consign_bench::run(arguments).await,
        #[cfg(all(unix, feature = "tools"))]
        Command::Lab(arguments) => consign_lab::run(arguments).await,
        #[cfg(feature = "tools")]
        Command::Stub(arguments) => command::stub::run(arguments).await,
        #[cfg(all(unix, feature = "tools"))]
        Command::LabLife(arguments) => consign_lab::live(arguments).await.map(|()| Exit::Fine),
    }
}

/// Returns the exit code for an error. An invalid or rejected config is a usage error anywhere in the chain of causes.
fn exit_of(error: &anyhow::Error) -> Exit {
    let is_usage = error.chain().any(|cause| {
        #[cfg(unix)]
        if cause.is::<reload::socket::Rejected>() {
            return true;
        }
        cause.is::<ConfigError>()
    });
    if is_usage || error.is::<command::usage::Usage>() { Exit::Usage } else { Exit::Failed }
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
        assert_eq!(exit_of(&anyhow::anyhow!("the broker is unavailable")), Exit::Failed);
    }
}
