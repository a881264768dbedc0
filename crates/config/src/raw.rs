//! The unvalidated config: every key with its type and default. [`super::Config`] is the validated form.
//!
//! Required keys are optional here and enumerations are strings, so that validation can report all errors
//! together. Defaults that the library also has are read from the library, so they cannot drift apart.

use std::collections::BTreeMap;
use std::time::Duration;

use consign::consumer::UnhandledPolicy;
use consign::idempotency::IdempotencySettings;
use consign::partitions::{self, PARTITIONS};
use consign::retention::ATTEMPTS_KEPT;
use consign::transaction::service::ServiceSettings;
use consign_core::relay::RelaySettings;
use consign_core::retry::RetryPolicy;
use consign_core::transaction::Spans;
use toml::Spanned;
use toml::de::DeValue;

use crate::broker::RawBroker;
use crate::parsing::problem::Problem;
use crate::parsing::source::ParsedText;

/// Declares config tables in which every key is optional. A key's default follows its `=`. A key without `=`
/// defaults to `None`, `false` or an empty collection.
///
/// A key's doc comment is its description in the JSON Schema and in `docs/reference/config.md`, so its links are
/// relative to that page. It starts with "Required." if validation rejects a config without the key.
macro_rules! sections {
    (@default) => { Default::default() };
    (@default $default:expr) => { $default };
    (@name $key:ident rename = $name:literal) => { $name };
    (@name $key:ident $($other:tt)*) => { stringify!($key) };
    ($($(#[$doc:meta])* pub struct $name:ident {$(
        $(#[doc = $line:literal])*
        $(#[serde($($serde:tt)*)])?
        pub $key:ident: $type:ty $(= $default:expr)?,
    )*})*) => {$(
        $(#[$doc])*
        #[derive(serde::Serialize, serde::Deserialize)]
        #[serde(default)]
        pub struct $name {
            $($(#[serde($($serde)*)])? pub $key: $type,)*
        }

        impl Default for $name {
            fn default() -> Self {
                Self { $($key: sections!(@default $($default)?),)* }
            }
        }

        impl $crate::parsing::shape::Shaped for $name {
            fn shape() -> $crate::parsing::shape::Shape {
                let declared_in = concat!(module_path!(), "::", stringify!($name));
                let defaults = Self::default();
                $crate::parsing::shape::Shape::table(vec![$($crate::parsing::shape::DeclaredKey {
                    name: sections!(@name $key $($($serde)*)?),
                    shape: <$type as $crate::parsing::shape::Shaped>::shape(),
                    default: serde_json::to_value(&defaults.$key).expect("defaults are valid JSON"),
                    doc_comment: concat!($($line),*),
                    declared_in,
                },)*])
            }
        }
    )*};
}

mod consumer;
mod dashboard;
mod each;
mod fraction;
mod reconcile;
pub mod source;
pub mod word;

pub use consumer::{
    RawApplied, RawBinding, RawCompare, RawConsumer, RawDeadLetter, RawGuard, RawHistory, RawStatement,
    RawTombstone,
};
pub use dashboard::{LISTEN, RawDashboard, RawProxy, RawToken};
pub use each::Each;
pub use fraction::Fraction;
pub use reconcile::{RawCheck, RawDatabase, RawReconcile, RawSide};
pub use source::RawSource;
pub use word::Word;

sections! {
    /// The whole file.
    pub struct Raw {
        /// [The database](#store).
        pub store: Option<RawStore>,
        /// [The outbox tables](#outbox).
        pub outbox: Vec<RawOutbox>,
        /// [The table of markers](#inbox).
        pub inbox: RawInbox,
        /// [The relay's mode and limits](#relay).
        pub relay: RawRelay,
        /// [The retry policy](#retry) of the relay.
        pub retry: RawRetry,
        /// [Brokers and HTTP endpoints](#destinationname).
        pub destination: BTreeMap<String, RawDestination>,
        /// [The destination of each event type](#route).
        pub route: Vec<RawRoute>,
        /// [The consumers](#consumer).
        pub consumer: Vec<RawConsumer>,
        /// [RocketMQ transaction messages](#transaction).
        pub transaction: Option<RawTransaction>,
        /// [The retention of an idempotent API](#api).
        pub api: Option<RawApi>,
        /// [The duplicate filter](#filter).
        pub filter: Option<RawFilter>,
        /// [The HTTP server](#dashboard) for metrics, health checks and pages.
        pub dashboard: Option<RawDashboard>,
        /// [Other services' databases](#databasename).
        pub database: BTreeMap<String, RawDatabase>,
        /// [The checks of `consign reconcile`](#reconcile).
        pub reconcile: RawReconcile,
        /// [What a process creates at its start](#setup).
        pub setup: RawSetup,
    }

    pub struct RawSetup {
        /// `run`, `relay`, `consume` (also with `--check`) and `bench` first create the database, the tables
        /// and the broker topology.
        pub on_start: bool,
        /// SQL that creates your business tables. It runs before consign creates its own tables, and must be
        /// safe to run repeatedly.
        pub sql_file: Option<String>,
    }

    pub struct RawStore {
        /// Required. `postgres://user@host:5432/database` for [PostgreSQL](#postgresql-urls),
        /// `mysql://user@host:3306/database` for MySQL and MariaDB, or `sqlite:file.db`.
        /// [JDBC and SQLAlchemy URLs](#jdbc-and-sqlalchemy-urls) work too. Default: the variable
        /// `DATABASE_URL`. Instead of `tls`, a MySQL URL can set `?ssl-mode=` to `disabled`, `required`,
        /// `verify_ca` or `verify_identity`, or use the
        /// [TLS parameters of your driver](../guides/mysql.md#tls-parameters).
        pub url: Option<String>,
        /// A file with the password, instead of a password in the URL.
        pub password_file: Option<String>,
        /// Logs in to RDS or Aurora in this region [with IAM](../guides/aws.md#log-in-to-rds), instead of with
        /// a password. Needs verified TLS.
        pub aws_iam_region: Option<String>,
        /// The session time zone, such as `+09:00` or `Asia/Tokyo`. It must match the zone in which producers
        /// write columns without a zone (`DATETIME`, `timestamp`). Default: the server's global zone on
        /// MySQL, and UTC on PostgreSQL.
        pub time_zone: Option<String>,
        /// PostgreSQL: the schema of consign's own tables and of all tables whose names have none. The name
        /// is case-sensitive. A list such as `"shop, public"` is a search path. Default: the role's
        /// `search_path`.
        pub schema: Option<String>,
        /// PostgreSQL: set it behind a pooler in transaction mode that does not support prepared statements,
        /// such as PgBouncer without `max_prepared_statements`.
        pub pooled: bool,
        /// States that all producers write to one node of a Galera cluster, or to one TiDB server. On those engines, a relay
        /// [needs it to keep an order](modes.md#clusters).
        pub single_writer: bool,
        /// `"verified"` encrypts connections and verifies the server's certificate and name. `"off"` disables
        /// encryption on purpose. Default: as the URL says, or else
        /// [verified for a public host](../operations/security.md#tls).
        pub tls: Option<String>,
        /// Certificate authorities (PEM) to trust in addition to the public ones, for a verified connection.
        pub tls_ca_file: Option<String>,
        /// The client certificate chain (PEM), for a verified connection.
        pub tls_client_cert_file: Option<String>,
        /// The client's private key (PEM).
        pub tls_client_key_file: Option<String>,
        /// Maximum number of [connections](../operations/production.md#database-connections) to each database for the
        /// transactions of consumers, and separately for commands and background work, 1 to 1000. Relays have up to nine more.
        pub connections: u64 = 8,
        /// The [most connections](../operations/scale-out.md#connections) of a process to one server, 2 to 10000. The default
        /// applies only if outboxes have their own `url`. The transactions of consumers use `connections` in addition.
        pub server_connections: u64 = 60,
    }

    #[derive(Clone)]
    pub struct RawOutbox {
        /// Makes this entry stand for [many outboxes](../operations/scale-out.md): a list such as `["eu", "us"]`, or
        /// a range such as `"1..64"` or `"00..63"`, which includes both ends. Each value replaces `{each}` in `name`,
        /// `url`, `password_file`, `table`, `id_prefix` and the source table's name. A value has up to 48 letters,
        /// digits, hyphens and underscores. At most 1000 outboxes in all.
        pub each: Option<Each>,
        /// The outbox's name in messages and logs. It is also part of the `webhook-id` of a
        /// [direct push](../guides/own-consumers.md#without-a-broker). With `each`, the default is `"{each}"`.
        pub name: String = consign_core::route::DEFAULT_OUTBOX.into(),
        /// The outbox's database, if it is not that of `[store]`, as with a shard. It must be of the same
        /// kind. The time zone, certificate authorities and connection limit of `[store]` apply, and so do
        /// `schema` and `pooled` unless this URL has `schema=` or `pgbouncer=`.
        pub url: Option<String>,
        /// A file with the password for `url`.
        pub password_file: Option<String>,
        /// Logs in to `url` [with IAM](../guides/aws.md#log-in-to-rds), as in `[store]`.
        pub aws_iam_region: Option<String>,
        /// `table` or `schema.table`. Put a name that contains a dot or a hyphen in backticks.
        pub table: String = "outbox_event".into(),
        /// Your names for the [outbox columns](tables.md#outbox_event): `{ event_id = "id" }`.
        pub columns: BTreeMap<String, String>,
        /// Your strings or numbers for the statuses: `{ NEW = "pending", SENT = "done" }`.
        pub statuses: BTreeMap<String, Word>,
        /// A prefix for event ids outside the table: with `"orders-"`, row 42 is the event `orders-42`.
        /// Needed for numeric ids.
        pub id_prefix: Option<String>,
        /// The byte order of a UUID in a BINARY(16) id: `"in-order"`, `"time-swapped"` or `"little-endian"`.
        pub id_bytes: String = "in-order".into(),
        /// `"keep"` marks a published row SENT. `"delete"` deletes the row instead, so you cannot inspect or
        /// replay it.
        pub on_sent: String = "keep".into(),
        /// The type of the payload column when `migrate` creates the table on a server: `"json"` (the default on
        /// PostgreSQL) or `"text"` (the default on MySQL and MariaDB). MySQL's JSON type
        /// [changes payloads](tables.md#column-types); text keeps every byte, and accepts payloads that are not JSON.
        pub payload_type: Option<String>,
        /// The relay marks an event with a larger payload DEAD, without reading the payload. Set it below the
        /// relay's available memory. 4096 to 1073741824.
        pub payload_bytes_max: Option<u64>,
        /// The relay purges rows that were sent more than this many days ago, in the background. At least
        /// `replay_horizon_days`. Default: keep all rows.
        pub retention_days: Option<u64>,
        /// [Your application's own outbox table](#outboxsource), which the relay publishes as it is.
        pub source: Option<RawSource>,
        /// A source table [in Debezium's layout](#outboxappend_only).
        pub append_only: Option<RawAppendOnly>,
    }

    #[derive(Clone)]
    pub struct RawAppendOnly {
        /// The append-only table, as `table` or `schema.table`.
        pub table: String = "outboxevent".into(),
        /// Your names, where they differ from Debezium's: `{ event_id = "id", aggregate_type =
        /// "aggregatetype", aggregate_id = "aggregateid", event_type = "type", payload = "payload" }`.
        /// `event_id` must be the primary key. `created_at` and `headers`, a JSON object, are read only if
        /// you name them.
        pub columns: BTreeMap<String, toml::Value>,
        /// Up to 32 headers, each with the column that is read as its text: `{ tenant = "tenant_id" }`. NULL
        /// gives no header. A header's name has up to 128 letters, digits, `_`, `-` and `.`.
        pub header_columns: BTreeMap<String, toml::Value>,
        /// Columns whose values `doctor` should not report, as in `[outbox.source]`.
        pub accepted: Vec<String>,
    }

    pub struct RawInbox {
        /// `table` or `schema.table`. Put a name that contains a dot or a hyphen in backticks.
        pub table: String = "consumed_operation".into(),
        /// Your names for `consumer_name`, `business_key`, `event_id`, `fingerprint`, `comparison_version`,
        /// `applied_at` and `aggregate_version`.
        pub columns: BTreeMap<String, String>,
        /// The age at which a purge deletes markers. At least the horizon. Default: keep all markers.
        pub retention_days: Option<u64>,
        /// Purge the markers that are older than `retention_days`, once an hour. Otherwise only
        /// `consign purge --markers` does. It has no effect in a config without consumers or `other_names`.
        pub background_purge: bool,
        /// Further consumer names under which this service writes markers, such as the inbox of a client package that has
        /// no `[[consumer]]`. A purge deletes only the markers of these names and of the config's consumers.
        pub other_names: Vec<String>,
        /// `"own"` states that all other markers in the table belong to other services. Without it, `status` warns if
        /// a purge finds that those accumulate.
        pub purge_scope: Option<String>,
        /// How long an unhandled message waits before it becomes a dead letter. A message is unhandled if no
        /// consumer of its queue lists its type in `events`.
        pub unhandled_seconds: u64 = UnhandledPolicy::PATIENCE.as_secs(),
        /// How far back operators may replay events or requeue dead letters. It must exceed the longest
        /// database or broker outage, because an outage uses up no attempts.
        pub replay_horizon_days: u64 = 7,
        /// The name of the outbox that stores the messages of `push_to`. It must be in the database of `[store]`.
        /// Default: the first such outbox, unless it comes from `each`.
        pub push_outbox: Option<String>,
    }

    pub struct RawFilter {
        /// Required. `"redis"`.
        #[serde(rename = "type")]
        pub kind: Option<String>,
        /// Required. `redis://user@host:6379/0`, or `rediss://…` for TLS.
        pub url: Option<String>,
        /// A file with the password, instead of a password in the URL.
        pub password_file: Option<String>,
        /// Certificate authorities to trust (PEM). Needs `rediss://`.
        pub tls_ca_file: Option<String>,
        /// The prefix of all Redis keys. Applications that share a server need different prefixes.
        pub prefix: String = "consign".into(),
        /// How long a key is cached. The default and the minimum is the [horizon](#inbox).
        pub ttl_seconds: Option<u64>,
        /// The timeout of a Redis call, 1 to 10000.
        pub timeout_milliseconds: u64 = 50,
    }

    pub struct RawRelay {
        /// The relay's name in database records and logs.
        pub name: String = "relay".into(),
        /// [`"exclusive"`](../behaviour/order.md#state-a-mode): one leader publishes, in order unless an event fails.
        /// [`"ordered"`](../behaviour/order.md): each aggregate's events are published one at a time,
        /// across all destinations. `"competing"`: all relays publish, in no order. Default:
        /// [the mode that keeps the order](modes.md#the-default-mode).
        pub mode: Option<String>,
        /// Ordered mode: with `"block"`, a DEAD event blocks the later events of its aggregate until you
        /// requeue or discard it. `"skip"` publishes them. Without this key and `mode`, a dead HTTP call blocks nothing.
        pub on_dead: String = "block".into(),
        /// Ordered mode on a database server: the number of partitions by which relays divide the aggregates,
        /// 1 to 1024. Use the same value for all relays of an outbox. Without this key, relays that have only HTTP
        /// destinations use no partitions.
        pub partitions: u64 = PARTITIONS.into(),
        /// Ordered and exclusive mode on a database server: how long a relay keeps its partitions or its
        /// leadership after its last renewal, 3 to 3600.
        pub partition_lease_seconds: u64 = partitions::LEASE.as_secs(),
        /// Maximum rows per claim, 1 to 10000. With the default, batches
        /// [size themselves](../operations/performance.md#batch-sizes) from 500 rows up. Any other value is
        /// used from the start.
        pub batch_rows: u64 = RelaySettings::default().batch_rows.into(),
        /// Maximum payload bytes per claim. A claim can always take one row.
        pub batch_bytes: u64 = whole(RelaySettings::default().batch_bytes),
        /// Maximum in-flight publishes per destination. The default is 4000 if a destination is Kafka, or RocketMQ
        /// without a proxy.
        pub window: u64 = whole(RelaySettings::default().window),
        /// Maximum in-flight payload bytes per destination.
        pub window_bytes: u64 = whole(RelaySettings::default().window_bytes),
        /// Maximum rows in memory, and so the most duplicates after a crash. If you set `batch_rows`, two batches
        /// always fit. Default: 1000, and up to 8000 as batches grow; 2000 in ordered mode.
        pub held_rows: Option<u64>,
        /// The relay stops claiming when it has this many payload bytes in memory. At least `batch_bytes` and
        /// `window_bytes`. It applies to each outbox. Unless you set it, all outboxes of a process also share 64 MiB.
        pub held_bytes: u64 = whole(RelaySettings::default().held_bytes),
        /// How long a claim is valid. At least `publish_deadline_seconds` + `margin_seconds`.
        pub lease_seconds: u64 = RelaySettings::default().lease.as_secs(),
        /// How long the relay waits for the broker's confirmation.
        pub publish_deadline_seconds: u64 = RelaySettings::default().publish.deadline.as_secs(),
        /// The lease time that must remain after the publish deadline, for recording the result.
        pub margin_seconds: u64 = RelaySettings::default().publish.margin.as_secs(),
        /// The shortest delay after a claim that found less than a full batch. Default: 25, or
        /// `poll_max_milliseconds` if that is shorter.
        pub poll_min_milliseconds: Option<u64>,
        /// The longest delay between [polls](../operations/performance.md#polling) while the outbox is idle.
        /// Default: 90, or `poll_min_milliseconds` if that is longer. Unless you set it, a relay on PostgreSQL
        /// [sleeps until it is woken](../guides/postgres.md#wake-ups), and ten or more outboxes
        /// are [polled together](../operations/scale-out.md#idle-outboxes).
        pub poll_max_milliseconds: Option<u64>,
        /// How long the relay [collects successes](../operations/performance.md#polling) after it has
        /// recorded a batch of results, 0 to 1000. A result on which a delivery depends waits at most 5 ms.
        pub settle_linger_milliseconds: u64 = milliseconds(RelaySettings::default().settle_linger),
        /// The interval between sweeps, which recover rows whose lease has expired. Default: 2 (1 in ordered
        /// mode).
        pub sweep_seconds: Option<u64>,
        /// Maximum rows per sweep.
        pub sweep_rows: u64 = RelaySettings::default().sweep_rows.into(),
        /// How long a recovered row waits before it can be claimed again. Default: 10 (0 in ordered mode,
        /// where later events wait for the row). It is always 0 where exclusive mode keeps the order.
        pub sweep_delay_seconds: Option<u64>,
        /// How long a shutdown waits for outstanding confirmations.
        pub drain_seconds: u64 = RelaySettings::default().drain.as_secs(),
        /// The address at which local producers [signal a commit](../operations/performance.md):
        /// `"unix:wakeup.sock"` or `"udp:127.0.0.1:7171"`. Default: polling only.
        pub wakeup: Option<String>,
        /// PostgreSQL: the relay listens on this channel, such as `"consign"`, and claims at once after each
        /// `NOTIFY`. It uses one more connection per database, which cannot go through a pooler in transaction
        /// mode. Default: polling only.
        pub listen_channel: Option<String>,
        /// Which finished publish attempts are recorded in `consign_attempt`: `"all"`; `"inline"`, all except
        /// successes that the event's own row records; `"failures"`, the default in exclusive mode; or
        /// `"off"`. Results that arrive after the lease was lost are always recorded.
        pub attempt_log: String = "inline".into(),
        /// How long rows of `consign_attempt` are kept, 1 to 36500.
        pub attempt_days: u64 = ATTEMPTS_KEPT.as_secs() / 86_400,
    }

    pub struct RawRetry {
        /// The longest delay before the first retry. The delay doubles with each attempt.
        pub base_seconds: u64 = RetryPolicy::default().base.as_secs(),
        /// The longest delay before any retry.
        pub cap_seconds: u64 = RetryPolicy::default().cap.as_secs(),
        /// The random share of each delay, 0 to 1.
        pub jitter: Fraction = Fraction(RetryPolicy::default().jitter),
        /// After this many counted attempts the event is marked DEAD, but only if other events of its type
        /// succeed on its route.
        pub attempts_max: u64 = RetryPolicy::default().attempts_max.into(),
        /// A younger event is never marked DEAD because of `attempts_max`.
        pub min_age_before_dead_seconds: u64 = RetryPolicy::default().min_age_before_dead.as_secs(),
        /// An older event is marked DEAD at its next counted failure, whatever its number of attempts. See
        /// [An event's age](tables.md#an-events-age).
        pub max_age_seconds: Option<u64>,
        /// What to do when the broker has no queue for a message: `"retry"` or `"dead"`.
        pub unroutable: String = "retry".into(),
    }

    /// `[destination.NAME.retry]` or a route's `retry`: overrides for individual `[retry]` keys.
    pub struct RawRetryPart {
        /// As in `[retry]`.
        pub base_seconds: Option<u64>,
        /// As in `[retry]`.
        pub cap_seconds: Option<u64>,
        /// As in `[retry]`.
        pub jitter: Option<Fraction>,
        /// As in `[retry]`.
        pub attempts_max: Option<u64>,
        /// As in `[retry]`.
        pub min_age_before_dead_seconds: Option<u64>,
        /// As in `[retry]`.
        pub max_age_seconds: Option<u64>,
        /// As in `[retry]`: `"retry"` or `"dead"`.
        pub unroutable: Option<String>,
    }

    /// The keys common to all destination types.
    pub struct RawDestination {
        /// Required. The kind of broker, or `"http"`. Each type has a section below, with further keys.
        #[serde(rename = "type")]
        pub kind: Option<String>,
        /// [Overrides](#destinationnameretry) of `[retry]` for this destination.
        pub retry: Option<RawRetryPart>,
        /// `None` if `type` is missing or unknown.
        #[serde(flatten, skip_deserializing)]
        pub broker: Option<RawBroker>,
    }

    pub struct RawTransaction {
        /// Required. A destination of type `rocketmq`.
        pub destination: Option<String>,
        /// The transaction topics whose check-backs this process answers. At least one.
        pub topics: Vec<String>,
        /// Required. A name for this table of transaction records, sent with every half message. Services
        /// that share a topic but not the table need different names. Up to 64 letters, digits, `-`, `_`, `.`
        /// and `:`.
        pub store: Option<String>,
        /// The time limit of a local transaction. A slower transaction cannot commit.
        pub longest_local_seconds: u64 = Spans::default().longest().as_secs(),
        /// The `check_after` that your producers use, from `longest_local_seconds` to 3600. `doctor` compares
        /// it with the broker's check schedule, and resent messages carry it. The broker counts it from the
        /// producer's clock: if that clock is behind by this much, every commit waits for a check-back.
        /// Default: the broker decides.
        pub first_check_seconds: Option<u64>,
        /// How long after a transaction's start the broker may still check it. At least the broker's
        /// `fileReservedTime`.
        pub horizon_hours: u64 = Spans::default().horizon().as_secs() / 3600,
        /// How long the records of finished transactions are kept. More than `horizon_hours`.
        pub keep_hours: u64 = Spans::default().keep().as_secs() / 3600,
        /// How long a committed transaction record is kept if its message was never found in the topic.
        pub keep_unconfirmed_hours: u64 = Spans::default().keep_unconfirmed().as_secs() / 3600,
        /// The interval between searches for committed messages in their topics. Shorter than
        /// `send_again_hours`. Needs the destination's `name_servers`.
        pub repair_seconds: u64 = 60,
        /// For how long after the local transaction a missing message is resent. Less than the brokers'
        /// `fileReservedTime` (48 by default), after which delivered messages are missing too.
        pub send_again_hours: u64 = ServiceSettings::default().send_again.as_secs() / 3600,
    }

    pub struct RawApi {
        /// How long responses are kept. A later retry gets status 410.
        pub answer_hours: u64 = IdempotencySettings::default().answers_kept.as_secs() / 3600,
        /// How long idempotency keys are kept. A later retry runs again, unless the API uses dated keys.
        pub token_days: u64 = IdempotencySettings::default().markers_kept.as_secs() / 86_400,
    }

    pub struct RawRoute {
        /// Required. An exact type, `prefix*`, or `*`.
        pub event_type: Option<String>,
        /// Required. The name of a destination.
        pub destination: Option<String>,
        /// The route key: a topic, a queue or RabbitMQ's routing key. It can contain `{event_type}`,
        /// `{aggregate_type}`, `{aggregate_id}`, `{business_key}` and `{outbox}`.
        pub key: String = "{event_type}".into(),
        /// With `"optional"`, an event to which no queue subscribes is marked as sent, and no consumer ever gets
        /// it. With `"required"`, it waits. This matters for RabbitMQ, SNS and the embedded queue.
        pub subscribers: String = "required".into(),
        /// Overrides of the retry policy for this route: `{ attempts_max = 100 }`. They do not apply to rows
        /// that name their own destination.
        pub retry: Option<RawRetryPart>,
    }
}

impl From<RawRetry> for RawRetryPart {
    fn from(whole: RawRetry) -> Self {
        Self {
            base_seconds: Some(whole.base_seconds),
            cap_seconds: Some(whole.cap_seconds),
            jitter: Some(whole.jitter),
            attempts_max: Some(whole.attempts_max),
            min_age_before_dead_seconds: Some(whole.min_age_before_dead_seconds),
            max_age_seconds: whole.max_age_seconds,
            unroutable: Some(whole.unroutable),
        }
    }
}

/// Converts a library's default to the type of a config key.
fn whole(number: usize) -> u64 {
    u64::try_from(number).expect("a usize has at most 64 bits")
}

pub fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).expect("default durations are far below 2^64 milliseconds")
}

/// Deserializes the whole tree, then each destination according to its type.
pub fn deserialize(source: &ParsedText<'_>, root: &Spanned<DeValue<'_>>, problems: &mut Vec<Problem>) -> Raw {
    let mut raw: Raw = source.deserialize(root.clone(), problems);
    for (name, destination) in &mut raw.destination {
        let table = root.get_ref().get("destination").and_then(|tables| tables.get_ref().get(name.as_str()));
        let table = table.expect("the destination was just read from it").clone();
        let kind = destination.kind.as_deref().unwrap_or_default();
        destination.broker = RawBroker::parse(kind, source, table, problems);
    }
    raw
}
