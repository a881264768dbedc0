//! Shows in plain words how a source table will be published.
//!
//! `consign init` prints this so that the user can check the inferred settings. The counts come from the *survey*,
//! a read of the table with those settings. *Stranded* rows are neither pending nor sent, and will not be
//! published.

use consign_config::Config;
use consign_core::event::Event;
use consign_store::diagnostic::cut;
use consign_store::mapping::Identifier;
use consign_store::{ColumnValue, SourceSurvey, SourceTable, StrandedRows, WhenSent};
use serde_json::{Value, json};

/// The part of the first payload that `--json` shows in `first_message`.
const PAYLOAD_BYTES_MAX: usize = 300;

pub struct SourceSummary {
    pub lines: Vec<String>,
    /// The same for `--json`.
    pub document: Value,
}

impl SourceSummary {
    pub fn new(config: &Config, survey: &SourceSurvey) -> Self {
        let table = config.outboxes[0].source.as_ref().expect("only a source table has a survey");
        let mut lines = describe_marker(table);
        lines.push(describe_counts(table, survey));
        let first = survey.first.as_ref().map(|first| match first {
            Ok(event) => message(config, event),
            Err(problem) => json!({ "problem": problem }),
        });
        if let Some(statement) = &survey.missing_index {
            lines.push(format!(
                "The pending rows have no index in the order of publishing. Before the table grows large, run: {statement}"
            ));
        }
        let rows = |rows: &Option<StrandedRows>| rows.as_ref().map(|stranded| stranded.rows);
        let document = json!({
            "sent": survey.sent, "pending": survey.pending, "failed": rows(&survey.failed),
            "unknown": rows(&survey.unknown), "first_message": first, "missing_index": survey.missing_index,
        });
        Self { lines, document }
    }
}

fn spell(value: &ColumnValue) -> String {
    match value {
        ColumnValue::Null => "NULL".into(),
        ColumnValue::Boolean(truth) => truth.to_string(),
        ColumnValue::Integer(number) => number.to_string(),
        ColumnValue::Text(text) => format!("{text:?}"),
        ColumnValue::NowUnixSeconds => "the Unix time in seconds".into(),
        ColumnValue::NowUnixMillis => "the Unix time in milliseconds".into(),
        ColumnValue::Later(now, interval) => {
            format!("{} plus {} seconds", spell(now), with_commas(interval.as_secs()))
        }
        _ => "the current time".into(),
    }
}

fn describe_marker(table: &SourceTable) -> Vec<String> {
    let assignments = |values: &[(Identifier, ColumnValue)]| {
        let each = values.iter().map(|(column, value)| format!("{column} to {}", spell(value)));
        each.collect::<Vec<_>>().join(" and ")
    };
    let conditions = table.pending.iter().map(|(column, values)| {
        format!("{column} is {}", values.iter().map(spell).collect::<Vec<_>>().join(" or "))
    });
    let mut lines = vec![if table.is_append_only() {
        "Every row is pending.".into()
    } else {
        format!("A row is pending while {}.", conditions.collect::<Vec<_>>().join(" and "))
    }];
    lines.extend(table.available_at.as_ref().map(|column| format!("It is not published before {column}.")));
    lines.push(match &table.sent {
        WhenSent::Set(values) => {
            format!("Once the destination has confirmed it, consign sets {}.", assignments(values))
        }
        _ => "Once the destination has confirmed it, consign deletes it.".into(),
    });
    if !table.failed.is_empty() {
        lines.push(format!("If it becomes a dead letter, consign sets {}.", assignments(&table.failed)));
    }
    lines.extend(table.attempts.as_ref().map(|column| format!("Failed attempts are counted in {column}.")));
    lines.extend(table.last_error.as_ref().map(|column| format!("The last error is written to {column}.")));
    lines
}

fn describe_counts(table: &SourceTable, survey: &SourceSurvey) -> String {
    let mut parts = Vec::new();
    let stranded = |rows: &Option<StrandedRows>| rows.as_ref().map(|it| it.rows).filter(|rows| *rows > 0);
    for (rows, state) in [
        (survey.sent.filter(|_| table.keeps_rows()), "sent"),
        (survey.pending, "pending"),
        (stranded(&survey.failed), "marked as failed"),
        (stranded(&survey.unknown), "in another state and will not be published"),
    ] {
        let Some(rows) = rows else { continue };
        let noun = if !parts.is_empty() {
            ""
        } else if rows == 1 {
            " row"
        } else {
            " rows"
        };
        parts.push(format!("{}{noun} {} {state}", with_commas(rows), if rows == 1 { "is" } else { "are" }));
    }
    if parts.is_empty() { "The table is too large to count its rows.".into() } else { parts.join(", ") + "." }
}

fn with_commas(number: u64) -> String {
    match number / 1000 {
        0 => number.to_string(),
        thousands => format!("{},{:03}", with_commas(thousands), number % 1000),
    }
}

fn message(config: &Config, event: &Event) -> Value {
    let payload = event.payload.as_deref().map(|bytes| {
        let text = String::from_utf8_lossy(bytes);
        let shown = cut(&text, PAYLOAD_BYTES_MAX);
        format!("{shown}{}", if shown.len() < text.len() { "…" } else { "" })
    });
    let headers: serde_json::Map<_, _> =
        event.headers.iter().map(|(name, it)| (name.clone(), json!(it))).collect();
    json!({
        "id": event.id.as_str(), "type": event.event_type, "aggregate_id": event.aggregate.id,
        "route_key": config.routes.resolve(event).ok().map(|route| route.key),
        "headers": Some(headers).filter(|headers| !headers.is_empty()), "payload": payload,
    })
}
