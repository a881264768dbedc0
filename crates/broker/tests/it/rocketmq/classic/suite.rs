//! The publishing part of the broker suite, on the first master of a real cluster. A fake name server leads the
//! destination through a TCP proxy.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use consign_broker::custom::CustomDestination;
use consign_broker::rocketmq::{Admin, StoredMessage, TopicKind};
use consign_conformance::broker::{BrokerCapabilities, BrokerFixture};
use consign_conformance::proxy::{Cut, Proxy};
use consign_core::delivery::{AckPermit, Delivery, Message, Receipt, ReceiptLost};
use consign_core::ports::Source;
use consign_core::route::Route;
use consign_core::time::Monotonic;
use consign_rocketmq::admin::{Broker, TopicConfig};
use consign_testkit::random::unique;
use consign_testkit::servers::{environment, proxied};

use super::peer::{NameServer, QUEUES};
use super::{Publisher, admin_of};
use crate::events::{accepting, freeze, interrupt, route};

pub const RELEASE_5: &str = "CONSIGN_TEST_ROCKETMQ_NAMESRV";

consign_conformance::publishing_suite!(on_5, Classic, RELEASE_5, ignore = "needs RocketMQ");
consign_conformance::publishing_suite!(
    on_4,
    Classic,
    "CONSIGN_TEST_ROCKETMQ4_NAMESRV",
    ignore = "needs RocketMQ 4 (--full)"
);

pub(super) struct Classic {
    admin: Admin,
    master: Broker,
    pub name_server: NameServer,
    pub publisher: Publisher,
    proxy: Proxy,
    unbound: String,
}

impl Classic {
    async fn create_topic(&self, name: &str) {
        self.admin
            .put_topic(&self.master.address, &TopicConfig::new(name, &TopicKind::Normal, QUEUES))
            .await
            .unwrap();
    }
}

impl BrokerFixture for Classic {
    /// The environment variable with the name server's address.
    type Kind = &'static str;
    type Destination = CustomDestination;
    type Source = Reader;

    async fn fresh(variable: Self::Kind) -> Self {
        let admin = admin_of(&environment(variable));
        let master = admin.masters().await.unwrap().remove(0);
        let (proxy, _) = proxied(&master.address).await;
        let name_server = NameServer::start().await;
        let topic = unique("classic");
        name_server.set_route(&topic, &[(&master.name, &proxy.address().to_string())]);
        let publisher = Publisher::start(&name_server.address, &topic, |_| {}).await;
        let fixture = Self { admin, master, name_server, publisher, proxy, unbound: unique("unbound") };
        fixture.create_topic(&topic).await;
        accepting(fixture.destination()).await;
        fixture
    }

    fn capabilities(&self) -> BrokerCapabilities {
        BrokerCapabilities {
            mandatory_return: true,
            delivery_count: false,
            keeps_order: false,
            empty_body: false,
            receipts_outlive_connections: true,
            remembers_deliveries: false,
            client_retries: false,
        }
    }

    fn destination(&self) -> &CustomDestination {
        &self.publisher.destination
    }

    async fn source(&self) -> Reader {
        let topics = [&self.publisher.topic, &self.unbound].into_iter();
        Reader {
            admin: self.admin.clone(),
            master: self.master.address.clone(),
            offsets: topics
                .flat_map(|topic| (0..QUEUES).map(move |queue| ((topic.clone(), queue), 0)))
                .collect(),
            pulled: VecDeque::new(),
            is_stopped: false,
        }
    }

    fn now(&self) -> Monotonic {
        Monotonic::new(self.publisher.origin.elapsed())
    }

    fn bound_route(&self) -> Route {
        route(&self.publisher.topic)
    }

    fn unbound_route(&self) -> Route {
        route(&self.unbound)
    }

    async fn bind(&self) {
        self.create_topic(&self.unbound).await;
        self.name_server.set_route(&self.unbound, &[(&self.master.name, &self.proxy.address().to_string())]);
    }

    async fn ready(&self) -> u64 {
        let mut stored = 0;
        for queue in 0..QUEUES {
            stored +=
                self.admin.end_offset(&self.master.address, &self.publisher.topic, queue).await.unwrap();
        }
        stored
    }

    async fn restart(&self) {
        interrupt(&self.proxy, self.destination()).await;
    }

    async fn freeze(&self) {
        freeze(&self.proxy);
    }

    async fn thaw(&self) {
        self.proxy.cut(Cut::Reset);
        self.proxy.heal();
    }

    fn proxy(&self) -> Option<&Proxy> {
        Some(&self.proxy)
    }
}

/// Reads the topics from their start, because consign has no consumer for the classic protocol.
pub struct Reader {
    admin: Admin,
    master: String,
    offsets: BTreeMap<(String, u32), u64>,
    pulled: VecDeque<StoredMessage>,
    is_stopped: bool,
}

impl Reader {
    pub async fn next_stored(&mut self) -> Option<StoredMessage> {
        while self.pulled.is_empty() {
            for ((topic, queue), offset) in &mut self.offsets {
                let page = self
                    .admin
                    .pull(&self.master, "TOOLS_CONSUMER", topic, *queue, *offset, 32)
                    .await
                    .unwrap();
                *offset += page.messages.len() as u64;
                self.pulled.extend(page.messages);
            }
            if self.is_stopped {
                break;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        self.pulled.pop_front()
    }
}

impl Source for Reader {
    type Receipt = NoReceipt;

    async fn next(&mut self) -> Option<Delivery<NoReceipt>> {
        let stored = self.next_stored().await?;
        let message = Message {
            id: stored.message_id().map(str::to_owned),
            message_type: stored.tag().map(str::to_owned),
            headers: stored.user_properties().map(|(name, value)| (name.into(), value.into())).collect(),
            body: stored.body,
            delivery_count: 1,
            ..Message::default()
        };
        Some(Delivery { message, receipt: NoReceipt })
    }

    async fn stop(&mut self) {
        self.is_stopped = true;
    }

    async fn close(self) {}
}

pub struct NoReceipt;

impl Receipt for NoReceipt {
    async fn ack(self, _: AckPermit) -> Result<(), ReceiptLost> {
        Ok(())
    }

    async fn retry(self, _: Duration) -> Result<(), ReceiptLost> {
        panic!("the publishing tests return no message")
    }
}
