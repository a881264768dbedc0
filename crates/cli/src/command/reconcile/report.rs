//! Prints the results of checks and repairs as tables or JSON.

use std::time::Duration;

use consign_core::event::EventId;
use consign_operations::age;
use consign_operations::output::{self, Form, Table};
use consign_operations::reconcile::repair::Repair;
use consign_operations::reconcile::{Checked, Place};
use consign_store::Database;
use consign_store::reconcile::Counts;
use serde_json::{Value, json};

/// Maximum number of discrepancies or runs shown per check.
const SHOWN: u32 = 20;
/// The counts of a check. `unjudged` keys differ, but are too recent, may have been purged, or are changing.
const COUNTS: [&str; 6] = ["left", "right", "missing", "extra", "different", "unjudged"];

/// A repair and its result, which is `None` if the repair is only planned.
pub type Repaired<'r> = (Repair<'r>, Option<anyhow::Result<EventId>>);

pub fn print(all: &[Checked], repairs: &[Repaired<'_>], grace: Duration, form: Form) -> anyhow::Result<()> {
    let checks: Vec<Value> = all.iter().map(check_json).collect();
    let repairs: Vec<Value> = repairs.iter().map(repair_json).collect();
    if form == Form::Json {
        output::print_json(&json!({ "checks": checks, "repairs": repairs }))?;
    } else {
        output::print(table_from_json(&[&["name"][..], &COUNTS].concat(), &checks))?;
        for (Checked { name, .. }, check) in all.iter().zip(&checks) {
            let Some(found) = check["discrepancies"].as_array().filter(|found| !found.is_empty()) else {
                continue;
            };
            let shown = &found[..found.len().min(SHOWN as usize)];
            let more = if shown.len() < found.len() { "and more; use --json to list them\n" } else { "" };
            output::print(format_args!(
                "\n{name}\n{}{more}",
                table_from_json(&["kind", "key", "event_id", "place", "detail"], shown)
            ))?;
        }
        if !repairs.is_empty() {
            output::print(format_args!(
                "\n{}",
                table_from_json(&["check", "key", "action", "result", "event_id", "error"], &repairs)
            ))?;
        }
    }
    for Checked { name, outcome } in all {
        match outcome {
            Err(failure) => output::print_error(format_args!("{name}: {failure}")),
            Ok(outcome) if outcome.counts.unjudged > 0 => output::print_note(format_args!(
                "{name}: keys skipped: {}. They are newer than {} (see --grace), changed during the run, or \
                 the config does not say whether the consumer receives their events",
                outcome.counts.unjudged,
                age::shown(grace)
            )),
            Ok(_) => {}
        }
    }
    Ok(())
}

pub async fn print_history(database: &Database, checks: &[String], form: Form) -> anyhow::Result<()> {
    let mut runs = Vec::new();
    for name in checks {
        for run in database.runs(name, SHOWN).await? {
            let mut line = counts_json(name, run.outcome.as_ref());
            line["finished_at_utc"] = run.finished_at.into();
            runs.push(line);
        }
    }
    match form {
        Form::Json => output::print_json(&json!({ "runs": runs }))?,
        Form::Lines => {
            output::print(table_from_json(
                &[&["name", "finished_at_utc"][..], &COUNTS, &["error"]].concat(),
                &runs,
            ))?;
        }
    }
    Ok(())
}

/// Returns a check's counts as JSON. The counts of a failed check are null, not zero.
fn counts_json(name: &str, outcome: Result<&Counts, &String>) -> Value {
    let mut line = json!({ "name": name, "error": outcome.err() });
    let numbers = outcome.ok().map(|it| [it.left, it.right, it.missing, it.extra, it.different, it.unjudged]);
    for (place, key) in COUNTS.into_iter().enumerate() {
        line[key] = numbers.map(|numbers| numbers[place]).into();
    }
    line
}

fn check_json(Checked { name, outcome }: &Checked) -> Value {
    let mut line = counts_json(name, outcome.as_ref().map(|outcome| &outcome.counts));
    let found = outcome.iter().flat_map(|outcome| &outcome.named).map(|found| {
        json!({
            "kind": found.kind.word(), "key": found.key, "event_id": found.event_id(),
            "place": found.place.map(Place::word), "detail": found.detail,
        })
    });
    line["discrepancies"] = found.collect();
    line
}

fn repair_json((repair, result): &Repaired<'_>) -> Value {
    let (word, event_id, error) = match result {
        None => ("planned", None, None),
        Some(Ok(event_id)) => ("done", Some(event_id.as_str()), None),
        Some(Err(error)) => ("failed", None, Some(format!("{error:#}"))),
    };
    json!({
        "check": repair.check, "key": repair.key, "action": repair.action(), "result": word,
        "event_id": event_id, "error": error,
    })
}

/// Builds a table from JSON objects, so that both output formats show the same values.
fn table_from_json(keys: &[&str], lines: &[Value]) -> Table {
    let mut table = Table::new(keys.iter().map(|key| key.replace('_', " ").to_uppercase()));
    for line in lines {
        table.row(keys.iter().map(|key| match &line[key] {
            Value::Null => "-".into(),
            Value::String(text) => text.clone(),
            number => number.to_string(),
        }));
    }
    table
}
