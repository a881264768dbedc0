//! Loads a dump of `cargo xtask dump`, and reads from its scenario what it contains.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::Value as Json;
use toml::Value;

use crate::harness::command::run_command;
use crate::harness::config::COMPETING;
use crate::harness::{Broker, Database, Deployment, QUEUE_FILE};
use crate::operations::pushes::Handler;

pub const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/chain/upgrade");

/// `scenario` is `None` for `scenario.toml`.
pub fn folder(format: i64, scenario: Option<&str>) -> PathBuf {
    Path::new(FOLDER).join(format!("format{format}")).join(scenario.unwrap_or_default())
}

/// An event of the scenario.
pub struct Event {
    pub id: String,
    pub table: String,
    /// The ids of an aggregate's events sort in the order of the events.
    pub aggregate: Option<String>,
    /// Whether its effect is a request to the handler, and not a row in `effect`.
    pub is_sent_by_http: bool,
    /// Whether the event needs a repair.
    pub is_stuck: bool,
}

/// A request that the HTTP handler has accepted.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Request {
    pub name: String,
    pub idempotency_key: String,
}

/// The migrated data and the config of an earlier release, just after its processes were killed.
pub struct Upgrade {
    pub deployment: Deployment,
    pub format: i64,
    pub events: Vec<Event>,
    handler: Handler,
    database: Database,
    has_queue: bool,
}

impl Upgrade {
    pub async fn from_dump(format: i64, scenario: Option<&str>, database: Database) -> Self {
        let name = match database {
            Database::Postgres => "postgres",
            Database::Sqlite => "sqlite",
            _ => "mysql",
        };
        let folder = folder(format, scenario);
        let read = |file: &str| std::fs::read_to_string(folder.join(file)).unwrap();
        let steps = steps(format, scenario, name);
        let deployment = Deployment::new(database, Broker::Embedded).await;
        let handler = Handler::start().await;
        handler.fix();

        let config = read(if database == Database::Sqlite { "sqlite.toml" } else { "consign.toml" });
        // The configs of formats up to 9 may call the key `duplicates` by this other name.
        let config = config.replace("second_copy =", "duplicates =");
        // Up to format 9, a config that has no default mode needed no stated one.
        let config = match scenario {
            _ if format >= 10 => config,
            None => config.replace("[relay]\n", &format!("[relay]\n{COMPETING}")),
            Some("records") if database == Database::Sqlite => format!("{config}\n[relay]\n{COMPETING}"),
            Some(_) => config,
        };
        let config = config.replace("${DATABASE_URL}", &deployment.store_url());
        deployment.write_config(&config.replace("${HANDLER_URL}", &handler.url));
        let tables = read(&format!("{name}.sql"));
        if database == Database::Sqlite {
            deployment.sql().run(&format!("BEGIN; {tables} COMMIT")).await;
        } else {
            deployment.sql().run(&tables).await;
        }
        // A worker has no queue.
        let has_queue = config.contains(QUEUE_FILE);
        let queue = deployment.embedded_queue();
        if has_queue {
            queue.run(&format!("BEGIN; {} COMMIT", read(&format!("{name}.queue.sql")))).await;
        }
        let upgrade = Self { deployment, format, events: events(&steps), handler, database, has_queue };

        let written_at = tables.lines().find_map(|line| line.strip_prefix("-- Unix time: ")).unwrap();
        // That time is rounded down, so one second less keeps the dump's last writes from moving into the future.
        upgrade.move_times(queue.number(&format!("SELECT unixepoch() - {written_at} - 1")).await).await;
        upgrade.assert_states(&steps).await;
        run_command(&["migrate"], &upgrade.deployment.config).assert_success();
        upgrade
    }

    async fn assert_states(&self, steps: &[Value]) {
        let queue = self.deployment.embedded_queue();
        for (name, query) in steps.iter().filter_map(|step| step.get("state")?.as_table()).flatten() {
            let query = query.as_str().unwrap();
            let sql = if query.contains("consign_queue") { &queue } else { self.deployment.sql() };
            assert!(!sql.rows(query).await.is_empty(), "the dump lacks the state {name}: {query}");
        }
    }

    /// Makes everything that is stored older, so that leases and delays end. No process may be running.
    pub async fn let_time_pass(&self, time: Duration) {
        self.move_times(-i64::try_from(time.as_secs()).unwrap()).await;
    }

    /// Returns SQL that adds seconds to the SQL expression `time`.
    pub fn add_seconds(&self, time: &str, seconds: i64) -> String {
        if self.database == Database::Sqlite {
            // SQLite's functions would drop the microseconds.
            format!("datetime(substr({time}, 1, 19), '{seconds} seconds') || substr({time}, 20)")
        } else {
            format!("{time} + INTERVAL '{seconds}' SECOND")
        }
    }

    /// Returns an UPDATE for each column that can hold a time, except `occurred_at`, which stored checksums cover.
    async fn time_updates(&self, seconds: i64) -> Vec<String> {
        let is_sqlite = self.database == Database::Sqlite;
        let columns = if is_sqlite {
            "SELECT t.name, c.name FROM sqlite_schema AS t, pragma_table_info(t.name) AS c
             WHERE t.type = 'table' AND c.name <> 'occurred_at' AND c.type = 'TEXT'"
                .to_owned()
        } else {
            let schema = if self.database == Database::Postgres { "current_schema()" } else { "DATABASE()" };
            format!(
                "SELECT table_name, column_name FROM information_schema.columns
                 WHERE table_schema = {schema} AND column_name <> 'occurred_at'
                     AND (data_type = 'datetime' OR data_type LIKE 'timestamp%')"
            )
        };
        let update = |row: Vec<Option<String>>| {
            let [table, column] = [0, 1].map(|index| row[index].clone().unwrap());
            let update = format!("UPDATE {table} SET {column} = {}", self.add_seconds(&column, seconds));
            if is_sqlite { format!("{update} WHERE {column} LIKE '____-__-__ __:__:__%'") } else { update }
        };
        self.deployment.sql().rows(&columns).await.into_iter().map(update).collect()
    }

    /// Adds seconds to the stored times.
    async fn move_times(&self, seconds: i64) {
        self.deployment.run(&self.time_updates(seconds).await.join("; ")).await;
        if self.has_queue {
            let update = format!(
                "UPDATE consign_queue_message
                 SET available_at = available_at + {seconds} * 1000, locked_until = locked_until + {seconds} * 1000"
            );
            self.deployment.embedded_queue().run(&update).await;
        }
        // A released push of format 6 has the constant 10^15 instead of a time.
        let cutoffs = format!(
            "UPDATE consign_progress SET version = version + {}
             WHERE consumer_name IN ('consign:purge-cutoff', 'consign:released-push') AND version <> 1000000000000000",
            seconds * 1_000_000
        );
        self.deployment.run(&cutoffs).await;
        self.move_times_in_entries(seconds).await;
    }

    /// The verification and the consumers' history are JSON, and their times must still match those of the events.
    async fn move_times_in_entries(&self, seconds: i64) {
        let sql = self.deployment.sql();
        let (time_type, backslash) = match self.database {
            Database::Postgres => ("TIMESTAMPTZ", r"\"),
            Database::Sqlite => ("TEXT", r"\"),
            _ => ("DATETIME(6)", r"\\"),
        };
        for row in sql.rows("SELECT subject, facts FROM consign_process WHERE facts LIKE 'state %'").await {
            let [subject, facts] = [0, 1].map(|column| row[column].clone().unwrap());
            let mut entry: Json = serde_json::from_str(facts.trim_start_matches("state ")).unwrap();
            for time in times_in(&mut entry) {
                *time = if let Some(text) = time.as_str() {
                    let moved = self.add_seconds(&format!("CAST('{text}' AS {time_type})"), seconds);
                    Json::from(sql.text(&moved).await.unwrap())
                } else {
                    Json::from(time.as_i64().unwrap() + seconds)
                };
            }
            let text = entry.to_string().replace('\\', backslash).replace('\'', "''");
            sql.run(&format!(
                "UPDATE consign_process SET facts = 'state {text}' WHERE subject = '{subject}'"
            ))
            .await;
        }
    }

    /// Returns the requests that the handler accepted from the earlier release.
    pub async fn earlier_requests(&self) -> Vec<Request> {
        let rows = self.deployment.sql().rows("SELECT name, idempotency_key FROM handled_request").await;
        let request = |row: Vec<Option<String>>| {
            let [name, idempotency_key] = [0, 1].map(|column| row[column].clone().unwrap());
            Request { name, idempotency_key }
        };
        rows.into_iter().map(request).collect()
    }

    /// Returns the requests since the upgrade.
    pub fn later_requests(&self) -> Vec<Request> {
        let request = |(head, body, _): (String, Vec<u8>, u16)| {
            let payload: Json = serde_json::from_slice(&body).unwrap();
            let key = head.lines().find_map(|line| line.strip_prefix("idempotency-key: ")).unwrap();
            Request { name: payload["name"].as_str().unwrap().into(), idempotency_key: key.into() }
        };
        self.handler.exchanges().into_iter().map(request).collect()
    }

    /// Returns the names in the requests since the upgrade for one aggregate, whose ids are its letter and a digit.
    pub fn later_requests_of(&self, aggregate: char) -> Vec<String> {
        let is_of_aggregate = |name: &String| {
            name.strip_prefix(aggregate)
                .is_some_and(|rest| rest.starts_with(|next: char| next.is_ascii_digit()))
        };
        self.later_requests().into_iter().map(|request| request.name).filter(is_of_aggregate).collect()
    }

    pub fn handler_url(&self) -> &str {
        &self.handler.url
    }

    /// Returns an event's name for each of its effects, sorted. The handler deduplicates by idempotency key, and the table
    /// `effect` does not deduplicate.
    pub async fn effects(&self) -> Vec<String> {
        let mut requests = self.earlier_requests().await;
        requests.extend(self.later_requests());
        requests.sort();
        requests.dedup();
        let mut names = self.deployment.lines("SELECT name FROM effect").await;
        names.extend(requests.into_iter().map(|request| request.name));
        names.sort();
        names
    }

    /// Format 3 has no source table that keeps its rows, and on SQLite no append-only table either.
    pub fn has_events_in(&self, table: &str) -> bool {
        self.events.iter().any(|event| event.table == table)
    }

    /// Returns the sorted ids of the events that meet the condition.
    pub fn ids(&self, condition: impl Fn(&Event) -> bool) -> Vec<String> {
        let mut ids: Vec<_> =
            self.events.iter().filter(|event| condition(event)).map(|event| event.id.clone()).collect();
        ids.sort();
        ids
    }
}

/// Returns the Unix times in an entry, and the `available_at` of each position in an outbox.
fn times_in(json: &mut Json) -> Vec<&mut Json> {
    /// Fewer seconds are a duration.
    const UNIX_TIME_MIN: i64 = 1_000_000_000;
    match json {
        Json::Array(items) => items.iter_mut().flat_map(times_in).collect(),
        Json::Object(fields) => fields
            .iter_mut()
            .flat_map(|(key, value)| {
                let is_time = key == "value" || key == "secs" && value.as_i64() >= Some(UNIX_TIME_MIN);
                if is_time { vec![value] } else { times_in(value) }
            })
            .collect(),
        _ => Vec::new(),
    }
}

/// Returns the steps that made the dump.
fn steps(format: i64, scenario: Option<&str>, database: &str) -> Vec<Value> {
    let file = format!("{FOLDER}/{}.toml", scenario.unwrap_or("scenario"));
    let scenario: toml::Table = std::fs::read_to_string(file).unwrap().parse().unwrap();
    let applies = |step: &&Value| {
        let bound = |key| step.get(key).and_then(Value::as_integer).unwrap_or(format);
        (bound("since")..=bound("last")).contains(&format)
            && (database != "sqlite" || bound("sqlite_since") <= format)
            && step.get("only").is_none_or(|only| only.as_array().unwrap().contains(&database.into()))
    };
    scenario["step"].as_array().unwrap().iter().filter(applies).cloned().collect()
}

fn events(steps: &[Value]) -> Vec<Event> {
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let mut events = Vec::new();
    for step in steps {
        for event in step.get("events").and_then(Value::as_array).into_iter().flatten() {
            events.push(Event {
                id: text(&event["id"]),
                table: text(&step["table"]),
                aggregate: event.get("aggregate").map(text),
                is_sent_by_http: text(&event["type"]) != "Paid",
                is_stuck: event.get("stuck").and_then(Value::as_bool).unwrap_or(false),
            });
        }
    }
    events
}
