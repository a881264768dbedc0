//! `consign migrate --print --dialect`: the DDL for a migration tool, without a config or a connection.

use anyhow::Context;
use consign_core::ports::StoreError;
use consign_operations::output::{self, Exit};
use consign_store::mapping::Identifier;
use consign_store::{SCHEMA_VERSION, Script};

#[derive(Debug, clap::Args)]
#[group(id = "script")]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub struct Arguments {
    /// With --print: print all tables for this database, without a config, a connection or transaction statements.
    #[arg(long, requires = "print", conflicts_with = "copy_trigger", value_parser = ["postgres", "mysql", "mariadb", "sqlite"])]
    pub dialect: Option<String>,
    /// With --dialect: print the upgrade from this schema version, which the first line of an earlier output names.
    #[arg(long, requires = "dialect", value_name = "VERSION")]
    from: Option<u32>,
    /// With --dialect postgres: create this schema, and put the tables into it.
    #[arg(long, requires = "dialect", value_name = "NAME", value_parser = Identifier::column)]
    schema: Option<Identifier>,
    /// With --dialect: give the new outbox table only the index of ordered mode. By default, it gets those of both ordered and
    /// exclusive mode.
    #[arg(long, requires = "dialect", conflicts_with = "from")]
    ordered: bool,
    /// With --dialect: give the new outbox table only the index of exclusive mode, the order index.
    #[arg(long, requires = "dialect", conflicts_with = "from")]
    exclusive: bool,
    /// With --dialect: omit the indexes of both modes, which competing mode does not need.
    #[arg(long, requires = "dialect", conflicts_with_all = ["from", "exclusive"])]
    no_order_index: bool,
    /// With --dialect: omit the push index of the marker table, which only the verification of pushes needs.
    #[arg(long, requires = "dialect", conflicts_with = "from")]
    no_push_index: bool,
}

pub fn print(dialect: &str, arguments: &Arguments) -> anyhow::Result<Exit> {
    let driver = if dialect == "mariadb" { "mysql" } else { dialect };
    let mut script =
        Script::for_driver(driver).with_context(|| format!("this build does not support {dialect}"))?;
    if let Some(schema) = &arguments.schema {
        if dialect != "postgres" {
            output::print_error("--schema applies only to --dialect postgres: remove it");
            return Ok(Exit::Usage);
        }
        script = script.in_schema(schema.clone());
    }

    if arguments.exclusive && dialect == "sqlite" {
        output::print_error("--exclusive does not apply to SQLite, which has no exclusive mode: remove it");
        return Ok(Exit::Usage);
    }
    // Without a config, the mode is unknown, so the table must suit each default.
    let suits_every_mode = !(arguments.exclusive || arguments.ordered || arguments.no_order_index);
    let script = if arguments.exclusive || suits_every_mode { script.with_exclusive() } else { script };
    let script = if arguments.ordered || suits_every_mode { script.with_order() } else { script };
    let script = if arguments.no_push_index { script } else { script.with_push_index() };

    let from = arguments.from.unwrap_or_default();
    let statements = match script.statements(from) {
        Err(StoreError::Data(why)) => {
            output::print_error(format_args!("--from: {why}"));
            return Ok(Exit::Usage);
        }
        statements => statements?,
    };
    if statements.is_empty() {
        eprintln!(
            "migrate: tables of schema version {from} need no change for this release, so there is nothing to upgrade. \
             If the outbox lacks the index of your mode, `consign migrate` builds it"
        );
        return Ok(Exit::Fine);
    }

    let upgrade = if from == 0 { String::new() } else { format!(", from version {from}") };
    output::print(format!("-- consign schema version {SCHEMA_VERSION} for {dialect}{upgrade}\n"))?;
    output::print(select_variants(&(statements.join(";\n\n") + ";\n"), dialect == "mariadb"))?;
    Ok(Exit::Fine)
}

/// Resolves the executable comments that tell MySQL from MariaDB, because some tools remove all comments. Only
/// MariaDB runs `/*M! sql */`, and only MySQL 8 runs `/*!80000 sql */`. Each becomes plain SQL for its server, and is
/// removed for the other.
fn select_variants(script: &str, is_mariadb: bool) -> String {
    let mut pieces = script.split("/*");
    let mut resolved = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let (comment, rest) = piece.split_once("*/").unwrap_or((piece, ""));
        match (comment.split_once(' '), is_mariadb) {
            (Some(("M!", sql)), true) | (Some(("!80000", sql)), false) => resolved.push_str(sql.trim_end()),
            (Some(("M!", _)), false) | (_, true) => resolved.truncate(resolved.trim_end().len()),
            // The script must also run on servers that are older than this comment's version.
            (_, false) => resolved.extend(["/*", comment, "*/"]),
        }
        resolved.push_str(rest);
    }
    resolved
}
