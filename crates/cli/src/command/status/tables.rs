//! `consign status --details`: prints every count as a table. Each list of the status is converted to JSON, and the
//! column names here select its keys. So the headings equal the keys of `--json`, and a name that is no key gives a
//! column of dashes.

use consign_operations::output::config_flag::with_config_flag;
use consign_operations::output::{self, Style, Table};
use consign_operations::reconcile::continuous::report::VerificationReport;
use consign_operations::status::{OutboxesStatus, ServiceStatus, Status};
use serde_json::{Value, json};

/// Prints the tables, and then the notes.
pub fn print(status: Status) -> anyhow::Result<()> {
    let service = status.service.unwrap_or_default();
    print_rows(&["paused", "name", "since_utc", "seconds", "actor", "note"], &json!(service.pauses))?;
    print_rows(&["subject", "error"], &json!(service.problems))?;
    print_outboxes(&status.outboxes)?;
    print_consumers(&service)?;
    print_brokers(&service)?;
    let checks = ["check", "result", "age_seconds", "missing", "extra", "different", "error"];
    print_rows(&checks, &json!(service.checks))?;
    print_verification(&service.verification)?;
    for change in &service.changes {
        let text = format!("{}: {}. Fix: {}", change.subject, change.error, change.fix);
        output::print(format!("warning: {}\n", output::printable(&with_config_flag(&text))))?;
    }
    for note in status.notes.texts() {
        output::print(format!("note: {}\n", output::printable(&with_config_flag(note))))?;
    }
    Ok(())
}

/// Prints one line for each consumer. The result of a push handler follows that of its consumer's queue.
fn print_verification(reports: &[VerificationReport]) -> anyhow::Result<()> {
    for reports in
        reports.chunk_by(|queue, next| next.consumer.strip_suffix(":pushed") == Some(&queue.consumer))
    {
        let results: Vec<String> = reports.iter().map(ToString::to_string).collect();
        let line = format!("{}: {}", reports[0].consumer, results.join("; its handler: "));
        output::print(format!("{}\n", output::printable(&with_config_flag(&line))))?;
    }
    Ok(())
}

fn print_outboxes(outboxes: &OutboxesStatus) -> anyhow::Result<()> {
    let columns = [
        "name",
        "new",
        "sending",
        "sent",
        "dead",
        "discarded",
        "expired",
        "oldest_pending_seconds",
        "fenced",
    ];
    print_rows(&columns, &json!(outboxes.rows))?;

    for outbox in &outboxes.rows {
        let Some(counts) = &outbox.counts else { continue };
        print_rows(
            &["table", "waiting", "passed_by", "deleted_by_others"],
            &json!(counts.source.as_slice()),
        )?;
        let untaken = with_column(json!(counts.untaken), "outbox", &outbox.name);
        print_rows(&["outbox", "rows", "example", "reason", "text"], &untaken)?;
    }

    for order in &outboxes.order {
        let free = (order.free_partitions > 0).then(|| json!({ "partitions": order.free_partitions }));
        let shares = order.relays.iter().map(|share| json!(share)).chain(free).collect();
        print_rows(&["outbox", "relay", "partitions"], &with_column(shares, "outbox", &order.name))?;
        let blocked = with_column(json!(order.blocked), "outbox", &order.name);
        print_rows(
            &["outbox", "aggregate_type", "aggregate_id", "event_id", "dead", "waiting", "command"],
            &blocked,
        )?;
        let delayed = with_column(json!(order.delayed), "outbox", &order.name);
        print_rows(
            &["outbox", "aggregate_type", "aggregate_id", "event_id", "cause", "waiting", "command"],
            &delayed,
        )?;
    }

    let events = ["outbox", "destination", "count", "oldest_seconds", "example", "error"];
    print_rows(&events, &json!(outboxes.waiting_events))?;
    let routes =
        ["outbox", "destination", "event_type", "route_key", "since_seconds", "paused", "waiting", "reason"];
    print_rows(&routes, &json!(outboxes.stuck))?;
    print_rows(&["outbox", "destination", "in_doubt", "doubled"], &json!(outboxes.effects))
}

fn print_consumers(service: &ServiceStatus) -> anyhow::Result<()> {
    print_rows(&["markers", "conflicts", "dead_deliveries", "parked_deliveries"], &json!([service.inbox]))?;
    print_rows(&["consumer", "waiting", "sending", "applied", "dead", "discarded"], &json!(service.pushes))?;
    let backlogs: Vec<_> = service.external.iter().chain(&service.backlogs).collect();
    print_rows(&["consumer", "queue", "waiting", "dead_letter_queue", "dead"], &json!(backlogs))?;
    print_rows(
        &["consumer", "count", "oldest_seconds", "example", "error"],
        &json!(service.waiting_messages),
    )?;
    print_rows(
        &["consumer", "aggregate", "message_id", "cause", "waiting", "command"],
        &json!(service.blocking_messages),
    )?;
    print_rows(&["store", "unconfirmed", "oldest_unconfirmed_seconds"], &json!(service.transactions))?;
    print_rows(&["consumer", "queue", "handling"], &json!(service.consumers))
}

fn print_brokers(service: &ServiceStatus) -> anyhow::Result<()> {
    print_rows(&["destination", "queue", "ready", "delayed", "leased"], &json!(service.queues))?;
    print_rows(&["destination", "group", "topic", "lag", "lost"], &json!(service.groups))?;
    for group in &service.groups {
        let mut partitions = group["partitions"].as_array().cloned().unwrap_or_default();
        // Show only the partitions with a problem: an old unread record, or an offset outside the partition.
        partitions.retain(|partition| partition["late"] == true || partition["outside"] == true);
        let partitions = with_column(partitions.into(), "group", group["group"].as_str().unwrap_or_default());
        print_rows(&["group", "partition", "committed", "first", "end", "lag", "lost", "late"], &partitions)?;
    }
    Ok(())
}

/// Adds a column that has the same text in every row.
fn with_column(mut rows: Value, column: &str, text: &str) -> Value {
    for row in rows.as_array_mut().into_iter().flatten() {
        row[column] = text.into();
    }
    rows
}

/// Prints these fields of an array of objects as a table, unless it is empty. Values that need attention get a
/// colour.
fn print_rows(columns: &[&str], rows: &Value) -> anyhow::Result<()> {
    let mut table = Table::new(columns);
    for row in rows.as_array().into_iter().flatten() {
        table.row(columns.iter().map(|column| match &row[*column] {
            Value::Null => "-".to_owned(),
            Value::String(text) => text.clone(),
            Value::Number(number) if number.is_f64() => format!("{:.1}", number.as_f64().unwrap_or_default()),
            other => other.to_string(),
        }));
    }
    if !table.is_empty() {
        output::print(table.styled(|heading, cell| match heading {
            _ if cell == heading => Some(Style::Bold),
            _ if matches!(cell, "0" | "-") => None,
            "dead" | "dead_deliveries" | "conflicts" | "doubled" | "error" | "lost" | "passed_by"
            | "deleted_by_others" | "missing" | "extra" | "different" => Some(Style::Red),
            "expired" | "parked_deliveries" | "in_doubt" | "reason" => Some(Style::Yellow),
            _ => None,
        }))?;
        output::print("\n")?;
    }
    Ok(())
}
