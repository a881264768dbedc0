//! `consign migrate`: creates the tables, or adds what is missing to them.

use consign_config::{ConfigArguments, parts};
use consign_output::{self as output, Exit};
use consign_store::diagnostic::counted;

/// What `consign migrate` is asked to do.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  consign migrate --config consign.toml --print\n  consign migrate --config consign.toml\n\n\
                        No row is lost. Your own tables gain nullable columns and indexes; consign's own may also be widened, or \
                        copied into a new one (SQLite). May be repeated."
)]
pub struct Arguments {
    #[command(flatten)]
    config: ConfigArguments,
    /// Print the statements and run nothing.
    #[arg(long)]
    print: bool,
}

/// Prints or applies what is missing.
pub async fn run(arguments: Arguments) -> anyhow::Result<Exit> {
    let config = arguments.config.load()?;
    let store = parts::open_store(&config).await?;
    if arguments.print {
        for (elsewhere, statements) in store.plan(&config).await? {
            if let Some(outbox) = elsewhere
                && !statements.is_empty()
            {
                output::print(format!("-- In the database of outbox {outbox}:\n"))?;
            }
            for statement in statements {
                // Ended here, so that the output for a database can be given to any SQL client.
                output::print(format!("{};\n", statement.trim_end()))?;
            }
        }
        return Ok(Exit::Fine);
    }
    report(&store.migrate(&config).await?);
    Ok(Exit::Fine)
}

fn report(statements: &[String]) {
    match statements.len() {
        0 => eprintln!("migrate: everything is in place"),
        count => eprintln!("migrate: ran {}", counted(count, "statement")),
    }
}
