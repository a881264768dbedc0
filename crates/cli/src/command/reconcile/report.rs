//! Prints the results of `consign reconcile`. Each is built as JSON first, and the tables are made from that.
//!
//! A *check* compares the keys of a left side, such as sent events, with those of a right side, such as markers. A
//! key is `missing` if only the left has it, and `extra` if only the right does. `unverified` describes what a
//! check could not decide, including *unmatched* events, which have no record and may need none. A repair is *held*
//! if a [`Hold`] gives a reason not to send its event again.

use std::collections::BTreeMap;
use std::time::Duration;

use consign_core::event::EventId;
use consign_core::finding::counted;
use consign_core::printed::printed_utc;
use consign_operations::age;
use consign_operations::output::{self, Form, Table};
use consign_operations::reconcile::repair::Repair;
use consign_operations::reconcile::repair::review::Hold;
use consign_operations::reconcile::{Checked, Outcome, Place};
use consign_store::Database;
use consign_store::reconcile::{Counts, NAMED_MAX};
use serde_json::{Value, json};

/// Maximum number of discrepancies or runs shown per check.
const SHOWN: u32 = 20;
/// Maximum number of repairs shown with the same result.
const REPAIRS_SHOWN: usize = 100;
/// The counts of a check. `unjudged` keys differ, but are too recent, may have been purged, or are changing.
const COUNTS: [&str; 6] = ["left", "right", "missing", "extra", "different", "unjudged"];

/// A repair and its result, which is `None` if the repair is only planned.
pub type RepairRow<'r> = (Repair<'r>, Option<anyhow::Result<EventId>>);

pub fn print(all: &[Checked], repairs: &[RepairRow<'_>], grace: Duration, form: Form) -> anyhow::Result<()> {
    let checks: Vec<Value> = all.iter().map(check_json).collect();
    let commands = Hold::replay_commands(repairs.iter().filter_map(|(repair, _)| Hold::of(repair)));
    let repairs: Vec<Value> = repairs.iter().map(repair_json).collect();

    if form == Form::Json {
        output::print_json(&json!({ "checks": checks, "repairs": repairs }))?;
    } else {
        output::print(table_from_json(&[&["name"][..], &COUNTS].concat(), &checks))?;
        for (Checked { name, .. }, check) in all.iter().zip(&checks) {
            let Some(found) = check["discrepancies"].as_array().filter(|found| !found.is_empty()) else {
                continue;
            };
            let shown: Vec<Value> = found.iter().take(SHOWN as usize).cloned().map(name_overdue).collect();
            let more = if shown.len() < found.len() { "and more; use --json to list them\n" } else { "" };
            output::print(format_args!(
                "\n{name}\n{}{more}",
                table_from_json(&["kind", "key", "event_id", "place", "detail"], &shown)
            ))?;
        }

        for Checked { name, outcome } in all {
            let Ok(Outcome { unverified, .. }) = outcome else { continue };
            if let Some(reason) = unverified.reason() {
                output::print(format_args!("\n{name}: not verified: {}\n", output::printable(&reason)))?;
            } else if let Some(unmatched) = unverified.describe_unmatched() {
                output::print(format_args!("\n{name}: unmatched: {}\n", output::printable(&unmatched)))?;
            }
        }

        print_repairs(repairs)?;
        for (service, commands) in commands {
            let service = output::printable(service);
            output::print(format_args!("\nRun this in service {service}:\n  {}\n", commands.join("\n  ")))?;
        }
    }

    for Checked { name, outcome } in all {
        match outcome {
            Err(failure) => output::print_error(format_args!("{name}: not verified: {failure}")),
            // `unjudged` includes the unmatched events, which were reported above.
            Ok(outcome) if outcome.counts.unjudged > outcome.unverified.unmatched => {
                output::print_note(format_args!(
                    "{name}: keys skipped: {}. They are newer than {} (see --grace), changed during the run, precede \
                 the records that the consumer keeps, have no creation time, or the config does not say whether it \
                 receives their events",
                    outcome.counts.unjudged - outcome.unverified.unmatched,
                    age::shown(grace)
                ));
            }
            Ok(_) => {}
        }
    }
    Ok(())
}

/// Shows an overdue event with the word that `status` uses. In JSON, its kind and place are those of a missing event.
fn name_overdue(mut found: Value) -> Value {
    if found["overdue"].as_bool() == Some(true) {
        found["kind"] = "overdue".into();
        found["place"] = "unknown".into();
    }
    found
}

/// Prints the first repairs with each result, and the number of all.
fn print_repairs(mut repairs: Vec<Value>) -> anyhow::Result<()> {
    let total = repairs.len();
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    repairs.retain(|repair| {
        let hold = repair["hold"].as_str().map(|hold| format!(" ({hold})")).unwrap_or_default();
        let count =
            counts.entry([repair["result"].as_str().unwrap_or_default(), &hold].concat()).or_default();
        *count += 1;
        *count <= REPAIRS_SHOWN
    });
    if total > 0 {
        let table = table_from_json(&["check", "key", "action", "result", "event_id", "error"], &repairs);
        let counts: Vec<String> = counts.iter().map(|(result, count)| format!("{count} {result}")).collect();
        let more = if repairs.len() < total { "; use --json to list all" } else { "" };
        output::print(format_args!("\n{table}\nrepairs: {}{more}\n", counts.join(", ")))?;
    }
    Ok(())
}

pub async fn print_history(database: &Database, checks: &[String], form: Form) -> anyhow::Result<()> {
    let mut runs = Vec::new();
    for name in checks {
        for run in database.runs(name, SHOWN).await? {
            let mut line = counts_json(name, run.outcome.as_ref());
            line["finished_at_utc"] = match form {
                Form::Json => run.finished_at.into(),
                Form::Lines => printed_utc(&run.finished_at).into(),
            };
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
            "place": found.place.map(Place::word), "detail": found.detail, "overdue": found.is_overdue(),
        })
    });
    line["discrepancies"] = found.take(NAMED_MAX as usize).collect();
    line["not_verified"] =
        outcome.as_ref().map_or_else(|failure| Some(failure.clone()), |it| it.unverified.reason()).into();
    line["unmatched"] = outcome.as_ref().ok().map(|it| it.unverified.unmatched).into();
    let unmatched = outcome.iter().flat_map(|it| &it.unverified.unmatched_events);
    line["unmatched_events"] =
        unmatched.map(|(id, event_type)| json!({ "event_id": id, "event_type": event_type })).collect();
    line
}

fn repair_json((repair, result): &RepairRow<'_>) -> Value {
    let hold = Hold::of(repair).or_else(|| result.as_ref()?.as_ref().err()?.downcast_ref());
    let (word, event_id, error) = match result {
        _ if hold.is_some() => ("held", None, hold.map(Hold::to_string)),
        None => ("planned", None, None),
        Some(Ok(event_id)) => ("done", Some(event_id.as_str()), None),
        Some(Err(error)) => ("failed", None, Some(format!("{error:#}"))),
    };
    json!({
        "check": repair.check, "key": repair.key, "action": repair.action(), "result": word,
        "event_id": event_id, "error": error, "hold": hold.map(Hold::word),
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

pub fn print_accepted(consumer: &str, events: u64, form: Form) -> std::io::Result<()> {
    if form == Form::Json {
        output::print_json(&json!({ "consumer": consumer, "accepted": events }))
    } else if events == 0 {
        output::print(format_args!("{consumer}: no event is reported as missing, overdue or unchecked\n"))
    } else {
        output::print(format_args!("{consumer}: accepted {}\n", counted(events, "lost or unchecked event")))
    }
}
