//! The part of `consign status` about outboxes. With many, the tables show a total and the worst ones.

use std::collections::BTreeSet;

use consign_config::internal::{MANY_OUTBOXES, for_each_outbox};
use consign_config::parts::{self, Store};
use consign_config::{Config, OutboxConfig};
use consign_operations::internal::is_unavailable;
use serde_json::{Value, json};

use super::{
    Notes, effect_documents, is_contended, leader_note, order_document, route_document, untaken_document,
    waiting,
};

/// The counts of an outbox's row.
const COUNTS: [&str; 7] = ["new", "sending", "sent", "dead", "discarded", "expired", "fenced"];

/// The rows and notes of some outboxes. Each field is a key of the status document.
#[derive(Default)]
pub struct Outboxes {
    pub outbox: Vec<Value>,
    pub order: Vec<Value>,
    pub stuck: Vec<Value>,
    pub effects: Vec<Value>,
    pub waiting_events: Vec<Value>,
    pub notes: Notes,
}

/// Reads all outboxes, or `only` one. If the config has several, one that cannot be read gets a note.
pub async fn read(config: &Config, store: &Store, only: Option<&str>) -> anyhow::Result<Outboxes> {
    let selected = config.outboxes.iter().filter(|outbox| only.is_none_or(|name| name == outbox.name));
    let mut all = Outboxes::default();
    for (outbox, found) in for_each_outbox(selected, |outbox| read_one(config, store, outbox)).await {
        let name = &outbox.name;
        match found {
            Ok(mut found) => {
                all.outbox.append(&mut found.outbox);
                all.order.append(&mut found.order);
                all.stuck.append(&mut found.stuck);
                all.effects.append(&mut found.effects);
                all.waiting_events.append(&mut found.waiting_events);
                let prefix = subject(name);
                let is_named = |note: &str| config.outboxes.len() == 1 || note.starts_with(&prefix);
                let named = |note: String| if is_named(&note) { note } else { format!("{prefix}: {note}") };
                all.notes.extend(found.notes.texts.into_iter().map(named));
                all.notes.has_failure |= found.notes.has_failure;
            }
            Err(error) if !config.produces() && parts::missing_schema(&error).is_some() => {}
            Err(error)
                if config.outboxes.len() > 1 || outbox.database.is_some() && is_unavailable(&error) =>
            {
                let problem =
                    if is_unavailable(&error) { "its database is unavailable" } else { "it cannot be read" };
                all.notes.fail(format!("{}: {problem}: {error:#}", subject(name)));
                all.outbox.push(json!({ "name": name }));
            }
            Err(error) => return Err(error.context(subject(name))),
        }
    }
    Ok(all)
}

fn subject(outbox: &str) -> String {
    format!("outbox {outbox:?}")
}

async fn read_one(config: &Config, store: &Store, outbox: &OutboxConfig) -> anyhow::Result<Outboxes> {
    let name = &outbox.name;
    let mut found = Outboxes::default();
    let notes = &mut found.notes;
    let status = store.outbox_status(config, outbox).await?;
    let owner = store.outbox(outbox)?.owner().await?;
    notes.extend(leader_note(config.has_leader(outbox), name, owner.as_deref()));
    let append_only = waiting::append_only(store, outbox, notes).await?;
    // `fenced` counts the results that relays could not record because they had lost the lease.
    found.outbox.push(json!({
        "source": append_only, "append_only": append_only,
        "name": name, "new": status.new, "sending": status.sending, "sent": status.sent,
        "dead": status.dead, "discarded": status.discarded, "expired": status.expired,
        "oldest_pending_seconds": status.oldest_pending.map(|age| age.as_secs_f64()),
        "fenced": status.fenced, "owner": owner,
        "untaken": status.untaken.iter().map(untaken_document).collect::<Vec<_>>(),
    }));
    found.effects = effect_documents(config, store, outbox, notes).await?;
    found.stuck = status.stuck.iter().map(|stuck| route_document(name, stuck)).collect();
    found.waiting_events = waiting::events(config, store, outbox, notes).await?;
    notes.timed_out(&subject(name), &status.gave_up);
    match store.order_status(config, outbox).await {
        Ok(None) => {}
        Ok(Some(order)) => {
            if order.free > 0 {
                notes.push(format!(
                    "outbox {name:?}: no relay holds {} of its partitions, so their events are not being published",
                    order.free
                ));
            }
            found.order.push(order_document(name, &order));
        }
        Err(error) if is_contended(&error) => notes.timed_out(&subject(name), &["order"]),
        Err(error) => return Err(error),
    }
    Ok(found)
}

/// If the document has many outboxes, keeps only the worst, after a row with the total of all.
pub fn summarize(document: &mut Value) {
    let Some(rows) = document["outbox"].as_array().filter(|rows| rows.len() > MANY_OUTBOXES) else { return };
    let mut ranked: Vec<_> = rows.iter().map(|row| (rank(document, row), row.clone())).collect();
    ranked.retain(|(rank, _)| *rank != Rank::default());
    ranked.sort_by(|(one, _), (other, _)| other.cmp(one));
    let troubled = ranked.len();
    let unreadable = ranked.iter().filter(|(rank, _)| rank.is_unreadable).count();
    let worst: Vec<Value> = ranked.into_iter().take(MANY_OUTBOXES).map(|(_, row)| row).collect();
    let shown: BTreeSet<&str> = worst.iter().filter_map(|row| row["name"].as_str()).collect();
    let names = rows.iter().filter_map(|row| row["name"].as_str());
    let hidden: Vec<String> = names.filter(|name| !shown.contains(name)).map(subject).collect();
    let total = total(rows);
    let summary = format!(
        "{troubled} of {} outboxes have waiting events or problems, and {unreadable} of these cannot be read; at most \
         {MANY_OUTBOXES} are shown: use --outbox NAME for one, or --json for all",
        rows.len()
    );
    for (list, key) in
        [("order", "name"), ("stuck", "outbox"), ("effects", "outbox"), ("waiting_events", "outbox")]
    {
        if let Some(rows) = document[list].as_array_mut() {
            rows.retain(|row| row[key].as_str().is_some_and(|name| shown.contains(name)));
        }
    }
    if let Some(notes) = document["notes"].as_array_mut() {
        let is_hidden = |note: &str| hidden.iter().any(|subject| note.starts_with(subject));
        notes.retain(|note| !note.as_str().is_some_and(is_hidden));
        notes.push(summary.into());
    }
    document["outbox"] = std::iter::once(total).chain(worst).collect();
}

/// Orders outboxes by how urgently they need attention. The default is that of a healthy, idle outbox.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    is_unreadable: bool,
    /// The number of failing routes, errors of waiting events, and other things that do not go away by themselves.
    problems: usize,
    dead: u64,
    oldest_seconds: u64,
    waiting: u64,
}

fn rank(document: &Value, row: &Value) -> Rank {
    let count = |value: &Value| value.as_u64().unwrap_or(0);
    let rows = |list: &str| document[list].as_array().map_or(&[][..], Vec::as_slice).iter();
    let own = |list| rows(list).filter(|it| it["outbox"] == row["name"]);
    let source = &row["source"];
    let prefix = subject(row["name"].as_str().unwrap_or_default());
    let leader = leader_note(true, row["name"].as_str().unwrap_or_default(), row["owner"].as_str());
    let is_problem = |note: &&str| {
        note.starts_with(&prefix) && (row["owner"].is_null() || Some(*note) != leader.as_deref())
    };
    let oldest =
        std::time::Duration::try_from_secs_f64(row["oldest_pending_seconds"].as_f64().unwrap_or(0.0));
    Rank {
        is_unreadable: row.get("new").is_none(),
        problems: own("stuck").count()
            + own("waiting_events").count()
            + own("effects").filter(|it| count(&it["in_doubt"]) + count(&it["doubled"]) > 0).count()
            + row["untaken"].as_array().map_or(0, Vec::len)
            + rows("notes").filter_map(Value::as_str).filter(is_problem).count(),
        dead: count(&row["dead"]),
        oldest_seconds: oldest.unwrap_or_default().as_secs(),
        waiting: count(&row["new"]) + count(&row["sending"]) + count(&source["waiting"]),
    }
}

fn total(rows: &[Value]) -> Value {
    let ages = rows.iter().filter_map(|row| row["oldest_pending_seconds"].as_f64());
    let mut total =
        json!({ "name": format!("(all {})", rows.len()), "oldest_pending_seconds": ages.reduce(f64::max) });
    for key in COUNTS {
        total[key] = rows.iter().filter_map(|row| row[key].as_u64()).sum::<u64>().into();
    }
    total
}
