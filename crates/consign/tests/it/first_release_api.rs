//! A service written against the first release, without the builder. The test is that it still compiles.

#![expect(dead_code, reason = "nothing here is run")]

use std::collections::BTreeMap;
use std::error::Error;
use std::num::NonZeroU16;
use std::sync::Arc;
use std::time::Duration;

use consign::adapters::AnyDestination;
use consign::clock::ProcessClock;
use consign::consumer::{ConflictPolicy, ConsumerRuntime, ConsumerSettings, DeadLetters, NoObserver};
use consign::inbox::{BuildConsumer, MySqlInbox, column};
use consign::outbox::{Identifier, MySqlDatabase, MySqlOutbox, NewEvent, OutboxMapping};
use consign::relay::RelayRuntime;
use consign::reload::Reload;
use consign::shutdown::Shutdown;
use consign::transaction::MySqlOptions;
use consign::wakeup::Wakeup;
use consign_broker::rabbitmq::{
    ConnectOptions, DestinationOptions, Exchange, ExchangeKind, Queue, QueueKind, RabbitMqDestination,
    RabbitMqSource, SourceOptions, Topology,
};
use consign_core::delivery::Message;
use consign_core::filter::NoFilter;
use consign_core::inbox::{HandlerError, Inbox, Processed};
use consign_core::operation::{Comparison, Operation};
use consign_core::relay::RelaySettings;
use consign_core::route::{DestinationName, RouteTable, Rule, Template};
use consign_core::value::ValueType;
use consign_store::mapping::{ComparisonColumn, MarkerMapping};
use consign_store::mysql::{PayloadColumn, Schema};
use serde::{Deserialize, Serialize};
use sqlx::MySqlPool;

type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

const EXCHANGE: &str = "orders";
const POINTS: &str = "points";

#[derive(Debug, Serialize, Deserialize)]
struct OrderPaid {
    order_id: i64,
    user_id: i64,
    amount: i64,
}

#[derive(Clone)]
struct Shop {
    pool: MySqlPool,
    database: MySqlDatabase,
    outbox: MySqlOutbox,
    markers: MarkerMapping,
    broker: ConnectOptions,
    wakeup: Wakeup,
}

impl Shop {
    async fn open(store: &str, broker: &str) -> Result<Self> {
        let pool = MySqlPool::connect(store).await?;
        let database = MySqlDatabase::connect(&MySqlOptions::new(store)).await?;
        let mapping = OutboxMapping::new(Identifier::table(OutboxMapping::TABLE)?);
        let markers = MarkerMapping::new(Identifier::table(MarkerMapping::TABLE)?);
        let compared = ["user_id", "amount"]
            .map(|name| Ok(ComparisonColumn { name: Identifier::column(name)?, kind: ValueType::Integer }));
        Schema::new(database.clone())
            .with_outbox(mapping.clone(), PayloadColumn::Json)
            .with_markers(markers.clone())
            .with_comparison(compared.into_iter().collect::<Result<_>>()?)
            .apply()
            .await?;
        let broker: ConnectOptions = broker.parse()?;
        let queue = Queue::durable(POINTS, QueueKind::Quorum).bound_to(EXCHANGE, "OrderPaid");
        let exchanges = vec![Exchange::durable(EXCHANGE, ExchangeKind::Topic)];
        Topology { exchanges, queues: vec![queue] }.apply(&broker).await?;
        let outbox = MySqlOutbox::new(database.clone(), mapping, "shop");
        Ok(Self { pool, database, outbox, markers, broker, wakeup: Wakeup::default() })
    }

    async fn pay(&self, paid: &OrderPaid) -> Result<()> {
        let mut tx = self.pool.begin().await?;
        let event = NewEvent::new("OrderPaid", paid.order_id, serde_json::to_vec(paid)?);
        self.outbox.append(&mut tx, event).await?;
        tx.commit().await?;
        self.wakeup.wake();
        Ok(())
    }

    async fn relay(&self, clock: ProcessClock, shutdown: Shutdown) -> Result<()> {
        let rabbit = DestinationName::new("rabbit");
        let options = DestinationOptions::new(self.broker.clone(), EXCHANGE);
        let destination =
            AnyDestination::RabbitMq(Box::new(RabbitMqDestination::new(options, clock.origin())));
        let rule = Rule {
            event_type: "*".into(),
            destination: rabbit.clone(),
            key: Template::parse("{event_type}")?,
            retry: None,
        };
        let relay = RelayRuntime {
            name: "outbox".into(),
            store: Arc::new(self.outbox.clone()),
            destinations: BTreeMap::from([(rabbit.clone(), Arc::new(destination))]),
            routes: RouteTable::new(vec![rule], vec![rabbit]),
            settings: RelaySettings::default(),
            clock,
            wakeup: self.wakeup.clone(),
            reload: Reload::default(),
        };
        relay.run(shutdown).await;
        Ok(())
    }

    async fn points(&self, clock: ProcessClock, shutdown: Shutdown) -> Result<()> {
        let inbox = Arc::new(Inbox::new(MySqlInbox::new(self.database.clone(), self.markers.clone())));
        let consumer = inbox
            .consumer::<OrderPaid>("points")
            .key(|event| format!("order:{}:paid", event.payload.order_id))
            .compare(|event| {
                vec![column("user_id", event.payload.user_id), column("amount", event.payload.amount)]
            })
            .handle(|tx, event| {
                Box::pin(async move {
                    let tx = tx.inner().await?;
                    sqlx::query("UPDATE points SET points = points + ? WHERE user_id = ?")
                        .bind(event.payload.amount)
                        .bind(event.payload.user_id)
                        .execute(&mut **tx)
                        .await
                        .map_err(|error| HandlerError::Refused(error.to_string()))?;
                    Ok(())
                })
            });
        let runtime = ConsumerRuntime {
            inbox,
            consumer: Arc::new(consumer),
            dead_letters: Arc::new(DeadLetters::<AnyDestination>::Table),
            filter: Arc::new(NoFilter),
            observer: Arc::new(NoObserver),
            settings: ConsumerSettings {
                workers: 4,
                batch: 100,
                batch_bytes: 4 << 20,
                linger: Duration::from_millis(5),
                attempts_max: 5,
                retry_delay: Duration::from_secs(1),
                gap_wait: Duration::ZERO,
                on_conflict: ConflictPolicy::RecordAndAck,
                publish_deadline: Duration::from_secs(15),
            },
            clock,
        };
        let source = RabbitMqSource::new(SourceOptions {
            connect: self.broker.clone(),
            queue: POINTS.into(),
            prefetch: NonZeroU16::new(200).ok_or("prefetch")?,
        });
        runtime.run(source, shutdown).await;
        Ok(())
    }

    /// Handles a delivery in the application's own consumer loop, which acknowledges it afterwards.
    async fn audit(&self, body: Vec<u8>) -> Result<()> {
        let inbox = MySqlInbox::new(self.database.clone(), self.markers.clone());
        let message = Message {
            id: Some("event".into()),
            body: body.into(),
            source: "audit".into(),
            ..Message::default()
        };
        let operation = Operation {
            consumer: "audit".into(),
            key: "order:1".into(),
            comparison: Comparison::Columns(Vec::new()),
            ..Operation::default()
        };
        let pool = self.pool.clone();
        let applied = tokio::spawn(async move {
            let mut tx = pool.begin().await?;
            if inbox.apply(&mut tx, &operation, &message).await? == Processed::Applied {
                sqlx::query("INSERT INTO audit (order_id) VALUES (1)").execute(&mut *tx).await?;
            }
            tx.commit().await?;
            Ok(())
        });
        applied.await?
    }
}
