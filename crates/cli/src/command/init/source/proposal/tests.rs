//! Runs the inference on the tables of `cases.toml`, without a database.

use std::collections::BTreeMap;

use clap::{Args, FromArgMatches};
use consign_store::introspection::{Column, ColumnKind, Unit};
use consign_store::mapping::Identifier;
use consign_store::{ColumnValue, ValueCounts};
use toml::Value;

use super::{Proposal, infer};
use crate::command::init::arguments::Arguments;
use crate::command::init::draft::Draft;
use crate::command::init::source::facts::{Facts, GroupQuery, Need, Stop};

fn list<'c>(case: &'c Value, key: &str) -> Vec<&'c str> {
    case.get(key).and_then(Value::as_array).into_iter().flatten().map(|it| it.as_str().unwrap()).collect()
}

fn parse_column(definition: &str) -> (Column, bool) {
    let words: Vec<&str> = definition.split_whitespace().collect();
    let has = |word| words[1..].contains(&word);
    let kind = match words[1] {
        "text" | "varchar" => ColumnKind::Text,
        "smallint" | "int" | "bigint" | "serial" => ColumnKind::Integer,
        "json" => ColumnKind::Json,
        "timestamp" => ColumnKind::DateTime,
        _ => ColumnKind::Other,
    };
    let column = Column {
        name: words[0].into(),
        kind,
        declared: words[1].into(),
        length: has("varchar").then_some(64),
        unit: Unit::Characters,
        character_set: None,
        collation: None,
        fraction: None,
        nullable: has("null"),
        numbered: has("serial"),
        default: words.iter().find_map(|word| word.strip_prefix('=')).map(Into::into),
    };
    (column, has("unique") || has("serial"))
}

/// Counts the rows as a database would.
fn count(rows: &[&str], sample: &GroupQuery) -> ValueCounts {
    let mut counts = BTreeMap::<Vec<Option<String>>, u64>::new();
    for row in rows {
        let cells: BTreeMap<&str, &str> = row.split(' ').filter_map(|cell| cell.split_once('=')).collect();
        let value = |name: &str| cells.get(name).copied().map(String::from);
        let mut filters = sample.filters.iter();
        if filters.all(|(name, values)| {
            values.contains(&value(name.as_str()).map_or(ColumnValue::Null, ColumnValue::Text))
        }) {
            let presence = sample.presence.iter().map(|column| value(&column.name).map(|_| "set".into()));
            *counts
                .entry(sample.columns.iter().map(|column| value(&column.name)).chain(presence).collect())
                .or_default() += 1;
        }
    }
    counts.into_iter().collect()
}

fn describe(proposal: &Proposal<'_>) -> Vec<String> {
    let mut draft = Draft::new("consign.toml", true);
    draft.text.clear();
    proposal.content.write(&mut draft);
    proposal.marker.write(&mut draft);
    let mut lines: Vec<String> = draft.text.lines().map(Into::into).collect();
    lines.extend(proposal.is_debezium.then(|| "Debezium's table".into()));
    lines.extend(proposal.possible_markers.as_ref().map(|names| format!("possible markers: {names:?}")));
    lines
}

/// Returns the questions, and then the proposal or the error.
fn transcript(case: &Value) -> String {
    let flags = case.get("flags").and_then(Value::as_str).unwrap_or_default().split_whitespace();
    let command = Arguments::augment_args(clap::Command::new("init").no_binary_name(true));
    let arguments = Arguments::from_arg_matches(&command.try_get_matches_from(flags).unwrap()).unwrap();
    let owned = |key| list(case, key).into_iter().map(String::from).collect::<Vec<_>>();
    let columns = case["columns"].as_str().unwrap().split(',').map(parse_column).collect();
    let keys = case.get("key").map(|_| owned("key")).into_iter().collect();
    let mut facts =
        Facts::new(Identifier::table("outbox").unwrap(), case.get("sqlite").is_some(), columns, keys);
    let mut answers = owned("answers").into_iter();
    let mut lines = Vec::new();
    let end = loop {
        let result = infer(&facts, &arguments).map(|proposal| describe(&proposal));
        match result {
            Ok(settings) => break settings,
            Err(Stop::Invalid(problem)) => break vec![format!("error: {problem}")],
            Err(Stop::Needs(Need::Sample(sample))) => {
                let counts = count(&list(case, "rows"), &sample);
                facts.samples.push((*sample, counts));
            }
            Err(Stop::Needs(Need::AllowedValues(column))) => {
                facts.allowed.insert(column.name, owned("allowed"));
            }
            Err(Stop::Needs(Need::Answer { question, rejection, .. })) => {
                lines.extend(rejection);
                lines.push(format!("asks: {question}"));
                let Some(answer) = answers.next() else { break Vec::new() };
                facts.answers.insert(question, answer);
            }
        }
    };
    [lines, end].concat().join("\n")
}

#[test]
fn each_table_gets_its_proposal_or_its_question() {
    let mut failures = Vec::new();
    for (name, case) in &include_str!("cases.toml").parse::<toml::Table>().unwrap() {
        let text = transcript(case);
        let shows = list(case, "shows");
        let is_expected =
            |line: &str| !line.starts_with("asks") || shows.iter().any(|part| line.contains(part));
        if shows.iter().any(|part| !text.contains(part))
            || list(case, "lacks").iter().any(|part| text.contains(part))
            || !text.lines().all(is_expected)
        {
            failures.push(format!("[{name}]\n{text}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}
