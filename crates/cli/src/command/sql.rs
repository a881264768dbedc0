//! `consign sql`: prints the statements that consign runs, for a database administrator.

mod grants;
mod named_tables;
mod needs;

use std::fmt::Write;

use anyhow::Context;
use consign_config::{ConfigArguments, parts};
use consign_operations::output::{self, Exit};
use consign_store::outbox::source::listing::source_statements;

use super::usage;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  consign sql --config consign.toml\n  consign sql claim_select claim_mark\n  \
         consign sql dead_event_select --with by_event_type\n  consign sql source_read source_mark\n  \
         consign sql --grants consign\n  consign sql --grants consign_relay --role relay\n  \
         consign sql --json\n\nThe statements use your \
         table and column names, and work in PREPARE. Lists and multi-row inserts are shown with one item. \
         Filters and other options are off unless you name them with --with. Statements on missing tables \
         are left out; `consign migrate --print` shows the DDL. The command changes nothing."
)]
pub struct Arguments {
    #[command(flatten)]
    config: ConfigArguments,
    /// The statements to print. The default is all of them.
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// Use this outbox and its database. The default is the first outbox.
    #[arg(long, value_name = "NAME")]
    outbox: Option<String>,
    /// Turn on these options of the statements, separated by commas.
    #[arg(long, value_name = "OPTIONS", value_delimiter = ',')]
    with: Vec<String>,
    /// Print the GRANT statements that this account needs for the config. On MySQL, NAME@HOST is also accepted.
    #[arg(long, value_name = "ACCOUNT", value_parser = grants::parse_account, conflicts_with_all = ["names", "outbox", "with"])]
    grants: Option<String>,
    /// With --grants: the command that the account runs. `operator` adds the commands that inspect and repair to `run`.
    #[arg(long, value_enum, default_value = "run", requires = "grants")]
    role: needs::AccountRole,
    /// Print one JSON document.
    #[arg(long)]
    json: bool,
}

pub async fn run(arguments: Arguments) -> anyhow::Result<Exit> {
    let Arguments { config, names, outbox, with, grants, role, json } = arguments;
    if let Some(account) = grants {
        return grants::print(&config.load_for_databases()?, &account, role, json)
            .await
            .or_else(usage::report);
    }

    let config = config.load()?;
    let outbox = config.outboxes.iter().find(|known| outbox.as_ref().is_none_or(|name| *name == known.name));
    let configured = outbox.context("the config has no outbox of this name: `consign status` lists them")?;
    let (outbox, markers) = parts::outbox_as_relayed(&config, configured).await?;

    let with: Vec<&str> = with.iter().map(String::as_str).collect();
    let mut statements = outbox.statements(&markers, &with).await?;
    if let Some(table) = &configured.source {
        statements.extend(source_statements(&outbox, table, config.relay.settings.order, &with).await?);
    }

    if let Some(name) = names.iter().find(|name| !statements.contains_key(name.as_str())) {
        anyhow::bail!(
            "there is no statement {name:?} for the tables of this database: `consign sql` lists all"
        );
    }
    statements.retain(|name, _| names.is_empty() || names.iter().any(|wanted| wanted == name));

    if json {
        output::print_json(&statements)?;
        return Ok(Exit::Fine);
    }

    for (name, statement) in statements {
        let mut text = format!("-- Name: {name}\n{}", statement.comment);
        let parameters =
            statement.parameters.iter().zip(1..).map(|(name, number)| format!("{number} {name}"));
        for (label, items) in
            [("Parameters", parameters.collect()), ("Off", Vec::from_iter(statement.options))]
        {
            if !items.is_empty() {
                writeln!(text, "-- {label}: {}", items.join(", "))?;
            }
        }
        output::print(format!("{text}{};\n\n", statement.sql))?;
    }
    Ok(Exit::Fine)
}
