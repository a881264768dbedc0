//! What differs between the brokers of the table: addresses, proxies, topology, and reading what has arrived.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use consign_amqp::{Connection, ExchangeDeclaration, FieldTable, QueueDeclaration};
use consign_testkit::kafka::ProduceFaults;
use consign_testkit::proxy::Proxy;
use consign_testkit::servers::{address, rewriting, with_address};

use super::table::{Broker, Extra, Row};
use crate::audit::{self, Received};
use crate::load::{EVENT_TYPE, SECOND_EVENT_TYPE};
use crate::servers::Servers;
use crate::stage::{CONSUMER, QUERY_TIMEOUT, run};
use crate::{kafka, rocketmq};

/// The name of the consumer that pushes from a queue, and thus the `destination` of the rows that it stores.
pub const PUSH_CONSUMER: &str = "app";

/// The name of the SQL consumer of the second event type.
pub const SECOND_CONSUMER: &str = "receipts";
const SECOND_CONSUMER_KEYS: &str = r#"source = "main"
key = "receipt:{number}"
compare = []
bind.number = { pointer = "/number", type = "integer" }
"#;
const LOG_STATEMENT: &str = r#"[[consumer.statement]]
sql = "INSERT INTO applied (event_type, number) VALUES (:event_type, :number)"
"#;

pub struct Destination {
    row: Row,
    /// The name of the topic, or of the exchange and its queue.
    pub topic: String,
    /// The URL of the first node, or the address of RocketMQ's name server. It is empty without a broker.
    url: String,
    /// The nodes that store messages.
    pub nodes: Vec<SocketAddr>,
    /// Fails the Kafka produce requests of both relays, in the rows with brief errors.
    pub produce_faults: ProduceFaults,
    cluster: Cluster,
    program: PathBuf,
    /// The messages that earlier reads have removed from RabbitMQ's queue for the second type.
    second_copies: Vec<Received>,
}

enum Cluster {
    Kafka(kafka::Cluster),
    Rabbitmq,
    Rocketmq(Box<rocketmq::Cluster>),
    Absent,
}

impl Destination {
    pub async fn connect(servers: &Servers, program: &Path, row: Row, topic: String) -> Result<Self> {
        let url = match row.broker_servers().first() {
            Some(name) => servers.url(name).await?,
            None => String::new(),
        };
        let (nodes, cluster) = match row.broker {
            Broker::Kafka => {
                let cluster = kafka::Cluster::of_nodes(servers, row.broker_servers()).await?;
                (
                    cluster.addresses().split(',').map(str::parse).collect::<Result<_, _>>()?,
                    Cluster::Kafka(cluster),
                )
            }
            Broker::Rabbitmq => (vec![address(&url)], Cluster::Rabbitmq),
            Broker::Rocketmq => {
                let cluster = rocketmq::Cluster::connect(&url).await?;
                (cluster.masters.clone(), Cluster::Rocketmq(cluster.into()))
            }
            Broker::Direct => (Vec::new(), Cluster::Absent),
        };
        Ok(Self {
            row,
            topic,
            url,
            nodes,
            produce_faults: ProduceFaults::default(),
            cluster,
            program: program.into(),
            second_copies: Vec::new(),
        })
    }

    /// Returns the arguments that name this destination to `consign init`.
    pub fn init_arguments<'a>(&'a self, endpoint: &'a str) -> Vec<&'a str> {
        let mut arguments = match self.row.broker {
            Broker::Kafka | Broker::Rabbitmq => {
                vec!["--broker", self.url.as_str(), "--name", self.topic.as_str()]
            }
            Broker::Rocketmq => vec!["--name-server", self.url.as_str(), "--name", self.topic.as_str()],
            Broker::Direct if self.row.has(Extra::Push) => vec!["--push-to", endpoint],
            Broker::Direct => vec!["--broker", endpoint, "--duplicates", "harmless"],
        };
        if self.row.broker == Broker::Direct && !self.row.promises_order() {
            arguments.extend(["--ordered", "no"]);
        }
        arguments
    }

    /// Returns the lines that the row's pushes need after the output of `init`. That command writes no consumer for a
    /// queue.
    pub fn push_config(&self, endpoint: &str) -> String {
        if self.row.pushes_from_queue() {
            format!(
                "\n[[consumer]]\nname = \"{PUSH_CONSUMER}\"\nsource = \"main\"\nqueue = \"{}\"\n\
                 push_to = \"{endpoint}\"\n",
                self.topic
            )
        } else {
            String::new()
        }
    }

    /// Starts a proxy for each node, and then one for RocketMQ's name server. Also returns the environment variable
    /// that makes a relay use them. The addresses that the servers advertise are replaced with those of the proxies.
    pub async fn start_proxies(&self) -> Result<(Vec<Proxy>, Option<(&'static str, String)>)> {
        const URL: &str = "CONSIGN__DESTINATION__MAIN__URL";
        let mut proxies = Vec::new();
        for &node in &self.nodes {
            proxies.push(Proxy::start(node).await?);
        }
        let fronts: Vec<_> = proxies.iter().map(Proxy::address).collect();
        let advertising_proxies = async |mut server, encode: fn(SocketAddr) -> Vec<u8>| {
            for (&node, &front) in self.nodes.iter().zip(&fronts) {
                server = rewriting(server, encode(node), encode(front)).await;
            }
            server
        };
        let variable = match self.row.broker {
            Broker::Direct => return Ok((proxies, None)),
            Broker::Rabbitmq => (URL, with_address(&self.url, fronts[0])),
            Broker::Kafka => {
                let encode = |it: SocketAddr| {
                    [it.ip().to_string().as_bytes(), &u32::from(it.port()).to_be_bytes()].concat()
                };
                for (proxy, &node) in proxies.iter().zip(&self.nodes) {
                    let mut server = advertising_proxies(node, encode).await;
                    if self.row.fault.is_brief_kafka_error() {
                        server = self.produce_faults.in_front_of(server).await;
                    }
                    proxy.lead_to(server);
                }
                let list: Vec<_> = fronts.iter().map(ToString::to_string).collect();
                (URL, with_address(&self.url, list.join(",")))
            }
            Broker::Rocketmq => {
                let name_server = advertising_proxies(self.url.parse()?, |it| it.to_string().into()).await;
                let proxy = Proxy::start(name_server).await?;
                let list = format!("[\"{}\"]", proxy.address());
                proxies.push(proxy);
                ("CONSIGN__DESTINATION__MAIN__NAME_SERVERS", list)
            }
        };
        Ok((proxies, Some(variable)))
    }

    /// Returns the route for [`Extra::SecondTopic`].
    pub fn second_route(&self) -> String {
        // A constant key would have to be added to the topics that `init` wrote.
        let key = format!("{}-{{event_type}}", self.topic);
        format!("[[route]]\nevent_type = \"{SECOND_EVENT_TYPE}\"\ndestination = \"main\"\nkey = \"{key}\"\n")
    }

    fn second_topic(&self) -> String {
        format!("{}-{SECOND_EVENT_TYPE}", self.topic)
    }

    fn audit_queue(&self) -> String {
        format!("{}-audit", self.topic)
    }

    /// Returns the topic or exchange that the consumer and the audit read. A late binding must reach both of their
    /// queues at once, so those queues then have an exchange of their own.
    fn subscribed(&self) -> String {
        let is_late = self.row.broker == Broker::Rabbitmq && self.row.fault.delays_topic();
        format!("{}{}", self.topic, if is_late { "-late" } else { "" })
    }

    /// Adds the SQL consumers to the output of `init`. Returns `None` without a broker, and for RocketMQ, where a
    /// consumer needs a proxy.
    pub fn consumer_config(&self, written: &str) -> Option<String> {
        let name = self.subscribed();
        let source = match self.row.broker {
            Broker::Kafka => format!(
                "[[destination.main.group]]\nname = \"{name}\"\ntopic = \"{name}\"\n[[consumer]]\ngroup = \"{name}\""
            ),
            Broker::Rabbitmq => format!("[[consumer]]\nqueue = \"{name}\""),
            Broker::Rocketmq | Broker::Direct => return None,
        };
        let consumers = if self.row.has(Extra::TwoConsumers) {
            format!(
                "{source}\nevents = [\"{EVENT_TYPE}\"]\n{CONSUMER}{LOG_STATEMENT}\
                 {source}\nevents = [\"{SECOND_EVENT_TYPE}\"]\nname = \"{SECOND_CONSUMER}\"\n\
                 {SECOND_CONSUMER_KEYS}{LOG_STATEMENT}"
            )
        } else {
            format!("{source}\n{CONSUMER}")
        };
        Some(format!("{}\n{consumers}", written.replace(&self.topic, &name)))
    }

    /// Creates the topology of `config`, which `init` wrote, except for the part that the row's fault delays.
    pub async fn prepare(&self, config: &Path) -> Result<()> {
        if self.row.broker == Broker::Direct {
            return Ok(());
        }
        if self.row.has(Extra::SecondTopic) && self.row.broker != Broker::Rabbitmq {
            self.apply_topology(config, &self.second_topic()).await?;
        }
        if self.row.broker == Broker::Rabbitmq || !self.row.fault.delays_topic() {
            self.apply_topology(config, &self.subscribed()).await?;
        }
        if self.row.broker == Broker::Rabbitmq {
            let connection = Connection::open(&self.url.parse()?).await?;
            let channel = connection.open_channel().await?;
            let none = FieldTable::default();
            channel.exchange_declare(&self.topic, &ExchangeDeclaration::durable("topic")).await?;
            channel.queue_declare(&self.audit_queue(), &QueueDeclaration::durable(none.clone())).await?;
            channel.queue_bind(&self.audit_queue(), &self.subscribed(), EVENT_TYPE, &none).await?;
            if self.row.has(Extra::SecondTopic) {
                // A classic queue keeps the position of a message that a read has fetched, but not acknowledged.
                channel.queue_declare(&self.second_topic(), &QueueDeclaration::durable(none.clone())).await?;
                channel.queue_bind(&self.second_topic(), &self.topic, &self.second_topic(), &none).await?;
            }
            connection.close(QUERY_TIMEOUT).await;
        }
        Ok(())
    }

    /// Creates the topic or the binding that [`Self::prepare`] left out.
    pub async fn create_missing(&self, config: &Path) -> Result<()> {
        if self.row.broker != Broker::Rabbitmq {
            return self.apply_topology(config, &self.topic).await;
        }
        let connection = Connection::open(&self.url.parse()?).await?;
        let channel = connection.open_channel().await?;
        channel.exchange_bind(&self.subscribed(), &self.topic, EVENT_TYPE, &FieldTable::default()).await?;
        connection.close(QUERY_TIMEOUT).await;
        Ok(())
    }

    /// Applies the topology of `config` under the name `topic`.
    async fn apply_topology(&self, config: &Path, topic: &str) -> Result<()> {
        let renamed = config.with_file_name("topology.toml");
        std::fs::write(&renamed, std::fs::read_to_string(config)?.replace(&self.topic, topic))?;
        run(&self.program, &["topology", "apply"], &renamed).await
    }

    /// Returns the messages of the main route. On RabbitMQ, this removes them from the audit's queue.
    pub async fn read(&self) -> Result<Vec<Received>> {
        match &self.cluster {
            Cluster::Kafka(cluster) => cluster.read(&self.topic).await,
            Cluster::Rabbitmq => audit::read_queue(&self.url, &self.audit_queue()).await,
            Cluster::Rocketmq(cluster) => cluster.read(&self.topic).await,
            Cluster::Absent => bail!("the row has no broker"),
        }
    }

    /// Returns all messages that have arrived on the route of [`Extra::SecondTopic`].
    pub async fn read_second_topic(&mut self) -> Result<Vec<Received>> {
        let name = self.second_topic();
        match &self.cluster {
            Cluster::Kafka(cluster) => cluster.read(&name).await,
            Cluster::Rabbitmq => {
                self.second_copies.extend(audit::read_queue(&self.url, &name).await?);
                Ok(self.second_copies.clone())
            }
            Cluster::Rocketmq(cluster) => cluster.read(&name).await,
            Cluster::Absent => bail!("the row has no broker"),
        }
    }

    /// Returns the id of each event that has arrived, with the index of the node that serves its partition.
    pub async fn locate_events(&self) -> Result<Vec<(String, usize)>> {
        let node_of_partition: Vec<_> = match &self.cluster {
            Cluster::Kafka(cluster) => {
                cluster.healthy(&self.topic).await?.iter().filter_map(kafka::Partition::leader).collect()
            }
            Cluster::Rocketmq(_) => (0..self.nodes.len())
                .flat_map(|node| [node; rocketmq::PARTITIONS_PER_MASTER as usize])
                .collect(),
            Cluster::Rabbitmq | Cluster::Absent => bail!("only Kafka and RocketMQ have partitions"),
        };
        let locate = |copy: Received| {
            let node =
                node_of_partition.get(usize::try_from(copy.partition)?).context("unknown partition")?;
            Ok((copy.event_id, *node))
        };
        self.read().await?.into_iter().map(locate).collect()
    }

    /// Deletes the topology. Kafka's topics stay, because `kcat` cannot delete them.
    pub async fn remove(&self) -> Result<()> {
        let names = [self.subscribed(), self.second_topic()];
        match &self.cluster {
            Cluster::Kafka(_) | Cluster::Absent => {}
            Cluster::Rocketmq(cluster) => {
                for name in names {
                    cluster.delete_topic(&name).await?;
                }
            }
            Cluster::Rabbitmq => {
                let connection = Connection::open(&self.url.parse()?).await?;
                let channel = connection.open_channel().await?;
                for name in names {
                    channel.queue_delete(&name, false, false).await?;
                    channel.queue_delete(&format!("{name}-dead"), false, false).await?;
                    channel.exchange_delete(&name, false).await?;
                }
                channel.queue_delete(&self.audit_queue(), false, false).await?;
                channel.exchange_delete(&self.topic, false).await?;
                connection.close(QUERY_TIMEOUT).await;
            }
        }
        Ok(())
    }
}
