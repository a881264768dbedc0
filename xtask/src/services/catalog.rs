//! The available services, with their ports, URLs and packages.

use anyhow::{Result, bail};

/// A server that the tests can use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Service {
    /// MySQL, with TLS.
    Mysql,
    /// MySQL 8.0, the oldest supported series.
    Mysql80,
    /// MariaDB, without TLS.
    Mariadb,
    /// PostgreSQL, with TLS.
    Postgres,
    /// PgBouncer in transaction mode, in front of `postgres`.
    Pgbouncer,
    /// A synchronous standby of `postgres`, which is copied again at every start.
    PostgresReplica,
    /// Pgpool-II with load balancing, in front of a primary and a standby of its own.
    Pgpool,
    /// Redis, with a TLS listener. Persistence is off because it is used as a cache.
    Redis,
    Nats,
    /// RabbitMQ 3.10, the oldest supported series.
    Rabbitmq,
    /// RabbitMQ 4.0, with a TLS listener.
    Rabbitmq4,
    /// A second node that joins `rabbitmq4`.
    Rabbitmq4b,
    /// RabbitMQ 4.3.
    Rabbitmq43,
    /// The first of the three nodes of a RabbitMQ cluster.
    Rabbitmqc1,
    Rabbitmqc2,
    Rabbitmqc3,
    /// RocketMQ 5 (name server, broker and proxy) with default flush and replication settings.
    Rocketmq,
    /// RocketMQ that waits for a missing replica, so every send is stored but reports an uncertain result.
    Rocketmqsync,
    /// RocketMQ with authentication, a synchronous flush that times out immediately, and no message index.
    Rocketmqflush,
    /// An additional proxy for `rocketmq` in cluster mode, as in a deployment with several proxies.
    Rocketmqproxy,
    /// RocketMQ 4.9 (name server and broker), the oldest supported series.
    Rocketmq4,
    /// A second master for `rocketmq4`.
    Rocketmq4b,
    /// A single Kafka 4 node, with a second listener that requires TLS and SASL.
    Kafka,
    /// Like `Kafka`, in the oldest supported version.
    Kafka36,
    /// The first of the three nodes of a Kafka cluster. A node starts only if a second one runs or starts.
    Kafkac1,
    Kafkac2,
    Kafkac3,
    /// ElasticMQ, an emulator of Amazon SQS.
    Sqs,
    /// moto, an emulator of Amazon SNS. It has its own SQS for the subscribed queues.
    Sns,
}

/// The names that select all three nodes of a cluster.
pub const CLUSTERS: [(&str, [Service; 3]); 2] = [
    ("rabbitmq-cluster", [Service::Rabbitmqc1, Service::Rabbitmqc2, Service::Rabbitmqc3]),
    ("kafka-cluster", Service::KAFKA_CLUSTER),
];

/// The user and secret for the RocketMQ service and the Kafka listener that require authentication.
pub const ACCOUNT: (&str, &str) = ("consign", "secret-of-the-tests");

/// Software that is unpacked into one folder.
#[derive(Debug)]
pub struct Package {
    /// The name of that folder.
    pub name: &'static str,
    pub origin: Origin,
}

#[derive(Debug)]
pub enum Origin {
    Debian(Debian),
    Maven(Maven),
    /// Requirements for pip. The first one determines the reported version.
    Python(&'static [&'static str]),
    /// A package of conda-forge.
    Conda {
        package: &'static str,
        version: &'static str,
    },
}

/// Java artifacts of one project and version, which are fetched with their run-time dependencies.
#[derive(Debug)]
pub struct Maven {
    pub group: &'static str,
    pub artifacts: &'static [&'static str],
    pub version: &'static str,
    /// Artifacts of other projects, as (group, artifact, version).
    pub others: &'static [(&'static str, &'static str, &'static str)],
}

#[derive(Debug)]
pub struct Debian {
    pub suite: &'static str,
    /// The packages to fetch. The first one determines the reported version.
    pub wanted: &'static [&'static str],
    /// The required version and digest, as long as the suite still offers that version.
    pub pin: Option<Pin>,
}

#[derive(Debug)]
pub struct Pin {
    pub version: &'static str,
    pub architecture: &'static str,
    pub sha256: &'static str,
}

const fn unpinned(name: &'static str, suite: &'static str, wanted: &'static [&'static str]) -> Package {
    Package { name, origin: Origin::Debian(Debian { suite, wanted, pin: None }) }
}

const fn kafka(name: &'static str, version: &'static str) -> Package {
    // Kafka's artifacts include no logging backend, so a failed start would leave an empty log.
    let others = &[("org.slf4j", "slf4j-simple", "1.7.36")];
    let artifacts = Maven { group: "org.apache.kafka", artifacts: &["kafka_2.13"], version, others };
    Package { name, origin: Origin::Maven(artifacts) }
}

static MYSQL: Package = Package {
    name: "mysql",
    origin: Origin::Debian(Debian {
        suite: "sid",
        wanted: &["mysql-server-core"],
        // MySQL is only in sid, where apt cannot check that a frozen mirror is fresh. The pin compensates.
        pin: Some(Pin {
            version: "9.7.4-2",
            architecture: "amd64",
            sha256: "628d2d7d2dc827507bcae80677a9950766b002bec2c658cb96343d9f324f8660",
        }),
    }),
};
static MYSQL80: Package =
    Package { name: "mysql80", origin: Origin::Conda { package: "mysql-server", version: "8.0.33" } };
// mariadb-install-db needs my_print_defaults, which is in the client package.
static MARIADB: Package = unpinned("mariadb", "bookworm", &["mariadb-server-core", "mariadb-client-core"]);
static POSTGRES: Package = unpinned("postgres17", "trixie", &["postgresql-17"]);
static PGBOUNCER: Package = unpinned("pgbouncer", "trixie", &["pgbouncer"]);
static PGPOOL: Package = unpinned("pgpool", "trixie", &["pgpool2", "libpam0g", "libaudit1"]);
static REDIS: Package = unpinned("redis", "bookworm", &["redis-server", "redis-tools"]);
static NATS: Package = unpinned("nats", "bookworm", &["nats-server"]);
static RABBITMQ: Package = unpinned("rabbitmq", "bookworm", &["rabbitmq-server"]);
static RABBITMQ4: Package = unpinned("rabbitmq4", "trixie", &["rabbitmq-server"]);
static RABBITMQ43: Package = unpinned("rabbitmq43", "sid", &["rabbitmq-server"]);
static ROCKETMQ: Package = Package {
    name: "rocketmq",
    // The newest version with a published proxy, name server and broker. The proxy depends on the broker.
    origin: Origin::Maven(Maven {
        group: "org.apache.rocketmq",
        artifacts: &["rocketmq-proxy", "rocketmq-namesrv"],
        version: "5.5.0",
        others: &[],
    }),
};
static ROCKETMQ4: Package = Package {
    name: "rocketmq4",
    origin: Origin::Maven(Maven {
        group: "org.apache.rocketmq",
        artifacts: &["rocketmq-broker", "rocketmq-namesrv"],
        version: "4.9.7",
        others: &[],
    }),
};
static KAFKA: Package = kafka("kafka", "4.4.0");
static KAFKA36: Package = kafka("kafka36", "3.6.1");
static ELASTICMQ: Package = Package {
    name: "elasticmq",
    origin: Origin::Maven(Maven {
        group: "org.elasticmq",
        artifacts: &["elasticmq-server_2.13"],
        version: "1.7.1",
        others: &[],
    }),
};
// moto's extra `server` would install the dependencies of every AWS service.
static MOTO: Package =
    Package { name: "moto", origin: Origin::Python(&["moto[sqs,sns]==5.2.7", "flask", "flask-cors"]) };
/// Provides `promtool` for testing alert rules. The server is never started.
pub static PROMETHEUS: Package = unpinned("prometheus", "bookworm", &["prometheus"]);
/// Rewrites loader and library paths in unpacked programs.
pub static PATCHELF: Package = unpinned("patchelf", "bookworm", &["patchelf"]);
/// Creates the test certificates if the host has no `openssl` command.
pub static OPENSSL: Package = unpinned("openssl", "bookworm", &["openssl"]);

/// RocketMQ's ports other than the proxy's gRPC port.
#[derive(Clone, Copy, Debug)]
pub struct RocketmqPorts {
    pub name_server: u16,
    pub proxy_remoting: u16,
    /// Fixed by the broker at its port minus two.
    pub broker_fast: u16,
    pub broker: u16,
    /// Fixed by the broker at its port plus one.
    pub broker_replication: u16,
}

impl RocketmqPorts {
    fn all(self) -> [u16; 5] {
        [self.name_server, self.proxy_remoting, self.broker_fast, self.broker, self.broker_replication]
    }
}

impl Service {
    pub const ALL: [Self; 29] = [
        Self::Mysql,
        Self::Mysql80,
        Self::Mariadb,
        Self::Postgres,
        Self::Pgbouncer,
        Self::PostgresReplica,
        Self::Pgpool,
        Self::Redis,
        Self::Nats,
        Self::Rabbitmq,
        Self::Rabbitmq4,
        Self::Rabbitmq4b,
        Self::Rabbitmq43,
        Self::Rabbitmqc1,
        Self::Rabbitmqc2,
        Self::Rabbitmqc3,
        Self::Rocketmq,
        Self::Rocketmqsync,
        Self::Rocketmqflush,
        Self::Rocketmqproxy,
        Self::Rocketmq4,
        Self::Rocketmq4b,
        Self::Kafka,
        Self::Kafka36,
        Self::Kafkac1,
        Self::Kafkac2,
        Self::Kafkac3,
        Self::Sqs,
        Self::Sns,
    ];

    pub const KAFKA_CLUSTER: [Self; 3] = [Self::Kafkac1, Self::Kafkac2, Self::Kafkac3];

    /// The services that `up` and `fetch` use by default.
    pub const USUAL: [Self; 6] =
        [Self::Mysql, Self::Mariadb, Self::Postgres, Self::Pgbouncer, Self::Rabbitmq, Self::Rabbitmq4];

    pub fn from_name(name: &str) -> Result<Self> {
        let found = Self::ALL.into_iter().find(|service| service.name() == name);
        let Some(service) = found else {
            let known: Vec<_> =
                Self::ALL.map(Self::name).into_iter().chain(CLUSTERS.map(|it| it.0)).collect();
            bail!("unknown service `{name}`; use one of: {}", known.join(" "));
        };
        Ok(service)
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Mysql => "mysql",
            Self::Mysql80 => "mysql80",
            Self::Mariadb => "mariadb",
            Self::Postgres => "postgres",
            Self::Pgbouncer => "pgbouncer",
            Self::PostgresReplica => "postgres-replica",
            Self::Pgpool => "pgpool",
            Self::Redis => "redis",
            Self::Nats => "nats",
            Self::Rabbitmq => "rabbitmq",
            Self::Rabbitmq4 => "rabbitmq4",
            Self::Rabbitmq4b => "rabbitmq4b",
            Self::Rabbitmq43 => "rabbitmq43",
            Self::Rabbitmqc1 => "rabbitmqc1",
            Self::Rabbitmqc2 => "rabbitmqc2",
            Self::Rabbitmqc3 => "rabbitmqc3",
            Self::Rocketmq => "rocketmq",
            Self::Rocketmqsync => "rocketmqsync",
            Self::Rocketmqflush => "rocketmqflush",
            Self::Rocketmqproxy => "rocketmqproxy",
            Self::Rocketmq4 => "rocketmq4",
            Self::Rocketmq4b => "rocketmq4b",
            Self::Kafka => "kafka",
            Self::Kafka36 => "kafka36",
            Self::Kafkac1 => "kafkac1",
            Self::Kafkac2 => "kafkac2",
            Self::Kafkac3 => "kafkac3",
            Self::Sqs => "sqs",
            Self::Sns => "sns",
        }
    }

    pub fn package(self) -> &'static Package {
        match self {
            Self::Mysql => &MYSQL,
            Self::Mysql80 => &MYSQL80,
            Self::Mariadb => &MARIADB,
            Self::Postgres | Self::PostgresReplica => &POSTGRES,
            Self::Pgbouncer => &PGBOUNCER,
            Self::Pgpool => &PGPOOL,
            Self::Redis => &REDIS,
            Self::Nats => &NATS,
            Self::Rabbitmq => &RABBITMQ,
            Self::Rabbitmq4 | Self::Rabbitmq4b | Self::Rabbitmqc1 | Self::Rabbitmqc2 | Self::Rabbitmqc3 => {
                &RABBITMQ4
            }
            Self::Rabbitmq43 => &RABBITMQ43,
            Self::Rocketmq | Self::Rocketmqsync | Self::Rocketmqflush | Self::Rocketmqproxy => &ROCKETMQ,
            Self::Rocketmq4 | Self::Rocketmq4b => &ROCKETMQ4,
            Self::Kafka | Self::Kafkac1 | Self::Kafkac2 | Self::Kafkac3 => &KAFKA,
            Self::Kafka36 => &KAFKA36,
            Self::Sqs => &ELASTICMQ,
            Self::Sns => &MOTO,
        }
    }

    pub fn is_kafka(self) -> bool {
        [KAFKA.name, KAFKA36.name].contains(&self.package().name)
    }

    pub fn is_rabbitmq(self) -> bool {
        self.epmd_port(0).is_some()
    }

    /// Returns true if the service includes a RocketMQ broker.
    pub fn is_rocketmq(self) -> bool {
        self.rocketmq_ports(0).is_some() || self.rocketmq4_broker_port(0).is_some()
    }

    /// For a standalone proxy, returns the RocketMQ service behind it.
    pub fn backend(self) -> Option<Self> {
        (self == Self::Rocketmqproxy).then_some(Self::Rocketmq)
    }

    /// Returns the service that must run before this one starts.
    pub fn upstream(self) -> Option<Self> {
        match self {
            Self::Pgbouncer | Self::PostgresReplica => Some(Self::Postgres),
            Self::Rocketmq4b => Some(Self::Rocketmq4),
            _ => self.backend(),
        }
    }

    /// Returns the node whose cluster this node joins.
    pub fn joins(self) -> Option<Self> {
        match self {
            Self::Rabbitmq4b => Some(Self::Rabbitmq4),
            Self::Rabbitmqc2 | Self::Rabbitmqc3 => Some(Self::Rabbitmqc1),
            _ => None,
        }
    }

    /// Returns the port that clients connect to.
    pub fn port(self, base: u16) -> u16 {
        base + match self {
            Self::Mysql => 6,
            Self::Mariadb => 7,
            Self::Mysql80 => 8,
            Self::Nats => 22,
            Self::Sqs => 24,
            Self::Sns => 25,
            Self::Postgres => 32,
            Self::Pgbouncer => 33,
            Self::PostgresReplica => 34,
            Self::Pgpool => 35,
            Self::Rabbitmq => 72,
            Self::Rabbitmq4 => 74,
            Self::Rabbitmq4b => 75,
            Self::Rabbitmq43 => 76,
            Self::Redis => 79,
            Self::Rabbitmqc1 => 82,
            Self::Rabbitmqc2 => 83,
            Self::Rabbitmqc3 => 84,
            Self::Kafkac1 => 86,
            Self::Kafkac2 => 87,
            Self::Kafkac3 => 88,
            Self::Kafka36 => 89,
            Self::Rocketmq => 90,
            Self::Kafka => 92,
            Self::Rocketmqsync => 100,
            Self::Rocketmqflush => 110,
            Self::Rocketmqproxy => 120,
            Self::Rocketmq4 => 130,
            Self::Rocketmq4b => 145,
        }
    }

    /// Returns the internal ports of a RocketMQ 5 service.
    pub fn rocketmq_ports(self, base: u16) -> Option<RocketmqPorts> {
        let proxy = self.port(base);
        matches!(self, Self::Rocketmq | Self::Rocketmqsync | Self::Rocketmqflush).then_some(RocketmqPorts {
            name_server: proxy + 1,
            proxy_remoting: self.remoting_port(base),
            broker_fast: proxy + 3,
            broker: proxy + 5,
            broker_replication: proxy + 6,
        })
    }

    /// Returns the broker's port of a RocketMQ 4 service. The port of `rocketmq4` itself is the name server's.
    pub fn rocketmq4_broker_port(self, base: u16) -> Option<u16> {
        match self {
            Self::Rocketmq4 => Some(self.port(base) + 5),
            Self::Rocketmq4b => Some(self.port(base)),
            _ => None,
        }
    }

    /// Returns the port on which a RocketMQ proxy serves the older remoting protocol.
    pub fn remoting_port(self, base: u16) -> u16 {
        self.port(base) + 4
    }

    /// Returns the port of a Kafka node's controller.
    pub fn controller_port(self, base: u16) -> u16 {
        self.port(base) + 200
    }

    /// Returns the ports of the primary and the standby behind Pgpool-II.
    pub fn pgpool_node_ports(base: u16) -> [u16; 2] {
        [1, 2].map(|offset| Self::Pgpool.port(base) + offset)
    }

    /// Returns the internal ports that must be free before the service starts.
    pub fn inner_ports(self, base: u16) -> Vec<u16> {
        if self == Self::Pgpool {
            return Self::pgpool_node_ports(base).into();
        }
        if let Some(broker) = self.rocketmq4_broker_port(base) {
            // See `RocketmqPorts` for the broker's two further ports.
            return [broker - 2, broker, broker + 1]
                .into_iter()
                .filter(|&port| port != self.port(base))
                .collect();
        }
        let whole = self.rocketmq_ports(base).into_iter().flat_map(RocketmqPorts::all);
        let controller = self.is_kafka().then(|| self.controller_port(base));
        whole.chain(self.backend().map(|_| self.remoting_port(base))).chain(controller).collect()
    }

    /// Returns the port of the Erlang port mapper. There is one per Erlang version or cluster.
    pub fn epmd_port(self, base: u16) -> Option<u16> {
        match self {
            Self::Rabbitmq => Some(base + 172),
            Self::Rabbitmq4 | Self::Rabbitmq4b => Some(base + 174),
            Self::Rabbitmq43 => Some(base + 176),
            Self::Rabbitmqc1 | Self::Rabbitmqc2 | Self::Rabbitmqc3 => Some(base + 178),
            _ => None,
        }
    }

    /// Returns the TLS port, if the service has one.
    pub fn tls_port(self, base: u16) -> Option<u16> {
        match self {
            Self::Redis | Self::Rabbitmq4 | Self::Kafka | Self::Kafka36 => Some(self.port(base) + 400),
            // The databases negotiate TLS in their protocols, and the RocketMQ proxy detects it.
            Self::Mysql | Self::Mysql80 | Self::Postgres | Self::Rocketmq => Some(self.port(base)),
            _ => None,
        }
    }

    pub fn url(self, base: u16) -> String {
        let port = self.port(base);
        match self {
            Self::Mysql | Self::Mysql80 | Self::Mariadb => format!("mysql://root@127.0.0.1:{port}/mysql"),
            Self::Postgres | Self::Pgbouncer | Self::PostgresReplica | Self::Pgpool => {
                format!("postgres://postgres@127.0.0.1:{port}/postgres")
            }
            Self::Redis => format!("redis://127.0.0.1:{port}/"),
            Self::Sqs | Self::Sns => format!("http://127.0.0.1:{port}"),
            Self::Nats => format!("nats://127.0.0.1:{port}"),
            Self::Rabbitmq
            | Self::Rabbitmq4
            | Self::Rabbitmq4b
            | Self::Rabbitmq43
            | Self::Rabbitmqc1
            | Self::Rabbitmqc2
            | Self::Rabbitmqc3 => {
                format!("amqp://guest:guest@127.0.0.1:{port}/%2f")
            }
            Self::Rocketmq | Self::Rocketmqsync | Self::Rocketmqproxy => {
                format!("rocketmq://127.0.0.1:{port}")
            }
            Self::Rocketmq4 | Self::Rocketmq4b => format!("127.0.0.1:{port}"),
            Self::Rocketmqflush => {
                let (user, secret) = ACCOUNT;
                format!("rocketmq://{user}:{secret}@127.0.0.1:{port}")
            }
            Self::Kafka | Self::Kafka36 | Self::Kafkac1 | Self::Kafkac2 | Self::Kafkac3 => {
                format!("kafka://127.0.0.1:{port}")
            }
        }
    }

    pub fn tls_url(self, base: u16) -> Option<String> {
        let port = self.tls_port(base)?;
        Some(match self {
            Self::Mysql | Self::Mysql80 => format!("mysql://root@localhost:{port}/mysql"),
            Self::Postgres => format!("postgres://postgres@localhost:{port}/postgres"),
            Self::Redis => format!("rediss://localhost:{port}/"),
            Self::Rocketmq => format!("rocketmqs://localhost:{port}"),
            Self::Kafka | Self::Kafka36 => format!("kafkas://{}:{}@localhost:{port}", ACCOUNT.0, ACCOUNT.1),
            _ => format!("amqps://guest:guest@localhost:{port}/%2f"),
        })
    }

    /// Returns the name of the environment variable for [`Service::url`].
    pub fn url_variable(self) -> String {
        let kind = if self == Self::Rocketmq4 { "NAMESRV" } else { "URL" };
        format!("CONSIGN_TEST_{}_{kind}", self.name().to_uppercase().replace('-', "_"))
    }

    /// Returns the name of the environment variable for [`Service::tls_url`].
    pub fn tls_url_variable(self) -> String {
        format!("CONSIGN_TEST_{}_TLS_URL", self.name().to_uppercase())
    }

    /// Returns the name of the environment variable for the CA that signed the server's certificate.
    pub fn tls_authority_variable(self) -> String {
        match self {
            Self::Rabbitmq4 => "CONSIGN_TEST_TLS_CA".into(),
            other => format!("CONSIGN_TEST_{}_TLS_CA", other.name().to_uppercase()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashSet;

    #[test]
    fn every_service_is_found_under_its_own_name() {
        for service in Service::ALL {
            assert_eq!(Service::from_name(service.name()).unwrap(), service);
        }
    }

    #[test]
    fn error_for_an_unknown_name_lists_the_known_names() {
        let error = Service::from_name("oracle").unwrap_err().to_string();

        assert!(error.contains("`oracle`") && error.contains("rabbitmq43"), "{error}");
    }

    #[test]
    fn no_two_listeners_share_a_port() {
        let mut seen = HashSet::new();
        for service in Service::ALL {
            assert!(seen.insert(service.port(100)), "{service:?}");
            if service.is_rabbitmq() {
                // The port for traffic between nodes; see rabbitmq.rs.
                assert!(seen.insert(service.port(100) + 200), "{service:?}");
            }
            if let Some(port) = service.tls_port(100).filter(|&port| port != service.port(100)) {
                assert!(seen.insert(port), "{service:?}");
            }
            for port in service.inner_ports(100) {
                assert!(seen.insert(port), "{service:?}");
            }
        }
        for port in Service::ALL.iter().filter_map(|service| service.epmd_port(100)).collect::<HashSet<_>>() {
            assert!(seen.insert(port), "epmd {port}");
        }
    }

    #[test]
    fn cluster_nodes_share_one_port_mapper() {
        for service in Service::ALL {
            let first = service.joins().unwrap_or(service);
            assert_eq!(service.epmd_port(0), first.epmd_port(0), "{service:?}");
        }
    }
}
