//! Reads the servers and host programs that a test needs from the reason in its `ignore` attribute.

use crate::services::catalog::Service;

/// Ends the reason of a test that only `cargo xtask test --full` runs.
const FULL_RUN: &str = "(--full)";

/// The names of servers in a reason, with the services that each name stands for.
const SERVERS: [(&str, &[Service]); 14] = [
    ("MySQL", &[Service::Mysql]),
    ("MariaDB", &[Service::Mariadb]),
    ("PostgreSQL", &[Service::Postgres, Service::Pgbouncer]),
    ("PgBouncer", &[Service::Postgres, Service::Pgbouncer]),
    ("Pgpool-II", &[Service::Pgpool]),
    ("Redis", &[Service::Redis]),
    ("RabbitMQ", &[Service::Rabbitmq4]),
    ("RocketMQ", &[Service::Rocketmq]),
    ("RocketMQ 4", &[Service::Rocketmq4, Service::Rocketmq4b]),
    ("second RocketMQ proxy", &[Service::Rocketmqproxy]),
    ("Kafka", &[Service::Kafka]),
    ("SQS", &[Service::Sqs]),
    ("SNS", &[Service::Sns]),
    // boto3 is installed with the emulator of SNS.
    ("boto3", &[Service::Sns]),
];

/// The text after `needs` in a test's reason. It is empty if the test is not ignored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Needs(pub String);

impl Needs {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn mentions(&self, name: &str) -> bool {
        self.0.contains(name)
    }

    pub fn is_full_only(&self) -> bool {
        self.0.ends_with(FULL_RUN)
    }

    /// Returns the servers that the reason names. In a full run, RabbitMQ stands for all of its versions.
    pub fn services(&self, is_full: bool) -> Vec<Service> {
        let named = SERVERS.into_iter().filter(|(name, _)| self.mentions(name));
        let mut services: Vec<Service> = named.flat_map(|(_, services)| services).copied().collect();
        if is_full && services.contains(&Service::Rabbitmq4) {
            services.extend([Service::Rabbitmq, Service::Rabbitmq43]);
        }
        services
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn services(reason: &str, is_full: bool) -> String {
        let names: Vec<_> = Needs(reason.into()).services(is_full).into_iter().map(Service::name).collect();
        names.join(" ")
    }

    #[test]
    fn a_reason_selects_only_the_servers_that_it_names() {
        assert_eq!(services("MySQL, RabbitMQ and Redis", false), "mysql redis rabbitmq4");
        assert_eq!(services("RabbitMQ", true), "rabbitmq4 rabbitmq rabbitmq43");
        assert_eq!(services("a second RocketMQ proxy (--full)", true), "rocketmq rocketmqproxy");
        assert_eq!(services("openssl", true), "");
    }
}
