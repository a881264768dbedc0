//! The unvalidated config: every key with its type and default. [`super::Config`] is the validated form.
//!
//! Required keys are optional here and enumerations are strings, so that validation can report all errors
//! together.

use std::collections::BTreeMap;
use std::time::Duration;

use consign::consumer::UnhandledPolicy;
use consign::partitions::{self, PARTITIONS};
use consign::retention::ATTEMPTS_KEPT;
use consign_core::relay::RelaySettings;
use consign_core::retry::RetryPolicy;
use serde::{Deserialize, Serialize};

mod consumer;
mod dashboard;
mod destination;
mod fraction;
mod http;
mod rabbitmq;
mod reconcile;
mod rocketmq;
mod word;

pub use consumer::{RawBinding, RawCompare, RawConsumer, RawDeadLetter, RawGuard, RawHistory, RawStatement};
pub use dashboard::{LISTEN, RawDashboard, RawProxy, RawToken};
pub use destination::{RawBroker, RawDestination, RawEmbedded, RawEmbeddedQueue};
pub use fraction::Fraction;
pub use http::{RawAbsent, RawAnswer, RawApi, RawFound, RawHttp, RawLookup, RawWhen};
pub use rabbitmq::{RawBindingTable, RawExchange, RawQueue, RawQueueBinding, RawRabbitMq};
pub use reconcile::{RawCheck, RawDatabase, RawReconcile, RawSide};
pub use rocketmq::{RawGroup, RawRocketMq, RawTopic, RawTransaction};
pub use word::Word;

/// The whole file.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Raw {
    pub store: Option<RawStore>,
    pub outbox: Vec<RawOutbox>,
    pub inbox: RawInbox,
    pub relay: RawRelay,
    pub retry: RawRetry,
    pub destination: BTreeMap<String, RawDestination>,
    pub route: Vec<RawRoute>,
    pub consumer: Vec<RawConsumer>,
    pub transaction: Option<RawTransaction>,
    pub filter: Option<RawFilter>,
    pub api: Option<RawApi>,
    pub dashboard: Option<RawDashboard>,
    pub database: BTreeMap<String, RawDatabase>,
    pub reconcile: RawReconcile,
    pub setup: RawSetup,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RawSetup {
    pub on_start: bool,
    pub sql_file: Option<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(default)]
pub struct RawStore {
    pub url: Option<String>,
    pub password_file: Option<String>,
    pub time_zone: Option<String>,
    pub tls: Option<String>,
    pub tls_ca_file: Option<String>,
    pub tls_client_cert_file: Option<String>,
    pub tls_client_key_file: Option<String>,
    pub connections: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(default)]
pub struct RawOutbox {
    pub name: String,
    pub url: Option<String>,
    pub password_file: Option<String>,
    pub table: String,
    pub columns: BTreeMap<String, String>,
    pub statuses: BTreeMap<String, Word>,
    pub id_prefix: Option<String>,
    pub id_bytes: String,
    pub on_sent: String,
    pub payload_bytes_max: Option<u64>,
    pub retention_days: Option<u64>,
}

#[derive(Serialize, Deserialize)]
#[serde(default)]
pub struct RawInbox {
    pub table: String,
    pub columns: BTreeMap<String, String>,
    pub retention_days: Option<u64>,
    pub replay_horizon_days: u64,
    pub stray_seconds: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(default)]
pub struct RawFilter {
    #[serde(rename = "type")]
    pub kind: Option<String>,
    pub url: Option<String>,
    pub password_file: Option<String>,
    pub tls_ca_file: Option<String>,
    pub prefix: String,
    pub ttl_seconds: Option<u64>,
    pub timeout_milliseconds: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(default)]
pub struct RawRelay {
    pub name: String,
    pub mode: String,
    pub on_dead: String,
    pub partitions: u64,
    pub partition_lease_seconds: u64,
    pub batch_rows: u64,
    pub batch_bytes: u64,
    pub window: u64,
    pub window_bytes: u64,
    pub held_rows: Option<u64>,
    pub held_bytes: u64,
    pub lease_seconds: u64,
    pub publish_deadline_seconds: u64,
    pub margin_seconds: u64,
    pub poll_min_milliseconds: u64,
    pub poll_max_milliseconds: u64,
    pub settle_linger_milliseconds: u64,
    pub sweep_seconds: Option<u64>,
    pub sweep_rows: u64,
    pub sweep_delay_seconds: Option<u64>,
    pub drain_seconds: u64,
    pub wakeup: Option<String>,
    pub attempt_log: String,
    pub attempt_days: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(default)]
pub struct RawRetry {
    pub base_seconds: u64,
    pub cap_seconds: u64,
    pub jitter: Fraction,
    pub attempts_max: u64,
    pub min_age_before_dead_seconds: u64,
    pub max_age_seconds: Option<u64>,
    pub unroutable: String,
}

/// `[destination.NAME.retry]` or a route's `retry`: overrides for individual `[retry]` keys.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RawRetryPart {
    pub base_seconds: Option<u64>,
    pub cap_seconds: Option<u64>,
    pub jitter: Option<Fraction>,
    pub attempts_max: Option<u64>,
    pub min_age_before_dead_seconds: Option<u64>,
    pub max_age_seconds: Option<u64>,
    pub unroutable: Option<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(default)]
pub struct RawRoute {
    pub event_type: Option<String>,
    pub destination: Option<String>,
    pub key: String,
    pub retry: Option<RawRetryPart>,
}

impl Default for RawStore {
    fn default() -> Self {
        Self {
            url: None,
            password_file: None,
            time_zone: None,
            tls: None,
            tls_ca_file: None,
            tls_client_cert_file: None,
            tls_client_key_file: None,
            connections: 8,
        }
    }
}

impl Default for RawOutbox {
    fn default() -> Self {
        Self {
            name: "outbox".into(),
            url: None,
            password_file: None,
            table: "outbox_event".into(),
            columns: BTreeMap::new(),
            statuses: BTreeMap::new(),
            id_prefix: None,
            id_bytes: "in-order".into(),
            on_sent: "keep".into(),
            payload_bytes_max: None,
            retention_days: None,
        }
    }
}

impl Default for RawInbox {
    fn default() -> Self {
        Self {
            table: "consumed_operation".into(),
            columns: BTreeMap::new(),
            retention_days: None,
            replay_horizon_days: 7,
            stray_seconds: UnhandledPolicy::PATIENCE.as_secs(),
        }
    }
}

impl Default for RawFilter {
    fn default() -> Self {
        Self {
            kind: None,
            url: None,
            password_file: None,
            tls_ca_file: None,
            prefix: "consign".into(),
            ttl_seconds: None,
            timeout_milliseconds: 50,
        }
    }
}

impl Default for RawRelay {
    /// Uses the engine's defaults, so that they are defined in one place.
    fn default() -> Self {
        let settings = RelaySettings::default();
        Self {
            name: "relay".into(),
            mode: "competing".into(),
            on_dead: "block".into(),
            partitions: PARTITIONS.into(),
            partition_lease_seconds: partitions::LEASE.as_secs(),
            batch_rows: settings.batch_rows.into(),
            batch_bytes: whole(settings.batch_bytes),
            window: whole(settings.window),
            window_bytes: whole(settings.window_bytes),
            held_rows: None,
            held_bytes: whole(settings.held_bytes),
            lease_seconds: settings.lease.as_secs(),
            publish_deadline_seconds: settings.publish.deadline.as_secs(),
            margin_seconds: settings.publish.margin.as_secs(),
            poll_min_milliseconds: milliseconds(settings.poll_min),
            poll_max_milliseconds: milliseconds(settings.poll_max),
            settle_linger_milliseconds: milliseconds(settings.settle_linger),
            sweep_seconds: None,
            sweep_rows: settings.sweep_rows.into(),
            sweep_delay_seconds: None,
            drain_seconds: settings.drain.as_secs(),
            wakeup: None,
            attempt_log: "inline".into(),
            attempt_days: ATTEMPTS_KEPT.as_secs() / 86_400,
        }
    }
}

impl Default for RawRetry {
    fn default() -> Self {
        let policy = RetryPolicy::default();
        Self {
            base_seconds: policy.base.as_secs(),
            cap_seconds: policy.cap.as_secs(),
            jitter: Fraction(policy.jitter),
            attempts_max: policy.attempts_max.into(),
            min_age_before_dead_seconds: policy.min_age_before_dead.as_secs(),
            max_age_seconds: None,
            unroutable: "retry".into(),
        }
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

impl Default for RawRoute {
    fn default() -> Self {
        Self { event_type: None, destination: None, key: "{event_type}".into(), retry: None }
    }
}

fn whole(number: usize) -> u64 {
    u64::try_from(number).expect("a usize has at most 64 bits")
}

fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).expect("default durations are far below 2^64 milliseconds")
}
