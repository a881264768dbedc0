//! Finds out where the table's poller publishes, so that consign's messages reach the same consumers. Any other
//! destination would take the events, the rows would be marked as sent, and no consumer would receive them.
//!
//! `rows` reads what the table says about destinations, `exchanges` handles a column that names exchanges, and
//! `objects` checks and writes the topics, queues and exchanges.

mod exchanges;
mod objects;
mod rows;

use anyhow::ensure;
use consign_store::Database;

use super::draft::{Draft, Usage, usage};
use objects::Server;
use rows::Rows;

#[derive(Clone, Debug, clap::Args)]
#[group(id = "poller", multiple = true, conflicts_with = "name")]
pub struct Arguments {
    /// The existing topic to which your poller publishes, on Kafka, RocketMQ or SNS. It may contain `{event_type}`
    /// and `{aggregate_type}`.
    #[arg(long, value_name = "NAME")]
    pub topic: Option<String>,
    /// The same for a queue of SQS, or of RabbitMQ through its default exchange.
    #[arg(long, value_name = "NAME", conflicts_with_all = ["exchange", "routing_key"])]
    pub queue: Option<String>,
    /// The existing RabbitMQ exchange to which your poller publishes; '' is the default exchange.
    #[arg(long, value_name = "NAME")]
    pub exchange: Option<String>,
    /// The routing key, unless a column holds it: a constant, a text with `{event_type}`, or '' for a fanout exchange.
    #[arg(long, value_name = "KEY")]
    pub routing_key: Option<String>,
    /// The column that names each row's exchange, or '' if none does.
    #[arg(long, value_name = "COLUMN")]
    pub exchange_column: Option<String>,
    /// The topic or queue of one event type, or with --exchange its routing key. `exchange:NAME` or
    /// `exchange:NAME/KEY` names another exchange. Can be repeated.
    #[arg(long, value_name = "TYPE=NAME", value_parser = route)]
    pub route: Vec<(String, String)>,
}

/// Splits at the last `=`, because the type names of .NET contain that sign.
fn route(text: &str) -> Result<(String, String), &'static str> {
    text.rsplit_once('=').map(|(event_type, name)| (event_type.into(), name.into())).ok_or("write TYPE=NAME")
}

impl Arguments {
    pub fn names_destination(&self) -> bool {
        let column = self.exchange_column.as_ref().filter(|name| !name.is_empty());
        self.topic.is_some()
            || self.queue.is_some()
            || self.exchange.is_some()
            || column.is_some()
            || !self.route.is_empty()
    }

    /// Returns the route key of all types without a route of their own.
    fn common_key(&self) -> Option<&String> {
        self.topic.as_ref().or(self.queue.as_ref()).or(self.routing_key.as_ref())
    }
}

/// The brokers on which a poller can have consumers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Broker {
    RabbitMq,
    Kafka,
    RocketMq,
    Sqs,
    Sns,
}

impl Broker {
    pub fn of(scheme: &str) -> Option<Self> {
        Some(match scheme {
            "amqp" | "amqps" => Self::RabbitMq,
            "kafka" | "kafkas" => Self::Kafka,
            "rocketmq" | "rocketmqs" => Self::RocketMq,
            "sqs" => Self::Sqs,
            "sns" => Self::Sns,
            _ => return None,
        })
    }

    pub const fn kind(self) -> &'static str {
        match self {
            Self::RabbitMq => "rabbitmq",
            Self::Kafka => "kafka",
            Self::RocketMq => "rocketmq",
            Self::Sqs => "sqs",
            Self::Sns => "sns",
        }
    }

    /// Returns what a route key names, unless the route has an exchange.
    pub const fn noun(self) -> &'static str {
        match self {
            Self::RabbitMq | Self::Sqs => "queue",
            Self::Kafka | Self::RocketMq | Self::Sns => "topic",
        }
    }
}

/// Where the events of one type go.
struct Route {
    event_type: String,
    /// Empty for RabbitMQ's default exchange, and for other brokers.
    exchange: String,
    /// `None` if each row has its own.
    key: Option<String>,
}

impl Route {
    /// Returns the `key` of the `[[route]]`, which also applies to a row whose own key is NULL or empty.
    fn key(&self) -> &str {
        match &self.key {
            Some(key) => key,
            // An empty routing key in a row is as valid as any other.
            None if !self.exchange.is_empty() => "",
            None => "{event_type}",
        }
    }
}

/// Writes the poller's destinations and routes. Returns false, and writes nothing, if the table gets a new destination.
pub async fn section(
    draft: &mut Draft,
    arguments: &super::Arguments,
    database: Option<&Database>,
    broker: Broker,
    url: &str,
) -> anyhow::Result<bool> {
    let mut flags = arguments.poller.clone();
    // Debezium's topics are named by the column aggregatetype.
    let is_debezium = broker == Broker::Kafka && draft.debezium.is_some() && !flags.names_destination();
    ensure!(
        flags.routing_key.is_none() || flags.names_destination(),
        Usage("--routing-key needs --exchange NAME or --exchange-column COLUMN".into())
    );
    if arguments.name.is_some() || is_debezium {
        return Ok(false);
    }
    let mut rows = Rows::read(draft, database).await?;
    let is_named_by_column = rows.key_column.as_ref().is_some_and(|name| {
        (broker != Broker::RabbitMq || name.to_lowercase().contains("queue"))
            && (rows.is_in_use || !rows.keys().is_empty())
    });
    let must_ask = rows.is_in_use || rows.exists && !arguments.yes;
    if !flags.names_destination() && !is_named_by_column && !must_ask {
        return Ok(false);
    }

    if matches!(broker, Broker::Sqs | Broker::Sns) {
        let account = draft.resolved(url).split(['/', '?']).nth(3).unwrap_or_default().to_owned();
        rows.strip_aws_addresses(draft, &account);
    }
    let server = Server::connect(draft, arguments, broker, url).await?;
    if broker == Broker::RabbitMq && flags.exchange_column.is_none() {
        flags.exchange_column = exchanges::ask(draft, &flags, &rows, &server).await?;
    }
    if !flags.names_destination() && !is_named_by_column && !ask(draft, &mut flags, &rows, broker)? {
        return Ok(false);
    }
    let routes = match flags.exchange_column.as_deref() {
        None | Some("") => plan_routes(draft, &flags, &rows, broker)?,
        Some(column) => {
            let routes = exchanges::plan_routes(draft, &flags, &rows, column).await?;
            rows = Rows::read(draft, database).await?;
            routes
        }
    };
    if arguments.column.iter().all(|(standard, _)| standard != "route_key") {
        rows.reject_overridden(&routes)?;
        rows.reject_unused_destinations(draft, &routes).await?;
    }
    server.write(draft, &routes, &rows).await?;
    if arguments.key_converter.is_some() || arguments.value_converter.is_some() {
        super::broker::debezium(draft, arguments)?;
    }
    Ok(true)
}

/// Asks for the destination, and stores the answer in `flags`. Returns false if the user wants a new one.
fn ask(draft: &Draft, flags: &mut Arguments, rows: &Rows<'_>, broker: Broker) -> anyhow::Result<bool> {
    let noun = broker.noun();
    let (forms, exchange_flags) = match (broker, &rows.key_column) {
        (Broker::RabbitMq, Some(column)) => (
            "queue NAME, exchange NAME",
            format!(", --exchange NAME if {column} holds routing keys, or --exchange '' if it names queues"),
        ),
        (Broker::RabbitMq, None) => {
            ("queue NAME, exchange NAME", ", or --exchange NAME with --routing-key KEY".into())
        }
        (Broker::Sqs, _) => ("queue NAME", String::new()),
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
            ("exchange", Some(_)) if broker == Broker::RabbitMq => flags.exchange = name.map(unquote),
            ("queue", Some(_)) if kind == noun => flags.queue = name,
            ("topic", Some(_)) if kind == noun => flags.topic = name,
            _ => return Err(usage(format!("write {forms}, or new"))),
        }
        Ok(true)
    })
}

/// Reads the answer `''` as empty text.
fn unquote(answer: String) -> String {
    if matches!(answer.as_str(), "''" | "\"\"") { String::new() } else { answer }
}

fn ask_routing_key(draft: &Draft, flags: &Arguments) -> anyhow::Result<String> {
    let question = "Which routing key does the poller use: a constant, {event_type}, or '' for a fanout exchange? (For a \
                    key per type, start again with --route TYPE=KEY.)";
    let options = "--routing-key KEY, or --column route_key=NAME if a column holds it";
    draft.ask(flags.routing_key.as_deref(), question, options, None).map(unquote)
}

/// Returns the routes of single types, and then the one for all others if the flags or a column give one.
fn plan_routes(
    draft: &Draft,
    flags: &Arguments,
    rows: &Rows<'_>,
    broker: Broker,
) -> anyhow::Result<Vec<Route>> {
    let common_exchange = flags.exchange.clone().unwrap_or_default();
    let mut routes = Vec::new();
    for (event_type, name) in &flags.route {
        let (exchange, key) = match name.strip_prefix("exchange:").filter(|_| broker == Broker::RabbitMq) {
            None => (common_exchange.as_str(), Some(name.clone())),
            Some(other) => match other.split_once('/') {
                Some((exchange, key)) => (exchange, Some(key.into())),
                None if rows.key_column.is_some() => (other, flags.routing_key.clone()),
                None => (other, Some(ask_routing_key(draft, flags)?)),
            },
        };
        routes.push(Route { event_type: event_type.clone(), exchange: exchange.into(), key });
    }
    let key = match flags.common_key() {
        // Without an exchange for them, the keys of other types would be taken for queues.
        _ if broker == Broker::RabbitMq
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
    routes.push(Route { event_type: "*".into(), exchange: common_exchange, key });
    Ok(routes)
}
