//! Determines which servers to use from the command line, a config file or the environment.

use std::path::Path;

use consign_config::scratch::Scratch;
use consign_config::{Config, ConnectionUrl, DestinationConfig, Environment, parts, writes_password};
use consign_rocketmq::Options;

use super::sandbox::{Address, Backend, Cluster};

#[derive(Debug, clap::Args)]
pub struct ServerArguments {
    /// Use the store, the RabbitMQ, RocketMQ and Kafka destinations, and the filter of this config file.
    #[arg(long, value_name = "FILE")]
    config: Option<std::path::PathBuf>,
    /// MySQL URL, such as mysql://root:${PASSWORD}@127.0.0.1:3306/mysql. The lab creates and drops its own
    /// databases.
    #[arg(long, value_name = "URL")]
    mysql: Option<String>,
    /// PostgreSQL URL, such as postgres://postgres@127.0.0.1:5432/postgres, instead of --mysql.
    #[arg(long, value_name = "URL", conflicts_with = "mysql")]
    postgres: Option<String>,
    /// RabbitMQ URL, such as amqp://guest:guest@127.0.0.1:5672/.
    #[arg(long, value_name = "URL")]
    rabbitmq: Option<String>,
    /// Redis URL, such as redis://127.0.0.1:6379/. The lab touches only keys with its own prefix.
    #[arg(long, value_name = "URL")]
    redis: Option<String>,
    /// RocketMQ proxy URL, such as rocketmq://127.0.0.1:8081. The lab creates and deletes its own topics and
    /// groups.
    #[arg(long, value_name = "URL")]
    rocketmq: Option<String>,
    /// RocketMQ name servers, such as 127.0.0.1:9876.
    #[arg(long, value_name = "HOST:PORT,...")]
    rocketmq_name_servers: Option<String>,
    /// Kafka URL, such as kafka://127.0.0.1:9092. The lab creates and deletes its own topics and groups.
    #[arg(long, value_name = "URL")]
    kafka: Option<String>,
}

#[derive(Clone, Default)]
pub struct Servers {
    pub database: Option<Address>,
    pub rabbitmq: Option<Address>,
    pub redis: Option<Address>,
    pub rocketmq: Option<Cluster>,
    pub kafka: Option<DestinationConfig>,
}

impl Servers {
    /// Reads the config file and applies the command line on top. If `asked` (a selected scenario needs
    /// servers) and no server is named, uses the variables that `cargo xtask services urls` prints.
    pub fn of(arguments: &ServerArguments, asked: bool) -> anyhow::Result<Self> {
        let environment = Environment::of_process();
        let variable = |name: &str| environment.variables.get(name).cloned();
        let ServerArguments {
            config,
            mysql,
            postgres,
            rabbitmq,
            redis,
            rocketmq,
            rocketmq_name_servers,
            kafka,
        } = arguments;
        let mut servers = match config {
            Some(file) => Self::of_config(&Config::load(file, &environment)?, file)?,
            None => Self::default(),
        };

        let named = [mysql, postgres, rabbitmq, redis, rocketmq, kafka].iter().any(|url| url.is_some())
            || config.is_some();
        let test_server = |name: &str| if asked && !named { variable(name) } else { None };

        let (flag, given, schemes) = match postgres {
            Some(_) => ("--postgres", postgres, ["postgres", "postgresql"]),
            None => ("--mysql", mysql, ["mysql", "mariadb"]),
        };
        let flags = [
            (flag, given, "CONSIGN_TEST_MYSQL_URL", &mut servers.database, &schemes[..]),
            (
                "--rabbitmq",
                rabbitmq,
                "CONSIGN_TEST_RABBITMQ_URL",
                &mut servers.rabbitmq,
                &["amqp", "amqps"][..],
            ),
            ("--redis", redis, "CONSIGN_TEST_REDIS_URL", &mut servers.redis, &["redis", "rediss"][..]),
        ];
        for (flag, given, test_variable, address, schemes) in flags {
            let Some(text) = given.clone().or_else(|| test_server(test_variable)) else { continue };
            warn_of_password(flag, given.as_deref());
            *address = Some(Address::plain(checked(flag, &text, schemes, variable)?));
        }

        let flag = "--rocketmq";
        if let Some(text) = rocketmq.clone().or_else(|| test_server("CONSIGN_TEST_ROCKETMQ_URL")) {
            let url = checked(flag, &text, &["rocketmq", "rocketmqs"], variable)?;
            let options: Options = url.parse().map_err(|error| usage_error(flag, format!("{error}")))?;
            let name_servers =
                rocketmq_name_servers.clone().or_else(|| test_server("CONSIGN_TEST_ROCKETMQ_NAMESRV"));
            let name_servers = name_servers
                .ok_or_else(|| usage_error("--rocketmq-name-servers", "is needed with --rocketmq"))?;
            servers.rocketmq = Some(Cluster::new(options, name_servers));
        }

        if let Some(text) = kafka.clone().or_else(|| test_server("CONSIGN_TEST_KAFKA_URL")) {
            warn_of_password("--kafka", kafka.as_deref());
            match Scratch::server("kafka", checked("--kafka", &text, &["kafka", "kafkas"], variable)?) {
                Ok(cluster) => servers.kafka = Some(cluster),
                // A build without Kafka still runs on the other test servers.
                Err(_) if kafka.is_none() => {}
                Err(error) => return Err(usage_error("--kafka", error.to_string())),
            }
        }

        servers.validate()
    }

    fn validate(self) -> anyhow::Result<Self> {
        let brokers = self.rabbitmq.is_some() || self.rocketmq.is_some() || self.kafka.is_some();
        match (&self.database, brokers, &self.rabbitmq, &self.redis) {
            (Some(_), false, ..) => Err(usage_error(
                "--rabbitmq",
                "or --rocketmq or --kafka is needed with --mysql or --postgres",
            )),
            (None, true, ..) => {
                Err(usage_error("--mysql", "or --postgres is needed with --rabbitmq, --rocketmq or --kafka"))
            }
            (None, false, _, Some(_)) | (Some(_), true, None, Some(_)) => {
                Err(usage_error("--mysql", "(or --postgres) and --rabbitmq are needed with --redis"))
            }
            (Some(_), true, Some(_), _) | (Some(_), true, None, None) | (None, false, _, None) => Ok(self),
        }
    }

    fn of_config(config: &Config, file: &Path) -> anyhow::Result<Self> {
        let Some(url) = config.store.database.server_url() else {
            return Err(usage_error(
                "--config",
                format!(
                    "{} has a SQLite store: omit --config to run the lab without servers",
                    file.display()
                ),
            ));
        };
        let database = Some(Address::plain(url.expose()));

        let broker = |destination: &DestinationConfig| match destination {
            DestinationConfig::RabbitMq(broker) => Some(broker.clone()),
            _ => None,
        };
        let rabbitmq = config.destinations.values().find_map(broker).map(|broker| Address {
            url: broker.url.expose(),
            ca: broker.tls.ca.clone(),
            client: broker.tls.client_cert.clone().zip(broker.tls.client_key.clone()),
        });

        let redis = config.filter.as_ref().map(|filter| Address {
            url: filter.url.expose(),
            ca: filter.tls_ca_file.clone(),
            client: None,
        });

        let cluster = |destination: &DestinationConfig| match destination {
            DestinationConfig::RocketMq(cluster) if !cluster.name_servers.is_empty() => Some(cluster.clone()),
            _ => None,
        };
        let rocketmq = config.destinations.values().find_map(cluster).map(|cluster| {
            let name_servers: Vec<String> = cluster.name_servers.iter().map(ToString::to_string).collect();
            anyhow::Ok(Cluster::new(parts::rocketmq::connect_options(&cluster)?, name_servers.join(";")))
        });

        let kafka = config.destinations.values().find(|destination| destination.kind() == "kafka").cloned();
        Ok(Self { database, rabbitmq, redis, rocketmq: rocketmq.transpose()?, kafka })
    }

    /// Returns the backends that these servers support.
    pub fn backends(&self) -> Vec<Backend> {
        let both = self.database.is_some() && self.rabbitmq.is_some();
        let available = |backend: &Backend| match backend {
            Backend::Embedded | Backend::Effects => true,
            Backend::RabbitMq => both,
            Backend::Redis => both && self.redis.is_some(),
            Backend::RocketMq => self.database.is_some() && self.rocketmq.is_some(),
            Backend::Kafka => self.database.is_some() && self.kafka.is_some(),
        };
        Backend::ALL.into_iter().filter(available).collect()
    }
}

fn warn_of_password(flag: &str, url: Option<&str>) {
    if url.is_some_and(writes_password) {
        eprintln!(
            "note: other users on this machine can see the password of {flag} in the process list: replace it \
             with ${{PASSWORD}}, put the URL in single quotes, and set that variable"
        );
    }
}

/// Expands the variables in a URL and checks its scheme.
fn checked(
    flag: &'static str,
    text: &str,
    schemes: &[&str],
    variable: impl Fn(&str) -> Option<String>,
) -> anyhow::Result<String> {
    let url =
        ConnectionUrl::parse(text, variable).map_err(|invalid| usage_error(flag, invalid.to_string()))?;
    if !schemes.contains(&url.scheme.as_str()) {
        return Err(usage_error(flag, format!("must begin with {}://", schemes.join(":// or "))));
    }
    Ok(url.expose())
}

/// An invalid command line.
#[derive(Debug, thiserror::Error)]
#[error("{flag}: {problem}")]
pub struct UsageError {
    flag: &'static str,
    problem: String,
}

pub fn usage_error(flag: &'static str, problem: impl Into<String>) -> anyhow::Error {
    UsageError { flag, problem: problem.into() }.into()
}
