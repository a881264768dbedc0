//! The table of promises. Its rows cover every pair of factors, and `docs/internals/guarantees.md` shows them.

use anyhow::{Result, ensure};
use serde::Serialize;

use crate::database::Kind::{self, Mysql, Postgres};
use crate::servers::{KAFKA, KAFKA_CLUSTER, RABBITMQ, ROCKETMQ_MASTERS};
use Broker::{Direct, Kafka, Rabbitmq, Rocketmq};
use Extra::{
    EarlierLeader, EarlierStandby, Large, Ordered, Push, Requeue, Scheduled, SecondTopic, TwoConsumers,
    TwoProcesses, Webhook, Worker,
};
use Fault::{
    BrokerCutOff, DatabaseCutOff, DatabaseSilences, Deployment, DistantDatabase, EndpointOutage, Frozen,
    FullServer, HandlerOutage, Killed, LongHandlers, LongMissingTopic, LongSilences, LostConnections,
    MediumSilences, MissingTopic, RefusingMaster, RollingRestart, ShortSilences, SilentNode, Stragglers,
    TooFewReplicas,
};
use Table::{Existing, New};

/// The longest rows come first, because rows start in this order.
const ROWS: &[Row] = &[
    row(RefusingMaster, Rocketmq, Mysql, Existing, &[Scheduled, Webhook]),
    row(RefusingMaster, Rocketmq, Postgres, New, &[Large]),
    row(DistantDatabase, Direct, Postgres, New, &[Push]),
    row(FullServer, Rabbitmq, Postgres, New, &[Push, Ordered]),
    row(LongMissingTopic, Kafka, Mysql, Existing, &[Scheduled, SecondTopic]),
    row(LongMissingTopic, Rabbitmq, Postgres, New, &[SecondTopic]),
    row(LongMissingTopic, Rocketmq, Mysql, New, &[Large]),
    row(LongSilences, Kafka, Mysql, Existing, &[Large, Webhook]),
    row(LongSilences, Rabbitmq, Postgres, New, &[TwoConsumers]),
    row(LongSilences, Rocketmq, Mysql, Existing, &[Large, Scheduled]),
    row(DatabaseSilences, Kafka, Postgres, Existing, &[Large]),
    row(DatabaseSilences, Rabbitmq, Mysql, New, &[Scheduled]),
    row(DatabaseSilences, Rocketmq, Postgres, New, &[Webhook]),
    row(MediumSilences, Kafka, Postgres, New, &[]).gating(),
    row(MediumSilences, Rabbitmq, Mysql, Existing, &[TwoConsumers]),
    row(MediumSilences, Rocketmq, Postgres, Existing, &[Large, Scheduled, Webhook]),
    row(LongHandlers, Direct, Postgres, New, &[Push, Ordered]).gating(),
    row(EndpointOutage, Direct, Postgres, New, &[Push, Scheduled]),
    row(EndpointOutage, Direct, Mysql, Existing, &[Push]),
    row(EndpointOutage, Rabbitmq, Mysql, New, &[Push, Ordered]),
    row(HandlerOutage, Direct, Mysql, New, &[Push, Ordered]),
    row(HandlerOutage, Direct, Postgres, Existing, &[Push]),
    row(HandlerOutage, Rabbitmq, Mysql, New, &[Push]),
    row(Deployment, Direct, Postgres, New, &[Push, Ordered]).gating(),
    row(Deployment, Direct, Mysql, Existing, &[Push, Ordered, Large]),
    row(Deployment, Rabbitmq, Postgres, New, &[Push]),
    row(Killed, Direct, Mysql, New, &[Push]),
    row(Killed, Direct, Postgres, Existing, &[Push, Ordered]),
    row(Killed, Rabbitmq, Postgres, New, &[Push, Large]),
    row(ShortSilences, Kafka, Postgres, New, &[Large, Scheduled, Webhook]),
    row(ShortSilences, Rabbitmq, Mysql, Existing, &[Large]),
    row(ShortSilences, Rocketmq, Postgres, New, &[]),
    row(MissingTopic, Kafka, Postgres, Existing, &[Scheduled, SecondTopic]),
    row(MissingTopic, Rabbitmq, Mysql, New, &[SecondTopic]).gating(),
    row(MissingTopic, Rabbitmq, Postgres, New, &[]),
    row(MissingTopic, Rocketmq, Postgres, New, &[Large, SecondTopic]),
    row(MissingTopic, Kafka, Postgres, New, &[Webhook]),
    row(MissingTopic, Rabbitmq, Postgres, Existing, &[SecondTopic]),
    row(TooFewReplicas, Kafka, Postgres, New, &[]),
    row(TooFewReplicas, Kafka, Mysql, Existing, &[Large, Scheduled, SecondTopic]),
    row(LostConnections, Kafka, Mysql, New, &[Large, SecondTopic]),
    row(LostConnections, Kafka, Postgres, Existing, &[Scheduled]),
    row(SilentNode, Kafka, Mysql, New, &[Large, Webhook]),
    row(SilentNode, Rocketmq, Postgres, Existing, &[Scheduled]),
    row(BrokerCutOff, Kafka, Mysql, New, &[Large, SecondTopic]),
    row(BrokerCutOff, Rabbitmq, Postgres, Existing, &[Webhook]).gating(),
    row(BrokerCutOff, Rocketmq, Mysql, Existing, &[Large, Scheduled]),
    row(DatabaseCutOff, Kafka, Mysql, Existing, &[Webhook]),
    row(DatabaseCutOff, Rabbitmq, Mysql, Existing, &[Large, Scheduled, Webhook]),
    row(DatabaseCutOff, Rocketmq, Postgres, New, &[]),
    row(Frozen, Kafka, Postgres, New, &[Large]),
    row(Frozen, Rabbitmq, Mysql, New, &[Large]).gating(),
    row(Frozen, Rocketmq, Postgres, Existing, &[Scheduled, Webhook]),
    row(Killed, Kafka, Postgres, New, &[Large, Scheduled, SecondTopic]),
    row(Killed, Rabbitmq, Mysql, New, &[TwoConsumers]),
    row(Killed, Rocketmq, Postgres, Existing, &[Scheduled]),
    row(RollingRestart, Kafka, Postgres, Existing, &[Scheduled]),
    row(RollingRestart, Rabbitmq, Postgres, New, &[Large, Scheduled]),
    row(RollingRestart, Rocketmq, Mysql, New, &[Large, SecondTopic]),
    row(Stragglers, Direct, Postgres, New, &[Push, Ordered, Worker]).gating(),
    row(Stragglers, Direct, Mysql, New, &[Push, Ordered]),
    row(Stragglers, Direct, Postgres, New, &[Webhook]).gating(),
    row(Stragglers, Rabbitmq, Postgres, New, &[Push, Ordered]),
    row(Stragglers, Rabbitmq, Mysql, New, &[TwoConsumers, TwoProcesses, Requeue]).gating(),
    row(Stragglers, Rabbitmq, Postgres, New, &[TwoProcesses]),
    row(Stragglers, Kafka, Postgres, Existing, &[Requeue]),
    row(Killed, Kafka, Mysql, New, &[EarlierLeader]),
    row(Killed, Rabbitmq, Postgres, Existing, &[EarlierStandby]),
    row(RollingRestart, Rocketmq, Postgres, Existing, &[EarlierLeader]),
    row(RollingRestart, Rabbitmq, Mysql, New, &[EarlierStandby]),
    row(BrokerCutOff, Rabbitmq, Postgres, New, &[EarlierStandby]),
];

#[derive(Clone, Copy, Debug)]
pub struct Row {
    pub fault: Fault,
    pub broker: Broker,
    pub database: Kind,
    pub table: Table,
    extras: &'static [Extra],
    /// Whether `--short`, and therefore CI, runs the row.
    gates: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fault {
    /// No bytes pass between the relays and the broker, several times.
    ShortSilences,
    MediumSilences,
    LongSilences,
    /// The same between the relays and the database.
    DatabaseSilences,
    /// The topic or the binding is created after the first events.
    MissingTopic,
    /// The same, but so late that a leader's rows lose their place if the broker confirms other events.
    LongMissingTopic,
    /// Kafka answers `NOT_ENOUGH_REPLICAS` for about half a second, several times.
    TooFewReplicas,
    /// Three produce requests in a row lose their connection to Kafka, several times.
    LostConnections,
    /// No bytes pass between the relays and one node of the broker.
    SilentNode,
    /// One of two RocketMQ masters first refuses messages, and then lacks its synchronous replica.
    RefusingMaster,
    /// Only the leader loses the broker.
    BrokerCutOff,
    /// Only the leader loses the database.
    DatabaseCutOff,
    /// SIGSTOP for the leader.
    Frozen,
    /// SIGKILL for the leader, or for a relay that is pushing.
    Killed,
    /// SIGTERM and a restart for each relay, while it leads.
    RollingRestart,
    /// The endpoint cuts its connections, refuses new ones, and then answers 503 for a while. If consign's own
    /// table has ordered pushes, a scheduled event becomes due meanwhile.
    Deployment,
    /// The endpoint answers 503 for one of two event types.
    HandlerOutage,
    /// The endpoint answers 503 for all events.
    EndpointOutage,
    /// A batch of jobs whose handlers outlast the timeout, and share a connection pool with the application's queries.
    LongHandlers,
    /// The application takes every connection that the database admits.
    FullServer,
    /// A backlog of slow jobs of six types, while a round trip to the database takes 40 ms.
    DistantDatabase,
    /// Among the events of one aggregate, one fails at first, one is slow, and one is scheduled for tomorrow.
    Stragglers,
}

impl Fault {
    pub fn delays_topic(self) -> bool {
        matches!(self, MissingTopic | LongMissingTopic)
    }

    pub fn is_brief_kafka_error(self) -> bool {
        matches!(self, TooFewReplicas | LostConnections)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Broker {
    Kafka,
    Rabbitmq,
    /// RocketMQ 4 with two masters, over the classic protocol.
    Rocketmq,
    /// The relays call the endpoint straight from the table.
    #[serde(rename = "none")]
    Direct,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Table {
    /// The table that `consign migrate` creates.
    New,
    /// A poller's table, which `consign init` finds.
    Existing,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Extra {
    /// A consumer with `push_to` gets two event types, from the broker's queue if there is a broker.
    Push,
    /// The pushes keep the order, which is the default.
    Ordered,
    /// The config is the one that a client package writes for its worker.
    Worker,
    /// Half of the payloads are so large that a relay reads them with a separate statement.
    Large,
    /// The table begins with rows that are due tomorrow.
    Scheduled,
    /// A second event type goes to an HTTP destination. Without a broker, both types do.
    Webhook,
    /// A second event type has its own topic or binding at the same broker.
    SecondTopic,
    /// Both event types go to one RabbitMQ queue, and each has its own SQL consumer.
    TwoConsumers,
    /// Two processes of `consign run` consume a RabbitMQ queue that has no single active consumer. The row needs a
    /// new table: with the other, events alternate between the aggregates, so each process would get whole aggregates.
    TwoProcesses,
    /// The failing event of [`Stragglers`] becomes a consumer's dead letter, which an operator then requeues.
    Requeue,
    /// An earlier release writes the config, creates the tables, and leads first.
    EarlierLeader,
    /// The standby is an earlier release.
    EarlierStandby,
}

const fn row(fault: Fault, broker: Broker, database: Kind, table: Table, extras: &'static [Extra]) -> Row {
    Row { fault, broker, database, table, extras, gates: false }
}

impl Row {
    const fn gating(self) -> Self {
        Self { gates: true, ..self }
    }

    pub fn has(&self, extra: Extra) -> bool {
        self.extras.contains(&extra)
    }

    pub fn has_second_route(&self) -> bool {
        self.has(Webhook) && self.broker != Direct || self.has(SecondTopic)
    }

    /// Returns whether the endpoint gets both event types.
    pub fn ends_at_endpoint(&self) -> bool {
        self.has(Push) || self.broker == Direct
    }

    /// Returns whether one receiver gets both event types, so that the order must hold across them.
    pub fn shares_receiver(&self) -> bool {
        self.ends_at_endpoint() || self.has(TwoConsumers)
    }

    /// Returns whether an event for the missing topic holds back the second type of its aggregate.
    pub fn holds_back_second_topic(&self) -> bool {
        self.fault.delays_topic() && self.has(SecondTopic) && !self.has_leader()
    }

    pub fn pushes_from_queue(&self) -> bool {
        self.has(Push) && self.broker != Direct
    }

    /// Returns whether the main type's rows are postponed again and again. Under a leader, they first keep their place: for one
    /// minute if the broker confirms other events, and otherwise for five.
    pub fn opens_route_circuit(&self) -> bool {
        self.fault == LongMissingTopic && (self.has(SecondTopic) || !self.has_leader())
    }

    /// Returns whether the config must choose the mode. Pushes need that to give up the order, and an earlier release
    /// has other defaults.
    pub fn states_mode(&self) -> bool {
        self.has(Push) && !self.has(Ordered) || self.earlier_relay().is_some()
    }

    pub fn promises_order(&self) -> bool {
        if self.has(Push) { self.has(Ordered) } else { !(self.has_leader() && self.opens_route_circuit()) }
    }

    /// Returns whether the events of the second type must keep the order among themselves.
    pub fn promises_second_order(&self) -> bool {
        // A source table's leader keeps no order for webhooks beside a broker.
        if self.has(Push) { self.has(Ordered) } else { !(self.has(Webhook) && self.table == Existing) }
    }

    /// Returns whether one relay stands by. Otherwise the relays share the work.
    pub fn has_leader(&self) -> bool {
        self.table == Existing || self.broker != Direct && self.states_mode()
    }

    pub fn earlier_relay(&self) -> Option<Extra> {
        [EarlierLeader, EarlierStandby].into_iter().find(|&extra| self.has(extra))
    }

    /// Returns the names of the broker's nodes in `cargo xtask services`.
    pub fn broker_servers(&self) -> &'static [&'static str] {
        match self.broker {
            Kafka if self.fault == SilentNode => &KAFKA_CLUSTER,
            Kafka => &[KAFKA],
            Rabbitmq => &[RABBITMQ],
            Rocketmq => &ROCKETMQ_MASTERS,
            Direct => &[],
        }
    }

    /// Returns a name that `--only` accepts.
    pub fn name(&self) -> String {
        let extras = [Push, Ordered, Worker, Webhook, TwoProcesses, EarlierLeader, EarlierStandby]
            .into_iter()
            .filter(|&extra| self.has(extra));
        let words: Vec<_> = self.main_words().into_iter().chain(extras.map(word)).collect();
        words.join("/")
    }

    fn main_words(&self) -> [String; 4] {
        [word(self.fault), word(self.broker), word(self.database), word(self.table)]
    }

    fn matches(&self, filter: &str) -> bool {
        let words: Vec<_> = self.main_words().into_iter().chain(self.extras.iter().map(word)).collect();
        filter.split('/').all(|wanted| words.iter().any(|word| word == wanted))
    }
}

fn word(value: impl Serialize) -> String {
    serde_json::json!(value).as_str().expect("a unit variant is serialized as its name").into()
}

/// Returns the rows that match any of the filters, or all rows if there is no filter.
pub fn select(filters: &[String], only_gating: bool, has_earlier_release: bool) -> Result<Vec<Row>> {
    let mut rows = ROWS.to_vec();
    rows.retain(|row| (row.gates || !only_gating) && (has_earlier_release || row.earlier_relay().is_none()));
    for filter in filters {
        ensure!(
            rows.iter().any(|row| row.matches(filter)),
            "no row matches `{filter}`: join words of the table in docs/internals/guarantees.md with slashes, as in \
             frozen/mysql, and add --earlier for the rows with an earlier release"
        );
    }
    rows.retain(|row| filters.is_empty() || filters.iter().any(|filter| row.matches(filter)));
    Ok(rows)
}

#[cfg(test)]
mod tests;
