//! The flags of `consign init`. `PollerArguments` are those that name the destination of an existing poller.

use consign_config::ConfigArguments;

/// The values of `--duplicates`. The first is the default.
pub const DUPLICATES: [&str; 2] = ["harmful", "harmless"];

/// The forms of `--broker`.
pub const KINDS: &str = "amqp://…, kafka://…, rocketmq://…, sqs://…, sns://…, https://… or embedded:FILE";

// The headings of `--help`. The options of a first run have none, so clap lists them first.
const TABLE: &str = "Outbox table";
const EXISTING: &str = "Rows of an existing table";
const POLLER: &str = "Destination of an existing poller";
const KAFKA: &str = "Kafka";
const ROCKETMQ: &str = "RocketMQ";
const HTTP: &str = "HTTP endpoint";

#[derive(Debug, clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "command-line flags")]
#[command(after_help = "Examples:\n  consign init\n  \
    consign init --database postgres://app@db/shop --push-to http://127.0.0.1:8000/events --yes\n  \
    consign init --database mysql://app@db/shop --broker amqp://app@mq/%2f --yes\n  \
    consign init --database postgres://app@db/shop --broker kafka://kafka-1:9092,kafka-2:9092 --yes\n  \
    consign init --database sqlite:shop.db --broker embedded:queues.db --yes\n  \
    consign init --table outbox --queue orders --yes\n  \
    consign init --table outbox --topic orders --route PaymentFailed=payments\n  \
    consign init --table local_message --name-server 127.0.0.1:9876 --topic orders --yes\n  \
    consign init --table outbox --exchange shop --routing-key '{event_type}'\n  \
    consign init --table outbox --column payload=body --status NEW=pending --status SENT=done\n\n\
    An existing outbox table is published as it is, to the topic, queue or exchange that you name. The command shows what it has inferred about the table, and asks \
    wherever a mistake would resend, skip or delete events.\n\n\
    Writes only the config file, with no password in it, and for --push-to a signing key. Exits with 2 if it needs an answer, and with 3 if it \
    wrote the config but the table, the broker or a route needs a change.")]
pub struct Arguments {
    #[command(flatten)]
    pub config: ConfigArguments,
    /// The database: postgres://…, mysql://… or sqlite:FILE. JDBC and SQLAlchemy URLs work too.
    #[arg(long, env = "DATABASE_URL", hide_env_values = true, value_name = "URL")]
    pub database: Option<String>,
    #[arg(long, env = "AMQP_URL", hide_env_values = true, value_name = "URL")]
    #[arg(help = format!("Where events go: {KINDS}"))]
    pub broker: Option<String>,
    /// Instead of a broker: the URL of your service's endpoint, which gets every event in a signed POST request.
    #[arg(long, value_name = "URL", conflicts_with_all = [
        "poller", "name_server", "sasl_mechanism", "key_converter", "value_converter", "tls_ca_file", "allow_network",
        "duplicates",
    ])]
    pub push_to: Option<String>,
    /// The certificate authorities of the broker (PEM), relative to the config [default: the system's].
    #[arg(long, value_name = "FILE")]
    pub tls_ca_file: Option<String>,
    /// The name of a new exchange or topic, and of its first queue [default: DATABASE-events]. With --push-to, the
    /// consumer's name [default: app].
    #[arg(long)]
    pub name: Option<String>,
    /// With yes, select ordered mode, in which a failed event holds back the later events of its aggregate. With no, give up
    /// the order, which a table without a serial column needs [default: the mode that keeps the order for the destination].
    #[arg(long, value_parser = ["yes", "no"])]
    pub ordered: Option<String>,
    /// Accept the default answers, and fail at a question that has no safe default.
    #[arg(long)]
    pub yes: bool,
    /// Replace an existing config file.
    #[arg(long)]
    pub force: bool,
    /// Print one JSON document.
    #[arg(long)]
    pub json: bool,

    /// The outbox table. If it does not exist, `consign migrate` creates it. Without this flag, the command does not
    /// take a table whose events a relay sends elsewhere.
    #[arg(long, help_heading = TABLE)]
    pub table: Option<String>,
    /// Plan a new table, although the database has one that may be the outbox.
    #[arg(long, help_heading = TABLE)]
    pub new_table: bool,
    /// PostgreSQL: a separate schema for consign's tables, or "none" [default: ask, and propose consign; with
    /// --yes, consign if a migration tool manages the database].
    #[arg(long, help_heading = TABLE, value_name = "NAME")]
    pub schema: Option<String>,

    /// Your name for a standard column, such as payload=body, status=published or sent_at=processed_on. Can be
    /// repeated. event_id and payload take several names with commas, and no name leaves a column unused. RocketMQ also
    /// has tag and keys.
    #[arg(long, help_heading = EXISTING, value_name = "STANDARD=YOURS", value_parser = pair)]
    pub column: Vec<(String, String)>,
    /// The meaning of a status value: NEW, SENDING, SENT, DEAD, DISCARDED or ignore. Can be repeated.
    #[arg(long, help_heading = EXISTING, value_name = "MEANING=VALUE", value_parser = pair)]
    pub status: Vec<(String, String)>,
    /// Publish only the rows with one of these values, such as blocked=false,NULL. For a column of the sent marker,
    /// these are further values of pending rows. Can be repeated.
    #[arg(long, help_heading = EXISTING, value_name = "COLUMN=VALUES", value_parser = pair)]
    pub pending: Vec<(String, String)>,
    /// A further value to write to a sent row, such as 'expires_at=NOW + 1 day'. Can be repeated.
    #[arg(long, help_heading = EXISTING, value_name = "COLUMN=VALUE", value_parser = pair, conflicts_with = "delete_sent")]
    pub sent: Vec<(String, String)>,
    /// Keep the mapping although this column's values seem to contradict it. Can be repeated.
    #[arg(long, help_heading = EXISTING, value_name = "COLUMN", value_delimiter = ',')]
    pub accept: Vec<String>,
    /// The time zone in which producers write times without a zone, such as +08:00 [default: the database's].
    #[arg(long, help_heading = EXISTING, value_name = "ZONE", allow_hyphen_values = true)]
    pub time_zone: Option<String>,
    /// The type of all events, for a table without a column for it [default: the table's name].
    #[arg(long, help_heading = EXISTING, value_name = "TYPE", conflicts_with = "event_type_field")]
    pub event_type: Option<String>,
    /// The field of the JSON payload that has the event's type, such as meta.type.
    #[arg(long, help_heading = EXISTING, value_name = "PATH")]
    pub event_type_field: Option<String>,
    /// Delete the rows of an existing table once they are sent, instead of marking them.
    #[arg(long, help_heading = EXISTING)]
    pub delete_sent: bool,
    /// Let `consign migrate` add consign's own columns to an existing table, so that several relays can publish it
    /// at once.
    #[arg(long, help_heading = EXISTING, conflicts_with_all = ["delete_sent", "event_type", "event_type_field"])]
    pub add_columns: bool,
    /// The prefix that makes numeric event ids unique among all services.
    #[arg(long, help_heading = EXISTING, value_name = "PREFIX")]
    pub id_prefix: Option<String>,

    #[command(flatten)]
    pub poller: PollerArguments,

    /// Kafka's SASL mechanism [default: scram-sha-512].
    #[arg(long, help_heading = KAFKA, value_parser = ["scram-sha-512", "scram-sha-256", "plain"])]
    pub sasl_mechanism: Option<String>,
    /// For Debezium's table and Kafka: the connector's key converter [default: json].
    #[arg(long, help_heading = KAFKA, value_parser = ["string", "json", "json-with-schema"])]
    pub key_converter: Option<String>,
    /// The connector's value converter [default: json].
    #[arg(long, help_heading = KAFKA, value_parser = ["string", "json", "json-with-schema"])]
    pub value_converter: Option<String>,

    /// RocketMQ's name servers, with commas or semicolons. Without --broker, consign publishes over the classic
    /// protocol, and needs no proxy.
    #[arg(long, help_heading = ROCKETMQ, value_name = "HOST:PORT")]
    pub name_server: Option<String>,
    /// The access key for RocketMQ without a proxy. The variable `ROCKETMQ_SECRET_KEY` must hold its secret.
    #[arg(long, help_heading = ROCKETMQ, value_name = "KEY", requires = "name_server", conflicts_with = "push_to")]
    pub access_key: Option<String>,

    /// The network of an HTTP endpoint that is private or unencrypted, such as 10.1.0.0/16.
    #[arg(long, help_heading = HTTP, value_name = "CIDR")]
    pub allow_network: Option<String>,
    /// How an HTTP endpoint treats a duplicate request [default: harmful].
    #[arg(long, help_heading = HTTP, value_parser = DUPLICATES)]
    pub duplicates: Option<String>,
}

impl Arguments {
    pub fn names_rocketmq(&self) -> bool {
        self.name_server.is_some() || self.broker.as_ref().is_some_and(|url| url.starts_with("rocketmq"))
    }
}

/// Returns whether a flag makes no sense for a table that `consign migrate` has yet to create.
pub fn describes_existing_table(flag: &clap::Arg) -> bool {
    match flag.get_id().as_str() {
        "time_zone" | "id_prefix" => false,
        "exchange_column" | "key_converter" | "value_converter" => true,
        _ => flag.get_help_heading() == Some(EXISTING),
    }
}

fn pair(text: &str) -> Result<(String, String), &'static str> {
    text.split_once('=').map(|(key, value)| (key.into(), value.into())).ok_or("write NAME=VALUE")
}

#[derive(Clone, Debug, clap::Args)]
#[group(id = "poller", multiple = true, conflicts_with = "name")]
pub struct PollerArguments {
    /// The existing topic to which your poller publishes, on Kafka, RocketMQ or SNS. It may contain `{event_type}`
    /// and `{aggregate_type}`.
    #[arg(long, help_heading = POLLER, value_name = "NAME")]
    pub topic: Option<String>,
    /// The same for a queue of SQS, or of RabbitMQ through its default exchange.
    #[arg(long, help_heading = POLLER, value_name = "NAME", conflicts_with_all = ["exchange", "routing_key"])]
    pub queue: Option<String>,
    /// The existing RabbitMQ exchange to which your poller publishes; '' is the default exchange.
    #[arg(long, help_heading = POLLER, value_name = "NAME")]
    pub exchange: Option<String>,
    /// The routing key, unless a column holds it: a constant, a text with `{event_type}`, or '' for a fanout exchange.
    #[arg(long, help_heading = POLLER, value_name = "KEY")]
    pub routing_key: Option<String>,
    /// The column that names each row's exchange, or '' if none does.
    #[arg(long, help_heading = POLLER, value_name = "COLUMN")]
    pub exchange_column: Option<String>,
    /// The topic or queue of one event type, or with --exchange its routing key. `exchange:NAME` or
    /// `exchange:NAME/KEY` names another exchange. Can be repeated.
    #[arg(long, help_heading = POLLER, value_name = "TYPE=NAME", value_parser = route)]
    pub route: Vec<(String, String)>,
}

/// Splits at the last `=`, because the type names of .NET contain that sign.
fn route(text: &str) -> Result<(String, String), &'static str> {
    text.rsplit_once('=').map(|(event_type, name)| (event_type.into(), name.into())).ok_or("write TYPE=NAME")
}

impl PollerArguments {
    pub fn names_destination(&self) -> bool {
        let column = self.exchange_column.as_ref().filter(|name| !name.is_empty());
        self.topic.is_some()
            || self.queue.is_some()
            || self.exchange.is_some()
            || column.is_some()
            || !self.route.is_empty()
    }

    /// Returns the route key of all types without a route of their own.
    pub fn common_key(&self) -> Option<&String> {
        self.topic.as_ref().or(self.queue.as_ref()).or(self.routing_key.as_ref())
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::Cli;

    #[test]
    fn the_help_lists_the_general_options_first_and_all_others_under_headings() {
        let error =
            Cli::command().term_width(0).try_get_matches_from(["consign", "init", "--help"]).unwrap_err();
        let help = error.to_string();

        let unindented = help.lines().filter(|line| !line.starts_with(' '));
        let headings: Vec<&str> = unindented.filter_map(|line| line.strip_suffix(':')).collect();
        assert_eq!(headings, ["Options", TABLE, EXISTING, POLLER, KAFKA, ROCKETMQ, HTTP, "Examples"]);

        let (general, _) = help.split_once(TABLE).unwrap();
        let options = general.lines().filter_map(|line| line.strip_prefix("      --")?.split(' ').next());
        assert_eq!(
            options.collect::<Vec<_>>().join(" "),
            "config database broker push-to tls-ca-file name ordered yes force json log-format lookup-timeout"
        );
    }
}
