//! Reads `scenario.toml`, whose header describes its keys.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, bail};
use toml::{Table, Value};

use super::database::Dialect;

/// The config and the steps for one format.
pub struct Scenario {
    pub config: String,
    pub steps: Vec<Step>,
}

#[derive(Default)]
pub struct Step {
    pub stop: Option<String>,
    pub kill: Option<String>,
    pub command: Vec<String>,
    pub exit_code: i64,
    pub start: Option<String>,
    pub environment: Vec<(String, String)>,
    /// The statements that insert the step's events, and then its own.
    pub sql: String,
    pub until: Vec<String>,
    /// The name and the query of each state.
    pub states: Vec<(String, String)>,
}

impl Scenario {
    pub fn read(file: &Path, format: i64, dialect: Dialect) -> Result<Self> {
        let read = || Self::parse(&fs::read_to_string(file)?, format, dialect);
        read().with_context(|| format!("cannot read {}", file.display()))
    }

    fn parse(source: &str, format: i64, dialect: Dialect) -> Result<Self> {
        let document: Value = toml::from_str(source)?;
        let entries = |key: &str| -> Result<Vec<&Value>> {
            let entries = list(field(&document, key)?)?.iter();
            Ok(entries.filter(|entry| applies(entry, format, dialect)).collect())
        };
        let config = entries("config")?.into_iter().map(|entry| text(field(entry, "text")?));
        let steps = entries("step")?.into_iter().map(|entry| Step::parse(entry, field(&document, "insert")?));
        Ok(Self {
            config: config.collect::<Result<Vec<_>>>()?.join("\n"),
            steps: steps.collect::<Result<_>>()?,
        })
    }
}

fn applies(entry: &Value, format: i64, dialect: Dialect) -> bool {
    let bound = |key| entry.get(key).and_then(Value::as_integer).unwrap_or(format);
    let only = entry.get("only").and_then(Value::as_array);
    (bound("since")..=bound("last")).contains(&format)
        && (dialect != Dialect::Sqlite || bound("sqlite_since") <= format)
        && only.is_none_or(|only| only.contains(&dialect.name().into()))
}

impl Step {
    fn parse(entry: &Value, inserts: &Value) -> Result<Self> {
        let mut step = Self::default();
        for (key, value) in table(entry)? {
            match key.as_str() {
                "since" | "last" | "sqlite_since" | "only" | "table" => {}
                "stop" => step.stop = Some(text(value)?),
                "kill" => step.kill = Some(text(value)?),
                "command" => step.command = texts(value)?,
                "exit_code" => step.exit_code = value.as_integer().context("exit_code is not a number")?,
                "start" => step.start = Some(text(value)?),
                "environment" => step.environment = pairs(value)?,
                "events" => {
                    let template = text(field(inserts, &text(field(entry, "table")?)?)?)?;
                    let statements = list(value)?.iter().map(|event| insert(&template, event));
                    step.sql.insert_str(0, &statements.collect::<Result<String>>()?);
                }
                "sql" => step.sql += &text(value)?,
                "until" => step.until = texts(value)?,
                "state" => step.states = pairs(value)?,
                // A misspelt key would silently leave a state out.
                _ => bail!("a step has the unknown key `{key}`"),
            }
        }
        Ok(step)
    }
}

fn insert(template: &str, event: &Value) -> Result<String> {
    let id = text(field(event, "id")?)?;
    let optional = |key, default| event.get(key).and_then(Value::as_str).unwrap_or(default);
    let payload =
        format!(r#"{{"name": "{id}", "account": "{}", "amount": 10}}"#, optional("account", "open"));
    let statement = (template.replace("{id}", &id).replace("{type}", &text(field(event, "type")?)?))
        .replace("{headers}", optional("headers", r#"{"tenant": "7"}"#))
        .replace("{aggregate}", optional("aggregate", &id))
        .replace("{version}", optional("version", "1"))
        .replace("{payload}", &payload);
    Ok(statement + ";\n")
}

fn field<'v>(value: &'v Value, key: &str) -> Result<&'v Value> {
    value.get(key).with_context(|| format!("the key `{key}` is missing"))
}

fn table(value: &Value) -> Result<&Table> {
    value.as_table().with_context(|| format!("{value:?} is not a table"))
}

fn list(value: &Value) -> Result<&Vec<Value>> {
    value.as_array().with_context(|| format!("{value:?} is not a list"))
}

fn text(value: &Value) -> Result<String> {
    value.as_str().map(str::to_owned).with_context(|| format!("{value:?} is not a string"))
}

fn texts(value: &Value) -> Result<Vec<String>> {
    list(value)?.iter().map(text).collect()
}

fn pairs(value: &Value) -> Result<Vec<(String, String)>> {
    table(value)?.iter().map(|(key, value)| Ok((key.clone(), text(value)?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dump::{FIRST_FORMAT, TESTS};
    use crate::workspace;

    #[test]
    fn a_step_applies_from_its_first_format_on() {
        let file = workspace::root().join(TESTS).join("scenario.toml");
        let has = |format, wanted: &str| {
            let steps = Scenario::read(&file, format, Dialect::Postgres).unwrap().steps;
            steps.iter().flat_map(|step| &step.states).any(|(name, _)| name == wanted)
        };

        assert!(has(FIRST_FORMAT, "parked") && !has(FIRST_FORMAT, "waiting_copy"));
        assert!(has(4, "parked") && has(4, "waiting_copy"));
    }

    #[test]
    fn a_misspelt_key_is_an_error() {
        let scenario = Scenario::parse(
            "config = []\ninsert = {}\n[[step]]\nstates.new = 'SELECT 1'",
            3,
            Dialect::Postgres,
        );

        assert_eq!(scenario.err().unwrap().to_string(), "a step has the unknown key `states`");
    }
}
