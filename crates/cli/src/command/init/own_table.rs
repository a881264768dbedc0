//! Builds the `consign init` command that gives a second service an outbox table of its own.
//!
//! The client packages write only to a table with the default name. So where the first service's outbox has that name and
//! a separate schema, the second one gets a schema instead of another name.

use std::fmt::Write;

use anyhow::Context;
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, CommandFactory};
use consign_core::printed::shell_option;
use consign_operations::relayed_tables::RelayedTable;
use consign_operations::schema_layout::GUIDES_SCHEMA;
use consign_store::mapping::{Identifier, OutboxMapping};

use super::arguments::{Arguments, describes_existing_table};
use super::draft::{Draft, folder};
use crate::Cli;

/// Leaves room for a number and for `_outbox` in the name of a table.
const SERVICE_NAME_MAX: usize = 40;

/// Names that no other service in the database has.
pub struct OwnTable {
    /// A free name for a schema of this service.
    schema: String,
    /// `None` for the default name, in that schema.
    table: Option<String>,
    /// The name of the consumer, for pushes.
    consumer: Option<String>,
}

impl OwnTable {
    /// Derives the names from `--name`, or else from the config's folder. `taken` is the other service's outbox, and
    /// `names` lists the database's tables.
    pub fn propose(
        arguments: &Arguments,
        draft: &Draft,
        taken: &Identifier,
        names: &[String],
        records: &[RelayedTable],
    ) -> Self {
        let in_folder = folder(arguments.config.file()).canonicalize().unwrap_or_default();
        let folder_name = in_folder.file_name().unwrap_or_default().to_string_lossy();
        let service = plain_name(arguments.name.as_deref().unwrap_or(&folder_name));

        let has_table = |table: &str| names.iter().any(|name| name.rsplit('.').next() == Some(table));
        let has_consumer = |name: &str| records.iter().any(|record| record.push_consumers.contains(name));
        let consumer = arguments.name.as_ref().unwrap_or(&service);
        let has_schema = |schema: &str| {
            ["public", GUIDES_SCHEMA].contains(&schema)
                || draft.written_schema.as_deref() == Some(schema)
                || names.iter().any(|name| name.split_once('.').is_some_and(|(it, _)| it == schema))
        };
        let gets_schema = draft.written_schema.is_some() && taken.local() == OutboxMapping::TABLE;
        Self {
            schema: first_free(&service, has_schema),
            table: (!gets_schema).then(|| first_free(&format!("{service}_outbox"), has_table)),
            consumer: arguments.push_to.is_some().then(|| first_free(consumer, has_consumer)),
        }
    }

    /// Returns the schema that the command names.
    fn written_schema<'a>(&'a self, draft: &'a Draft) -> Option<&'a String> {
        if self.table.is_none() { Some(&self.schema) } else { draft.written_schema.as_ref() }
    }

    /// Returns the command, on a line of its own, and what the user must do besides.
    pub fn advice(&self, draft: &Draft) -> anyhow::Result<String> {
        let mut text = format!("Otherwise, give this service its own table:\n    {}\n", self.command(draft)?);
        for (name, value) in &draft.unset {
            writeln!(text, "Before that, set the variable {name} to {value}.")?;
        }

        let schema = self.written_schema(draft).map(|schema| format!("{schema}.")).unwrap_or_default();
        let table = self.table.as_deref().unwrap_or(OutboxMapping::TABLE);
        write!(text, "Your service must then write its events to {schema}{table}")?;
        if let Some(consumer) = &self.consumer {
            write!(text, ", and its handler must deduplicate under the name {consumer:?}")?;
        }

        if self.table.is_none() {
            write!(text, ". With a client package, pass the schema {:?} wherever you pass one", self.schema)?;
        } else {
            let instead = if draft.config()?.store.database.postgres_url().is_some() {
                format!("a schema of its own instead, with the parameter schema={} in the URL", self.schema)
            } else {
                "a database of its own instead".to_owned()
            };
            write!(
                text,
                ".\nThe client packages write only to a table named {}. If your service uses one, give it {instead}",
                OutboxMapping::TABLE
            )?;
        }
        Ok(text + ".")
    }

    /// Repeats the flags of this process, except those that the new ones replace.
    fn command(&self, draft: &Draft) -> anyhow::Result<String> {
        let added = [
            ("schema", self.written_schema(draft)),
            ("table", self.table.as_ref()),
            ("name", self.consumer.as_ref()),
        ];
        let added: Vec<(&str, &String)> = added.into_iter().filter_map(|(id, it)| Some((id, it?))).collect();

        let cli = Cli::command();
        let matches = cli.clone().try_get_matches()?;
        let init = cli.find_subcommand("init").zip(matches.subcommand_matches("init"));
        let (init, given) = init.context("the running command is not init")?;

        let mut words = vec!["consign init".to_owned()];
        for flag in init.get_arguments().filter(|flag| !describes_existing_table(flag)) {
            let id = flag.get_id().as_str();
            let is_replaced = id == "new_table" || added.iter().any(|(added, _)| *added == id);
            if given.value_source(id) == Some(ValueSource::CommandLine) && !is_replaced {
                words.extend(repeat_flag(flag, given, draft));
            }
        }
        words.extend(added.iter().map(|(id, value)| shell_option(&format!("--{id}"), value)));
        words.push("--new-table".into());
        Ok(words.join(" "))
    }
}

/// Returns a flag with each of its values. A URL is spelled as in the config, with variables in place of its secrets.
fn repeat_flag(flag: &Arg, given: &ArgMatches, draft: &Draft) -> Vec<String> {
    let option = format!("--{}", flag.get_long().unwrap_or_default());
    if !flag.get_action().takes_values() {
        return vec![option];
    }
    let is_url = ["--database", "--broker", "--push-to"].contains(&option.as_str());
    let values = given.get_raw(flag.get_id().as_str()).into_iter().flatten();
    let spelled = values.map(|value| value.to_string_lossy()).filter_map(|value| {
        if !is_url || value.starts_with("embedded:") {
            return Some(shell_option(&option, &value));
        }
        // A URL that the config does not have was not used.
        draft.written_urls.get(&option).map(|url| shell_option(&option, url))
    });
    spelled.collect()
}

/// Reduces a text to a name that every database accepts without quotes.
fn plain_name(text: &str) -> String {
    let lower = text.to_ascii_lowercase().replace(|it: char| !it.is_ascii_alphanumeric(), "_");
    // `init` takes a table with this word in its name for one of consign's own.
    let lower = lower.replace("consign", "");
    let start = lower.trim_start_matches(|it: char| !it.is_ascii_alphabetic());
    let name = start[..start.len().min(SERVICE_NAME_MAX)].trim_end_matches('_');
    if name.is_empty() { "service".into() } else { name.into() }
}

/// Appends a number to the name if it is taken.
fn first_free(name: &str, is_taken: impl Fn(&str) -> bool) -> String {
    let mut free = name.to_owned();
    let mut number = 1;
    while is_taken(&free) {
        number += 1;
        free = format!("{name}{number}");
    }
    free
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_folder_gives_a_valid_table_name() {
        let long = "a".repeat(100);

        for (folder, name) in [
            ("User-Service", "user_service"),
            (".2fa app!", "fa_app"),
            ("订单", "service"),
            ("consign-demo", "demo"),
            (long.as_str(), &long[..SERVICE_NAME_MAX]),
        ] {
            assert_eq!(plain_name(folder), name);
            assert!(Identifier::column(&format!("{name}_outbox99")).is_ok());
        }
    }

    #[test]
    fn a_taken_name_gets_the_next_free_number() {
        assert_eq!(first_free("app", |_| false), "app");
        assert_eq!(first_free("app", |name| ["app", "app2"].contains(&name)), "app3");
    }
}
