//! Reads the event types and route keys in an outbox's rows. `init` plans the routes to the old poller's
//! destinations with them, and rejects routes that the rows contradict.
//!
//! A *route key* is an event's topic, queue or routing key. If the table has a column for it, the *key column*, a
//! row's value overrides the key of its route.
//!
//! The *draft* is the config that `init` is writing. Only a source table has `draft.survey`, the rows counted by state.

use std::collections::BTreeSet;

use consign_core::event::Event;
use consign_core::printed::shell_word;
use consign_core::route::{DestinationName, RouteTable, Rule, Template};
use consign_store::introspection::{Column, ColumnKind};
use consign_store::mapping::Identifier;
use consign_store::outbox::source::filter::{RowFilter, row_filters};
use consign_store::outbox::source::survey::filtered_value_counts;
use consign_store::{Database, SourceTable};

use super::route::PollerRoute;
use crate::command::init::draft::{Draft, usage};
use crate::command::preview::messages;

/// The number of rows from which a column's values are taken.
const SAMPLED_ROWS: u64 = 100_000;

pub struct PollerRows<'a> {
    database: Option<&'a Database>,
    pub table: Identifier,
    pub columns: Vec<Column>,
    /// The conditions that select this outbox's rows, if the table is shared with another program.
    filters: Vec<RowFilter>,
    pub exists: bool,
    /// Whether a poller may have published from the table: it has sent rows, or it does not keep them.
    pub is_in_use: bool,
    /// The column that overrides the route key.
    pub key_column: Option<String>,
    /// The latest events, with one of each type and route key.
    pub events: Vec<Event>,
}

impl<'a> PollerRows<'a> {
    /// Reads the table that the draft describes.
    pub async fn read(draft: &Draft, database: Option<&'a Database>) -> anyhow::Result<Self> {
        let config = draft.config()?;
        let outbox = &config.outboxes[0];
        let source = outbox.source.as_ref();
        let table = source.map_or_else(|| Identifier::table(&outbox.table), |it| Ok(it.table.clone()))?;
        let columns = match database {
            Some(database) => database.table_columns(table.clone()).await?,
            None => Vec::new(),
        };

        let latest = match messages::read(&config, outbox, None).await {
            // A table that gets consign's columns may be unreadable until it is migrated, which the report notes.
            Err(_) if source.is_none() => Vec::new(),
            latest => latest?.rows,
        };
        let mut rows = Self {
            database,
            table,
            exists: !columns.is_empty(),
            columns: columns.into_iter().map(|(column, _)| column).collect(),
            filters: source.map(row_filters).unwrap_or_default(),
            is_in_use: false,
            key_column: None,
            events: latest.into_iter().flat_map(|row| row.event).collect(),
        };

        if let Some(source) = source {
            let has_sent_rows = draft.survey.as_ref().is_some_and(|survey| survey.sent != Some(0));
            rows.is_in_use = has_sent_rows || !source.keeps_rows();
            rows.key_column = source.route_key.as_ref().map(Identifier::to_string);
        } else {
            let name = |standard: &'static str| outbox.columns.get(standard).map_or(standard, String::as_str);
            rows.is_in_use = rows.values(name("status")).await?.contains(outbox.statuses.word("SENT"));
            let is_keyed =
                !rows.events.is_empty() && rows.events.iter().all(|event| event.route_key.is_some());
            rows.key_column = is_keyed.then(|| name("route_key").into());
        }
        Ok(rows)
    }

    pub fn column(&self, name: &str) -> Option<&Column> {
        self.columns.iter().find(|column| column.name.eq_ignore_ascii_case(name))
    }

    /// Returns the most frequent values of a column, without NULL; none if the column does not exist.
    pub async fn values(&self, name: &str) -> anyhow::Result<BTreeSet<String>> {
        let Some((database, column)) = self.database.zip(self.column(name)) else {
            return Ok(BTreeSet::new());
        };
        let counts =
            filtered_value_counts(database, &self.table, &[column], &[], SAMPLED_ROWS, &self.filters).await?;
        Ok(counts.into_iter().filter_map(|(mut values, _)| values.pop()?).collect())
    }

    /// Returns a column's name as an SQL expression must spell it.
    pub fn quoted(&self, name: &str) -> String {
        if matches!(self.database, Some(Database::MySql(_))) {
            format!("`{name}`")
        } else {
            format!("\"{name}\"")
        }
    }

    /// If the key column holds the URLs or ARNs of one account's queues or topics, maps it to their names.
    /// `[outbox.source]` must be the draft's last section.
    pub fn strip_aws_addresses(&mut self, draft: &mut Draft, account: &str) {
        let Some(column) = self.key_column.as_ref().filter(|_| draft.survey.is_some()) else { return };
        let keys = self.keys();
        let prefixes: BTreeSet<&str> =
            keys.iter().filter_map(|key| Some(&key[..=key.rfind(['/', ':'])?])).collect();
        let [prefix] = Vec::from_iter(prefixes)[..] else { return };
        // The prefix comes from a row, and becomes a string in SQL.
        let is_plain = prefix.chars().all(|next| next.is_ascii_alphanumeric() || ":/.-_".contains(next));
        if !is_plain || !prefix.split(['/', ':']).any(|part| part == account) {
            return;
        }
        draft.remove("columns.route_key");
        draft.set_sql("columns.route_key", &format!("REPLACE({}, '{prefix}', '')", self.quoted(column)));
        for key in self.events.iter_mut().flat_map(|event| &mut event.route_key) {
            *key = key.replace(prefix, "");
        }
    }

    pub fn types(&self) -> BTreeSet<&str> {
        self.events.iter().map(|event| event.event_type.as_str()).collect()
    }

    /// Returns the route keys that rows name.
    pub fn keys(&self) -> BTreeSet<String> {
        self.events.iter().filter_map(|event| event.route_key.clone()).collect()
    }

    /// Fails if a column that the config does not use may say where each row goes. For example, with
    /// `--topic orders`, a column with the values `orders` and `orders,audit` suggests that some rows also go
    /// elsewhere.
    pub async fn reject_unused_destinations(
        &self,
        draft: &Draft,
        routes: &[PollerRoute],
    ) -> anyhow::Result<()> {
        let Some(source) = draft.config()?.outboxes.remove(0).source else { return Ok(()) };
        let used = SourceTable::COLUMNS.into_iter().filter_map(|standard| source.column(standard));
        let used = used.chain(&source.payload_columns).chain(&source.accepted);
        let used = used.chain(source.header_columns.iter().map(|(_, name)| name)).map(Identifier::as_str);
        let used: Vec<&str> = used.chain(self.key_column.as_deref()).collect();

        let is_destination =
            |word: &str| !word.is_empty() && routes.iter().any(|it| it.key() == word || it.exchange == word);
        let mentions_destination = |value: &String| {
            value.split(|next: char| !next.is_alphanumeric() && !"-_.".contains(next)).any(is_destination)
        };

        for Column { name, kind, .. } in &self.columns {
            let may_hold_names = matches!(kind, ColumnKind::Text | ColumnKind::Json | ColumnKind::Other);
            if !may_hold_names || used.contains(&name.as_str()) || Identifier::column(name).is_err() {
                continue;
            }
            let values = self.values(name).await?;
            let is_other = |value: &String| !value.is_empty() && !is_destination(value);
            if values.iter().any(mentions_destination) && values.iter().any(is_other) {
                let name = shell_word(name);
                return Err(usage(format!(
                    "an answer is needed, and nothing was written. The unused column {name} mentions your destination \
                     beside other values. Does it say where each row goes?\nPass --column route_key={name} if it \
                     holds one name, or --accept {name} if the poller ignores it. If it lists several, write a row \
                     for each first: consign publishes a row to one place."
                )));
            }
        }
        Ok(())
    }

    /// Fails if the inferred key column would send a row elsewhere than the flags say.
    pub fn reject_overridden(&self, routes: &[PollerRoute]) -> anyhow::Result<()> {
        let Some(column) = &self.key_column else { return Ok(()) };
        for event in &self.events {
            let Some(own) = &event.route_key else { continue };
            // Route the event without its own key, to see where the flags alone would send it.
            if let Some((route, key)) = resolve(routes, &Event { route_key: None, ..event.clone() })?
                && route.key.is_some()
                && key != *own
            {
                return Err(usage(format!(
                    "an answer is needed, and nothing was written. Does the poller publish event {} to {key:?}, or to \
                     {own:?} from the column {column}?\nPass --column route_key= to leave the column unused, or \
                     --column route_key={column} to prefer it.",
                    event.id
                )));
            }
        }
        Ok(())
    }
}

/// Returns an event's route and route key, as the relay would find them.
pub fn resolve<'r>(
    routes: &'r [PollerRoute],
    event: &Event,
) -> anyhow::Result<Option<(&'r PollerRoute, String)>> {
    let destination = DestinationName::new("main");
    for route in routes {
        let key = Template::parse(route.key()).map_err(usage)?;
        let rule =
            Rule { event_type: route.event_type.clone(), destination: destination.clone(), key, retry: None };
        if let Ok(found) = RouteTable::new(vec![rule], vec![destination.clone()]).resolve(event) {
            return Ok(Some((route, found.key)));
        }
    }
    Ok(None)
}
