//! Lets `init` route a source table in which a column names each row's RabbitMQ exchange.
//!
//! A destination has one exchange, and routes select a destination by the event type. So the column becomes the
//! event type, and each of its values gets a route. The table's real type column is then sent as the AMQP property
//! `type`.

use std::collections::BTreeSet;

use anyhow::ensure;
use consign_core::printed::shell_word;
use consign_store::introspection::ColumnKind;

use super::objects::ReachedBroker;
use super::route::{PollerRoute, ask_routing_key};
use super::rows::PollerRows;
use crate::command::init::arguments::PollerArguments;
use crate::command::init::draft::{Draft, Usage, usage};
use crate::command::preview::messages;

/// The type of the rows that name no exchange. They go to `--exchange`, or else to the default exchange.
const NO_EXCHANGE: &str = "amq.default";

/// Asks about each column whose name or values suggest exchanges, and returns the one that the user confirms.
pub async fn ask(
    draft: &Draft,
    flags: &PollerArguments,
    rows: &PollerRows<'_>,
    server: &ReachedBroker,
) -> anyhow::Result<Option<String>> {
    for column in rows.columns.iter().filter(|column| column.kind == ColumnKind::Text) {
        let name = &column.name;
        let has_word = |word| name.to_lowercase().contains(word);
        let has_exchange_name = has_word("exchange") && !has_word("type") && !has_word("kind");
        // A column such as `topic` or `destination` was taken for the route key, but may hold exchanges.
        let is_ambiguous_key_column = rows.key_column.as_ref() == Some(name) && !has_word("rout");
        if !has_exchange_name && !is_ambiguous_key_column {
            continue;
        }

        let values = rows.values(name).await?;
        let may_name_exchanges = if has_exchange_name {
            // The column does not matter if all rows name the exchange that is used anyway.
            values != BTreeSet::from([flags.exchange.clone().unwrap_or_default()])
        } else {
            // Is any value an exchange on the broker? AMQP limits a name to 255 bytes.
            let names: BTreeSet<String> =
                values.iter().filter(|it| (1..=255).contains(&it.len())).cloned().collect();
            server.missing("exchange", &names).await?.len() < names.len()
        };
        if !may_name_exchanges {
            continue;
        }

        let question = format!(
            "{}.{name} has the values {values:?}. Does it name each row's exchange (yes or no)?",
            rows.table
        );
        let options =
            format!("--exchange-column {} if it does, or else --exchange-column ''", shell_word(name));
        let is_confirmed = draft.insist(&question, &options, |answer| match answer {
            "yes" | "no" => Ok(answer == "yes"),
            _ => Err(usage("write yes or no")),
        })?;
        if is_confirmed {
            return Ok(Some(name.clone()));
        }
    }
    Ok(None)
}

/// Maps the column as the event type, and returns a route for each of its values. `[outbox.source]` must be the
/// draft's last section.
pub async fn plan_routes(
    draft: &mut Draft,
    flags: &PollerArguments,
    rows: &PollerRows<'_>,
    name: &str,
) -> anyhow::Result<Vec<PollerRoute>> {
    let table = &rows.table;
    let name = &rows
        .column(name)
        .ok_or_else(|| usage(format!("--exchange-column: {table} has no column {name:?}")))?
        .name;
    let source = draft.config()?.outboxes.remove(0).source;
    let source = source
        .ok_or_else(|| usage("--exchange-column applies only to a table that is published as it is"))?;
    ensure!(
        flags.route.is_empty() && flags.queue.is_none(),
        Usage("--exchange-column gives every row its destination: remove --route and --queue".into())
    );
    for key in ["columns.event_type", "event_type", "event_type_field"] {
        draft.remove(key);
    }
    let is_key_column = rows.key_column.as_ref() == Some(name);
    if is_key_column {
        draft.remove("columns.route_key");
    }
    draft.comment("This column names the exchange, so it selects the route.");
    draft.set("columns.event_type", name.as_str());
    let type_column = source.column("event_type").filter(|column| column.as_str() != name);
    if let Some(column) = type_column {
        draft.set("property_columns.type", column.as_str());
    }
    // Ask for the routing key unless another column has it. In a route, `{event_type}` would now give the exchange,
    // so for that answer the real type column becomes the route key.
    let mut key = flags.routing_key.clone();
    if rows.key_column.is_none() || is_key_column {
        key = Some(ask_routing_key(draft, flags)?);
        if let Some(column) = type_column.filter(|_| key.as_deref() == Some("{event_type}")) {
            draft.set("columns.route_key", column.as_str());
            key = None;
        }
    }
    ensure!(
        key.as_ref().is_none_or(|key| !key.contains("{event_type}"))
            || source.column("event_type").is_some_and(|it| it.as_str() == name),
        Usage(format!(
            "{{event_type}} would be the value of {name}: pass --routing-key '', and then set columns.route_key to an \
             SQL expression"
        ))
    );

    let config = draft.config()?;
    let latest = messages::read(&config, &config.outboxes[0], None).await?.rows;
    let types = latest.into_iter().flat_map(|row| row.event).map(|event| event.event_type);
    let mut values: BTreeSet<String> = types.chain(flags.exchange.clone()).collect();
    ensure!(
        !values.is_empty(),
        Usage(format!("{table} has no rows that name an exchange: add --exchange NAME"))
    );
    if values.remove("") {
        // A route cannot match an empty type.
        draft.remove("columns.event_type");
        draft.set_sql(
            "columns.event_type",
            &format!("COALESCE(NULLIF({}, ''), '{NO_EXCHANGE}')", rows.quoted(name)),
        );
        values.insert(NO_EXCHANGE.into());
    }
    draft.notes.push(format!(
        "a row whose {name} is not one of {values:?} waits until you add a destination and a route for it."
    ));
    let route = |value: String| PollerRoute {
        exchange: if value == NO_EXCHANGE {
            flags.exchange.clone().unwrap_or_default()
        } else {
            value.clone()
        },
        event_type: value,
        key: key.clone(),
    };
    Ok(values.into_iter().map(route).collect())
}
