//! The step of `consign init` that keeps an existing destination. The *poller* is the application's program that
//! has published the outbox so far. consign must publish to the same place: anywhere else, rows would be marked as
//! sent although no consumer receives them.
//!
//! The destination comes from flags, from a column of the table, or from a question. A *route key* is an event's
//! topic, queue or RabbitMQ routing key, and the *key column* holds one for each row.
//!
//! `rows` reads what the table says about destinations, `exchanges` handles a column that names exchanges, and
//! `objects` checks and writes the topics, queues and exchanges. `route` has the types that they share.

mod exchanges;
mod objects;
mod route;
mod rows;

use anyhow::ensure;
use consign_store::Database;

use super::arguments::{Arguments, PollerArguments};
use super::destination_keys::write_debezium_format;
use super::draft::{Draft, Usage, usage};
use objects::ReachedBroker;
pub use route::PollerBroker;
use route::{PollerRoute, ask_routing_key, unquote};
use rows::PollerRows;

/// Writes the poller's destinations and routes. Returns false, and writes nothing, if the table gets a new destination.
pub async fn section(
    draft: &mut Draft,
    arguments: &Arguments,
    database: Option<&Database>,
    broker: PollerBroker,
    url: &str,
) -> anyhow::Result<bool> {
    let mut flags = arguments.poller.clone();
    // Debezium's topics follow from the column `aggregatetype`, and `broker` writes that route.
    let is_debezium = broker == PollerBroker::Kafka && draft.debezium.is_some() && !flags.names_destination();
    ensure!(
        flags.routing_key.is_none() || flags.names_destination(),
        Usage("--routing-key needs --exchange NAME or --exchange-column COLUMN".into())
    );
    if arguments.name.is_some() || is_debezium {
        return Ok(false);
    }
    let mut rows = PollerRows::read(draft, database).await?;
    // A column with route keys makes the question for the destination unnecessary. On RabbitMQ its name must say
    // that it holds queues, because a routing key still needs an exchange.
    let is_named_by_column = rows.key_column.as_ref().is_some_and(|name| {
        (broker != PollerBroker::RabbitMq || name.to_lowercase().contains("queue"))
            && (rows.is_in_use || !rows.keys().is_empty())
    });
    // A table that is in use probably has consumers, so even `--yes` does not give it a new destination.
    let must_ask = rows.is_in_use || rows.exists && !arguments.yes;
    if !flags.names_destination() && !is_named_by_column && !must_ask {
        return Ok(false);
    }

    if matches!(broker, PollerBroker::Sqs | PollerBroker::Sns) {
        // The first segment of the path of the URL is the AWS account.
        let account = draft.resolved(url).split(['/', '?']).nth(3).unwrap_or_default().to_owned();
        rows.strip_aws_addresses(draft, &account);
    }
    let server = ReachedBroker::connect(draft, arguments, broker, url).await?;
    if broker == PollerBroker::RabbitMq && flags.exchange_column.is_none() {
        flags.exchange_column = exchanges::ask(draft, &flags, &rows, &server).await?;
    }
    if !flags.names_destination() && !is_named_by_column && !ask(draft, &mut flags, &rows, broker)? {
        return Ok(false);
    }
    let routes = match flags.exchange_column.as_deref() {
        None | Some("") => plan_routes(draft, &flags, &rows, broker)?,
        Some(column) => {
            let routes = exchanges::plan_routes(draft, &flags, &rows, column).await?;
            // The column has become the event type in the draft, so the rows now give other events.
            rows = PollerRows::read(draft, database).await?;
            routes
        }
    };
    // Check the routes against the rows, unless `--column route_key=…` has said which column names destinations.
    if arguments.column.iter().all(|(standard, _)| standard != "route_key") {
        rows.reject_overridden(&routes)?;
        rows.reject_unused_destinations(draft, &routes).await?;
    }
    server.write(draft, &routes, &rows).await?;
    if arguments.key_converter.is_some() || arguments.value_converter.is_some() {
        write_debezium_format(draft, arguments)?;
    }
    Ok(true)
}

/// Asks for the destination, and stores the answer in `flags`. Returns false if the user wants a new one.
fn ask(
    draft: &Draft,
    flags: &mut PollerArguments,
    rows: &PollerRows<'_>,
    broker: PollerBroker,
) -> anyhow::Result<bool> {
    let noun = broker.noun();
    let (forms, exchange_flags) = match (broker, &rows.key_column) {
        (PollerBroker::RabbitMq, Some(column)) => (
            "queue NAME, exchange NAME",
            format!(", --exchange NAME if {column} holds routing keys, or --exchange '' if it names queues"),
        ),
        (PollerBroker::RabbitMq, None) => {
            ("queue NAME, exchange NAME", ", or --exchange NAME with --routing-key KEY".into())
        }
        (PollerBroker::Sqs, _) => ("queue NAME", String::new()),
        _ => ("topic NAME", String::new()),
    };

    let types = rows.types();
    let types = if types.is_empty() { String::new() } else { format!(" has the event types {types:?}, and") };
    let question =
        format!("{}{types} may have consumers. Where does its poller publish ({forms}, or new)?", rows.table);
    let options = format!(
        "--{noun} NAME{exchange_flags}. Add --route TYPE=NAME for each type that goes elsewhere. Only if the events \
         have no consumer yet, pass --name NAME for a new destination"
    );

    draft.insist(&question, &options, |answer| {
        let (kind, name) = answer.split_once(' ').unwrap_or((answer, ""));
        let name = Some(name.trim().to_owned()).filter(|name| !name.is_empty());
        match (kind, &name) {
            ("new", None) => return Ok(false),
            ("exchange", Some(_)) if broker == PollerBroker::RabbitMq => flags.exchange = name.map(unquote),
            ("queue", Some(_)) if kind == noun => flags.queue = name,
            ("topic", Some(_)) if kind == noun => flags.topic = name,
            _ => return Err(usage(format!("write {forms}, or new"))),
        }
        Ok(true)
    })
}

/// Returns the routes of single types, and then the one for all others if the flags or a column give one.
fn plan_routes(
    draft: &Draft,
    flags: &PollerArguments,
    rows: &PollerRows<'_>,
    broker: PollerBroker,
) -> anyhow::Result<Vec<PollerRoute>> {
    let common_exchange = flags.exchange.clone().unwrap_or_default();
    let mut routes = Vec::new();
    // `--route TYPE=NAME` gives a route key. On RabbitMQ, the name can also be `exchange:EXCHANGE[/KEY]`.
    for (event_type, name) in &flags.route {
        let (exchange, key) =
            match name.strip_prefix("exchange:").filter(|_| broker == PollerBroker::RabbitMq) {
                None => (common_exchange.as_str(), Some(name.clone())),
                Some(other) => match other.split_once('/') {
                    Some((exchange, key)) => (exchange, Some(key.into())),
                    None if rows.key_column.is_some() => (other, flags.routing_key.clone()),
                    None => (other, Some(ask_routing_key(draft, flags)?)),
                },
            };
        routes.push(PollerRoute { event_type: event_type.clone(), exchange: exchange.into(), key });
    }

    // Find the key of the route for all other types. `None` means that each row has its own.
    let key = match flags.common_key() {
        // Add no route for the other types: it would use the default exchange, which reads their keys as queue names.
        _ if broker == PollerBroker::RabbitMq
            && flags.exchange.is_none()
            && flags.queue.is_none()
            && !routes.is_empty() =>
        {
            return Ok(routes);
        }
        Some(key) => Some(key.clone()),
        None if rows.key_column.is_some() => None,
        None if routes.is_empty() => Some(ask_routing_key(draft, flags)?),
        None => return Ok(routes),
    };
    routes.push(PollerRoute { event_type: "*".into(), exchange: common_exchange, key });
    Ok(routes)
}
